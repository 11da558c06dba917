/**
 * The delivery service of a node. It is the entry point for the HTTP API, and connects the parts of this room.
 *
 * It knows members and contents only through `Node` and `Contents`. Running work is in memory, and state that must outlive the
 * process is in the ledger (ledger/ledger.ts). orders.ts takes orders, sent-deliveries.ts sends, inbound.ts receives, and gets.ts brings
 * contents to this node.
 */
import { join } from 'node:path'
import type { DifferenceMode } from '../../../core/lib/difference-terms.ts'
import type { OrderSigner } from '../../security/access/api-access.ts'
import type { OrderGuard } from '../../security/access/order-guard.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { Decisions } from '../../cluster/etcd/decisions.ts'
import { ShellHooks } from '../releases/hooks.ts'
import type { Hooks } from '../releases/hooks.ts'
import type { Ledger } from './ledger/ledger.ts'
import type { Get } from './getting/get-run.ts'
import type { DeliveryInfo, GetInfo, TransferInfo } from './delivery-info.ts'
import type { History } from './destinations/archived-release.ts'
import { Destinations } from './destinations/destinations.ts'
import { ReleaseArchive } from './destinations/release-archive.ts'
import { Gets } from './getting/gets.ts'
import type { GetOrder, SendOrder } from './order-requests.ts'
import { transfersOf } from './transfer-list.ts'
import type { ClusterDeliveries } from './failover/cluster-deliveries.ts'
import type { ApiPlace } from './failover/failover-messages.ts'
import { Inbounds } from './receiving/inbound.ts'
import { Payloads } from './payloads.ts'
import { ORDERS_POLICY } from './delivery-messages.ts'
import { YieldWatches } from './yield-watches.ts'
import { recordNarrowing } from './sight/narrowed-records.ts'
import { Viewers, type Viewer } from './sight/viewers.ts'
import { Ranks } from './ranks.ts'
import type { DeliveryObserver, MulticastReach } from './sending/sent-delivery.ts'
import { TicketSupplier } from './sending/ticket-supplier.ts'
import { SupplyRates } from './sending/supply-rates.ts'
import type { Transfers } from '../contents/transfers.ts'
import { missingSetup } from './receiving/missing-setup.ts'
import { Orders } from './sending/orders.ts'
import { SentDeliveries } from './sending/sent-deliveries.ts'
import type { HeldDeliveries } from './sending/sent-deliveries.ts'
import type { Delivery } from './sending/sent-deliveries.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { Contents } from '../contents/contents.ts'
import type { ImageKind } from './image-kind.ts'
import { Inventory } from '../../cluster/inventory/inventory.ts'
import { reporterOf, serveReports } from '../../cluster/inventory/inventory-reports.ts'
import type { ReceivingParts } from './receiving/order-kind.ts'

/** The service's settings. */
export interface DeliveriesOptions {
  /**
   * Directories below which deliveries may be written here; relative destinations are below the first. Default: `files` in the data
   * directory.
   */
  destRoots?: readonly string[]
  /** The commands that releases may ask for; by default there are none. */
  hooks?: Hooks
  /** See `ReceivingParts`. */
  program?: ReceivingParts['program']
  pausedWays?: ReceivingParts['pausedWays']
  /** Loads the parts of pulls and sends that know about images. */
  images: () => Promise<ImageKind>
  /** The address of this node's HTTP API. A command whose own agent dies can continue here. */
  apiPlace?: () => ApiPlace
  /** The timeout of orders that have none. The default is 0, no limit. */
  timeoutMs?: number
  /** Each send and undo at this node counts as one with `--no-compress`, so its receivers compress nothing either. */
  isUncompressed?: boolean
  /** The mode of the sends at this node that name none. */
  differences?: () => DifferenceMode
  /** How long another member may take to answer a call. Default: 10 s. */
  callTimeoutMs?: number
  /** For orders without a timeout: how long a member may be dead or unknown before its receipt says unreachable. Default: 30 s. */
  graceMs?: number
  /** Told of receipts and ends, for the metrics. */
  observer?: DeliveryObserver
  /** Deliveries received at the same time. Default: 256. */
  maxInbound?: number
  /** The members that multicast reaches; by default none. */
  multicast?: MulticastReach
  /** Signs and checks orders in a secured cluster. */
  guard?: OrderGuard
  /** The client of etcd, if the option catalog names one. */
  decisions?: Decisions
  login?: ReceivingParts['login']
  /** Releases that were ordered before this cluster began. */
  earlierReleases?: () => History
}

const DEFAULT_CALL_TIMEOUT_MS = 10_000
const DEFAULT_GRACE_MS = 30_000
const NO_OBSERVER: DeliveryObserver = { receipt: () => undefined, ended: () => undefined }
const NO_MULTICAST: MulticastReach = { minReceivers: Infinity, isAlwaysUsed: false, isReached: () => false, wanted: () => undefined }
const NO_HOOKS: Hooks = new ShellHooks(() => ({ hooks: [], timeoutMs: 0, environment: {} }))
const DEFAULT_MAX_INBOUND = 256
/** How often the steady time is recorded. After a reboot it continues from the last mark. */
const TIME_MARK_MS = 10 * 60_000

