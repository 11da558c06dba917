/**
 * Rebuilds a blob on this node from an older build and a difference, while the blob's transfer runs. Each rebuilt chunk is verified like a
 * chunk from a peer. Chunks that are missing or wrong come from the peers.
 */
import { pause } from '../../../../../system/waiting.ts'
import type { Ticket } from '../../../../transfer/data-plane/data-plane.ts'
import { asPolycastError, fail } from '../../../../../system/errors.ts'
import { type ErrorCode } from '../../../../../system/error-table.ts'
import { canAffordDifferences, type DifferenceThreads } from '../../../../transfer/differences/difference-threads.ts'
import type { Node } from '../../../../cluster/node/node.ts'
import { orCancelled } from '../../content-fetcher.ts'
import type { BlobCalls } from '../blob-calls.ts'
import { MIN_BLOB_BYTES, type BlobHere } from './blob-differences.ts'
import { MAX_OLDER } from '../blob-messages.ts'
import type { BlobPaces } from './blob-paces.ts'
import type { BlobPriority } from '../blob-priority.ts'
import type { RebuildOutcome } from '../blob-supply.ts'
import { borrowedPieces, eagerPieces } from '../../pieces.ts'
import type { Transfers } from '../../transfers.ts'

export interface RebuildingParts extends Pick<Node, 'dataPlane' | 'clock' | 'log'> {
  readonly transfers: Transfers
  readonly layers: DifferenceThreads
  readonly blobCalls: BlobCalls
  /** Finds a blob that is whole here. */
  readonly held: (digest: string) => Promise<BlobHere | undefined>
  /** How fast blobs have come so far. */
  readonly paces: BlobPaces
}

/** A blob that other nodes have, or will have soon. */
export interface WantedBlob {
  readonly digest: string
  readonly totalBytes: number | undefined
  /** Blobs that may be older builds of it, the likeliest first. */
  readonly older: readonly string[]
  /** The name of the member that gives the blob. */
  readonly provider: string
  /** True if the provider has the whole blob; false while it still reads the registry. */
  readonly isWhole: boolean
  /** True if no client waits for the blob. */
  readonly isPreload?: boolean
  readonly onOutcome: (outcome: RebuildOutcome) => void
}

/** The inputs of a rebuild. */
interface Found {
  /** The digest of the older build, and its content. */
  readonly older: string
  readonly olderId: string
  readonly difference: Ticket
}

/** A provider with the whole blob has this long to say whether there is a difference, ms. It normally answers at once. */
const AT_ONCE_MS = 2_000
/**
 * The longest wait for a difference to begin while its blob is still being read, and between two pieces, ms. After that the peers are asked
 * for the blob.
 * Waiting costs little: the blob comes no faster than its registry sends it, and the rebuild catches up. Giving up early costs every link
 * the whole blob. A dead provider is noticed sooner (blob-arrival.ts).
 */
const STILL_MS = 20_000

const OUTCOMES: Partial<Record<ErrorCode, RebuildOutcome>> = {
  'transfer-stalled': 'stalled',
  'difference-damaged': 'damaged',
  'difference-impossible': 'no-difference',
  overloaded: 'busy',
}

export class Rebuilding {
  /** Resolves when it is known whether there is a difference. The blob itself is not requested before that. */
  readonly begun: Promise<void>
  isRunning = false
  /** Whether a difference was found and the rebuild started. */
  hasBegun = false
  /** Whether the rebuild went through to the end of the blob. */
  isDone = false
  /** The bytes of the difference that have come. */
  receivedBytes = 0
  readonly #parts: RebuildingParts
  readonly #blob: WantedBlob
  readonly #signal: AbortSignal
  readonly #found: Promise<Found | undefined>

