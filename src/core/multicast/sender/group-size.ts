/**
 * Estimates the number of receivers, for the timers that keep them from all speaking at once. Joins are counted. The feedback reveals
 * further receivers that the sender has no place for, or whose joins were lost.
 *
 * If n receivers draw a back-off, the earliest draw lies at the share F = 1 / (n + 1) of the distribution on average. So n is about the
 * number of first requests divided by the sum of their F. docs/specs/07-multicast.md §7.
 */
import { backoffShare } from '../packets/feedback-timers.ts'

/** The first requests that the estimate covers: few enough to follow a change, enough to keep the random error within a factor of two. */
const MEMORY = 16

/** The resolution of the share in a NACK. */
const STEPS = 255

export class GroupSize {
  #members = 0
  #sum = 0
  #weight = 0

  /** The receivers that are known. */
  setMembers(count: number): void {
    this.#members = count
  }

  /** Records the first request of a round. Its sender drew `backoff` 255ths of the longest delay, assuming `assumed` receivers. */
  sampleFirst(backoff: number, assumed: number): void {
    const forget = this.#weight >= MEMORY ? 1 - 1 / MEMORY : 1
    // Use the middle of the step, so that a draw of zero does not imply infinitely many receivers.
    this.#sum = this.#sum * forget + backoffShare((backoff + 0.5) / (STEPS + 1), assumed)
    this.#weight = this.#weight * forget + 1
  }

  /** The estimate from the feedback alone; 0 while there were too few requests. */
  get estimate(): number {
    return this.#weight >= 4 ? this.#weight / this.#sum : 0
  }

  /** The size that is told to the group. It is never below the number of known receivers. */
  get value(): number {
    // A small estimate means nothing, because only receivers that lost something ask.
    return Math.max(1, this.#members, this.estimate > 2 * this.#members ? Math.round(this.estimate) : 0)
  }
}
