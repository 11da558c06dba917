/**
 * Makes differences between builds of a blob, for nodes that have an older build. A rebuilt layer of an image then costs a few percent of
 * its size (docs/specs/03-deliveries.md §10, docs/specs/13-differences.md).
 *
 * Each difference is a content of its own. It can be fetched while it is being made, even while the newer blob is still arriving. One that
 * grows too long ends early, and the next question about the blob gets another older build or none.
 */
import type { PublishedContent, Ticket } from '../../../../transfer/data-plane/data-plane.ts'
import { asPolycastError, isPolycastError } from '../../../../../system/errors.ts'
import { canAffordDifferences, type DifferenceThreads } from '../../../../transfer/differences/difference-threads.ts'
import { BlobLikeness } from './blob-likeness.ts'
import { MAX_OLDER, type DifferenceParams, type DifferenceResult } from '../blob-messages.ts'
import { borrowedPieces, eagerPieces } from '../../pieces.ts'
import { remember } from '../../../../../core/lib/remember.ts'
import type { Node } from '../../../../cluster/node/node.ts'
import type { ContentPublisher } from '../../content-publisher.ts'

/** A blob of this node, whole or on its way. */
export interface BlobHere {
  readonly contentId: string
  readonly totalBytes: number | undefined
}

export interface DifferencesParts extends Pick<Node, 'dataPlane' | 'log' | 'closing'> {
  readonly publisher: ContentPublisher
  readonly layers: DifferenceThreads
  /** Finds a blob that is whole here. */
  readonly held: (digest: string) => Promise<BlobHere | undefined>
  /** Finds a blob that this node is reading from its registry. */
  readonly reading: (digest: string) => BlobHere | undefined
}

interface Pair {
  readonly older: BlobHere
  readonly newer: BlobHere
}

/** An older blob that is here, with the key of its pair in `#made`. */
interface Candidate extends BlobHere {
  readonly digest: string
  readonly key: string
}

/** The difference between two blobs. */
interface Made {
  /** Resolves to undefined if no useful difference exists. */
  readonly published: Promise<PublishedContent | undefined>
  hasBegun: boolean
  /** The blobs cannot be compared, or have too little in common. This may show only after the difference has begun. */
  isUseless: boolean
  /** Set once the difference is whole. */
  contentId?: string
}

/** Smaller blobs arrive just as fast without a difference. */
export const MIN_BLOB_BYTES: number = 1024 * 1024
/** A difference of more than this share of the blob is given up. */
const MAX_SHARE = 0.4
/** The size limit of a difference when the blob's length is unknown, bytes. */
const MAX_BYTES = 256 * 1024 * 1024
/** An older blob counts as similar if its sample contains at least this share of the newer blob's sample. */
const MIN_LIKENESS = 0.25
/** When older blobs score within this margin of the best, the samples cannot tell which is better, so the asker's order decides. */
const LIKENESS_NOISE = 0.03
/** Pairs of blobs that are remembered. */
const MAX_MADE = 512

export class BlobDifferences {
  readonly #parts: DifferencesParts
  readonly #made: Map<string, Made> = new Map()
  readonly #likeness: BlobLikeness

  constructor(parts: DifferencesParts) {
    this.#parts = parts
    this.#likeness = new BlobLikeness(parts)
  }

  /** Starts a difference early. This node reads the blob, so nodes with an older build will ask for the difference in a moment. */
  prepare(params: DifferenceParams): void {
    void this.serve({ ...params, mayWait: true }).catch(() => undefined) // a node that asks later gets the error
  }

  /** The difference from the older blob that is here and most like the newer one. */
  async serve(params: DifferenceParams): Promise<DifferenceResult> {
    const { digest, older, mayWait = false } = params
    const { held, reading } = this.#parts
    const newer = reading(digest) ?? (await held(digest))
    if (newer === undefined || (newer.totalBytes ?? Infinity) < MIN_BLOB_BYTES || !canAffordDifferences()) return { state: 'none' }
    const candidates = await this.#candidates(digest, older)
    if (candidates.length === 0) return { state: 'none' }
    if (!mayWait && candidates.length > 1 && !this.#likeness.isKnown({ ...newer, digest }, candidates)) {
      this.prepare(params)
      return { state: 'making' }
    }
    for (const candidate of await this.#worthTrying({ ...newer, digest }, candidates)) {
      const ticket = await this.#between(candidate.key, digest, { older: candidate, newer }, mayWait)
      if (ticket === 'making') return { state: 'making' }
      if (ticket !== undefined) return { state: 'come', older: candidate.digest, ticket }
    }
    return { state: 'none' }
  }

