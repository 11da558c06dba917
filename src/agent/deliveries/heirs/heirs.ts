/**
 * Watches the running orders of which this node has a copy, and takes one over when its driver is gone. docs/specs/17-records.md §8.
 *
 * The first live voter claims at the verdict, and each further one a little later if nobody has. A driver that finds a higher term steps
 * down. The origin takes its order back when it returns: it has the source, and the command that waits.
 */
import type { Clock } from '../../base/clock.ts'
import type { Calls, ServiceLog } from '../../calls/member-calls.ts'
import type { SteadyTime } from '../../base/steady-time.ts'
import { asPolycastError, isPolycastError } from '../../base/errors.ts'
import { Queues } from '../../base/queues.ts'
import { ballotOf, compareBallots } from '../../records/record.ts'
import type { Records } from '../../records/records.ts'
import type { Catalog, OrderRecord } from '../ledger/catalog.ts'
import { hasHalf, idOf, subjectOf } from './lead.ts'
import { drivesParams, drivesResult } from './lead-messages.ts'
import { inherited, isWorthTakingBack } from './inheritance.ts'
import type { OrderCopies, Warrant } from './order-copies.ts'
import { driverIn, headOf, ORDER_KEY, orderOf } from './order-records.ts'
import type { LedOrder } from './order-records.ts'

export interface HeirsParts {
  readonly catalog: Catalog
  readonly records: Records
  readonly copies: OrderCopies
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  /** A member that is still unknown this long after this node's start counts as gone. */
  readonly graceMs: number
  readonly callTimeoutMs: number
  /** Starts to drive an order of the catalog. */
  readonly drive: (order: OrderRecord) => void
  /** Stops driving an order, if this node drives it. */
  readonly stepDown: (id: string) => void
}

interface Watch {
  /** The driver as the copy here names it. */
  driver: string
  /** The time when the driver was found to be gone, or not to know the order. */
  goneAt?: number | undefined
  /** Why nobody drives it. */
  hindrance?: string | undefined
  cancel: () => void
}

/** Each heir waits this much longer than the one before it. */
const STAGGER_MS = 1_000
/** A driver that has left in order may be restarting. */
const RESTART_MS = 5_000
const RETRY_MS = 2_000
/** A live driver is asked this often whether it still knows the order: it may have lost its disk between two probes of gossip. */
const PROBE_EVERY_MS = 30_000
/** A copy that nobody has written for so long may be of an order that has ended long ago. Only a person takes it up. */
const MAX_IDLE_MS = 7 * 86_400_000

export class Heirs {
  readonly #parts: HeirsParts
  readonly #watches = new Map<string, Watch>()
  readonly #work = new Queues()
  /** The orders whose check is queued and has not begun. */
  readonly #queued = new Set<string>()
  readonly #unwatch: (() => void)[] = []
  readonly #closing = new AbortController()
  #startedAt = Infinity

  constructor(parts: HeirsParts) {
    this.#parts = parts
    parts.calls.handle('delivery.drives', drivesParams, ({ id, isBelowFloor }) => {
      const drives = this.#isDriver(id)
      // A new keeper takes no order from below its floor. A write lifts the order above it.
      if (drives && isBelowFloor === true) void parts.copies.copyAll({ id })
      return Promise.resolve({ drives })
    })
  }

