/**
 * Notices a publisher that gossip calls alive and that does not answer calls, as behind a firewall that closes its swarm port. Readers would
 * wait for it without a word otherwise.
 */
import type { Clock } from '../clock.ts'
import { asPolycastError, fail, type PolycastError } from '../errors.ts'

/** Gossip has found a publisher dead by then, or it has restarted, ms. */
const LONG_MS = 4000
/** A publisher that has been silent for long is asked again so often, ms. */
const AGAIN_MS = 10_000

export class Silence {
  readonly #publisher: string
  readonly #time: Pick<Clock, 'now'>
  /** The first question that has no answer. */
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

  /** Only a new question can tell whether it is still silent. */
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
