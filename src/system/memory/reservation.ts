/** Runs work within a claim on the budget of memory, when the work learns its need only as it goes. */
import { fail } from '../errors.ts'
import type { Budget, Claim, Urgency } from './memory-budget.ts'

/** Work that needs no more than this is not counted, so a short content never waits behind long ones. */
export const UNCOUNTED_BYTES: number = 2 * 1024 * 1024

export class Reservation {
  /** Whether the work is waiting for memory. */
  isWaiting = false
  /** The time that the work has spent waiting for memory. */
  waitedMs = 0
  readonly #claim: Claim
  #heldBytes = 0
  /** The number of bytes that the current attempt asked for and was refused. */
  #refusedBytes: number | undefined

  constructor(budget: Budget, urgency?: Urgency) {
    this.#claim = budget.claim(urgency)
  }

  /**
   * Runs `attempt`. If a `need` in it is refused, it waits for that memory and runs the attempt again. So an attempt must leave nothing
   * behind when it fails. The signal ends only the wait. The memory stays held until `release`.
   */
  async run<T>(attempt: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        if (this.#refusedBytes === undefined) throw error
        await this.#waitFor(this.#refusedBytes, signal)
      }
    }
  }

  /** Holds at least this many bytes in all. If they are not free, it rejects with `overloaded`, which ends the attempt. */
  async need(bytes: number): Promise<void> {
    if (bytes <= Math.max(UNCOUNTED_BYTES, this.#heldBytes)) return
    if (!(await this.#claim.tryHold(bytes))) {
      this.#refusedBytes = bytes
      throw fail('overloaded', { reason: 'other transfers have reserved its memory' })
    }
    this.#heldBytes = bytes
  }

  /** Like `need`, but also gives back any memory that is held beyond `bytes`. */
  async needOnly(bytes: number): Promise<void> {
    if (bytes >= this.#heldBytes) return this.need(bytes)
    await this.#claim.tryHold((this.#heldBytes = bytes))
  }

  release(): void {
    this.#claim.release()
  }

  async #waitFor(bytes: number, signal: AbortSignal | undefined): Promise<void> {
    const begunAt = performance.now()
    this.#refusedBytes = undefined
    this.isWaiting = true
    await this.#claim.waitFor(bytes, signal).finally(() => (this.isWaiting = false))
    this.#heldBytes = bytes
    this.waitedMs += performance.now() - begunAt
  }
}