  /** To be called once the members are known. */
  start(): void {
    const { records, calls, time } = this.#parts
    if (this.#closing.signal.aborted) return
    this.#startedAt = time.now()
    this.#unwatch.push(
      records.onChange((subject) => this.#recordsChanged(subject)),
      calls.onChange(({ name }) => {
        for (const [id, { driver, hindrance }] of this.#watches) if (driver === name || hindrance !== undefined) this.look(id)
      }),
    )
    for (const subject of records.subjects('delivery')) if (records.isPinned(subject)) this.look(idOf(subject)!)
  }

  /** The number of orders that nobody drives, as far as this node knows. */
  get withoutDriver(): number {
    return [...this.#watches.values()].filter(({ hindrance }) => hindrance !== undefined).length
  }

  /** Why nobody drives an order, as far as this node knows. */
  hindranceOf(id: string): string | undefined {
    return this.#watches.get(id)?.hindrance
  }

  /**
   * Finds out after a start whether this node still drives an order of its catalog. Returns `forgotten` if an heir may have ended it so
   * long ago that the keepers have dropped it. Never rejects.
   */
  async fateOf(order: LedOrder): Promise<'driven' | 'moved' | 'forgotten'> {
    const { id, lead } = order
    const { records, copies } = this.#parts
    const isEnough = (names: readonly string[]): boolean => names.length >= 2 && hasHalf(lead.voters, names)
    // A read updates only the subjects that this node holds.
    if (records.held(subjectOf(id)) === undefined) await copies.copyAll(order)
    const { mayBeOutdated } = await records.read(subjectOf(id), { also: lead.voters, isEnough })
    const isDriver = this.#isDriver(id)
    if (isDriver && mayBeOutdated) return 'forgotten'
    // The process may have ended between the catalog and the copies.
    if (isDriver) void copies.copyAll(order)
    else {
      this.#parts.stepDown(id)
      this.look(id)
    }
    return isDriver ? 'driven' : 'moved'
  }

  /** A receiver says that another node drives an order. */
  doubt(id: string): void {
    const { catalog, records } = this.#parts
    // A higher term in the answer changes the records here, which triggers a check.
    this.#inTurn(id, async () => void (await records.read(subjectOf(id), { also: catalog.orders.get(id)?.lead?.voters ?? [] }))).catch(
      () => undefined,
    ) // A reading never fails.
  }

  /** Takes an order over at an operator's command. Errors: as `OrderCopies.claim`. */
  takeOver(id: string, warrant: Warrant): Promise<void> {
    return this.#inTurn(id, async () => {
      if (warrant === 'force' || !this.#isDriver(id)) await this.#claim(id, warrant)
    })
  }

  /** Queues a check of an order's driver. */
  look(id: string): void {
    if (this.#queued.has(id) || this.#startedAt === Infinity) return
    this.#queued.add(id)
    this.#inTurn(id, () => (this.#queued.delete(id), this.#look(id))).catch((error: unknown) => {
      const { message, advice } = asPolycastError(error)
      const watch = this.#watch(id, RETRY_MS)
      if (watch === undefined || isPolycastError(error, 'delivery-moved')) return
      if (watch.hindrance === undefined)
        this.#parts.log.warn({ logCode: 'delivery-without-driver', delivery: id, reason: message }, 'a delivery has no driver, and waits')
      watch.hindrance = `${message} ${advice}`
    })
  }

