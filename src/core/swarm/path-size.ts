/**
 * Estimates how many bytes must be under way to keep a path busy: its bandwidth-delay product.
 *
 * The method is BBR's (Cardwell et al., "BBR: Congestion-Based Congestion Control", 2016). The delay is the quickest round trip. The rate
 * is the bytes that were under way when something was sent, divided by its round trip. A queue lengthens the round trip as much as it adds
 * bytes, so it does not raise the estimate. Unlike BBR, this never drains the path in order to measure the delay again. It waits for a
 * moment when the path is empty anyway. docs/specs/25-links.md §1.
 */

/** After this long a round trip over the empty path replaces the delay, even if it is longer, ms. */
export const DELAY_MEMORY_MS = 10_000
/** An answer may take this many round trips although nothing is wrong, because TCP starts slowly and resends lost packets. */
export const SLOW_ANSWER_TRIPS = 4
/** No path has a round trip this long without queueing, ms. */
export const MAX_TRIP_MS = 1000

export class PathSize {
  /** The round trip without queueing, ms; Infinity until one was measured. */
  delayMs: number = Infinity
  /** The rate by the latest round trip, bytes per ms. */
  rate = 0
  #delayAt = 0

  /** The bandwidth-delay product at the latest rate. */
  get bytes(): number {
    return this.rate === 0 ? 0 : this.rate * this.delayMs
  }

  /** Notes the round trip of a frame of `bytes`. `aheadBytes` were already under way when the frame was sent. */
  measured(tripMs: number, bytes: number, aheadBytes: number, now: number): void {
    if (tripMs <= 0) return
    this.rate = (aheadBytes + bytes) / tripMs
    if (tripMs > this.delayMs && (aheadBytes > 0 || now - this.#delayAt <= DELAY_MEMORY_MS)) return
    this.delayMs = tripMs
    this.#delayAt = now
  }
}
