/**
 * Whether an order that this node received still stands: its origin is asked before anything is written, and first of all after a
 * restart, for it may have been cancelled or have failed meanwhile.
 *
 * Where the origin cannot be reached for a while, this node goes by what it knows. An order with a deadline stands until then. One without
 * a deadline stands where this process has had it from the origin itself: then only the origin is gone. Where it was taken up again after a
 * restart, nobody knows, and a file that comes weeks later does more harm than one that lacks: it waits for its origin, and is given up in the end.
 * docs/specs/03-deliveries.md §5.
 */
import type { Clock } from '../clock.ts'
import { asPolycastError, deserialiseError, fail, isPolycastError } from '../errors.ts'
import type { PolycastError } from '../errors.ts'
import type { Calls, ServiceLog } from '../contents/calls.ts'
import type { InboundRecord } from './catalog.ts'
import { confirmResult, standingResult } from './messages.ts'
import type { ConfirmResult } from './messages.ts'
import { pause } from '../contents/pause.ts'
import type { SteadyTime } from '../contents/steady-time.ts'

interface Parts {
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly callTimeoutMs: number
  /** A signal that aborts when some member comes (back) to life. */
  readonly woken: () => AbortSignal
}

/** The origin's word counts for so long: who is given an order and has it at once need not ask. */
const FRESH_MS = 1_000
/** After so long without an answer the origin cannot be reached. */
const UNANSWERED_MS = 10_000
const RETRY_FIRST_MS = 250
const RETRY_MOST_MS = 30_000
/** An order that nobody confirms for so long is given up. */
const GIVE_UP_MS = 7 * 24 * 3_600_000

/** What the origin says of one order. */
export class Confirmation {
  readonly #parts: Parts
  readonly #record: InboundRecord
  /** When the origin last said in the life of this process that the order stands. */
  #heardAt: number | undefined
  #givenAt: number

  constructor(parts: Parts, record: InboundRecord, isResumed: boolean) {
    this.#parts = parts
    this.#record = record
    this.#givenAt = record.givenAt ?? record.receivedAt
    if (!isResumed) this.heard()
  }

  /** When the order was given, by this node's steady time. An offer that took long to get here makes that too late; each answer tells it better. */
  get givenAt(): number {
    return this.#givenAt
  }

  /** The origin has said, unasked, that the order stands. */
  heard(): void {
    this.#heardAt = this.#parts.time.now()
  }

  /** Asks once after a restart, so that nothing is fetched that is not wanted any more; gives why the order does not stand. */
  async askFirst(signal: AbortSignal): Promise<PolycastError | undefined> {
    return this.#heardAt === undefined ? this.#ask(signal).catch(() => undefined) : undefined
  }

  /** Waits until it is known whether the order stands; gives why it does not. `isFresh`: what the origin said a moment ago will do. Errors: cancelled. */
  async ask(signal: AbortSignal, isFresh: boolean): Promise<PolycastError | undefined> {
    const { clock, time, log, woken } = this.#parts
    const { id, origin, deadline } = this.#record
    if (isFresh && this.#heardAt !== undefined && time.now() - this.#heardAt < FRESH_MS) return undefined
    const startedAt = time.now()
    for (let delayMs = RETRY_FIRST_MS; ; delayMs = Math.min(delayMs * 2, RETRY_MOST_MS)) {
      try {
        return await this.#ask(signal)
      } catch (error) {
        if (signal.aborted) throw error
        const unansweredMs = time.now() - startedAt
        if (unansweredMs >= UNANSWERED_MS && (deadline !== undefined || this.#heardAt !== undefined)) return undefined
        if (unansweredMs >= GIVE_UP_MS)
          return fail('cancelled', { reason: `${origin.name}, which ordered it, was not there to confirm it` })
        if (delayMs === RETRY_FIRST_MS)
          log.info(
            { delivery: id, origin: origin.name, reason: asPolycastError(error).message },
            'waiting for the origin of a delivery to confirm it',
          )
      }
      await pause(clock, delayMs, AbortSignal.any([signal, woken()]))
      if (signal.aborted) throw fail('cancelled', { reason: 'while its origin was asked' })
    }
  }

  /** Rejects where the origin does not answer. */
  async #ask(signal: AbortSignal): Promise<PolycastError | undefined> {
    const { calls, callTimeoutMs } = this.#parts
    const { id, origin } = this.#record
    const options = { timeoutMs: callTimeoutMs, signal }
    let answer: ConfirmResult | undefined
    try {
      answer = await calls.call(origin, 'delivery.confirm', { id }, confirmResult, options)
    } catch (error) {
      if (isPolycastError(error, 'delivery-not-found'))
        return fail('cancelled', { reason: `${origin.name} does not know the delivery any more` }, error)
      if (!isPolycastError(error, 'bad-request')) throw error
      // An earlier version knows the other call, one that has only just started neither.
      await calls.call(origin, 'delivery.ask', { id }, standingResult, options)
    }
    if (answer?.state === 'over') return deserialiseError(answer.error)
    this.heard()
    if (answer !== undefined) this.#givenAt = Math.min(this.#givenAt, this.#parts.time.now() - answer.ageMs)
    return undefined
  }
}
