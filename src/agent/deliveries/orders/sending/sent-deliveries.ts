/** The deliveries that this node drives, be they its own or inherited: it starts them, finds them, and answers their receivers. */
import { limitFor, type Priority } from '../../../../core/lib/priority.ts'
import type { Answer, ReceiverRequest } from '../../../../core/delivery/coordinator/coordinator-types.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import type { Decisions } from '../../../cluster/etcd/decisions.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { DeliveryEvent, DeliveryInfo } from '../delivery-info.ts'
import { ClusterDeliveries } from '../failover/cluster-deliveries.ts'
import type { ApiPlace } from '../failover/failover-messages.ts'
import { IdLocks } from '../failover/id-locks.ts'
import { isOwn } from '../../../../core/delivery/lead.ts'
import { isMadeId } from '../ids.ts'
import { DELIVERY_CONFIRM, DELIVERY_OUTPUT, DELIVERY_PROGRESS, DELIVERY_READY, DELIVERY_RECEIPT } from '../delivery-messages.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { termsOf, wordsOf } from '../order-words.ts'
import type { DryRunParts } from './dry-run.ts'
import { openSource } from './order-opening.ts'
import type { OpenSource } from './order-opening.ts'
import { SentDelivery } from './sent-delivery.ts'
import type { SentDeliveryParts } from './sent-delivery.ts'
import { infoOf } from '../receivers.ts'
import { loggable, type SourceName } from '../../contents/source-name.ts'
import type { Viewers } from '../sight/viewers.ts'
import type { Supply } from './ticket-supplier.ts'
import type { ConfirmResult, ReadyResult, ReceiptParams } from '../delivery-messages.ts'

/** A delivery under way or ended. */
export interface Delivery {
  readonly id: string
  info(): DeliveryInfo
  /**
   * Calls back at once with `started` and the receipts so far, and then with each later event up to `done` or `error`. The returned
   * function unsubscribes.
   */
  follow(listener: (event: DeliveryEvent) => void): () => void
  /** Resolves when it has ended, in whatever state. */
  readonly ended: Promise<void>
  /**
   * Resolves when this node no longer needs the source: it was read to the end, is not on this machine, or the delivery has ended. Rejects
   * with the source's error.
   */
  readonly sourceRead: Promise<void>
  /** Cancels the delivery. Members that have the content keep it, and the others are told to give up. */
  cancel(reason: string): void
}

/** Deliveries that stand still: paused for failures or by an operator, waiting for voters, without a coordinator, or lapsed. */
export type HeldDeliveries = Record<'failures' | 'operator' | 'unconfirmed' | 'no-driver' | 'lapsed', number>

/** All that a new order starts with. */
interface Beginning {
  /** Ends with the delivery. */
  readonly abort: AbortController
  readonly signer: OrderSigner | undefined
  readonly source: SourceName
  readonly supply: Supply | Promise<Supply>
  /** Whether a delivery with the order's id is that same order, given at another node. */
  readonly isSame?: (other: DeliveryInfo) => boolean
}

interface Parts
  extends Omit<SentDeliveryParts, 'leadership' | 'endReplaced' | 'openSource'>, DryRunParts, Pick<Node, 'records' | 'joined'> {
  readonly viewers: Viewers
  readonly decisions: Decisions | undefined
  readonly apiPlace: (() => ApiPlace) | undefined
}

/** Deliveries ordered here that may run at the same time. */
const MAX_RUNNING = 1_000
const NO_COPY = 'No other node has a copy of this order yet, so it cannot fail over.'

/** The reason for refusing another order with a delivery's id. */
export function takenText({ id, source, selector }: DeliveryInfo): string {
  return `the id ${id} belongs to another delivery, of ${loggable(source)} to ${selector}`
}

