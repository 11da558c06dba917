/**
 * Keeps the total feedback near a target rate by stretching the receivers' back-off. With a longer back-off, more receivers hear that
 * another has already asked, and each request covers more blocks.
 */
const PERIOD_MS = 100

/** Up to this many receivers, the back-off starts unstretched. */
const UNSTRETCHED = 100

const MAX_STRETCH = 256

export class FeedbackBudget {
  readonly #bytesPerSec: number
  #stretch = 1
  #bytes = 0
  #periodEndsAt: number

  constructor(bytesPerSec: number, now: number) {
    this.#bytesPerSec = bytesPerSec
    this.#periodEndsAt = now + PERIOD_MS
  }

  /** The factor for the back-off, 1 to 256. */
  get stretch(): number {
    return this.#stretch
  }

  /** Sets the first stretch from the group's size, so that a large group does not begin with a storm of feedback. */
  begin(groupSize: number): void {
    this.#stretch = Math.min(MAX_STRETCH, Math.max(1, groupSize / UNSTRETCHED))
  }

  add(bytes: number, now: number): void {
    this.#bytes += bytes
    if (now < this.#periodEndsAt) return
    const elapsedMs = PERIOD_MS + now - this.#periodEndsAt
    const excess = (this.#bytes * 1000) / elapsedMs / this.#bytesPerSec
    if (excess > 1) this.#stretch = Math.min(MAX_STRETCH, this.#stretch * Math.min(2, excess))
    else if (excess < 0.6) this.#stretch = Math.max(1, this.#stretch * 0.9)
    this.#bytes = 0
    this.#periodEndsAt = now + PERIOD_MS
  }
}