/** The delivery service; made by `Deliveries.open`. */
export class Deliveries {
  /** Carries payloads that are too long for a gossip message. */
  readonly payloads: Payloads
  readonly #ledger: Ledger
  /** The deliveries of all nodes. */
  readonly cluster: ClusterDeliveries
  /** Takes new orders. */
  readonly orders: Orders
  /** The deliveries that this node receives, and those that it coordinates. */
  readonly inbounds: Inbounds
  readonly sent: SentDeliveries
  /** The histories of releases. */
  readonly destinations: Destinations
  readonly inventory: Inventory
  /** Decides who sees which orders. */
  readonly viewers: Viewers
  readonly #report: () => void
  readonly #archive: ReleaseArchive
  readonly #node: Node
  readonly #guard: DeliveriesOptions['guard']
  readonly #gets: Gets
  readonly #rates: SupplyRates
  readonly #transfers: Transfers
  #endMarking: () => void = () => undefined

  private constructor(node: Node, contents: Contents, ledger: Ledger, options: DeliveriesOptions) {
    const { dataDirectory, dataPlane, calls, records, clock, time, log, closing, defaultPriority } = node
    const { transfers, listings, publisher, locator, fetcher, updates } = contents
    const callTimeoutMs = options.callTimeoutMs ?? DEFAULT_CALL_TIMEOUT_MS
    const destRoots = options.destRoots ?? [join(dataDirectory, 'files')]
    this.#ledger = ledger
    this.#node = node
    this.#guard = options.guard
    this.#transfers = transfers
    this.payloads = new Payloads({ ...node, publisher, fetcher, callTimeoutMs }, join(dataDirectory, 'payloads'))
    const ticketSupplier = new TicketSupplier({ calls, time, publisher, locator, listings })
    const yields = new YieldWatches(node)
    this.#gets = new Gets({ ...node, ledger, publisher, fetcher, transfers, yields })
    const [destRoot = '/'] = destRoots
    const viewers = (this.viewers = new Viewers({ calls, guard: options.guard, destRoot }))
    records.narrowBy(recordNarrowing({ viewers, records, ledger }))
    const ranks = new Ranks({ ...node, ledger })
    const inventory = (this.inventory = new Inventory({ ...node, revokedForMs: (name) => options.guard?.revokedForMs(name) }))
    const hasInventory = node.isSecured && node.isTemporary !== true
    if (hasInventory) serveReports(node)
    this.#report = hasInventory ? reporterOf(node, () => this.inbounds.releasesInUse()) : () => undefined
    this.inbounds = new Inbounds({
      program: options.program,
      pausedWays: options.pausedWays,
      onReleased: this.#report,
      ranks,
      viewers,
      dataPlane,
      ledger,
      calls,
      clock,
      time,
      log,
      transfers,
      updates,
      defaultPriority,
      images: options.images,
      hooks: options.hooks ?? NO_HOOKS,
      destRoots,
      dataDirectory,
      guard: options.guard,
      login: options.login,
      maxInbound: options.maxInbound ?? DEFAULT_MAX_INBOUND,
      callTimeoutMs,
    })
    this.#rates = new SupplyRates({ dataPlane, calls, clock, log, defaultPriority, callTimeoutMs })
    const { guard, decisions, apiPlace, graceMs = DEFAULT_GRACE_MS, timeoutMs = 0, isUncompressed = false } = options
    calls.handle(ORDERS_POLICY, () => Promise.resolve({ takesFromMembers: guard?.mayMembersOrder !== false }))
    const common = { dataPlane, ledger, calls, clock, time, log, guard, ticketSupplier, ranks, closing, defaultPriority }
    const sent = new SentDeliveries({
      ...{ ...common, publisher, transfers, updates, records, decisions, apiPlace, graceMs, callTimeoutMs },
      rates: this.#rates,
      yields,
      viewers,
      inventory,
      joined: node.joined,
      isTemporary: node.isTemporary === true,
      images: options.images,
      observer: options.observer ?? NO_OBSERVER,
      multicast: options.multicast ?? NO_MULTICAST,
    })
    this.sent = sent
    this.cluster = sent.cluster
    this.#archive = new ReleaseArchive({ ...node, guard, destRoot, earlier: options.earlierReleases })
    this.destinations = new Destinations({
      ...{ ...node, ledger, destRoot, inventory, viewers, archive: this.#archive },
      orders: (signer) => this.cluster.orders(signer),
      lapsed: (signer) => this.cluster.lapsed(signer),
      inUseHere: (params) => this.inbounds.releaseInUse(params),
    })
    this.orders = new Orders({
      ...common,
      publisher,
      sent,
      destinations: this.destinations,
      inventory,
      dataDirectory,
      timeoutMs,
      missingSetup: (order) => missingSetup({ destRoots, hooks: options.hooks ?? NO_HOOKS }, order),
      isUncompressed,
      differences: options.differences ?? (() => 'auto'),
      images: options.images,
    })
  }

  /** Registers the calls of deliveries. The node answers them only after `resume`. */
  static async open(node: Node, contents: Contents, ledger: Ledger, options: DeliveriesOptions): Promise<Deliveries> {
    const deliveries = new Deliveries(node, contents, ledger, options)
    await deliveries.payloads.open()
    deliveries.#markTime()
    return deliveries
  }

  /** Resumes the deliveries and gets that the last process left unfinished. Errors: dest-not-writable. */
  async resume(): Promise<void> {
    await this.inbounds.resume()
    this.sent.start()
    this.#gets.resume()
    void this.#node.joined.then(() => this.#archive.start())
    void this.#node.joined.then(this.#report)
  }

  /** As `Orders.send`. */
  send(order: SendOrder, isKept?: boolean, ageMs?: number, signer?: OrderSigner): Promise<Delivery> {
    return this.orders.send(order, isKept, ageMs, signer)
  }

  /** A delivery that this node drives, or knows the end of. */
  find(id: string): Delivery | undefined {
    return this.sent.find(id)
  }

  /** The deliveries ordered on this node, oldest first. */
  list(): DeliveryInfo[] {
    return this.sent.list()
  }

  /** All current transfers to or from other nodes, including those ordered elsewhere. */
  async transfers(): Promise<TransferInfo[]> {
    return transfersOf(await this.#node.dataPlane.underWay(), {
      orders: this.sent.running(),
      inbounds: [...this.#ledger.inbounds.values()],
      isWanted: (swarmId) => this.#transfers.ticketOf(swarmId) !== undefined,
    })
  }

  /** The swarm in which this node gets or gives the content of a delivery. A `viewer` is told only if the order was given to it. */
  swarmOf(id: string, viewer?: Viewer): string | undefined {
    const [inbound, order] = [this.#ledger.inbounds.get(id), this.#ledger.orders.get(id)]
    const origin = inbound?.origin.name ?? order?.lead?.origin
    return viewer === undefined || (origin !== undefined && origin === viewer.member?.name) ? (inbound ?? order)?.ticket.swarmId : undefined
  }

  /** The contents that running deliveries still need here, even if no transfer is active at the moment. */
  neededContents(): string[] {
    const orders = this.sent.running()
    const inbounds = [...this.#ledger.inbounds.values()].filter(({ receipt }) => receipt === undefined)
    return [...orders.flatMap(({ ticket, contentId = '' }) => [ticket.swarmId, contentId]), ...inbounds.map(({ ticket }) => ticket.swarmId)]
  }

  /** Brings a content to this node; `ageMs` as for `send`, `isAttended` and errors as for `Gets.get`. */
  get(order: GetOrder, ageMs?: number, isAttended?: boolean, signer?: OrderSigner): Get {
    const guard = this.#guard
    return this.#gets.get(order, ageMs, isAttended, guard && signer && ((url) => guard.signUrl(url, this.#node.calls.selfName, signer)))
  }

  findGet(id: string): Get | undefined {
    return this.#gets.find(id)
  }

  gets(): GetInfo[] {
    return this.#gets.list()
  }

  /** Counts the deliveries that this node drives or receives, and its gets. It leaves out those that may wait for days. */
  countTransfers(): number {
    return (
      this.inbounds.unfinished +
      this.#gets.stats().running +
      this.list().filter(({ state, window }) => state === 'running' && window === undefined).length
    )
  }

  /** Counters and gauges for the metrics. */
  stats(): {
    sent: number
    inbound: number
    ended: { done: number; partial: number; failed: number; cancelled: number }
    gets: { running: number; done: number; failed: number }
  } {
    return { sent: this.sent.size, inbound: this.inbounds.size, ended: this.sent.ended, gets: this.#gets.stats() }
  }

  held(): HeldDeliveries {
    return this.sent.held()
  }

  /** Stops all work without cancelling it, once the node's closing signal has aborted. It resumes at the next start. */
  async stop(): Promise<void> {
    this.#archive.close()
    const stopped = [this.sent.close(), this.#gets.close(), this.inbounds.close(), this.orders.opened()]
    await Promise.allSettled(stopped)
    this.#rates.close()
    this.#endMarking()
    this.#markTime()
    this.#endMarking()
  }

  /** Records the steady time now, and then periodically. */
  #markTime(): void {
    this.#ledger.record({ t: 'time', mark: this.#node.time.mark() }).catch((error: unknown) => {
      this.#node.log.error(
        { logCode: 'ledger-not-written', reason: asPolycastError(error).message },
        'the ledger cannot be written; after a reboot, orders may end early or late',
      )
    })
    this.#endMarking = this.#node.clock.schedule(TIME_MARK_MS, () => {
      this.#markTime()
    })
  }
}