  async close(): Promise<void> {
    this.#closing.abort()
    for (const end of this.#unwatch.splice(0)) end()
    for (const { cancel } of this.#watches.values()) cancel()
    await this.#work.ended()
  }

  /** Most changes are receipts, and need no check. */
  #recordsChanged(subject: string): void {
    const { records, catalog, calls } = this.#parts
    const id = idOf(subject)
    if (id === undefined) return
    const watch = this.#watches.get(id)
    if (catalog.orders.get(id)?.lead !== undefined && !this.#isDriver(id)) return this.look(id)
    if (!records.isPinned(subject)) return this.#forget(id)
    if (this.#isDriver(id)) return
    const driver = driverIn(records.held(subject))
    if (watch?.driver === driver) return
    // The driver has just written, so there is no need to ask whether it knows the order.
    if (calls.isLive(driver)) this.#watch(id, PROBE_EVERY_MS)
    else this.look(id)
  }

  async #look(id: string): Promise<void> {
    const { records, catalog, copies, calls } = this.#parts
    const subject = subjectOf(id)
    const own = catalog.orders.get(id)
    if (own !== undefined && own.lead === undefined) return this.#forget(id)
    if (own !== undefined && this.#isDriver(id)) {
      // The process may have ended between the catalog and the copy.
      if (own.ended !== undefined && records.isPinned(subject)) await copies.copyAll(own)
      return this.#forget(id)
    }
    if (own !== undefined) {
      this.#parts.stepDown(id)
      if (await this.#settleOwn(own as LedOrder)) return
    }
    const head = headOf(records.held(subject))
    if (head === undefined || !records.isPinned(subject)) return this.#forget(id)
    const watch = this.#watch(id, PROBE_EVERY_MS)
    if (watch === undefined) return
    const waitMs = watch.driver === calls.selfName ? 0 : await this.#waitMs(head, watch)
    if (waitMs > 0) this.#watch(id, Math.min(waitMs, PROBE_EVERY_MS))
    else await this.#claim(id, 'own')
  }

  /** Handles an order of the catalog that has had another driver. Returns whether this node has taken it back. */
  async #settleOwn(own: LedOrder): Promise<boolean> {
    const { records, catalog, calls } = this.#parts
    const { id } = own
    if (own.lead.driver !== calls.selfName && own.ended !== undefined) return false
    const copy = orderOf((await records.read(subjectOf(id), { also: own.lead.voters })).records)
    if (copy === undefined) return false
    if (copy.lead.origin !== own.lead.origin || copy.lead.number !== own.lead.number) {
      // Two nodes were given the same id at the same time. This order goes on without copies.
      const { lead: _lead, ...alone } = own
      await catalog.put(alone)
      if (own.ended === undefined) this.#parts.drive(catalog.orders.get(id)!)
      return true
    }
    // A cancel that this node has taken as an heir must hold, although another heir has overruled it.
    const isCancelLost = own.ended?.isCancelled === true && copy.ended === undefined
    if (isCancelLost || (own.lead.origin === calls.selfName && isWorthTakingBack(own, copy, this.#parts.time.now()))) {
      await this.#claim(id, 'own')
      return true
    }
    // The heir tells the members that it has ended.
    const { untold: _untold, ...ended } = copy
    if (own.lead.origin === calls.selfName) await catalog.put(ended)
    else await catalog.record({ t: 'order-moved', id })
    return false
  }

  /** How long this node is still to wait before it claims an order. */
  async #waitMs(head: Omit<LedOrder, 'members'>, watch: Watch): Promise<number> {
    const { records, calls, time, graceMs } = this.#parts
    const { driver } = watch
    const member = calls.member(driver)
    const isUnheardOf = member === undefined && time.now() < this.#startedAt + graceMs
    if (isUnheardOf || (calls.isLive(driver) && (await this.#drives(driver, head.id)))) {
      watch.goneAt = watch.hindrance = undefined
      return isUnheardOf ? this.#startedAt + graceMs - time.now() : Infinity
    }
    const hindrance = this.#personNeeded(head, driver)
    if (hindrance !== undefined) {
      watch.hindrance = hindrance
      return Infinity
    }
    watch.goneAt ??= time.now()
    const heirs = [...new Set([...head.lead.voters, ...records.keepers.of(subjectOf(head.id)).map(({ name }) => name)])]
    const rank = heirs.filter((name) => name !== driver && calls.isLive(name)).indexOf(calls.selfName)
    const waitMs = (member?.status === 'left' ? RESTART_MS : 0) + (rank < 0 ? heirs.length : rank) * STAGGER_MS
    return watch.goneAt + waitMs - time.now()
  }

  /** The reason why an heir must not take the order over without an operator, if there is one. */
  #personNeeded({ id, standing }: Omit<LedOrder, 'members'>, driver: string): string | undefined {
    const { records, calls, time } = this.#parts
    const held = records.held(subjectOf(id))
    const advice = `It goes on when ${driver} is back, or by: polycast deliveries resume ${id}`
    if (standing === undefined && time.now() - (held?.get(ORDER_KEY)?.at ?? 0) > MAX_IDLE_MS)
      return `${driver} has driven it, and nothing was heard of it for a week. ${advice}`
    const isOld = (name: string): boolean => name !== calls.selfName && calls.isLive(name) && calls.agentVersion(name) === undefined
    const old = Object.entries(orderOf(held)?.members ?? {}).find(([name, receipt]) => receipt === null && isOld(name))
    return old && `${driver} is gone, and the agent of ${old[0]} is too old to tell another node its receipt. ${advice}`
  }

  /** A driver that does not answer counts as driving, because only gossip declares nodes dead. */
  async #drives(name: string, id: string): Promise<boolean> {
    const { records, calls, callTimeoutMs: timeoutMs } = this.#parts
    const params = { id, isBelowFloor: records.isBelowFloor(subjectOf(id)) }
    const answer = await calls
      .call({ name }, 'delivery.drives', params, drivesResult, { timeoutMs, signal: this.#closing.signal })
      .catch(() => undefined)
    return answer?.drives !== false
  }

  async #claim(id: string, warrant: Warrant): Promise<void> {
    const { catalog, copies, calls, time, log } = this.#parts
    const claimed = await copies.claim(id, warrant)
    if (this.#closing.signal.aborted) return
    this.#parts.stepDown(id)
    const written = catalog.put(inherited(claimed, catalog.orders.get(id), calls, time.now()))
    const order = catalog.orders.get(id)!
    this.#forget(id)
    if (order.ended === undefined) {
      log.info({ delivery: id, origin: claimed.lead.origin, term: claimed.lead.term }, 'taking over a delivery')
      this.#parts.drive(order)
    }
    await written
    await copies.copyAll(order)
  }

  /** Whether this node drives an order, or has driven it to its end. */
  #isDriver(id: string): boolean {
    const { catalog, records, calls } = this.#parts
    const lead = catalog.orders.get(id)?.lead
    if (lead?.driver !== calls.selfName) return false
    return compareBallots({ term: lead.term, by: lead.driver }, ballotOf(records.held(subjectOf(id)))) >= 0
  }

  /** Schedules the next check of an order. Returns undefined once this node stops. */
  #watch(id: string, delayMs: number): Watch | undefined {
    const { records, clock } = this.#parts
    if (this.#closing.signal.aborted) return undefined
    const driver = driverIn(records.held(subjectOf(id)))
    const known = this.#watches.get(id)
    known?.cancel()
    const watch: Watch = known?.driver === driver ? known : { driver, cancel: () => undefined }
    watch.cancel = clock.schedule(delayMs, () => this.look(id))
    this.#watches.set(id, watch)
    return watch
  }

  #forget(id: string): void {
    this.#watches.get(id)?.cancel()
    this.#watches.delete(id)
  }

  /** Runs one task at a time for each order. */
  #inTurn(id: string, work: () => Promise<void>): Promise<void> {
    return this.#work.run(id, () => (this.#closing.signal.aborted ? undefined : work()))
  }
}
