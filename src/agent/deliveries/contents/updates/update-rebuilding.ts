/**
 * Rebuilds the changed parts of a content from an older version and a difference, while the content's transfer runs. Each rebuilt chunk is
 * verified like one from a peer, and those that are wrong or missing come from the peers.
 */
import { bytesIn } from '../../../../core/differences/changed-parts.ts'
import type { Range } from '../../../../core/differences/difference-format.ts'
import type { NoDifference } from '../../../../core/lib/difference-terms.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import type { ContentSupply, Ticket } from '../../../transfer/data-plane/data-plane.ts'
import type { BlobPiece } from '../../../transfer/differences/difference-threads.ts'
import { UpdateReader } from '../../../transfer/differences/update-frames.ts'
import { eagerPieces } from '../pieces.ts'
import type { UpdateParams } from './update-messages.ts'
import type { UpdateParts } from './update-parts.ts'
import { versionBytes } from './version-bytes.ts'

export interface Rebuild extends Pick<UpdateParams, 'rateBytesPerSec' | 'priority'> {
  readonly olderId: string
  readonly difference: Ticket
  readonly supply: ContentSupply
  /** The longest wait for the next rebuilt bytes. */
  readonly patienceMs: number
  readonly signal: AbortSignal
}

/** A receiver relays a difference for this long, and removes it then. */
const RELAYED_MS = 90_000

export class UpdateRebuilding {
  /** The bytes that were rebuilt so far, right or wrong. */
  rebuiltBytes = 0
  /** Set once the rebuild cannot give all changed bytes. */
  problem: NoDifference | undefined
  readonly #parts: UpdateParts
  readonly #rebuild: Rebuild
  readonly #ended = new AbortController()
  readonly #signal: AbortSignal
  readonly #update: UpdateReader

  constructor(parts: UpdateParts, rebuild: Rebuild) {
    this.#parts = parts
    this.#rebuild = rebuild
    this.#signal = AbortSignal.any([rebuild.signal, this.#ended.signal])
    this.#update = new UpdateReader(eagerPieces(parts.dataPlane, rebuild.difference.swarmId, this.#signal))
  }

  /** The bytes of the difference that were read so far. */
  get receivedBytes(): number {
    return this.#update.readBytes
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const { dataPlane, transfers, clock, log, known, isSecured } = this.#parts
    const { difference, rateBytesPerSec, priority, supply, signal } = this.#rebuild
    const endDelivery = dataPlane.beginDelivery(difference.swarmId, rateBytesPerSec, false, priority)
    const fetching = transfers.join(difference, () => undefined)
    // No member may fetch it by its id.
    const fetched = fetching.done.then(({ contentId }) => (isSecured ? known.record({ t: 'given', contentId, to: '' }) : undefined))
    fetched.catch((error: unknown) => this.#ended.abort(error))
    try {
      await this.#applySlices()
      supply.end()
      await unlessAborted(fetched, this.#signal)
    } catch (error) {
      const { code, message } = asPolycastError(this.#ended.signal.aborted ? this.#ended.signal.reason : error)
      if (signal.aborted) return
      this.problem ??= code === 'transfer-stalled' ? 'late' : code === 'difference-impossible' ? 'given-up' : 'failed'
      log.info({ difference: difference.swarmId, reason: message }, 'a difference was not applied; fetching the rest as chunks')
    } finally {
      this.#ended.abort()
      fetching.release()
      endDelivery()
      // A difference that is in use again stays until it is evicted.
      clock.schedule(RELAYED_MS, () => void dataPlane.remove(difference.swarmId).catch(() => undefined))
    }
  }

  async #applySlices(): Promise<void> {
    const { versions, threads, clock } = this.#parts
    const { olderId, difference, supply, patienceMs } = this.#rebuild
    const late = (): void => this.#ended.abort(fail('transfer-stalled', { missing: 'bytes', id: difference.swarmId }))
    let endWaiting = clock.schedule(patienceMs, late)
    try {
      for (let slice; (slice = await this.#update.nextSlice()) !== undefined;) {
        const older = versionBytes(versions, olderId, slice.older, () => (this.problem = 'edited'))
        const terms = { blobBytes: bytesIn(slice.newer), signal: this.#signal }
        const place = placing(slice.newer)
        for await (const piece of (await threads()).apply(older, this.#update.pieces(), terms)) {
          endWaiting()
          this.rebuiltBytes += piece.bytes.length
          for (const { offset, bytes } of place(piece)) if (!(await unlessAborted(supply.add(offset, bytes), this.#signal))) return
          endWaiting = clock.schedule(patienceMs, late)
        }
      }
    } finally {
      endWaiting()
    }
  }
}

/** Returns a function that cuts the pieces of a rebuilt blob into those of the content. They must come in order. */
function placing(ranges: readonly Range[]): (piece: BlobPiece) => BlobPiece[] {
  let [row, rowAt] = [0, 0]
  return ({ offset, bytes }) => {
    const pieces: BlobPiece[] = []
    for (let done = 0; done < bytes.length;) {
      const { from, to } = ranges[row]!
      const count = Math.min(bytes.length - done, rowAt + to - from - offset - done)
      if (count <= 0) [row, rowAt] = [row + 1, rowAt + to - from]
      // The supply takes over the buffer of each piece.
      else pieces.push({ offset: from + offset + done - rowAt, bytes: count === bytes.length ? bytes : bytes.slice(done, done + count) })
      done += Math.max(0, count)
    }
    return pieces
  }
}
