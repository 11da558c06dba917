/**
 * The sending side of one delivery: offers it to every member that its selector means, from the order to the last receipt.
 *
 * A receiver ends with a receipt: its own, or one written here when it refused the offer or had no receipt when the time was
 * over. One that is down, or not there yet, is waited for until then; where the order has no time, until it has left or its
 * time of grace is over. One that comes to life before the end is offered it (again). A receiver whose transfer stalled is
 * offered a renewed ticket. After a restart of this node the delivery goes on from the catalog;
 * where its content is lost, it asks the receivers how they stand and tells the truth.
 */
import type { OrderGuard } from '../access/order-guard.ts'
import type { DataPlane } from '../data-plane/data-plane.ts'
import { asPolycastError, fail, isPolycastError, serialiseError } from '../errors.ts'
import type { PolycastError } from '../errors.ts'
import type { Member } from '../membership/member.ts'
import type { Calls, ServiceLog } from '../contents/calls.ts'
import { isLive } from '../contents/calls.ts'
import type { Catalog, OrderRecord } from './catalog.ts'
import type { Clock } from '../clock.ts'
import type { DeliveryEvent, DeliveryInfo, Receipt } from './delivery-info.ts'
import { Offers } from './offers.ts'
import type { Recalls } from './recalls.ts'
import { givenAtOf, infoOf, newReceiver, partialError, receiptFor, shownTotal, tellSoFar } from './receivers.ts'
import type { Receiver } from './receivers.ts'
import { isReceiver, namesOf, parseSelector } from './selector.ts'
import type { Selector } from './selector.ts'
import type { SourceName } from '../contents/source-name.ts'
import type { SteadyTime } from '../contents/steady-time.ts'
import type { Supplies, Supply } from './supply.ts'
import { SupplyLine } from './supply-line.ts'
import type { SupplyRates } from './supply-rates.ts'
import { Throttle } from '../throttle.ts'

export interface OutboundParts {
  readonly dataPlane: DataPlane
  readonly catalog: Catalog
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly supplies: Supplies
  readonly rates: SupplyRates
  readonly recalls: Recalls
  /** How long a member may be dead, or not there at all, before its receipt says unreachable, where the order itself has no time. */
  readonly graceMs: number
  readonly callTimeoutMs: number
  readonly observer: DeliveryObserver
  readonly multicast: MulticastReach
  /** In a secured cluster. */
  readonly guard?: OrderGuard | undefined
}

/** Whom multicast reaches from this node. */
export interface MulticastReach {
  /** A session is worth it from so many receivers on. */
  readonly minReceivers: number
  isReached(member: string): boolean
  /** A delivery to several begins: who is reached is to be known as well as can be. */
  wanted(): void
}

/** Told of what counts in the metrics. */
export interface DeliveryObserver {
  receipt(receipt: Receipt): void
  ended(delivery: DeliveryInfo): void
}

const PROGRESS_EVENT_MS = 200
/**
 * Why a receiver failed that another ticket may help. `path-changed`: the source here is read again. `content-not-found`: this node was killed before
 * what it had read lay on the disk, and its receivers were back at it before it had read the source again. `source-forbidden` and
 * `source-not-found`: the source was read by the signed URL of another order, which has expired.
 */
const HELPED_BY_TICKET: ReadonlySet<string | undefined> = new Set([
  'transfer-stalled',
  'member-unreachable',
  'path-changed',
  'content-not-found',
  'source-forbidden',
  'source-not-found',
])