  async #candidates(newer: string, older: readonly string[]): Promise<Candidate[]> {
    const candidates: Candidate[] = []
    for (const digest of older) {
      const base = candidates.length < MAX_OLDER ? await this.#parts.held(digest) : undefined
      if (base !== undefined) candidates.push({ ...base, digest, key: `${digest} ${newer}` })
    }
    return candidates
  }

  /**
   * The candidates whose samples are like the newer blob's, the best first. If there are none, the asker's first choice is tried anyway:
   * the blobs may differ only at their beginnings.
   */
  async #worthTrying(newer: Omit<Candidate, 'key'>, candidates: readonly Candidate[]): Promise<readonly Candidate[]> {
    if (candidates.length < 2) return candidates
    const shares = await this.#likeness.of(newer, candidates)
    const alike = candidates.map((one, at) => ({ ...one, share: shares[at]! })).filter(({ share }) => share >= MIN_LIKENESS)
    if (alike.length === 0) return candidates.slice(0, 1)
    const nearBest = Math.max(...shares) - LIKENESS_NOISE
    return alike.toSorted((a, b) => Math.min(b.share, nearBest) - Math.min(a.share, nearBest))
  }

  async #between(key: string, newer: string, blobs: Pair, mayWait: boolean): Promise<Ticket | 'making' | undefined> {
    const { publisher } = this.#parts
    let made = this.#made.get(key)
    if (made?.isUseless === true) return undefined
    if (made?.contentId !== undefined) {
      const info = await publisher.complete(made.contentId)
      if (info !== undefined) return publisher.ofContent(info).ticket
      made = undefined
    }
    made ??= this.#make(key, `difference to ${newer}`, blobs)
    return made.hasBegun || mayWait ? (await made.published)?.ticket : 'making'
  }

  #make(key: string, name: string, blobs: Pair): Made {
    const made: Made = { published: this.#publish(name, blobs, () => (made.isUseless = true)), hasBegun: false, isUseless: false }
    remember(this.#made, key, made, MAX_MADE)
    made.published
      .then(async (published) => {
        made.hasBegun = true
        if (published !== undefined) made.contentId = (await published.sealed).contentId
      })
      .catch((error: unknown) => {
        if (this.#made.get(key) === made) this.#made.delete(key)
        this.#parts.log.debug({ pair: key, reason: asPolycastError(error).message }, 'a difference between blobs was not finished')
      })
    return made
  }

  async #publish(name: string, { older, newer }: Pair, onUseless: () => void): Promise<PublishedContent | undefined> {
    const { dataPlane, publisher, layers, log, closing } = this.#parts
    const ended = new AbortController()
    const signal = AbortSignal.any([closing, ended.signal])
    // Keep both blobs in the store until the difference is made.
    const letGo = [older, newer].map(({ contentId }) => dataPlane.beginDelivery(contentId, 0))
    const end = (): void => {
      ended.abort()
      for (const release of letGo.splice(0)) release()
    }
    const olderBytes = borrowedPieces(dataPlane, older.contentId, signal)
    // The newer blob may still be arriving, and its difference is to begin with the bytes that are here.
    const newerBytes = eagerPieces(dataPlane, newer.contentId, signal)
    const maxBytes = newer.totalBytes === undefined ? MAX_BYTES : MAX_SHARE * newer.totalBytes
    const pieces = whileUseful(layers.make(olderBytes, newerBytes, { maxBytes, signal }), (reason) => {
      log.debug({ reason }, 'the difference between two blobs is not worth sending')
      onUseless()
    })
    try {
      // The first bytes tell whether a difference is possible.
      const first = await pieces.next()
      const second = first.done === true ? first : await pieces.next()
      if (second.done === true) {
        end()
        return undefined
      }
      const published = await publisher.made(following([first.value as Uint8Array, second.value], pieces), { name, isForImages: true })
      published.sealed.then(end, end)
      return published
    } catch (error) {
      end()
      // If publishing fails before its first read, `pieces` is still open. It is closed here, or the thread would keep waiting for a
      // reader.
      await pieces.return()
      // This error is not remembered: a disk that is full now may have room later.
      throw error
    }
  }
}

/** Ends a difference where it turns out to be useless. That is no failure, so its content is sealed as it is. */
async function* whileUseful(pieces: AsyncIterable<Uint8Array>, onUseless: (reason: string) => void): AsyncGenerator<Uint8Array, void> {
  try {
    yield* pieces
  } catch (error) {
    if (!isPolycastError(error, 'difference-impossible')) throw error
    onUseless(error.message)
  }
}

async function* following(first: readonly Uint8Array[], rest: AsyncGenerator<Uint8Array, void>): AsyncGenerator<Uint8Array> {
  try {
    yield* first
    yield* rest
  } finally {
    // Also runs if the reader left before it reached `rest`. Otherwise the thread would wait for that reader, and later jobs for the
    // thread.
    await rest.return()
  }
}
