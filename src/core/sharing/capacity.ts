/**
 * Estimates the capacity of one direction of a link as the highest rate that it has sustained lately (docs/specs/24-sharing.md §2).
 * It has to be measured, because an interface does not know the shaper behind it.
 */

/** The number of recent rounds that are judged together. A single one may be far off, after a burst or a wait for the CPU. */
export const ROUNDS = 3
export const CAPACITY_MEMORY_MS = 10_000

export class Capacity {
  /** The estimate, the same without the last round, and the highest that it has been. */
  bytesPerSec = 0
  earlierBytesPerSec = 0
  peakBytesPerSec = 0
  #rates: readonly number[] = [0]
  #sustained: { readonly bytesPerSec: number; readonly at: number }[] = []

  /** Takes a round's total rate. Nothing is forgotten while `isHeld`, and the estimate never exceeds a configured `maxBytesPerSec`. */
  measured(bytesPerSec: number, now: number, options: { isHeld?: boolean; maxBytesPerSec?: number } = {}): void {
    const { isHeld = false, maxBytesPerSec = Infinity } = options
    const highest = (): number => Math.min(maxBytesPerSec, Math.max(0, ...this.#sustained.map((one) => one.bytesPerSec)))
    if (!isHeld) this.#sustained = this.#sustained.filter(({ at }) => now - at < CAPACITY_MEMORY_MS)
    this.earlierBytesPerSec = highest()
    this.#rates = [...this.#rates, bytesPerSec].slice(-ROUNDS)
    this.#sustained.push({ bytesPerSec: Math.min(...this.#rates), at: now })
    this.bytesPerSec = highest()
    this.peakBytesPerSec = Math.max(this.peakBytesPerSec, this.bytesPerSec)
  }
}
