/** Adds up the long pauses between the arrivals of a transfer's bytes. It sees only a total, which it is shown now and then. */

/** A shorter gap is the usual distance of two runs on a slow link, ms. */
const MIN_PAUSE_MS = 1500
/** A gap must also be this many times as long as the one before it. On a slow link, the blocks of multicast are seconds apart. */
const LONGER_TIMES = 2

export class PauseMeter {
  #bytes = 0
  /** The last reading that showed new bytes, and the time from then to the latest reading that showed none. */
  #grownAt: number | undefined
  #gapMs = 0
  #lastGapMs = 0
  #endedMs = 0

  /** The total so far, with a pause that has not ended. */
  get ms(): number {
    return this.#endedMs + (this.#gapMs >= Math.max(MIN_PAUSE_MS, LONGER_TIMES * this.#lastGapMs) ? this.#gapMs : 0)
  }

  /** `bytes` have come since the transfer began. The wait for the first ones is no pause. */
  read(bytes: number, now: number): void {
    if (bytes > this.#bytes) {
      this.#endedMs = this.ms
      this.#lastGapMs = this.#gapMs
      this.#bytes = bytes
      this.#grownAt = now
    }
    this.#gapMs = now - (this.#grownAt ?? now)
  }
}
