/**
 * Follows one provider at a time until a content is here, for gets and blobs alike (docs/specs/03-deliveries.md §9). Its caller says how a
 * provider is found, and what a failure means for the next search. Only the source's own retries lie below this loop.
 */
import { fail } from '../../base/errors.ts'
import { retryDelayMs } from '../../base/retry.ts'
import { pause } from '../../base/waiting.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { FetchOptions, ProgressListener, Ticket } from '../../transfer/data-plane/data-plane.ts'
import type { TransferHold, Transfers } from './transfers.ts'

/** The steps of one attempt. */
export interface Attempt<Way, Result> {
  /** Finds a provider. An error here is final. */
  find(): Promise<Way>
  /** Takes the content from it. The signal aborts when this attempt is over. */
  take(way: Way, signal: AbortSignal): Promise<Result>
  /** Notes a failure of `take` for the next search. Throws if no other attempt can help. */
  noteFailure(error: unknown, way: Way): void
}

type Parts = Pick<Node, 'clock'> & { readonly transfers: Transfers }

/** Attempts that may fail in a row without bringing a byte. */
const MAX_IN_VAIN = 12
const BACKOFF = { firstMs: 100, maxMs: 5_000 }

export class ProviderFollower {
  /** The last transfer waits for this node's disk or memory, so another provider would not help. */
  isHeldUpHere = false
  readonly #parts: Parts
  /** Rises whenever bytes arrive. */
  #progress = 0

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Repeats the attempt until it succeeds. Errors: those of `find` and `noteFailure`, the last one of `take`, cancelled. */
  async follow<Way, Result>(signal: AbortSignal, attempt: Attempt<Way, Result>): Promise<Result> {
    for (let inVain = 0; !signal.aborted;) {
      const way = await attempt.find()
      const [before, over] = [this.#progress, new AbortController()]
      try {
        return await attempt.take(way, AbortSignal.any([signal, over.signal])).finally(() => over.abort())
      } catch (error) {
        if (signal.aborted) break
        attempt.noteFailure(error, way)
        inVain = this.#progress > before ? 0 : inVain + 1
        if (inVain > MAX_IN_VAIN) throw error
      }
      // The first retry has no pause, because a client may be waiting for the bytes.
      if (inVain > 1) await pause(this.#parts.clock, retryDelayMs(BACKOFF, inVain - 1), signal)
    }
    throw fail('cancelled', { reason: 'the caller cancelled it' })
  }

  /** As `Transfers.join`, and notes the progress. Bytes that were here before the transfer do not count. */
  join(ticket: Ticket, options: FetchOptions, onProgress?: ProgressListener): TransferHold {
    let have = Infinity
    this.isHeldUpHere = false
    const note: ProgressListener = (progress, isHeldUpHere) => {
      this.isHeldUpHere = isHeldUpHere
      if (progress.haveBytes > have) this.#progress++
      have = progress.haveBytes
      onProgress?.(progress, isHeldUpHere)
    }
    return this.#parts.transfers.join(ticket, note, options)
  }

  /** Waits, and tells whether no byte has arrived meanwhile. False once the signal has aborted. */
  async isStillFor(ms: number, signal: AbortSignal): Promise<boolean> {
    const before = this.#progress
    await pause(this.#parts.clock, ms, signal)
    return this.#progress === before && !signal.aborted
  }
}
