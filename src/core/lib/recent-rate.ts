/** A rate that is averaged over the recent past, and its peak. Both fade exponentially. */
export class RecentRate {
  /** The highest recent rate, as of the last `add`. */
  peak = 0
  /** A factor for both times. The owner raises it where events are so rare that each would be a peak. */
  stretch = 1
  readonly #spanMs: number
  readonly #peakMs: number
  #rate = 0
  #at = 0

  /** The rate fades with `spanMs`, and the peak with `peakMs`. */
  constructor(spanMs: number, peakMs: number) {
    this.#spanMs = spanMs
    this.#peakMs = peakMs
  }

  add(count: number, now: number): void {
    this.#rate = this.at(now) + count / this.#spanMs / this.stretch
    this.peak = Math.max(this.#rate, this.peak * Math.exp(Math.min(0, this.#at - now) / this.#peakMs / this.stretch))
    this.#at = now
  }

  /** The rate, per ms. */
  at(now: number): number {
    return this.#rate * Math.exp(Math.min(0, this.#at - now) / this.#spanMs / this.stretch)
  }
}