  /** Asks the provider for a difference. `signal` aborts the question and the rebuild. */
  constructor(parts: RebuildingParts, blob: WantedBlob, signal: AbortSignal) {
    this.#parts = parts
    this.#blob = blob
    this.#signal = signal
    const answered = new AbortController()
    this.#found = this.#first(answered).finally(() => answered.abort())
    this.begun = pause(parts.clock, this.#patienceMs(), AbortSignal.any([signal, answered.signal]))
  }

  /** Supplies rebuilt bytes to the blob's swarm, so that peers are not asked for them. Resolves when the rebuild ends; never rejects. */
  async run(swarmId: string, priority?: BlobPriority): Promise<void> {
    const found = await this.#found
    if (found === undefined) return
    if (this.#signal.aborted) return this.#blob.onOutcome('overtaken')
    this.hasBegun = true
    let outcome = await this.#run(swarmId, found, priority)
    if (outcome === 'no-difference') {
      // The provider has given the difference up, and may have a better one. Peers send plain bytes meanwhile. A third try would cost
      // more than it could save, because each difference starts at the blob's first byte.
      const next = await this.#find(await this.#bases())
      // If the provider offers the same difference again, the fault is here: this node's older build could not be taken apart.
      if (next?.older === found.older) outcome = 'failed'
      else if (next !== undefined) outcome = await this.#run(swarmId, next, priority)
    }
    this.isDone = outcome === 'done'
    this.#blob.onOutcome(outcome)
  }

  /**
   * How long to wait for a difference before the blob itself is requested. All receivers of an order ask before the difference is made, and
   * would each fetch a part of the blob meanwhile. So a preload waits for the difference to begin, but no longer than the whole blob is
   * expected to take.
   */
  #patienceMs(): number {
    const { isWhole, isPreload = false, totalBytes = 0 } = this.#blob
    if (!isWhole) return STILL_MS
    if (!isPreload) return AT_ONCE_MS
    return Math.min(STILL_MS, this.#parts.paces.plainMs(totalBytes) ?? STILL_MS)
  }

  async #first(answered: AbortController): Promise<Found | undefined> {
    const { totalBytes = 0, isWhole, isPreload = false, onOutcome } = this.#blob
    if (totalBytes < MIN_BLOB_BYTES || !canAffordDifferences()) return undefined
    const bases = await this.#bases()
    if (bases.size === 0) return undefined
    const found = await this.#find(bases, isWhole && !isPreload ? answered : undefined)
    if (found === undefined) onOutcome(this.#signal.aborted ? 'overtaken' : 'no-difference')
    return found
  }

  /** The contents of the older builds that are here, by digest. */
  async #bases(): Promise<Map<string, string>> {
    const { digest, older } = this.#blob
    const bases = new Map<string, string>()
    for (const candidate of older) {
      const base = candidate === digest || bases.size === MAX_OLDER ? undefined : await this.#parts.held(candidate)
      if (base !== undefined) bases.set(candidate, base.contentId)
    }
    return bases
  }

  /** Asks the provider for a difference. `answered` is aborted at its first answer. */
  async #find(bases: ReadonlyMap<string, string>, answered?: AbortController): Promise<Found | undefined> {
    const { blobCalls } = this.#parts
    const { digest, provider } = this.#blob
    const question = { digest, older: [...bases.keys()] }
    let answer = await blobCalls.difference(provider, question, this.#signal)
    answered?.abort()
    if (answer.state === 'making') answer = await blobCalls.difference(provider, { ...question, mayWait: true }, this.#signal)
    if (answer.state !== 'come') return undefined
    const olderId = bases.get(answer.older)
    return olderId === undefined ? undefined : { older: answer.older, olderId, difference: answer.ticket }
  }

  async #run(swarmId: string, { olderId, difference }: Found, priority: BlobPriority | undefined): Promise<RebuildOutcome> {
    const { dataPlane, clock, log, transfers, layers } = this.#parts
    const { digest, totalBytes = 0 } = this.#blob
    const ended = new AbortController()
    const signal = AbortSignal.any([this.#signal, ended.signal])
    const letGo = dataPlane.beginDelivery(olderId, 0)
    const endPriority = priority?.applyTo(difference.swarmId)
    const count = ({ receivedBytes }: { receivedBytes: number }): void => void (this.receivedBytes = receivedBytes)
    const fetching = transfers.join(difference, count, { isForImages: true })
    fetching.done.then(count, (error: unknown) => ended.abort(error))
    const supply = dataPlane.supply(swarmId)
    const older = borrowedPieces(dataPlane, olderId, signal)
    // A few kilobytes of a difference may describe most of the blob, so short pieces are passed on at once.
    const changes = eagerPieces(dataPlane, difference.swarmId, signal)
    const wait = (): (() => void) =>
      clock.schedule(STILL_MS, () => ended.abort(fail('transfer-stalled', { missing: 'rest of the difference', id: difference.swarmId })))
    let endWaiting = wait()
    let madeBytes = 0
    let isAtEnd = false
    // A section is left out if the older layer's streams are damaged.
    const atEnd = (): RebuildOutcome => (madeBytes < totalBytes ? 'damaged' : 'done')
    this.isRunning = true
    try {
      for await (const { offset, bytes } of layers.apply(older, changes, { blobBytes: totalBytes, signal })) {
        madeBytes += bytes.length
        isAtEnd = offset + bytes.length >= totalBytes
        if (!(await orCancelled(supply.add(offset, bytes), signal))) return isAtEnd ? atEnd() : 'overtaken'
        endWaiting()
        endWaiting = wait()
      }
      return atEnd()
    } catch (error) {
      if (this.#signal.aborted) return isAtEnd ? atEnd() : 'overtaken'
      // An aborted wait only says "cancelled"; the signal has the real reason.
      const { code, message } = asPolycastError(ended.signal.aborted ? ended.signal.reason : error)
      log.info({ digest, reason: message }, 'the rebuild of a blob stopped; fetching the rest as plain bytes')
      return OUTCOMES[code] ?? 'failed'
    } finally {
      this.isRunning = false
      endWaiting()
      supply.end()
      ended.abort()
      fetching.release()
      endPriority?.()
      letGo()
    }
  }
}
