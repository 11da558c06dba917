/**
 * Checks that a received order still stands, since it may have been cancelled or have failed. The origin is asked before anything is
 * written, and first of all after a restart. An heir answers in the origin's place.
 *
 * If the origin stays unreachable, this node decides alone. An order with a deadline stands until then. An order without one stands if this
 * process has heard it from the origin itself. If it was resumed after a restart, it waits for its origin and is given up in the end: a
 * file that comes weeks late does more harm than a missing one. A rolling delivery is never written without its driver's consent.
 * docs/specs/03-deliveries.md §5.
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

/** A confirmation is valid this long, so a receiver that has the content at once need not ask. */
const FRESH_MS = 1_000
/** After this long without an answer, the origin counts as unreachable. */
const UNANSWERED_MS = 10_000
const RETRY_FIRST_MS = 250
const MAX_RETRY_MS = 30_000
/** The driver calls a receiver when its turn comes. The receiver still asks this often, in case the driver has forgotten it. */
const ASK_FOR_TURN_MS = 120_000
/** An order that nobody confirms for so long is given up. */
const GIVE_UP_MS = 7 * 24 * 3_600_000

/** The confirmations of one order. */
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

  /** When the order was given, by this node's steady time. A slow offer makes the estimate too late, and each answer improves it. */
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

  /**
   * Tells the driver that the content is here, and waits for this node's turn. Returns an error if the order is over. Errors: cancelled.
   */
  async awaitTurn(signal: AbortSignal): Promise<PolycastError | undefined> {
    const { calls, clock, time, callTimeoutMs: timeoutMs } = this.#parts
    const { id, attempt } = this.#record
    let answeredAt = time.now()
    for (let delayMs = RETRY_FIRST_MS; !signal.aborted; delayMs = Math.min(delayMs * 2, MAX_RETRY_MS)) {
      const [called, driver] = [this.#called.signal, this.driver]
      const answer = await calls.call(driver, 'delivery.ready', { id, attempt }, readyResult, { timeoutMs, signal }).catch(asPolycastError)
      if (isPolycastError(answer, 'delivery-not-found')) return forgotten(driver, answer)
      // A late answer from an earlier driver does not count.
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

  /** Asks once after a restart, so that nothing unwanted is fetched. Returns an error if the order is over. */
  async askFirst(signal: AbortSignal): Promise<PolycastError | undefined> {
    return this.#heardAt === undefined ? this.#ask(signal).catch(() => undefined) : undefined
  }

  /**
   * Waits until it is known whether the order stands, and returns an error if it does not. With `isFresh` a recent confirmation is enough.
   * Errors: cancelled.
   */
  async ask(signal: AbortSignal, isFresh: boolean): Promise<PolycastError | undefined> {
    const { clock, time, log, woken } = this.#parts
    const { id, origin, deadline } = this.#record
    if (isFresh && this.#heardAt !== undefined && time.now() - this.#heardAt < FRESH_MS) return undefined
    const startedAt = time.now()
    for (let delayMs = RETRY_FIRST_MS; ; delayMs = Math.min(delayMs * 2, MAX_RETRY_MS)) {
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
      // An earlier version knows only `delivery.ask`. An agent that has just started knows neither call.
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