/** A delivery that runs. */
export class Outbound {
  /** Resolves when it has ended, in whatever state. Never rejects. */
  readonly ended: Promise<void>
  /** See `Delivery`. */
  readonly sourceRead: Promise<void>
  readonly #parts: OutboundParts
  readonly #order: OrderRecord
  readonly #selector: Selector
  readonly #receivers = new Map<string, Receiver>()
  readonly #listeners = new Set<(event: DeliveryEvent) => void>()
  readonly #supply: SupplyLine
  readonly #offers: Offers
  readonly #abort: AbortController
  readonly #throttle: Throttle
  readonly #cleanups: (() => void)[] = []
  #hasEnded = false
  #last: DeliveryEvent | undefined
  #resolveEnded: () => void = () => undefined
  #endReading: (error?: PolycastError) => void = () => undefined

  /** `order` is the catalog's own record, which changes with what is recorded; `abort` ends with the delivery. */
  constructor(parts: OutboundParts, order: OrderRecord, source: SourceName | undefined, abort: AbortController) {
    this.#parts = parts
    this.#order = order
    this.#abort = abort
    this.#selector = parseSelector(order.selector)
    this.ended = new Promise((resolve) => {
      this.#resolveEnded = resolve
    })
    this.sourceRead = new Promise((resolve, reject) => {
      this.#endReading = (error) => {
        if (error === undefined) resolve()
        else reject(error)
      }
    })
    this.sourceRead.catch(() => undefined)
    if (order.source.kind !== 'path' || order.contentId !== undefined) this.#endReading()
    this.#throttle = new Throttle(parts.clock, PROGRESS_EVENT_MS, () => {
      this.#tellProgress()
    })
    this.#supply = new SupplyLine(parts, {
      order,
      source,
      signal: abort.signal,
      sealed: (sealed) => {
        this.#endReading()
        if (parts.guard !== undefined) this.#note(parts.catalog.record({ t: 'given', contentId: sealed.contentId, to: order.selector }))
        if (order.contentId !== sealed.contentId) this.#note(parts.catalog.record({ t: 'order-sealed', id: order.id, ...sealed }))
        this.#throttle.poke()
      },
      failed: (error) => {
        parts.log.warn({ delivery: order.id, code: error.code, reason: error.message }, 'a delivery failed at its source')
        this.#endReading(error)
        void this.#stop((receiver) => this.#receiptFor(receiver, 'failed', error), false, error)
      },
      renewed: () => {
        this.#offerAll()
      },
      progress: (peers) => {
        for (const peer of peers) this.progress(peer.name, peer.haveBytes)
        this.#throttle.poke()
      },
    })
    this.#offers = new Offers(parts, {
      order,
      signal: abort.signal,
      supply: () => this.#supply.current,
      supplyWritten: () => this.#supply.written,
      isWanting: (receiver) => this.#isWanting(receiver),
      isToBeInvited: (receiver) => this.#isToBeInvited(receiver),
      taken: (receiver) => {
        this.#taken(receiver)
      },
      ended: (attempt, receipt) => {
        this.receipt(attempt, receipt)
      },
      refused: (receiver, error) => {
        receiver.mayRun = false
        this.#settle(receiver, this.#receiptFor(receiver, 'failed', error))
      },
      unreached: (receiver, error) => {
        const receipt = this.#unreached(receiver, error)
        if (receipt !== undefined) this.#settle(receiver, receipt)
        return receipt !== undefined
      },
      answers: (receiver) => {
        if (receiver.receipt !== undefined && isAbsent(receiver.receipt)) this.#offerAgain(receiver)
      },
    })
    for (const [name, receipt] of Object.entries(order.members)) {
      const receiver = newReceiver(name, receipt ?? undefined)
      // Whom the last process offered it to is not written down.
      receiver.mayRun = source === undefined && (receipt === null || isAbsent(receipt))
      this.#receivers.set(name, receiver)
    }
  }

  get id(): string {
    return this.#order.id
  }

  info(): DeliveryInfo {
    return infoOf(this.#order, this.#receivers, this.#supply.sentBytes)
  }

  /** Calls back with `started` and the receipts so far at once, and then with what happens; the function returned ends it. */
  follow(listener: (event: DeliveryEvent) => void): () => void {
    tellSoFar(this.info(), listener)
    // One that ended meanwhile has nothing more to tell than that.
    if (this.#last !== undefined) listener(this.#last)
    else this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Begins with a supply, or, after a restart, by opening it again. */
  start(supply?: Supply): void {
    const { time, calls } = this.#parts
    // Cancelled while the agent was starting.
    if (this.#hasEnded) return
    if (this.#hasTime) {
      const timeOut = (): void => {
        this.#timeOut()
      }
      this.#cleanups.push(time.wakeAt(givenAtOf(this.#order) + this.#order.timeoutMs, timeOut))
    }
    this.#cleanups.push(
      calls.onChange((member) => {
        this.#memberChanged(member)
      }),
    )
    if (supply !== undefined) this.#supply.use(supply)
    for (const member of calls.live()) this.#include(member)
    if (this.#receivers.size >= this.#parts.multicast.minReceivers) this.#parts.multicast.wanted()
    for (const receiver of this.#receivers.values()) {
      if (this.#isLive(receiver)) continue
      if (supply !== undefined && this.#isLongGone(receiver)) this.#settle(receiver, this.#absenceReceipt(receiver))
      else this.#startGrace(receiver)
    }
    if (supply !== undefined) this.#offerAll()
    else {
      void this.#supply.reopen().then(() => {
        this.#offerAll()
      })
    }
    this.#endIfAllHaveReceipts()
  }

  /** Ends it: receivers without a receipt are told to give up. */
  cancel(reason: string): void {
    const error = fail('cancelled', { reason })
    void this.#stop((receiver) => this.#receiptFor(receiver, 'failed', error), true, error)
  }

  /** Stops without ending: the next start of the agent goes on. */
  interrupt(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#endReading(fail('shutting-down', {}))
    this.#tell({ event: 'error', error: serialiseError(fail('shutting-down', {})), delivery: this.info() })
    this.#cleanUp()
    this.#resolveEnded()
  }

  /** A receiver's receipt. Of an earlier attempt it counts only if it is done, with what the delivery still brings. */
  receipt(attempt: number, receipt: Receipt): void {
    const receiver = this.#receivers.get(receipt.member)
    if (receiver === undefined || receiver.receipt?.status === 'done') return
    receiver.mayRun = false
    if (this.#hasEnded) {
      // It crossed with the end. The catalog tells the truth from now on.
      if (receipt.status === 'done') this.#note(this.#parts.catalog.record({ t: 'order-receipt', id: this.id, receipt }))
      return
    }
    const isStall = receipt.status === 'failed' && HELPED_BY_TICKET.has(receipt.error?.code)
    const { anewFrom = 0, contentId } = this.#order
    const isOutdated = attempt < anewFrom && receipt.contentId !== contentId
    if (attempt < this.#order.attempt && (receipt.status !== 'done' || isOutdated)) {
      this.#offerAgain(receiver)
      return
    }
    if (isStall && this.#supply.isRenewable) void this.#renew(receiver, receipt)
    else if (isStall) this.#settleStalled(receiver, receipt, this.#supply.current)
    else this.#settle(receiver, receipt)
  }

  /** A receiver's progress. */
  progress(member: string, haveBytes: number): void {
    const receiver = this.#receivers.get(member)
    if (receiver === undefined || receiver.state === 'ended' || receiver.haveBytes === haveBytes) return
    receiver.haveBytes = haveBytes
    receiver.state = 'receiving'
    receiver.isChanged = true
    this.#throttle.poke()
  }

  /** Makes a member a receiver if the selector means it. */
  #include(member: Member): Receiver | undefined {
    const { catalog, calls } = this.#parts
    const known = this.#receivers.get(member.name)
    if (known !== undefined || !isReceiver(this.#selector, member, calls.selfName, this.#order.here)) return known
    const receiver = newReceiver(member.name)
    this.#receivers.set(member.name, receiver)
    this.#note(catalog.record({ t: 'order-member', id: this.id, member: member.name }))
    this.#throttle.poke()
    return receiver
  }

  #memberChanged(member: Member): void {
    if (this.#hasEnded) return
    if (isLive(member)) {
      const receiver = this.#include(member)
      if (receiver === undefined) return
      receiver.endGrace?.()
      receiver.endGrace = undefined
      const wasGivenUp = receiver.receipt !== undefined && isAbsent(receiver.receipt)
      if (wasGivenUp || (receiver.receipt === undefined && member.status === 'alive')) this.#offerAgain(receiver)
      return
    }
    const receiver = this.#receivers.get(member.name)
    if (receiver === undefined || receiver.receipt !== undefined) return
    // A machine that reboots leaves in order, and is waited for like one that vanished.
    if (member.status === 'left' && !this.#hasTime) this.#settle(receiver, this.#absenceReceipt(receiver))
    else this.#startGrace(receiver)
  }

  /** Whether the order says how long its receivers are waited for. */
  get #hasTime(): boolean {
    return this.#order.timeoutMs > 0
  }

  #startGrace(receiver: Receiver): void {
    if (this.#hasTime || receiver.receipt !== undefined || receiver.endGrace !== undefined) return
    receiver.endGrace = this.#parts.clock.schedule(this.#parts.graceMs, () => {
      receiver.endGrace = undefined
      if (this.#hasEnded || receiver.receipt !== undefined || this.#isLive(receiver)) return
      this.#settle(receiver, this.#absenceReceipt(receiver))
    })
  }

  /** A member that was down before the order, and that the order does not name, is not waited for. */
  #isLongGone({ name }: Receiver): boolean {
    const { calls, graceMs } = this.#parts
    return calls.member(name)?.status === 'dead' && !namesOf(this.#selector).includes(name) && calls.goneForMs(name) >= graceMs
  }

  /** The receipt of a member that is not there. */
  #absenceReceipt(receiver: Receiver): Receipt {
    const member = this.#parts.calls.member(receiver.name)
    if (member?.status === 'left') return this.#receiptFor(receiver, 'left', fail('member-left', { name: member.name }))
    const address = member === undefined ? receiver.name : this.#whereabouts(member)
    const reason = member === undefined ? 'no member has that name' : 'it is dead'
    return this.#receiptFor(receiver, 'unreachable', fail('member-unreachable', { address, reason }))
  }

  #whereabouts(member: Member): string {
    return `${member.name} (${this.#parts.calls.addressOf(member)})`
  }

  /** The receipt of a member that is there, and whose port for deliveries does not answer; undefined where the membership has lost it, too. */
  #unreached(receiver: Receiver, error: PolycastError): Receipt | undefined {
    const { calls } = this.#parts
    const member = calls.member(receiver.name)
    if (member === undefined || !isLive(member)) return undefined
    const address = this.#whereabouts(member)
    const reason = `it is alive, and its TCP port for deliveries does not answer (${String(error.params['reason'] ?? error.message)})`
    return this.#receiptFor(receiver, 'unreachable', fail('member-unreachable', { address, reason }, error))
  }

  #offerAll(): void {
    for (const receiver of this.#receivers.values()) if (receiver.receipt === undefined) this.#offerAgain(receiver)
  }

  /** Offers it now: to one that wasn't offered it yet, whose offer waits, or whose last one is out of date. */
  #offerAgain(receiver: Receiver): void {
    if (this.#hasEnded) return
    if (receiver.receipt !== undefined) {
      receiver.receipt = undefined
      this.#note(this.#parts.catalog.record({ t: 'order-again', id: this.id, member: receiver.name }))
    }
    if (receiver.state === 'ended') receiver.state = 'waiting'
    receiver.isChanged = true
    this.#offers.offer(receiver)
  }

  #isWanting(receiver: Receiver): boolean {
    return !this.#hasEnded && receiver.receipt === undefined
  }

  #isToBeInvited({ name }: Receiver): boolean {
    const { multicast } = this.#parts
    if (!multicast.isReached(name)) return false
    let reached = 0
    for (const receiver of this.#receivers.values()) if (receiver.receipt === undefined && multicast.isReached(receiver.name)) reached++
    return reached >= multicast.minReceivers
  }

  #taken(receiver: Receiver): void {
    receiver.state = 'receiving'
    receiver.isChanged = true
    this.#throttle.poke()
  }

  /** Finds another ticket for a receiver whose transfer stalled. */
  async #renew(receiver: Receiver, receipt: Receipt): Promise<void> {
    if (this.#hasEnded) return
    receiver.state = 'waiting'
    try {
      await this.#supply.renew()
      if (receiver.receipt === undefined) this.#offerAgain(receiver)
    } catch (error) {
      if (this.#hasEnded || receiver.receipt !== undefined) return
      this.#parts.log.warn(
        { delivery: this.id, member: receiver.name, reason: asPolycastError(error).message },
        'a stalled delivery found nobody else who has its content',
      )
      this.#settleStalled(receiver, receipt, error)
    }
  }

  /** No other ticket helps a receiver that stalled: where the source has another version by now, that is why. */
  #settleStalled(receiver: Receiver, receipt: Receipt, why: unknown): void {
    const isChange = isPolycastError(why, 'path-changed') || isPolycastError(why, 'source-changed')
    this.#settle(receiver, isChange ? this.#receiptFor(receiver, 'failed', why) : receipt)
  }

  #timeOut(): void {
    const { timeoutMs, totalBytes } = this.#order
    void this.#stop((receiver) => {
      if (!this.#isLive(receiver)) return this.#absenceReceipt(receiver)
      const error = fail('delivery-timeout', { timeoutMs, have: receiver.haveBytes, total: totalBytes ?? 'unknown' })
      return this.#receiptFor(receiver, 'failed', error)
    }, false)
  }

  /**
   * Ends it for all that have no receipt. That it has ended is written down first; then they are told to give up, and those that had it
   * in place already say so.
   */
  async #stop(receiptFor: (receiver: Receiver) => Receipt, isCancelled: boolean, error?: PolycastError): Promise<void> {
    if (this.#hasEnded) return
    const open = [...this.#receivers.values()].filter((receiver) => receiver.receipt === undefined)
    for (const receiver of open) this.#write(receiver, receiptFor(receiver))
    await this.#recordEnd(isCancelled, error ?? partialError(this.#order), this.#untold())
    await this.#parts.recalls.ended(this.#order)
    for (const receiver of open) receiver.receipt = this.#order.members[receiver.name] ?? receiver.receipt
    if (open.some(({ receipt }) => receipt?.status === 'done')) {
      const rest = partialError(this.#order)
      await this.#recordEnd(isCancelled && rest !== undefined, rest && (error ?? rest), this.#order.untold)
    }
    for (const { receipt } of open) if (receipt !== undefined) this.#tellReceipt(receipt)
    this.#announceEnd()
  }

  #receiptFor(receiver: Receiver, status: 'failed' | 'left' | 'unreachable', error: PolycastError): Receipt {
    return receiptFor(receiver, status, error, this.#order, this.#parts.time)
  }

  #settle(receiver: Receiver, receipt: Receipt): void {
    if (this.#hasEnded) return
    this.#write(receiver, receipt)
    this.#tellReceipt(receipt)
    this.#endIfAllHaveReceipts()
  }

  #write(receiver: Receiver, receipt: Receipt): void {
    const { catalog } = this.#parts
    receiver.receipt = receipt
    receiver.state = 'ended'
    if (receipt.status === 'done') receiver.haveBytes = receipt.totalBytes
    receiver.endGrace?.()
    receiver.endGrace = undefined
    receiver.wake.abort()
    if (receipt.contentId !== undefined && this.#order.contentId === undefined) {
      this.#note(catalog.record({ t: 'order-sealed', id: this.id, contentId: receipt.contentId, totalBytes: receipt.totalBytes }))
    }
    this.#note(catalog.record({ t: 'order-receipt', id: this.id, receipt }))
  }

  #tellReceipt(receipt: Receipt): void {
    this.#parts.observer.receipt(receipt)
    this.#tell({ event: 'receipt', id: this.id, receipt })
  }

  #endIfAllHaveReceipts(): void {
    if (this.#hasEnded) return
    for (const receiver of this.#receivers.values()) if (receiver.receipt === undefined) return
    void this.#recordEnd(false, partialError(this.#order), this.#untold())
    void this.#parts.recalls.ended(this.#order)
    this.#announceEnd()
  }

  /** Receivers that may still carry it out. */
  #untold(): string[] {
    return [...this.#receivers.values()].filter(({ mayRun }) => mayRun).map(({ name }) => name)
  }

  /** Resolves when it is on the disk: a restart does not take the delivery up again. */
  async #recordEnd(isCancelled: boolean, error: PolycastError | undefined, untold: readonly string[] = []): Promise<void> {
    const { catalog, time } = this.#parts
    const order = this.#order
    this.#hasEnded = true
    this.#endReading()
    // By the clock of its beginning, so that the two tell how long it took.
    const at = order.createdAt + Math.max(0, time.now() - givenAtOf(order))
    const written = catalog.record({
      t: 'order-ended',
      id: order.id,
      at,
      isCancelled,
      sentBytes: this.#supply.sentBytes,
      ...(error === undefined ? {} : { error: serialiseError(error) }),
      ...(untold.length === 0 ? {} : { untold: [...untold] }),
    })
    this.#cleanUp()
    this.#note(written)
    await written.then(() => catalog.sync()).catch(() => undefined)
  }

  #announceEnd(): void {
    const delivery = this.info()
    const { state, members, error, createdAt, endedAt = createdAt } = delivery
    this.#parts.observer.ended(delivery)
    this.#parts.log.info({ delivery: this.id, state, members: members.length, durationMs: endedAt - createdAt }, 'a delivery ended')
    this.#tell(error === undefined ? { event: 'done', delivery } : { event: 'error', error, delivery })
    this.#resolveEnded()
  }

  #cleanUp(): void {
    this.#abort.abort()
    this.#throttle.close()
    this.#supply.close()
    for (const clean of this.#cleanups.splice(0)) clean()
    for (const receiver of this.#receivers.values()) {
      receiver.endGrace?.()
      receiver.wake.abort()
    }
  }

  #tellProgress(): void {
    if (this.#hasEnded) return
    const changed = [...this.#receivers.values()].filter((receiver) => receiver.isChanged)
    for (const receiver of changed) receiver.isChanged = false
    this.#tell({
      event: 'progress',
      id: this.id,
      sentBytes: this.#supply.sentBytes,
      ...shownTotal(this.#order),
      members: changed.map(({ name, state, haveBytes }) => ({ name, state, haveBytes })),
    })
  }

  #tell(event: DeliveryEvent): void {
    if (event.event === 'done' || event.event === 'error') this.#last = event
    for (const listener of [...this.#listeners]) listener(event)
  }

  #isLive(receiver: Receiver): boolean {
    const member = this.#parts.calls.member(receiver.name)
    return member !== undefined && isLive(member)
  }

  #note(written: Promise<void>): void {
    written.catch((error: unknown) => {
      this.#parts.log.error(
        { delivery: this.id, reason: asPolycastError(error).message },
        'the catalog cannot be written; a restart would not know all of a delivery',
      )
    })
  }
}

/** Whether a receipt says only that the member was not there. */
function isAbsent({ status }: Receipt): boolean {
  return status === 'left' || status === 'unreachable'
}
