/**
 * Whether an order that this node received still stands: its origin is asked before anything is written, and first of all after a
 * restart, for it may have been cancelled or have failed meanwhile.
 *
 * Where the origin cannot be reached for a while, this node goes by what it knows. An order with a deadline stands until then. One without
 * a deadline stands where this process has had it from the origin itself: then only the origin is gone. Where it was taken up again after a
 * restart, nobody knows, and a file that comes weeks later does more harm than one that lacks: it waits for its origin, and is given up in the end.
 * An heir answers in the origin's place. A rolling delivery is never written without its driver's word. docs/specs/03-deliveries.md §5.
 */
import { pause } from '../../base/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import { asPolycastError, deserialiseError, fail, isPolycastError } from '../../base/errors.ts'
import type { PolycastError } from '../../base/errors.ts'
import type { Calls, ServiceLog } from '../../calls/member-calls.ts'
import type { Catalog, InboundRecord } from '../ledger/catalog.ts'
import { driverOf } from '../heirs/followed-driver.ts'
import type { Driver } from '../heirs/followed-driver.ts'
import { confirmResult, readyResult, standingResult } from '../delivery-messages.ts'
import type { ConfirmResult } from '../delivery-messages.ts'
import type { SteadyTime } from '../../base/steady-time.ts'

interface Parts {
  readonly calls: Calls
  readonly catalog: Catalog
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
/** A receiver that waits for its turn is called. It asks this often all the same, for its driver may have forgotten it. */
const ASK_FOR_TURN_MS = 120_000
/** An order that nobody confirms for so long is given up. */
const GIVE_UP_MS = 7 * 24 * 3_600_000

/** What the origin says of one order. */
export class Confirmation {
  readonly #parts: Parts
  readonly #record: InboundRecord
  /** When the origin last said in the life of this process that the order stands. */
  #heardAt: number | undefined
  #givenAt: number
  /** Aborted and replaced with each offer. */
  #called = new AbortController()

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

  /** The node that drives the delivery now. */
  get driver(): Driver {
    return driverOf(this.#parts.catalog.inbounds.get(this.#record.id) ?? this.#record)
  }

  /** The driver has said, unasked, that the order stands. */
  heard(): void {
    this.#heardAt = this.#parts.time.now()
    this.#called.abort()
    this.#called = new AbortController()
  }

  /** Tells the driver that the content is here, and waits until it is this node's turn; gives why the order does not stand. Errors: cancelled. */
  async awaitTurn(signal: AbortSignal): Promise<PolycastError | undefined> {
    const { calls, clock, time, callTimeoutMs: timeoutMs } = this.#parts
    const { id, attempt } = this.#record
    let answeredAt = time.now()
    for (let delayMs = RETRY_FIRST_MS; !signal.aborted; delayMs = Math.min(delayMs * 2, RETRY_MOST_MS)) {
      const [called, driver] = [this.#called.signal, this.driver]
      const answer = await calls.call(driver, 'delivery.ready', { id, attempt }, readyResult, { timeoutMs, signal }).catch(asPolycastError)
      if (isPolycastError(answer, 'delivery-not-found')) return forgotten(driver, answer)
      // An earlier driver's word does not count, even where it comes late.
      const word = answer instanceof Error || driver.term !== this.driver.term ? undefined : answer
      if (word?.state === 'over') return deserialiseError(word.error)
      if (word?.state === 'standing') return void (this.#heardAt = time.now())
      if (word !== undefined) [answeredAt, delayMs] = [time.now(), RETRY_FIRST_MS]
      if (time.now() - answeredAt >= GIVE_UP_MS)
        return fail('cancelled', { reason: `${driver.name}, which drove it, was not there to give this machine its turn` })
      await pause(clock, word === undefined ? delayMs : ASK_FOR_TURN_MS, AbortSignal.any([signal, called]))
    }
    throw fail('cancelled', { reason: 'while it waited for its turn' })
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
      const called = this.#called.signal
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
      await pause(clock, delayMs, AbortSignal.any([signal, called, woken()]))
      if (signal.aborted) throw fail('cancelled', { reason: 'while its origin was asked' })
    }
  }

  /** Rejects where the origin does not answer. */
  async #ask(signal: AbortSignal): Promise<PolycastError | undefined> {
    const { calls, callTimeoutMs } = this.#parts
    const { id } = this.#record
    const { driver } = this
    const options = { timeoutMs: callTimeoutMs, signal }
    let answer: ConfirmResult | undefined
    try {
      answer = await calls.call(driver, 'delivery.confirm', { id }, confirmResult, options)
    } catch (error) {
      if (isPolycastError(error, 'delivery-not-found')) return forgotten(driver, error)
      if (!isPolycastError(error, 'bad-request')) throw error
      // An earlier version knows the other call, one that has only just started neither.
      await calls.call(driver, 'delivery.ask', { id }, standingResult, options)
    }
    if (answer?.state === 'over') return deserialiseError(answer.error)
    this.#heardAt = this.#parts.time.now()
    if (answer !== undefined) this.#givenAt = Math.min(this.#givenAt, this.#parts.time.now() - answer.ageMs)
    return undefined
  }
}

function forgotten({ name }: Driver, cause: unknown): PolycastError {
  return fail('cancelled', { reason: `${name} does not know the delivery any more` }, cause)
}
