/** The sending side of one delivery. It drives a `Coordinator`, and connects that to the ledger, the supply, the standbys and followers. */
import { setMaxListeners } from 'node:events'
import { Coordinator } from '../../../../core/delivery/coordinator/coordinator.ts'
import type {
  Answer,
  CoordinatorInput,
  CoordinatorOutput,
  ReceiverRequest,
} from '../../../../core/delivery/coordinator/coordinator-types.ts'
import { asPolycastError, fail, serialiseError } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import { MachineDriver } from '../../../../system/time/machine-driver.ts'
import { Standstill } from '../../../../system/time/standstill.ts'
import type { OrderValidity } from '../../../security/access/order-guard.ts'
import type { SourceName } from '../../contents/source-name.ts'
import type { DeliveryEvent, DeliveryInfo, Receipt } from '../delivery-info.ts'
import type { LeadershipDriver } from '../failover/leadership-driver.ts'
import type { WatchedDelivery } from '../failover/watched-delivery.ts'
import type { LedgerRecord, OrderRecord } from '../ledger/ledger-records.ts'
import { validityOf } from '../order-words.ts'
import { infoOf, isOnlyOwed, lastEventOf, progressOf, shownRollout, shownTotal, tellSoFar } from '../receivers.ts'
import type { WatchedTransfer, YieldWatch, YieldWatches } from '../yield-watches.ts'
import { coordinatorOptions } from './coordinator-options.ts'
import { explainDelivery, openingNotice } from './delivery-waits.ts'
import { Followers } from './followers.ts'
import { callReceiver } from './receiver-calls.ts'
import type { ReceiverCallParts } from './receiver-calls.ts'
import { watchRetirements, type RetirementParts } from './retired-members.ts'
import type { Supply } from './ticket-supplier.ts'
import { isVouchedFor } from './content-access.ts'
import { SupplyLine } from './supply-line.ts'
import type { SupplyLineParts } from './supply-line.ts'
import { noteRights } from '../../contents/source-rights.ts'
import { rightsOfOrder } from '../order-rights.ts'
import { isOwn } from '../../../../core/delivery/lead.ts'

export interface SentDeliveryParts extends ReceiverCallParts, SupplyLineParts, RetirementParts {
  readonly isTemporary: boolean
  readonly leadership: Pick<LeadershipDriver, 'flush' | 'decide' | 'doubt'>
  /** Ends the standing orders that this one replaces. Returns a warning about any that could not be ended. */
  readonly endReplaced: (order: OrderRecord) => Promise<string | undefined>
  /** For orders without a timeout: how long a member may be dead or unknown before its receipt says unreachable. */
  readonly graceMs: number
  readonly observer: DeliveryObserver
  readonly multicast: MulticastReach
  readonly yields: YieldWatches
}

/** The members that multicast reaches from this node. */
export interface MulticastReach {
  /** A session pays off with at least this many receivers. */
  readonly minReceivers: number
  /** A session begins without a measurement of the swarm, so receivers may wait for it. */
  readonly isAlwaysUsed: boolean
  isReached(member: string): boolean
  /** Called when a delivery to several members begins, so that the knowledge of reach is brought up to date. */
  wanted(): void
}

/** Receives the events that the metrics count. */
export interface DeliveryObserver {
  receipt(receipt: Receipt): void
  ended(delivery: DeliveryInfo): void
}

type Request = (answer: Answer) => void

export class SentDelivery {
  /** Resolves when the delivery has ended, in whatever state, or no longer runs here. Never rejects. */
  readonly ended: Promise<void>
  /** Resolves when its recalls are over, too. */
  readonly finished: Promise<void>
  /** See `Delivery`. */
  readonly sourceRead: Promise<void>
  /** The ledger's own object, so recorded changes show in it. */
  readonly order: OrderRecord
  readonly #parts: SentDeliveryParts
  readonly #abort: AbortController
  readonly #supply: SupplyLine
  readonly #coordinator: Coordinator<Request>
  readonly #driver: MachineDriver<CoordinatorInput<Request>, CoordinatorOutput<Request>>
  readonly #standstill: Standstill
  /** The bytes that members had when they were last asked what they wait for. */
  readonly #toldBytes: Map<string, number> = new Map()
  readonly #yields: YieldWatch
  readonly #followers = new Followers()
  /** Follows the delivery at its new coordinator, after this node has stepped down. */
  #watched: WatchedDelivery | undefined
  #hasCaughtUp = false
  /** A snapshot of a standing order from when it became `standing`. Its failed members may be retried before its followers are told. */
  #stood: DeliveryInfo | undefined
  /** Whether the order has become `standing` and has ended the orders that it replaces. */
  #isAtRest = false
  #unwatch: (() => void) | undefined
  #resolveEnded: () => void = () => undefined
  #resolveFinished: () => void = () => undefined
  #endReading: (error?: PolycastError) => void = () => undefined

