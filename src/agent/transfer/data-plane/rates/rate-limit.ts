/** A token bucket for a rate in bytes per second, with a burst of a tenth of a second. A rate of 0 means no limit. */
export class RateLimit {
  /** The time that all bytes so far need at the rates that held for them, ms. */
  spentMs = 0
  #bytesPerSec: number
  readonly #now: () => number
  #tokens: number
  #filledAt: number

  constructor(bytesPerSec: number, now: () => number) {
    this.#bytesPerSec = bytesPerSec
    this.#now = now
    this.#tokens = bytesPerSec / 10
    this.#filledAt = now()
  }

  /** Infinity where nothing is limited. */
  get bytesPerSec(): number {
    return this.#bytesPerSec === 0 ? Infinity : this.#bytesPerSec
  }

  /** Sets a new rate, and forgets any debt from the old one. */
  set(bytesPerSec: number): void {
    if (bytesPerSec === this.#bytesPerSec) return
    this.#bytesPerSec = bytesPerSec
    this.#tokens = bytesPerSec / 10
    this.#filledAt = this.#now()
  }

  /** Changes the rate and keeps the debt, for a limit that changes many times a second. Infinity lifts it. */
  adjust(bytesPerSec: number): void {
    if (bytesPerSec === Infinity) return this.set(0)
    if (bytesPerSec === 0 || this.#bytesPerSec === 0) return this.set(bytesPerSec)
    this.waitMs()
    this.#bytesPerSec = bytesPerSec
  }

  /** How long to wait until something may be sent, ms; 0 for now. */
  waitMs(): number {
    if (this.#bytesPerSec === 0) return 0
    const now = this.#now()
    this.#tokens = Math.min(this.#bytesPerSec / 10, this.#tokens + ((now - this.#filledAt) / 1000) * this.#bytesPerSec)
    this.#filledAt = now
    return this.#tokens > 0 ? 0 : Math.ceil((-this.#tokens / this.#bytesPerSec) * 1000) + 1
  }

  /** Counts bytes. The bucket may go into debt, which `waitMs` then makes the sender wait for. */
  take(bytes: number): void {
    if (this.#bytesPerSec === 0) return
    this.#tokens -= bytes
    this.spentMs += (1000 * bytes) / this.#bytesPerSec
  }

  /** Counts bytes and resolves when the rate allows more. */
  async taken(bytes: number): Promise<void> {
    this.take(bytes)
    const waitMs = this.waitMs()
    if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs))
  }
}
