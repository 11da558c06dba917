/**
 * A quota for each whole second of the clock. Unlike a `TokenBucket`, it does not spread its admissions: a second's whole quota may be used
 * at once, as when many hosts start together.
 */
export class PerSecondLimit {
  readonly #perSec: number
  #second = 0
  #taken = 0

  constructor(perSec: number) {
    this.#perSec = perSec
  }

  /** Takes `amount` from this second's quota, if that much is left. */
  take(amount: number, now: number): boolean {
    const second = Math.floor(now / 1000)
    if (second !== this.#second) this.#taken = 0
    this.#second = second
    if (this.#taken + amount > this.#perSec) return false
    this.#taken += amount
    return true
  }
}
