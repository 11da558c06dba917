/**
 * A blob that is put together on this node from an older build and their difference, while it is being fetched. Each chunk is verified as those of
 * other nodes are, and whatever is left out or wrong comes from these.
 */
import type { Clock } from '../clock.ts'
import type { DataPlane, Ticket } from '../data-plane/data-plane.ts'
import { asPolycastError, fail, type ErrorCode } from '../errors.ts'
import type { LayerDifferences } from '../layers/layer-differences.ts'
import { orCancelled } from './acquisitions.ts'
import type { BlobCalls } from './blob-calls.ts'
import { MIN_BLOB_BYTES, type BlobHere } from './blob-differences.ts'
import { MAX_OLDER } from './blob-messages.ts'
import type { BlobPaces } from './blob-paces.ts'
import type { RebuildOutcome } from './blob-supply.ts'
import type { ServiceLog } from './calls.ts'
import { pause } from './pause.ts'
import { borrowedPieces, eagerPieces } from './pieces.ts'
import type { Transfers } from './transfers.ts'

export interface RebuildingParts {
  readonly dataPlane: DataPlane
  readonly clock: Clock
  readonly log: ServiceLog
  readonly transfers: Transfers
  readonly layers: LayerDifferences
  readonly blobCalls: BlobCalls
  /** A blob that is whole here. */
  readonly held: (digest: string) => Promise<BlobHere | undefined>
  /** How fast blobs have come so far. */
  readonly paces: BlobPaces
}

/** A blob that other nodes have, or are about to. */
export interface WantedBlob {
  readonly digest: string
  readonly totalBytes: number | undefined
  /** Blobs that may be older builds of it, the likeliest first. */
  readonly older: readonly string[]
  /** Who gives it. */
  readonly giver: string
  /** That one has all of it. Else it is still reading it from the registry. */
  readonly isWhole: boolean
  readonly onOutcome: (outcome: RebuildOutcome) => void
}

/** What it can be made of. */
interface Found {
  readonly olderId: string
  readonly difference: Ticket
}

/** Whoever gives the blob says at once whether there is a difference; one who is silent for so long is not waited for, ms. */
const AT_ONCE_MS = 2_000
/**
 * A difference may take this long to begin while its blob is still being read, and this long between two pieces, ms. Then the other nodes are asked.
 * Waiting loses little: the blob comes no faster than its registry gives it, and rebuilding catches up. Giving up early costs every link the whole blob.
 * A giver that is gone is noticed sooner (blob-arrival.ts).
 */
const STILL_MS = 20_000

const OUTCOMES: Partial<Record<ErrorCode, RebuildOutcome>> = {
  'transfer-stalled': 'stalled',
  'difference-damaged': 'damaged',
  overloaded: 'busy',
}

export class Rebuilding {
  /** Resolves when it is known whether there is a difference: until then the blob itself is not asked for. */
  readonly begun: Promise<void>
  isRunning = false
  /** There was a difference. */
  hasBegun = false
  readonly #parts: RebuildingParts
  readonly #blob: WantedBlob
  readonly #signal: AbortSignal
  readonly #found: Promise<Found | undefined>

  /** Asks for a difference; `signal` ends all of it. */
  constructor(parts: RebuildingParts, blob: WantedBlob, signal: AbortSignal) {
    this.#parts = parts
    this.#blob = blob
    this.#signal = signal
    const answered = new AbortController()
    this.#found = this.#find(answered).finally(() => answered.abort())
    this.begun = pause(parts.clock, blob.isWhole ? AT_ONCE_MS : STILL_MS, AbortSignal.any([signal, answered.signal]))
  }

  /** The blob is being fetched by this swarm: what can be made of it here is not asked of others. Resolves when nothing more can. Never rejects. */
  async run(swarmId: string): Promise<void> {
    const found = await this.#found
    if (found === undefined) return
    if (this.#signal.aborted) return this.#blob.onOutcome('overtaken')
    this.hasBegun = true
    this.isRunning = true
    this.#blob.onOutcome(await this.#run(swarmId, found))
    this.isRunning = false
  }

  async #find(answered: AbortController): Promise<Found | undefined> {
    const { held, blobCalls } = this.#parts
    const { digest, totalBytes = 0, older, giver } = this.#blob
    if (totalBytes < MIN_BLOB_BYTES) return undefined
    const bases = new Map<string, string>()
    for (const candidate of older) {
      const base = candidate === digest ? undefined : await held(candidate)
      if (base !== undefined && bases.size < MAX_OLDER) bases.set(candidate, base.contentId)
    }
    if (bases.size === 0) return undefined
    const question = { digest, older: [...bases.keys()] }
    let answer = await blobCalls.difference(giver, question, this.#signal)
    if (this.#blob.isWhole) answered.abort()
    if (answer.state === 'making') answer = await blobCalls.difference(giver, { ...question, mayWait: true }, this.#signal)
    const olderId = answer.state === 'come' ? bases.get(answer.older) : undefined
    if (answer.state === 'come' && olderId !== undefined) return { olderId, difference: answer.ticket }
    this.#blob.onOutcome(this.#signal.aborted ? 'overtaken' : 'no-difference')
    return undefined
  }

  async #run(swarmId: string, { olderId, difference }: Found): Promise<RebuildOutcome> {
    const { dataPlane, clock, log, transfers, layers } = this.#parts
    const { digest, totalBytes = 0 } = this.#blob
    const ended = new AbortController()
    const signal = AbortSignal.any([this.#signal, ended.signal])
    const letGo = dataPlane.beginDelivery(olderId, 0)
    const fetching = transfers.join(difference, () => undefined, { isForImages: true })
    fetching.done.catch((error: unknown) => ended.abort(error))
    const supply = dataPlane.supply(swarmId)
    const older = borrowedPieces(dataPlane, olderId, signal)
    // Some kilobytes of a difference may stand for most of the blob.
    const changes = eagerPieces(dataPlane, difference.swarmId, signal)
    const wait = (): (() => void) =>
      clock.schedule(STILL_MS, () => ended.abort(fail('transfer-stalled', { missing: 'rest of the difference', id: difference.swarmId })))
    let endWaiting = wait()
    let isAtEnd = false
    try {
      for await (const { offset, bytes } of layers.apply(older, changes, { blobBytes: totalBytes, signal })) {
        isAtEnd = offset + bytes.length >= totalBytes
        if (!(await orCancelled(supply.add(offset, bytes), signal))) return isAtEnd ? 'done' : 'overtaken'
        endWaiting()
        endWaiting = wait()
      }
      return 'done'
    } catch (error) {
      if (this.#signal.aborted) return isAtEnd ? 'done' : 'overtaken'
      // A wait that was cut short says only "cancelled".
      const { code, message } = asPolycastError(ended.signal.aborted ? ended.signal.reason : error)
      log.info({ digest, reason: message }, 'the rest of a blob comes as it is, and not by its difference to an older one')
      return OUTCOMES[code] ?? 'failed'
    } finally {
      endWaiting()
      supply.end()
      ended.abort()
      fetching.release()
      letGo()
    }
  }
}
