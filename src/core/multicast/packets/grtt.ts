/**
 * The group's round trip: the longest of any receiver, because all receivers' timers depend on it. It tracks peaks as in RFC 5401 §3.7.1:
 * up at once, down slowly. It omits the floor of ten milliseconds that NORM and UFTP have, which would waste most of a LAN's time.
 *
 * The sender measures each round trip. A receiver echoes the last timestamp that it saw, with the time for which it held it.
 */

/** No member is given up before this many group round trips. With long queues or busy machines, all members are late. */
export const PATIENT_ROUND_TRIPS = 4

/** The value may fall once per period. A period lasts this many round trips, but at least the minimum, ms. */
const PERIOD_ROUND_TRIPS = 16
const MIN_PERIOD_MS = 40

/** The value falls by at most this factor per period, because the slowest receiver may have been silent. */
const FALL = 0.7

export class Grtt {
  readonly #minMs: number
  readonly #maxMs: number
  #valueMs: number
  #peakMs = 0
  #periodEndsAt = Infinity
  #hasSamples = false

  constructor(initialMs: number, minMs: number, maxMs: number) {
    this.#minMs = minMs
    this.#maxMs = maxMs
    this.#valueMs = this.#bound(initialMs)
  }

  get valueMs(): number {
    return this.#valueMs
  }

  sample(rttMs: number, now: number): void {
    if (!this.#hasSamples) {
      // The first sample replaces the initial guess.
      this.#hasSamples = true
      this.#valueMs = this.#bound(rttMs)
      this.#beginPeriod(now)
    }
    this.#peakMs = Math.max(this.#peakMs, rttMs)
    if (rttMs > this.#valueMs) this.#valueMs = this.#bound(rttMs)
    if (now < this.#periodEndsAt) return
    this.#valueMs = this.#bound(Math.max(this.#peakMs, FALL * this.#valueMs))
    this.#beginPeriod(now)
  }

  #beginPeriod(now: number): void {
    this.#peakMs = 0
    this.#periodEndsAt = now + Math.max(MIN_PERIOD_MS, PERIOD_ROUND_TRIPS * this.#valueMs)
  }

  #bound(ms: number): number {
    return Math.min(this.#maxMs, Math.max(this.#minMs, ms))
  }
}