  /** Only a new order has a `source`. `abort` ends with the delivery. */
  constructor(parts: SentDeliveryParts, order: OrderRecord, source?: SourceName, abort: AbortController = new AbortController()) {
    this.#parts = parts
    this.order = order
    this.#abort = abort
    setMaxListeners(0, abort.signal) // Each call to a member listens to it.
    this.ended = new Promise((resolve) => (this.#resolveEnded = resolve))
    this.finished = new Promise((resolve) => (this.#resolveFinished = resolve))
    this.sourceRead = new Promise((resolve, reject) => (this.#endReading = (error) => (error === undefined ? resolve() : reject(error))))
    this.sourceRead.catch(() => undefined) // Not every caller waits for the source.
    if (order.source.kind !== 'path' || order.contentId !== undefined || order.ended !== undefined) this.#endReading()
    if (order.ended !== undefined) this.#resolveEnded()
    this.#supply = this.#supplyLine(source)
    this.#coordinator = new Coordinator(coordinatorOptions(parts, order, this.#supply, source !== undefined))
    this.#driver = new MachineDriver(this.#coordinator, parts.time, (output) => this.#carryOut(output), { timers: parts.clock })
    this.#yields = parts.yields.watch({
      state: () => this.#transferState(),
      onChange: () => this.handle({ type: 'progress', members: [] }),
    })
    this.#standstill = new Standstill({
      clock: parts.clock,
      explain: () => this.#explain(),
      onChange: (isNew) => {
        if (isNew) parts.log.info({ delivery: order.id, reason: this.#standstill.notice }, 'a delivery makes no progress')
        this.handle({ type: 'progress', members: [] })
      },
    })
  }

  get id(): string {
    return this.order.id
  }

  /** Whether its next step waits for nodes that do not answer. */
  get isHeldUp(): boolean {
    return this.#coordinator.isHeldUp
  }

  info(): DeliveryInfo {
    const progress = (name: string) => this.#coordinator.progressOf(name)
    if (this.#watched !== undefined) return this.#watched.info()
    const info = { ...infoOf(this.order, progress, this.#supply.sentBytes), ...this.#shownNotice, ...this.#yields.shown, ...this.validity }
    if (info.state !== 'running' || !this.#coordinator.lacksTrials) return info
    const waiting = serialiseError(fail('delivery-waiting', { id: this.id }))
    return isOnlyOwed(info) ? { ...info, notice: waiting.message } : { ...info, error: waiting }
  }

  /** Whether members that join later get a standing order. */
  get validity(): OrderValidity {
    const { standing, ended } = this.order
    const loss = standing === 'through' && ended === undefined ? this.#supply.loss : undefined
    const signed = validityOf(this.order, this.#parts.guard, this.#parts.calls.selfName)
    return { lapse: loss && `no node can give its content (${loss.code})`, ...signed }
  }

  /** Calls back at once with `started` and the receipts so far, and then with each later event. The returned function unsubscribes. */
  follow(listener: (event: DeliveryEvent) => void): () => void {
    if (this.#watched !== undefined) return this.#watched.follow(listener)
    const delivery = this.info()
    tellSoFar(delivery, listener)
    const last = this.#lastEvent(delivery)
    if (last === undefined) return this.#followers.add(listener)
    listener(last)
    return () => undefined
  }

  /** Begins with a supply or the promise of one, or resumes from the ledger. */
  start(supply?: Supply | Promise<Supply>): void {
    const { multicast } = this.#parts
    if (supply instanceof Promise) void this.#supply.useLater(supply)
    else if (supply !== undefined) this.#supply.use(supply)
    else this.#keepImages()
    this.#watchMembers()
    this.#standstill.moved()
    this.handle({ type: 'start' })
    void watchRetirements(this.#parts, this.order, this.#abort.signal, (name) => this.handle({ type: 'retired', name }))
    if (this.#coordinator.phase === 'running' && Object.keys(this.order.members).length >= multicast.minReceivers) multicast.wanted()
  }

  handle(input: CoordinatorInput<Request>): void {
    this.#driver.handle(input)
  }

  ask(input: ReceiverRequest | { type: 'pause' | 'resume' }): Promise<Answer> {
    return new Promise((request) => this.handle({ ...input, request }))
  }

  /** Passes the lines of a member's hook on to the followers. */
  showOutput(member: string, lines: readonly string[]): void {
    if (this.order.steps?.showsOutput !== true || !Object.hasOwn(this.order.members, member)) return
    this.#standstill.moved()
    this.#followers.tell(Object.assign(progressOf(this.#progress, []), { output: { member, lines } }))
  }

  /** Records the size of an image, which only its receivers find out. */
  setSize(totalBytes: number): void {
    this.#record({ t: 'order-sealed', id: this.id, totalBytes })
  }

  /** Pauses a rolling delivery, so that no further batch begins. Errors: usage. */
  async pause(): Promise<void> {
    if ((await this.ask({ type: 'pause' })).state !== 'refused') return
    const why = this.order.rollout === undefined ? 'has no batches' : 'has no batch left'
    throw fail('usage', { reason: `The delivery ${this.id} ${why}, so it cannot be paused. You can cancel it.` })
  }

  /** Lets the next batch begin. This has no effect on a delivery that is not paused. */
  async resume(): Promise<void> {
    await this.ask({ type: 'resume' })
  }

  /** Cancels the delivery. Receivers without a receipt are told to give up. */
  cancel(reason: string): void {
    this.handle({ type: 'cancel', reason })
  }

  /** Ends the delivery with an error for all members that have no receipt. */
  giveUp(error: PolycastError): Promise<void> {
    this.#endReading(error)
    this.handle({ type: 'fail', error: serialiseError(error) })
    return this.ended
  }

  /** Stops coordinating the delivery without ending it, because another node has taken over. Its followers move on to `watched`. */
  stepDown(watched: WatchedDelivery): void {
    this.handle({ type: 'step-down' })
    if (this.#coordinator.phase !== 'closed') return
    this.#watched = watched
    this.#followers.handOver((listener) => watched.followOn(listener))
  }

  /** Stops the delivery without ending it. It resumes at the next start of the agent. */
  interrupt(): void {
    if (this.order.ended === undefined) this.#endReading(fail('shutting-down', {}))
    this.handle({ type: 'close' })
    if (this.#coordinator.phase === 'closed') this.#followers.tell(this.#lastEvent(this.info())!)
  }

  get #progress(): Parameters<typeof progressOf>[0] {
    const { id, order } = this
    const sentBytes = order.archive ? 0 : this.#supply.sentBytes
    return { id, sentBytes, ...shownTotal(order), ...shownRollout(order), ...this.#shownNotice, ...this.#yields.shown }
  }

  #carryOut(output: CoordinatorOutput<Request>): void {
    const { ledger, leadership, log, observer } = this.#parts
    const { id, order } = this
    switch (output.type) {
      case 'record':
        this.#record(output.change)
        return output.change.t === 'order-member-gone' ? this.#tellIfAtRest() : undefined
      case 'sync':
        // The failure of a write is logged by `#record`.
        return this.#then(
          ledger.sync().catch(() => undefined),
          () => ({ type: 'synced' }),
        )
      case 'copy':
        return this.#then(leadership.flush(id), () => ({ type: 'copied' }))
      case 'commit':
        return void this.#commit()
      case 'call': {
        // The order was forgotten, or replaced by the copy of another coordinator.
        if (ledger.orders.get(id) !== order && order.ended !== undefined) return this.handle({ type: 'close' })
        const delivery = {
          order,
          supply: this.#supply,
          signal: this.#abort.signal,
          isToBeInvited: (name: string) => this.#isToBeInvited(name),
        }
        return this.#then(callReceiver(this.#parts, delivery, output.call), (result) => ({ type: 'called', call: output.call, result }))
      }
      case 'answer':
        return output.request(output.answer)
      case 'doubt':
        return leadership.doubt(id)
      case 'reopen':
        return this.#then(this.#supply.reopen(), () => ({ type: 'supply' }))
      case 'renew':
        return this.#then(this.#supply.renew().catch(serialiseError), (error) => ({ type: 'renewed', error: error || undefined }))
      case 'rescue':
        return void this.#supply.rescue()
      case 'served':
        return this.#supply.served()
      case 'end-replaced':
        this.#stood = this.info()
        return this.#then(this.#parts.endReplaced(order), (notice) => ({ type: 'replaced-ended', notice: notice || undefined }))
      case 'progress': {
        if (output.members.length > 0) {
          this.#standstill.moved()
          this.#yields.poke()
        }
        this.#followers.tell(progressOf(this.#progress, output.members))
        return this.#coordinator.lacksTrials ? this.#tellIfAtRest() : undefined
      }
      case 'receipt':
        observer.receipt(output.receipt)
        this.#standstill.moved()
        if (output.receipt.error?.code === 'delivery-superseded') this.#catchUpWith(output.receipt.member)
        this.#followers.tell({ event: 'receipt', id, receipt: output.receipt })
        return this.#tellIfAtRest()
      case 'at-rest':
        this.#isAtRest = order.standing === 'through'
        return this.#tellLast(this.#stood?.error ? { ...this.#stood, ...this.#shownNotice } : this.info())
      case 'stalled':
        return log.warn(
          { logCode: 'delivery-stalled', delivery: id, member: output.member, reason: output.reason },
          'no other provider was found for a stalled delivery',
        )
      case 'held-up':
        return log.warn({ logCode: 'rollout-waits', delivery: id, reason: output.reason }, 'a rolling delivery waits')
      case 'halted':
        this.#endReading()
        this.#standstill.stop()
        this.#yields.close()
        this.#abort.abort()
        this.#supply.unwatch()
        // An order can be cancelled before its start.
        return this.#watchMembers()
      case 'ended':
        this.#supply.close()
        return this.#announceEnd()
      case 'finished':
        this.#supply.close()
        this.#unwatch?.()
        this.#resolveEnded()
        return this.#resolveFinished()
    }
  }

  /** Passes the result of some work to the machine. The work must not reject. */
  #then<T>(work: Promise<T>, inputOf: (result: T) => CoordinatorInput<Request>): void {
    void work.then((result) => this.handle(inputOf(result)))
  }

  async #commit(): Promise<void> {
    const { ledger, leadership } = this.#parts
    const error = await ledger
      .sync()
      .then(() => leadership.decide(this.order))
      .catch(asPolycastError)
    this.handle({ type: 'committed', hindrance: error ? `${error.message} ${error.advice}` : undefined })
  }

  #supplyLine(source: SourceName | undefined): SupplyLine {
    const { log, guard } = this.#parts
    const { id, order } = this
    return new SupplyLine(this.#parts, {
      order,
      source,
      signal: this.#abort.signal,
      sealed: (sealed) => {
        this.#endReading()
        if (guard !== undefined && isVouchedFor(order, this.#parts.calls.selfName))
          this.#record({ t: 'given', contentId: sealed.contentId, to: order.selector })
        if (isOwn(order, this.#parts.calls.selfName)) noteRights(this.#parts.ledger, sealed.contentId, rightsOfOrder(order))
        if (order.contentId !== sealed.contentId) this.#record({ t: 'order-sealed', id, ...sealed })
        this.handle({ type: 'progress', members: [] })
      },
      failed: (error) => {
        log.warn(
          { logCode: 'delivery-source-failed', delivery: id, code: error.code, reason: error.message },
          'a delivery failed at its source',
        )
        void this.giveUp(error)
      },
      isAwaited: () => this.#coordinator.isContentAwaited,
      lost: () => this.handle({ type: 'provider-lost' }),
      renewed: () => this.handle({ type: 'supply' }),
      // The receivers of images tell their own progress.
      progress: (members) => this.handle({ type: 'progress', members: order.archive ? [] : members }),
    })
  }

  #keepImages(): void {
    const { archive, contentId, ended } = this.order
    if (archive === undefined || contentId === undefined || ended !== undefined) return
    this.#parts
      .images()
      .then(({ sends }) => sends.keep(contentId, this.#abort.signal))
      .catch((error: unknown) =>
        this.#parts.log.debug({ delivery: this.id, reason: asPolycastError(error).message }, 'layers may be evicted'),
      )
  }

  /**
   * Called when a member reports the order as superseded. Its order clock may be ahead of all those that were consulted for the rank. This
   * node catches up with it, so that the order wins if it is given again.
   */
  #catchUpWith(member: string): void {
    if (!this.#hasCaughtUp) void this.#parts.ranks.exchange(member)
    this.#hasCaughtUp = true
  }

  #watchMembers(): void {
    const { calls, inventory } = this.#parts
    this.#unwatch ??= calls.onChange(({ name }) => {
      if (inventory.isDoubted(name)) this.#then(inventory.lookUp(name), () => ({ type: 'member', name }))
      else this.handle({ type: 'member', name })
    })
  }

  #isToBeInvited(member: string): boolean {
    const { multicast } = this.#parts
    if (!multicast.isAlwaysUsed || !multicast.isReached(member)) return false
    let reached = 0
    for (const { name } of this.#coordinator.openMembers) if (multicast.isReached(name) && ++reached >= multicast.minReceivers) return true
    return false
  }

  #announceEnd(): void {
    const delivery = this.info()
    const { state, members, createdAt, endedAt = createdAt } = delivery
    this.#parts.observer.ended(delivery)
    this.#parts.log.info({ delivery: this.id, state, members: members.length, durationMs: endedAt - createdAt }, 'a delivery ended')
    this.#tellLast(delivery)
    this.#resolveEnded()
  }

  #tellLast(delivery: DeliveryInfo): void {
    const last = lastEventOf(delivery, this.#coordinator.lacksTrials)
    if (last !== undefined) this.#followers.tell(last)
  }

  /** Followers of a standing order may be waiting for a member that came later, is being tried again, or is off. */
  #tellIfAtRest(): void {
    if ((this.#isAtRest || this.#coordinator.lacksTrials) && !this.#followers.isEmpty && this.order.ended === undefined)
      this.#tellLast(this.info())
  }

  /** The last event that followers get, if it is known yet. Late receipts may still change the outcome of a delivery that is stopping. */
  #lastEvent(delivery: DeliveryInfo): DeliveryEvent | undefined {
    const { phase } = this.#coordinator
    if (phase === 'closed') return { event: 'error', error: serialiseError(fail('shutting-down', {})), delivery }
    return phase === 'stopping' || phase === 'telling' || phase === 'correcting'
      ? undefined
      : lastEventOf(delivery, this.#coordinator.lacksTrials)
  }

  get #shownNotice(): { notice?: string } {
    const { opening, ended } = this.order
    const sentences = [this.#coordinator.notice, opening && !ended ? openingNotice() : this.#standstill.notice]
    const notice = sentences.filter((sentence) => sentence !== undefined).join(' ')
    return notice === '' ? {} : { notice }
  }

  #transferState(): ReturnType<WatchedTransfer['state']> {
    const { ticket, image, archive } = this.order
    const receiving = [...this.#coordinator.openMembers].filter(({ state }) => state === 'receiving')
    if (receiving.length === 0) return undefined
    const receivers = receiving.toSorted((a, b) => a.haveBytes - b.haveBytes).map(({ name }) => name)
    return { swarmId: (image ?? archive) === undefined ? ticket.swarmId : undefined, tracker: ticket.trackers[0], receivers }
  }

  async #explain(): Promise<string | undefined> {
    const open = [...this.#coordinator.openMembers]
    if (open.length === 0 || this.#abort.signal.aborted) {
      // A standing order may be in this state for months, and must not cost a timer.
      this.#standstill.stop()
      return undefined
    }
    if (this.order.opening !== undefined) return openingNotice()
    if (this.#supply.isSought) return 'Waiting for the source, or for a member that has the content.'
    this.#yields.poke()
    return explainDelivery(this.#parts, this.order, open, this.#toldBytes, (member) => this.handle({ type: 'offer-again', member }))
  }

  #record(record: LedgerRecord): void {
    this.#parts.ledger.record(record).catch((error: unknown) => {
      this.#parts.log.error(
        { logCode: 'ledger-not-written', delivery: this.id, reason: asPolycastError(error).message },
        'the ledger cannot be written; a restart would lose part of the state of a delivery',
      )
    })
  }
}
