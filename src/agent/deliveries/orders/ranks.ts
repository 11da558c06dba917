/**
 * Gives the orders of this node their ranks, and keeps its `OrderClock` level with the others. docs/specs/03-deliveries.md §4.
 *
 * Before a rank is given, the node asks three replicas and some receivers for their time. Afterwards it tells the replicas the rank. So the
 * next order ranks higher at any node. The receivers matter if the replicas are down or new: they know the ranks that they have written.
 */
import { OrderClock, rankAfter } from '../../../core/delivery/order-clock.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { within } from '../../../system/waiting.ts'
import type { Node } from '../../cluster/node/node.ts'
import { ORDERS_TIME } from './delivery-messages.ts'
import type { TimeParams } from './delivery-messages.ts'
import type { Ledger } from './ledger/ledger.ts'

interface Parts extends Pick<Node, 'calls' | 'records' | 'clock' | 'time' | 'log' | 'closing'> {
  readonly ledger: Ledger
}

/** The replicas of this subject are asked. It has no records. */
const SUBJECT = 'orders/time'
const ASKED_RECEIVERS = 3
/** A node that knows some time waits no longer for the others. */
const PATIENCE_MS = 500
const CALL_TIMEOUT_MS = 3_000
/** A time that is further ahead of the wall clock is ignored. Otherwise a broken member could use up all numbers. */
const MAX_AHEAD_MS = 1_000 * 365 * 86_400_000

export class Ranks {
  readonly #parts: Parts
  readonly #clock: OrderClock
  #lastRank: Promise<number> = Promise.resolve(0)

  constructor(parts: Parts) {
    const { calls, ledger, time, log } = parts
    this.#parts = parts
    this.#clock = new OrderClock(ledger.orderTime, time.now(), (last) => {
      // After a restart the other nodes tell the time again.
      ledger.record({ t: 'order-time', last }).catch((error: unknown) => {
        log.debug({ reason: asPolycastError(error).message }, 'the time of orders was not written')
      })
    })
    calls.handle(ORDERS_TIME, (told) => {
      this.observe(told.time)
      return Promise.resolve(this.#told)
    })
  }

  /** Undefined until this node has been told a time, or has given a rank. */
  now(): number | undefined {
    return this.#clock.timeAt(this.#parts.time.now())
  }

  /** Takes the time of another node. Returns false if there is none, or if it cannot be true. */
  observe(time: number | undefined): boolean {
    if (time === undefined || !this.#isPlausible(time)) return false
    this.#clock.observe(time, this.#parts.time.now())
    return true
  }

  /** The rank of a new order, not below `least`. Ranks rise in the order of the calls. `least` must not reject. */
  give(receivers: Iterable<string>, least?: Promise<number>): Promise<number> {
    const wallMs = this.#parts.clock.now()
    this.#lastRank = Promise.all([this.#times(receivers), this.#lastRank, least]).then(([times, last, floor = 0]) => {
      const rank = Math.max(rankAfter(times, wallMs), last + 1, this.#isPlausible(floor) ? floor : 0)
      this.observe(rank)
      for (const name of this.#replicas()) void this.exchange(name)
      return rank
    })
    return this.#lastRank
  }

  /** Levels the clocks of this node and another one. Resolves with that node's answer if it gives one, and never rejects. */
  async exchange(name: string): Promise<TimeParams | undefined> {
    const { calls, closing: signal } = this.#parts
    if (name === calls.selfName) return this.#told
    if (!calls.isAgent(name)) return undefined
    // A silent member is passed over.
    const told = await calls.call({ name }, ORDERS_TIME, this.#told, { timeoutMs: CALL_TIMEOUT_MS, signal }).catch(() => undefined)
    return told && (this.observe(told.time) ? told : {})
  }

  /** The times of this node, most of the replicas and at least one receiver. If none of these has a time, it waits for all. */
  async #times(selected: Iterable<string>): Promise<(number | undefined)[]> {
    const { calls, clock } = this.#parts
    const isUp = (name: string): boolean => name !== calls.selfName && calls.isLive(name) && calls.isAgent(name)
    const [replicas, receivers] = [this.#replicas(), [...selected].filter(isUp).slice(0, ASKED_RECEIVERS)]
    const times = new Map([[calls.selfName, this.now()]])
    const countOf = (names: string[]): number => names.filter((name) => times.has(name)).length
    const { promise: enough, resolve: onEnough } = Promise.withResolvers<void>()
    const ask = async (name: string): Promise<void> => {
      const told = await this.exchange(name)
      if (told !== undefined) times.set(name, told.time)
      if (2 * countOf(replicas) > replicas.length && (receivers.length === 0 || countOf(receivers) > 0)) onEnough()
    }
    const all = Promise.all([...new Set([...replicas, ...receivers])].map(ask))
    await within(clock, PATIENCE_MS, Promise.race([enough, all]))
    if (times.values().every((time) => time === undefined)) await all
    return [...times.values()]
  }

  #replicas(): string[] {
    return this.#parts.records.replicas.of(SUBJECT).map(({ name }) => name)
  }

  get #told(): TimeParams {
    const time = this.now()
    return time === undefined ? {} : { time }
  }

  #isPlausible(time: number): boolean {
    return time < this.#parts.clock.now() + MAX_AHEAD_MS
  }
}