export class SentDeliveries {
  /** The deliveries of all nodes. */
  readonly cluster: ClusterDeliveries
  /** Opens the source of an order for the first time. */
  readonly openSource: OpenSource
  readonly #parts: Parts & SentDeliveryParts
  readonly #idLocks: IdLocks
  readonly #running = new Map<string, SentDelivery>()
  /** The running deliveries, and those that have ended and still recall members. */
  readonly #unfinished = new Map<string, SentDelivery>()
  /** The orders of the ledger that have had a coordinator in this process. */
  readonly #taken = new WeakSet<OrderRecord>()
  /** The deliveries that the last process left unfinished, until `start` resumes them. */
  readonly #interrupted: SentDelivery[]
  /** For each interrupted delivery, a promise that settles when this node knows whether it is still the coordinator. */
  readonly #unsure = new Map<string, Promise<void>>()
  readonly #ended = { done: 0, partial: 0, failed: 0, cancelled: 0 }
  #unwatch: (() => void) | undefined

  constructor(parts: Parts) {
    const { calls, ledger } = parts
    const cluster = new ClusterDeliveries({
      ...parts,
      running: (id) => this.#running.get(id),
      drive: (order) => this.#resumed(order).start(),
      stepDown: (id) => {
        const delivery = this.#running.get(id)
        this.#running.delete(id)
        delivery?.stepDown(cluster.watch(delivery.info()))
      },
    })
    this.cluster = cluster
    this.#idLocks = new IdLocks(parts)
    this.openSource = openSource.bind(undefined, { ...parts, standingLike: (order, signer) => cluster.standingLike(order, signer) })
    this.#parts = {
      ...parts,
      leadership: cluster.leadership,
      openSource: this.openSource,
      endReplaced: (order) => cluster.endReplaced(order),
    }
    // Interrupted deliveries are loaded now, so that a client that asks for one while the agent starts finds it.
    this.#interrupted = [...ledger.orders.values()].filter(({ ended }) => ended === undefined).map((order) => this.#resumed(order))
    calls.handle(DELIVERY_RECEIPT, (params, from) => this.takeReceipt(params, from.name))
    calls.handle(DELIVERY_CONFIRM, ({ id }, from) => this.#serve<ConfirmResult>(id, { type: 'confirm', member: from.name }))
    calls.handle(DELIVERY_READY, ({ id, ...told }, from) => this.#serve<ReadyResult>(id, { type: 'ready', member: from.name, ...told }))
    calls.handle(DELIVERY_OUTPUT, ({ id, lines }, { name }) => {
      this.#running.get(id)?.showOutput(name, lines)
      return Promise.resolve({})
    })
    calls.handle(DELIVERY_PROGRESS, ({ id, haveBytes, hungDisk }, { name }) => {
      this.#running.get(id)?.handle({ type: 'hung-disk', member: name, point: hungDisk })
      this.#running.get(id)?.handle({ type: 'progress', members: [{ name, haveBytes }] })
      return Promise.resolve({})
    })
  }

  get size(): number {
    return this.#running.size
  }

  /** How many deliveries have ended in the life of this process, by their state. */
  get ended(): { done: number; partial: number; failed: number; cancelled: number } {
    return { ...this.#ended }
  }

  /** Goes on with the deliveries that were interrupted, and watches those of other nodes. */
  start(): void {
    for (const delivery of this.#interrupted.splice(0)) {
      const asked = this.#goOnWith(delivery).finally(() => this.#unsure.delete(delivery.id))
      this.#unsure.set(delivery.id, asked)
    }
    this.#resumeRecalls()
    this.#unwatch = this.#parts.calls.onChange(() => this.#resumeRecalls())
    void this.#parts.joined.then(() => this.cluster.leadership.start())
  }

  /** The orders that run here. */
  running(): OrderRecord[] {
    return [...this.#parts.ledger.orders.values()].filter(({ id }) => this.#running.has(id))
  }

  /** The ids of the orders that this node has yet to sign for some receiver, and that would be refused if it were no seed. */
  needingSeedRole(): string[] {
    if (this.#parts.guard?.mayMembersOrder !== false) return []
    return [...this.#running.values()]
      .filter(({ order }) => order.signed === undefined)
      .filter((one) => one.order.standing !== undefined || one.info().members.some(({ state }) => state === 'waiting'))
      .map(({ id }) => id)
  }

  /** Counts the deliveries that stand still. */
  held(): HeldDeliveries {
    const held = { failures: 0, operator: 0, unconfirmed: 0, lapsed: 0, 'no-driver': this.cluster.leadership.withoutDriver }
    for (const { id, rollout } of this.running()) {
      const { isHeldUp, validity } = this.#running.get(id)!
      const reason = validity.lapse !== undefined ? 'lapsed' : isHeldUp ? 'unconfirmed' : rollout?.pausedBy
      if (reason !== undefined) held[reason]++
    }
    return held
  }

  /** A delivery that this node drives, or knows the end of. */
  find(id: string): SentDelivery | undefined {
    const order = this.#parts.ledger.orders.get(id)
    const running = this.#running.get(id)
    if (running !== undefined || order?.ended === undefined) return running
    const recalling = this.#unfinished.get(id)
    return recalling?.order === order ? recalling : new SentDelivery(this.#parts, order)
  }

  /** The deliveries ordered on this node, oldest first. */
  list(): DeliveryInfo[] {
    const own = [...this.#parts.ledger.orders.values()].filter((order) => isOwn(order, this.#parts.calls.selfName))
    return own.map((order) => this.#running.get(order.id)?.info() ?? infoOf(order))
  }

  /** Resolves when the receipt is on the disk. Errors: delivery-moved, delivery-not-found, overloaded. */
  async takeReceipt({ id, attempt, receipt }: ReceiptParams, member: string): Promise<object> {
    await this.#serve(id, { type: 'receipt', member, attempt, receipt })
    await this.#parts.ledger.sync()
    return {}
  }

  /** Errors: shutting-down, overloaded. */
  mustHaveRoom(priority?: Priority): void {
    if (this.#parts.closing.aborted) throw fail('shutting-down', {})
    if (this.#running.size >= limitFor(priority, MAX_RUNNING))
      throw fail('overloaded', { reason: `${this.#running.size} deliveries run already` })
  }

  /** Records a new order and starts it. Resolves when two nodes have it, or no other one answers. Errors: delivery-moved, bad-request. */
  begin(given: OrderRecord, beginning: Beginning): Promise<SentDelivery> {
    const { id } = given
    if (isMadeId(id)) return this.#begin(given, beginning)
    return this.#idLocks.holding(id, beginning.abort.signal, async () => {
      const other = await this.cluster.findById(id, beginning.signer)
      if (other === undefined) return this.#begin(given, beginning)
      if (beginning.isSame?.(other) !== true) throw fail('bad-request', { reason: takenText(other) })
      throw fail('delivery-moved', { id, driver: other.origin ?? 'another node' })
    })
  }

  async #begin(given: OrderRecord, { source, supply, abort, signer }: Beginning): Promise<SentDelivery> {
    const { guard } = this.#parts
    if (signer !== undefined) given.orderedBy = signer.identity.name
    const { id } = given
    // A dry run has no copies, because nobody needs to finish it.
    const record = given.placing?.dryRun === true ? given : await this.cluster.leadership.lead(given)
    if (this.#parts.closing.aborted) throw fail('shutting-down', {})
    if (abort.signal.aborted) throw fail('cancelled', { reason: 'before it was recorded' })
    if (signer !== undefined && guard !== undefined)
      record.signed = guard.sign(wordsOf(record, this.#parts.calls.selfName), termsOf(record), signer)
    const written = this.#parts.ledger.record({ t: 'order', order: record })
    // Pass the ledger's own object, because only that one shows the recorded changes.
    const parts: SentDeliveryParts = { ...this.#parts, endReplaced: (order) => this.cluster.endReplaced(order, signer) }
    const delivery = new SentDelivery(parts, this.#parts.ledger.orders.get(id) ?? record, source, abort)
    this.#keep(delivery)
    const copied = this.cluster.leadership.copyAll(record)
    delivery.start(supply)
    try {
      await Promise.all([written, this.#parts.ledger.sync()])
    } catch (error) {
      // The caller is told that the order has failed, so it must not go on.
      void delivery.giveUp(asPolycastError(error))
      throw error
    }
    if ((await copied).by.length < 2 && (record.lead?.voters.length ?? 0) > 1) delivery.handle({ type: 'notice', notice: NO_COPY })
    return delivery
  }

  /** Stops all deliveries without ending any of them. */
  close(): Promise<void> {
    this.#unwatch?.()
    for (const delivery of this.#unfinished.values()) delivery.interrupt()
    this.cluster.leadership.close()
    return Promise.resolve()
  }

  /** Resumes an interrupted delivery, unless a standby has taken it over or ended it while this node was away. */
  async #goOnWith(delivery: SentDelivery): Promise<void> {
    const order = this.#parts.ledger.orders.get(delivery.id)
    if (order?.lead === undefined) return delivery.start()
    await this.#parts.joined
    const fate = await this.cluster.leadership.fateOf(order)
    if (fate === 'driven') delivery.start()
    if (fate !== 'forgotten') return
    const error = fail('delivery-forgotten', { id: order.id })
    this.#parts.log.warn(
      { logCode: 'delivery-not-resumed', delivery: order.id, code: error.code, reason: error.message },
      'a delivery is not resumed',
    )
    await delivery.giveUp(error)
  }

  /**
   * Resumes the recalls of ended orders whose members have not all been told of the end. These orders come from the last process, or from
   * another coordinator's copy.
   */
  #resumeRecalls(): void {
    for (const order of this.#parts.ledger.orders.values())
      if (order.untold !== undefined && !this.#taken.has(order)) this.#resumed(order).start()
  }

  #resumed(order: OrderRecord): SentDelivery {
    const delivery = new SentDelivery(this.#parts, order)
    this.#keep(delivery)
    return delivery
  }

  #keep(delivery: SentDelivery): void {
    this.#unfinished.get(delivery.id)?.handle({ type: 'close' })
    this.#unfinished.set(delivery.id, delivery)
    this.#taken.add(delivery.order)
    void delivery.finished.then(() => this.#unfinished.get(delivery.id) === delivery && this.#unfinished.delete(delivery.id))
    if (delivery.order.ended !== undefined) return
    this.#running.set(delivery.id, delivery)
    void delivery.ended.then(() => {
      if (this.#running.get(delivery.id) !== delivery) return
      this.#running.delete(delivery.id)
      const { state } = delivery.info()
      if (state in this.#ended) this.#ended[state as 'done']++
    })
  }

  /** Answers a receiver. Errors: delivery-moved, delivery-not-found, overloaded. */
  async #serve<Result extends Answer>(id: string, request: ReceiverRequest): Promise<Result> {
    await this.#unsure.get(id)
    const answer = await this.find(id)?.ask(request)
    if (answer !== undefined && answer.state !== 'refused') return answer as Result
    if (answer?.reason === 'not-back-yet')
      throw fail('overloaded', { reason: `the coordinator does not know yet that ${request.member} is back` })
    if (answer?.reason === 'not-a-member') throw fail('delivery-not-found', { id })
    await this.#parts.joined
    // If this node has lost or given up the delivery, `delivery-moved` makes the receiver wait for the next coordinator.
    const isMoved = this.#parts.ledger.orders.has(id) || (await this.cluster.runsElsewhere(id))
    throw isMoved ? fail('delivery-moved', { id, driver: 'another node' }) : fail('delivery-not-found', { id })
  }
}
