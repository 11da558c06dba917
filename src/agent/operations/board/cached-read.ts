/** The last result of a read that may be slow or fail. It is read again when a viewer finds it old, and never twice at once. */
import type { Clock } from '../../../system/time/clock.ts'
import { asPolycastError } from '../../../system/errors.ts'

export class CachedRead<T> {
  /** The last result. It stays when a later read fails. */
  value: T | undefined
  /** Why the last read failed. */
  problem: string | undefined
  readonly #clock: Clock
  readonly #read: () => Promise<T>
  readonly #maxAgeMs: (value: T | undefined) => number
  #startedAt = -Infinity
  #running: Promise<void> | undefined
  #hasEnded = false

  constructor(clock: Clock, read: () => Promise<T>, maxAgeMs: (value: T | undefined) => number) {
    this.#clock = clock
    this.#read = read
    this.#maxAgeMs = maxAgeMs
  }

  /** The first read has not ended yet. */
  get isLoading(): boolean {
    return !this.#hasEnded
  }

  /** Reads again if that is due, or if the last read began before `since`. Resolves when no read runs; never rejects. */
  async refresh(since = -Infinity): Promise<void> {
    // The clock may have been set back.
    const ageMs = Math.abs(this.#clock.now() - this.#startedAt)
    if (ageMs >= this.#maxAgeMs(this.value) || this.#startedAt < since)
      this.#running ??= this.#run().finally(() => (this.#running = undefined))
    await this.#running
  }

  async #run(): Promise<void> {
    this.#startedAt = this.#clock.now()
    try {
      this.value = await this.#read()
      this.problem = undefined
    } catch (error) {
      this.problem = asPolycastError(error).message
    }
    this.#hasEnded = true
  }
}
