/**
 * Divides the limits of the downlink among those that send to this node (docs/specs/24-sharing.md §4).
 *
 * All senders get the same pace. It rises while their sum is below the limit, so the share that one leaves unused goes to the others.
 */
import { byPriority, NO_LIMITS, type Limits } from './priority-limits.ts'

export class SenderPaces {
  pace: Limits = NO_LIMITS
  #limits: Limits = NO_LIMITS

  /** Sets the pace for the next round. `senders` has the rate of each one in the last round, and `ownBytesPerSec` is their exact sum. */
  divide(limits: Limits, senders: readonly number[], ownBytesPerSec: number): void {
    this.pace = byPriority((priority) => {
      const [limit, last] = [limits[priority], this.#limits[priority]]
      if (limit === Infinity) return Infinity
      // The root halves each correction, because a pace takes effect only after the data under way.
      const share =
        last === Infinity
          ? Math.max(0, ...senders) / Math.max(1, ownBytesPerSec)
          : (this.pace[priority] / last) * Math.sqrt(last / Math.max(last / 2, ownBytesPerSec))
      return Math.ceil(limit * Math.min(1, Math.max(1 / senders.length, share)))
    })
    this.#limits = limits
  }
}
