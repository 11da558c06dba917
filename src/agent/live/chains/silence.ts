/**
 * Notices a publisher that is alive in gossip but does not answer calls, for example behind a firewall that closes its swarm port.
 * Without this, readers would wait for it with no explanation.
 */
import type { Clock } from '../../../system/time/clock.ts'
import { asPolycastError, fail, type PolycastError } from '../../../system/errors.ts'

/** By this time gossip has found a dead publisher, or the publisher has restarted. */
const LONG_MS = 4000
/** The interval between calls to a publisher that has been silent for long. */
const AGAIN_MS = 10_000

export class Silence {
  readonly #publisher: string
  readonly #time: Pick<Clock, 'now'>
  /** When the first unanswered call was made. */
  #since = Infinity
  #askedAt = 0
  #underWay = 0
  #lastError: PolycastError | undefined

  constructor(publisher: string, time: Pick<Clock, 'now'>) {
    this.#publisher = publisher
    this.#time = time
  }

  /** Why the publisher does not answer; undefined unless that has gone on for long. */
  get cause(): PolycastError | undefined {
    if (!this.#isLong) return undefined
    return (
      this.#lastError ?? fail('member-unreachable', { address: this.#publisher, reason: `it has not answered for ${LONG_MS / 1000} s` })
    )
  }

  /** Whether a new call is due, to find out if the publisher is still silent. */
  get needsQuestion(): boolean {
    return this.#since < Infinity && this.#underWay === 0 && (!this.#isLong || this.#time.now() - this.#askedAt >= AGAIN_MS)
  }

  /** Notes how a call to the publisher goes, and passes its result on. */
  async watch<T>(call: Promise<T>): Promise<T> {
    this.#askedAt = this.#time.now()
    this.#since = Math.min(this.#since, this.#askedAt)
    this.#underWay++
    try {
      const answer = await call
      this.end()
      return answer
    } catch (error) {
      this.#lastError = asPolycastError(error)
      throw error
    } finally {
      this.#underWay--
    }
  }

  /** The publisher has answered, or its answer is not expected any more. */
  end(): void {
    this.#since = Infinity
    this.#lastError = undefined
  }

  get #isLong(): boolean {
    return this.#time.now() - this.#since >= LONG_MS
  }
}
