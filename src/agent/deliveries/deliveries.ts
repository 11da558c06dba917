/**
 * The delivery service of a node: its front door for the HTTP API, and what joins its parts.
 *
 * It knows members and contents only through `Membership` and `DataPlane`. What runs is in memory, what must outlive the
 * process in the catalog (catalog.ts); sending is outbound.ts, receiving inbound.ts, bringing contents here gets.ts.
 */
import { setMaxListeners } from 'node:events'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { TREE_MEDIA_TYPE } from '../../core/content/tree.ts'
import type { OrderGiver } from '../access/api-access.ts'
import type { OrderGuard } from '../access/order-guard.ts'
import { refuseSecrets } from '../access/own-secrets.ts'
import { Holdings } from '../catalog/holdings.ts'
import type { DataPlane } from '../data-plane/data-plane.ts'
import { asPolycastError, fail, serialiseError } from '../errors.ts'
import type { Decisions } from '../etcd/decisions.ts'
import type { Placing } from '../data-plane/placing.ts'
import { nativePath } from '../native-path.ts'
import { LayerDifferences } from '../layers/layer-differences.ts'
import type { Membership } from '../membership/membership.ts'
import { Records } from '../records/records.ts'
import { ShellHooks } from '../releases/hooks.ts'
import type { Hooks } from '../releases/hooks.ts'
import { Blobs } from '../contents/blobs.ts'
import { BlobRegister } from '../contents/blob-register.ts'
import type { BlobSupply } from '../contents/blob-supply.ts'
import { Acquisitions, orCancelled } from '../contents/acquisitions.ts'
import { Calls, isLive } from '../contents/calls.ts'
import type { ServiceLog } from '../contents/calls.ts'
import { Catalog } from './catalog.ts'
import type { OrderRecord } from './catalog.ts'
import { systemClock } from '../clock.ts'
import type { Clock } from '../clock.ts'
import type { DeliveryEvent, DeliveryInfo, GetInfo, Receipt, TransferInfo } from './delivery-info.ts'
import { sourceText } from './get-run.ts'
import { Gets } from './gets.ts'
import type { Get, GetOrder } from './gets.ts'
import { transfersOf } from './going.ts'
import { ClusterDeliveries } from './heirs/cluster-deliveries.ts'
import type { ApiPlace } from './heirs/lead-messages.ts'
import { isOwn } from './heirs/lead.ts'
import { OrderCopies } from './heirs/order-copies.ts'
import { ReceiverSteps } from './rolling/receiver-steps.ts'
import { stepsOf } from './rolling/steps.ts'
import type { StepWishes } from './rolling/steps.ts'
import { mustBeUndoable, undoOf } from './rolling/undo.ts'
import type { UndoOrder } from './rolling/undo.ts'
import { isMadeId, newId } from './ids.ts'
import { Inbounds } from './inbound.ts'
import { askParams, progressParams, readyParams, receiptParams } from './messages.ts'
import type { ReceiptParams } from './messages.ts'
import { Openings } from '../contents/openings.ts'
import { mayHaveBy } from './may-have.ts'
import { termsOf, wordsOf } from './order-words.ts'
import { Payloads } from './payloads.ts'
import { Outbound } from './outbound.ts'
import type { DeliveryObserver, MulticastReach, OutboundParts } from './outbound.ts'
import { Publications } from '../contents/publications.ts'
import { Recalls } from './recalls.ts'
import { givenAtOf, infoOf, tellSoFar } from './receivers.ts'
import { isReceiver, namesOf, parseSelector } from './selector.ts'
import { S3Sources, type S3Settings } from '../contents/s3-sources.ts'
import type { S3Access } from '../sources/s3/access.ts'
import { isS3Prefix, parseSendSource, withoutHeaders } from '../contents/source-name.ts'
import type { SourceName } from '../contents/source-name.ts'
import { SourceRecords } from '../contents/source-records.ts'
import { SteadyTime, systemUptime } from '../contents/steady-time.ts'
import type { Uptime } from '../contents/steady-time.ts'
import { Supplies } from './supply.ts'
import type { Supply } from './supply.ts'
import { SupplyRates } from './supply-rates.ts'
import { Transfers } from '../contents/transfers.ts'
import { UrlReadings } from '../contents/url-readings.ts'
import { WriteOrder } from './write-order.ts'

/** An order to bring a content to the members of a selector. */
export interface SendOrder extends StepWishes {
  /** An absolute path of this machine, a URL, or a content id. */
  source: string
  selector: string
  /** Below a root that the receiver allows; the content's name if there is none. */
  dest?: string
  /** Create the directories of the destination that are missing. */
  createDirectories?: boolean
  /** 0 is no limit. */
  timeoutMs?: number
  /** No machine sends more for it than this, bytes per second; 0, the default, is no limit. */
  rateBytesPerSec?: number
  /** What the content is called for people; by default its base name. */
  name?: string
  /** For the source; they go to the seed that fetches, and nowhere else. */
  headers?: Record<string, string>
  /** Read a URL whole, even where its source says that nothing has changed. */
  fresh?: boolean
  /** Where the source of a URL can't be reached, deliver the last content that it gave. True by default, unless with `fresh`. */
  staleIfError?: boolean
  /** What a URL stands for: all URLs of the same key are one source. By default the URL without what signs it. */
  sourceKey?: string
  /** The store of an `s3://` URL, and keys for it; these stay on this node. */
  s3?: S3Access
  /** Rights, owner, times, and the fate of files that the source lacks. */
  placing?: Placing
  /** This node is a receiver too where its tags match; else only where the selector says its name. */
  here?: boolean
  /** It goes on after the last receipt: members that come later get it, too. */
  standing?: boolean
  /** The same id again gives the same delivery. */
  id?: string
}

/** A delivery under way or ended. */
export interface Delivery {
  readonly id: string
  info(): DeliveryInfo
  /** Calls back with `started` and the receipts so far at once, then with what happens; the last event is `done` or `error`. The function returned ends it. */
  follow(listener: (event: DeliveryEvent) => void): () => void
  /** Resolves when it has ended, in whatever state. */
  readonly ended: Promise<void>
  /** Resolves when this node needs its source no more: it was read to the end, is not of this machine, or the delivery has ended. Rejects with what was wrong with it. */
  readonly sourceRead: Promise<void>
  /** Ends it: members that have it keep it, the others are told to give up. */
  cancel(reason: string): void
}

/** An order whose source is being opened. */
interface Opening {
  readonly delivery: Promise<Delivery>
  readonly order: SendOrder
  readonly createdAt: number
  readonly abort: AbortController
  readonly giver: OrderGiver | undefined
}

/** How an order is given; `abort` ends with the delivery. */
interface Giving {
  readonly abort: AbortController
  readonly isKept: boolean
  readonly ageMs: number
  readonly giver: OrderGiver | undefined
}

/** All that a new order starts with. */
interface Beginning extends Pick<Giving, 'abort' | 'giver'> {
  readonly source: SourceName
  readonly supply: Supply
}

/** What is read from the disk, or needed for that, before the service is made. */
interface Opened {
  readonly catalog: Catalog
  readonly register: BlobRegister
  readonly records: Records
  readonly calls: Calls
  readonly time: SteadyTime
}

/** What the service needs. */
export interface DeliveriesOptions {
  /** The agent's data directory: the catalog is in it, and the default root of destinations. */
  dataDirectory: string
  dataPlane: DataPlane
  membership: Membership
  log: ServiceLog
  clock?: Clock
  uptime?: Uptime
  /** Directories below which deliveries may be written here; relative destinations are below the first. Default: `files` in the data directory. */
  destRoots?: readonly string[]
  /** The commands that releases may ask for; by default there are none. */
  hooks?: Hooks
  /** Where this node's HTTP API listens: a command whose agent dies goes on at another one. */
  apiPlace?: () => ApiPlace
  /** For orders that name none; 0, the default, is no limit. */
  timeoutMs?: number
  /** How long another member may take to answer a call. Default: 10 s. */
  callTimeoutMs?: number
  /** How long a member may be dead, or not there, before its receipt says unreachable, where an order has no time of its own. Default: 30 s. */
  graceMs?: number
  /** Told of receipts and ends, for the metrics. */
  observer?: DeliveryObserver
  /** Deliveries received at the same time. Default: 256. */
  maxInbound?: number
  /** Whom multicast reaches; by default nobody. */
  multicast?: MulticastReach
  /** Resolves when the other members are known, or are not worth waiting for any longer. By default they are. */
  acquainted?: Promise<void>
  /** Who may order what, in a secured cluster. */
  guard?: OrderGuard | undefined
  /** Those of etcd, where the option catalog names one. */
  decisions?: Decisions | undefined
  /** The agent's own store of S3, and how stores are reached. */
  s3?: S3Settings
}

const DEFAULT_CALL_TIMEOUT_MS = 10_000
const DEFAULT_GRACE_MS = 30_000
const NO_OBSERVER: DeliveryObserver = { receipt: () => undefined, ended: () => undefined }
const NO_MULTICAST: MulticastReach = { minReceivers: Infinity, isReached: () => false, wanted: () => undefined }
const NO_HOOKS: Hooks = new ShellHooks(() => ({ hooks: [], timeoutMs: 0, environment: {} }))
const NO_COPY = 'No other node has taken a copy of this order yet. Until one does, only this node can go on with it.'
const DEFAULT_MAX_INBOUND = 256
/** Deliveries ordered here that may run at the same time. */
const MAX_OUTBOUND = 1_000
/** Older layers of images are taken apart on the disk only as long as so much of it stays free, bytes. */
const SCRATCH_FREE_BYTES = 1024 ** 3
/** How often the steady time is noted: after a reboot it goes on from there. */
const TIME_MARK_MS = 10 * 60_000

/** The delivery service; made by `Deliveries.open`. */
export class Deliveries {
  /** Blobs by digest, as container registries name them. */
  readonly blobs: BlobSupply
  readonly #blobs: Blobs
  readonly holdings: Holdings
  readonly #layers: LayerDifferences
  /** What is too long for a message of gossip. */
  readonly payloads: Payloads
  readonly #catalog: Catalog
  /** The records that have copies on other nodes. */
  readonly records: Records
  /** The deliveries of all nodes. */
  readonly cluster: ClusterDeliveries
  readonly #copies: OrderCopies
  /** Calls to members, and the steady time: topics and streams use them, too. */
  readonly calls: Calls
  readonly time: SteadyTime
  readonly #clock: Clock
  readonly #log: ServiceLog
  readonly #supplies: Supplies
  readonly #gets: Gets
  readonly #inbounds: Inbounds
  readonly #recalls: Recalls
  readonly #rates: SupplyRates
  readonly #outboundParts: OutboundParts
  readonly #timeoutMs: number
  readonly #dataDirectory: string
  readonly #running = new Map<string, Outbound>()
  readonly #transfers: Transfers
  /** Those of them that the last end of this process interrupted, until `start` goes on with them. */
  readonly #interrupted: Outbound[] = []
  /** Orders whose source is being opened, by id: the same id again joins. */
  readonly #opening = new Map<string, Opening>()
  readonly #closing: AbortController
  readonly #acquainted: Promise<void>
  readonly #ended = { done: 0, partial: 0, failed: 0, cancelled: 0 }
  #lastGivenAt: number
  #endMarking: () => void = () => undefined

  private constructor(options: DeliveriesOptions, { catalog, register, records, calls, time }: Opened) {
    const { dataPlane, log, clock = systemClock } = options
    const closing = new AbortController()
    // Each call under way listens to it.
    setMaxListeners(0, closing.signal)
    const transfers = new Transfers(dataPlane)
    this.#transfers = transfers
    const mustProve = options.guard !== undefined
    const s3 = new S3Sources({ calls, settings: options.s3, isSecured: mustProve, closing: closing.signal })
    const publications = new Publications(dataPlane, calls, catalog, log, s3)
    const sources = new SourceRecords(records, calls, mustProve)
    const readings = new UrlReadings({ publications, known: catalog, records: sources, clock, time, log, mustProve })
    const mayHave = options.guard === undefined ? undefined : mayHaveBy(catalog, calls)
    const openings = new Openings({ calls, clock, time, log, publications, readings, transfers, closing: closing.signal, mayHave })
    const acquisitions = new Acquisitions({ dataPlane, clock, time, log, publications, readings, openings, s3, transfers })
    this.#layers = new LayerDifferences({ directory: join(options.dataDirectory, 'images', 'scratch'), keepFreeBytes: SCRATCH_FREE_BYTES })
    this.#blobs = new Blobs({
      dataPlane,
      calls,
      clock,
      log,
      known: catalog,
      register,
      publications,
      openings,
      transfers,
      acquainted: options.acquainted ?? Promise.resolve(),
      layers: this.#layers,
      isSecured: options.guard !== undefined,
      closing: closing.signal,
    })
    this.blobs = this.#blobs
    this.holdings = new Holdings({ dataPlane, calls, records, publications, openings, acquisitions, mayHave, closing: closing.signal })
    const callTimeoutMs = options.callTimeoutMs ?? DEFAULT_CALL_TIMEOUT_MS
    const destRoots = options.destRoots ?? [join(options.dataDirectory, 'files')]
    this.#catalog = catalog
    this.records = records
    this.#acquainted = options.acquainted ?? Promise.resolve()
    this.calls = calls
    this.#clock = clock
    this.time = time
    this.#log = log
    this.#lastGivenAt = Math.max(0, ...[...catalog.orders.values()].map(givenAtOf))
    this.#closing = closing
    this.#timeoutMs = options.timeoutMs ?? 0
    this.#dataDirectory = options.dataDirectory
    this.payloads = new Payloads(
      { dataPlane, calls, clock, log, publications, acquisitions, callTimeoutMs, closing: closing.signal },
      join(options.dataDirectory, 'payloads'),
    )
    this.#supplies = new Supplies({ calls, time, publications, openings, s3 })
    this.#gets = new Gets({ dataPlane, catalog, clock, time, log, publications, acquisitions })
    this.#inbounds = new Inbounds({
      dataPlane,
      catalog,
      calls,
      clock,
      time,
      log,
      transfers,
      writeOrder: new WriteOrder(catalog, time),
      steps: new ReceiverSteps({ dataPlane, hooks: options.hooks ?? NO_HOOKS, log }),
      destRoots,
      guard: options.guard,
      maxInbound: options.maxInbound ?? DEFAULT_MAX_INBOUND,
      callTimeoutMs,
    })
    this.#rates = new SupplyRates({ dataPlane, calls, clock, log, callTimeoutMs })
    this.#recalls = new Recalls({ catalog, calls, clock, time, log, callTimeoutMs })
    const { guard, decisions, apiPlace, graceMs = DEFAULT_GRACE_MS } = options
    const copies = new OrderCopies({ catalog, records, calls, clock, time, log, guard, decisions })
    this.#copies = copies
    this.cluster = new ClusterDeliveries({
      ...{ catalog, records, copies, calls, clock, time, log, guard, graceMs, callTimeoutMs, apiPlace },
      closing: closing.signal,
      running: (id) => this.#running.get(id),
      drive: (order) => this.#resumed(order).start(),
      stepDown: (id) => {
        const outbound = this.#running.get(id)
        this.#running.delete(id)
        outbound?.stepDown(this.cluster.watch(outbound.info()))
      },
    })
    this.#outboundParts = {
      copies,
      doubt: (id) => this.cluster.heirs.doubt(id),
      endReplaced: (order) => this.cluster.endReplaced(order),
      dataPlane,
      catalog,
      calls,
      clock,
      time,
      log,
      supplies: this.#supplies,
      rates: this.#rates,
      recalls: this.#recalls,
      graceMs,
      callTimeoutMs,
      observer: options.observer ?? NO_OBSERVER,
      multicast: options.multicast ?? NO_MULTICAST,
      guard: options.guard,
    }
    calls.handle('delivery.receipt', receiptParams, (params, from) => this.#serveReceipt(params, from.name))
    calls.handle('delivery.confirm', askParams, async ({ id }, from) => {
      await this.#mustAnswerFor(id)
      return this.#recalls.standingOf(id, from.name)
    })
    calls.handle('delivery.ready', readyParams, async ({ id, attempt }, from) => {
      await this.#mustAnswerFor(id)
      const answer = this.#running.get(id)?.ready(from.name, attempt) ?? this.#recalls.standingOf(id, from.name)
      return this.#running.has(id) || answer.state === 'over' ? answer : { state: 'waiting' }
    })
    calls.handle('delivery.progress', progressParams, ({ id, haveBytes }, from) => {
      this.#running.get(id)?.progress(from.name, haveBytes)
      return Promise.resolve({})
    })
  }

  /** Opens the catalog and declares the calls; `start` goes on with what was interrupted and answers them. Errors: data-dir-unusable, no-space. */
  static async open(options: DeliveriesOptions): Promise<Deliveries> {
    const { dataDirectory, dataPlane, membership, log, clock = systemClock, uptime = systemUptime } = options
    const catalog = await Catalog.open(join(dataDirectory, 'catalog'))
    const time = new SteadyTime(clock, uptime, catalog.time)
    const calls = new Calls(dataPlane, membership, () => time.now())
    const records = await Records.open(join(dataDirectory, 'records'), { calls, clock, time, log, isSecured: options.guard !== undefined })
    const register = await BlobRegister.open(join(dataDirectory, 'blobs'), log)
    const deliveries = new Deliveries(options, { catalog, register, records, calls, time })
    await deliveries.payloads.open()
    deliveries.#markTime()
    deliveries.#findInterrupted()
    return deliveries
  }

  /** Goes on with the deliveries and gets that the last end of this process interrupted, and answers calls from now on. Errors: dest-not-writable. */
  async start(): Promise<void> {
    await this.#inbounds.resume()
    for (const outbound of this.#interrupted.splice(0)) void this.#goOnWith(outbound)
    this.#gets.resume()
    this.#recalls.start()
    this.calls.answer()
    void this.#acquainted.then(() => {
      this.cluster.heirs.start()
      return this.records.mend()
    })
  }

  /**
   * Orders a delivery; resolves when its source was opened and the order is durable, long before it ends.
   * `isKept`: its source may be deleted once it was read. `ageMs`: how long ago the order was given; what the source of a URL answered since then serves it.
   * `giver`: gives it with a token of his own, and so under his own name.
   * Errors: selector-invalid, selector-empty, usage, path-…, source-…, content-not-found, order-refused, bad-request (the id is another delivery's), overloaded.
   */
  send(order: SendOrder, isKept = false, ageMs = 0, giver?: OrderGiver): Promise<Delivery> {
    const { id = newId('send', this.#clock.now()) } = order
    const known = this.find(id) ?? this.#opening.get(id)?.delivery
    if (known !== undefined) return this.#sameOrder(known, order, id)
    const abort = new AbortController()
    const delivery = this.#send({ ...order, id }, { abort, isKept, ageMs, giver }).finally(() => this.#opening.delete(id))
    this.#opening.set(id, { delivery, order, createdAt: this.#clock.now(), abort, giver })
    return delivery
  }

  /**
   * The same order again at another node: the delivery that has its id there. Undefined where this node is to take the order.
   * Ids that `newId` has made are new, and cost no question.
   */
  async findSame(order: SendOrder): Promise<DeliveryInfo | undefined> {
    const { id } = order
    if (id === undefined || isMadeId(id) || this.find(id) !== undefined || this.#opening.has(id)) return undefined
    const known = await this.cluster.find(id).catch(() => undefined) // No keeper answers: then the order gets no copies either.
    return known !== undefined && isSameTarget(known, order) ? known : undefined
  }

  /** Takes a release back, and ends it first where it still runs. Errors: delivery-not-found, usage, order-refused, overloaded. */
  async undo(id: string, order: UndoOrder, giver?: OrderGiver): Promise<Delivery> {
    const before = await this.cluster.show(id)
    mustBeUndoable(before, order)
    const release = before.endedAt === undefined ? await this.cluster.command(id, 'cancel', giver) : before
    this.#mustHaveRoom()
    const createdAt = this.#clock.now()
    const timeoutMs = order.timeoutMs ?? this.#timeoutMs
    const record: OrderRecord = {
      id: newId('undo', createdAt),
      createdAt,
      givenAt: this.#nextGivenAt(),
      timeoutMs,
      ...undoOf(release, order),
    }
    const members = Object.keys(record.members).flatMap((name) => this.calls.member(name) ?? [])
    if (giver !== undefined) this.#outboundParts.guard?.checkGiver(giver, members)
    const supply: Supply = { ticket: record.ticket, isTracker: false, sealed: Promise.resolve(undefined) }
    return this.#begin(record, { source: { kind: 'id', id }, supply, abort: new AbortController(), giver })
  }

  /** Gives up an order whose source is still being opened: nobody has heard of it yet. Undefined where there is none. */
  giveUp(id: string): DeliveryInfo | undefined {
    const opening = this.#opening.get(id)
    if (opening === undefined || this.find(id) !== undefined) return undefined
    const { order, createdAt, abort } = opening
    abort.abort()
    const source = sourceText({ source: withoutHeaders(parseSendSource(order.source)) })
    const { name = '', selector, dest = '', timeoutMs = this.#timeoutMs } = order
    const error = serialiseError(fail('cancelled', { reason: 'while its source was being opened' }))
    const ended = { sentBytes: 0, createdAt, endedAt: this.#clock.now(), timeoutMs, error, members: [] }
    return { id, state: 'cancelled', source, name, selector, dest, ...ended }
  }

  /** Whether a delivery was ordered here with another token than this one, or by the operator. */
  isOfAnother(id: string, { certificate }: OrderGiver): boolean {
    const opening = this.#opening.get(id)
    const order = this.#catalog.orders.get(id)
    if (opening === undefined && order === undefined) return false
    const signer = opening === undefined ? order?.signed?.certificate : opening.giver?.certificate.raw.toString('base64')
    return signer !== certificate.raw.toString('base64')
  }

  /** A delivery that this node drives, or knows the end of. */
  find(id: string): Delivery | undefined {
    const running = this.#running.get(id)
    if (running !== undefined) return running
    const order = this.#catalog.orders.get(id)
    return order?.ended === undefined ? undefined : endedDelivery(order)
  }

  /** The deliveries ordered on this node, oldest first. */
  list(): DeliveryInfo[] {
    const own = [...this.#catalog.orders.values()].filter((order) => isOwn(order, this.calls.selfName))
    return own.map((order) => this.#running.get(order.id)?.info() ?? infoOf(order))
  }

  /** All that goes to or from other nodes at the moment, whoever ordered it. */
  async transfers(): Promise<TransferInfo[]> {
    const { dataPlane, catalog } = this.#outboundParts
    return transfersOf(await dataPlane.underWay(), {
      orders: [...catalog.orders.values()].filter(({ id }) => this.#running.has(id)),
      inbounds: [...catalog.inbounds.values()],
      isWanted: (swarmId) => this.#transfers.ticketOf(swarmId) !== undefined,
    })
  }

  /** Contents that deliveries under way still need here, whether anybody is being given them at the moment or not. */
  neededContents(): string[] {
    const orders = [...this.#catalog.orders.values()].filter(({ id }) => this.#running.has(id))
    const inbounds = [...this.#catalog.inbounds.values()].filter(({ receipt }) => receipt === undefined)
    return [...orders.flatMap(({ ticket, contentId = '' }) => [ticket.swarmId, contentId]), ...inbounds.map(({ ticket }) => ticket.swarmId)]
  }

  /** Brings a content to this node; `ageMs` as for `send`, `isAttended` and errors as for `Gets.get`. */
  get(order: GetOrder, ageMs?: number, isAttended?: boolean): Get {
    return this.#gets.get(order, ageMs, isAttended)
  }

  findGet(id: string): Get | undefined {
    return this.#gets.find(id)
  }

  gets(): GetInfo[] {
    return this.#gets.list()
  }

  /** Counters and gauges for the metrics. */
  stats(): {
    outbound: number
    inbound: number
    ended: { done: number; partial: number; failed: number; cancelled: number }
    gets: { running: number; done: number; failed: number }
  } {
    return { outbound: this.#running.size, inbound: this.#inbounds.size, ended: { ...this.#ended }, gets: this.#gets.stats() }
  }

  /** Stops everything without ending it; what runs goes on at the next start. */
  async close(): Promise<void> {
    this.#closing.abort()
    for (const outbound of this.#running.values()) outbound.interrupt()
    this.#copies.close()
    const heirs = this.cluster.heirs.close()
    await Promise.all(
      [
        this.#gets.close(),
        this.#inbounds.close(),
        this.#recalls.close(),
        ...[...this.#opening.values()].map(({ delivery }) => delivery),
      ].map((part) => part.catch(() => undefined)),
    )
    await this.#layers.close()
    await this.#blobs.close()
    await this.records.close()
    await heirs
    this.calls.close()
    this.#rates.close()
    this.#endMarking()
    this.#markTime()
    this.#endMarking()
    await this.#catalog.close()
  }

  async #send(order: SendOrder & { id: string }, { abort, isKept, ageMs, giver }: Giving): Promise<Delivery> {
    const { id } = order
    const { guard } = this.#outboundParts
    this.#mustHaveRoom()
    const steps = stepsOf(order)
    const isStanding = order.standing === true
    const [createdAt, givenAt] = [this.#clock.now(), this.#nextGivenAt()]
    const selector = parseSelector(order.selector)
    const { self } = this.calls
    const live = [...this.calls.live(), self].filter(
      (member) => isLive(member) && isReceiver(selector, member, this.calls.selfName, order.here),
    )
    // Known to be down: they get a receipt that says so, and the delivery if they come back before its end.
    const down = this.calls.others().filter((member) => member.status === 'dead' && isReceiver(selector, member, this.calls.selfName))
    const timeoutMs = order.timeoutMs ?? (isStanding ? 0 : this.#timeoutMs)
    const awaited = this.#awaited(namesOf(selector), selector.terms.size)
    // Where the order has a time, a machine that is named may still come.
    if (live.length === 0 && !isStanding && (timeoutMs === 0 || awaited.length === 0))
      throw fail('selector-empty', { selector: order.selector })
    if (giver !== undefined) guard?.checkGiver(giver, live)
    const names = new Set([...[...live, ...down].map((member) => member.name), ...awaited])
    const source = parseSendSource(order.source, order.headers, order.sourceKey, order.s3)
    if (guard !== undefined && source.kind === 'path') await refuseSecrets(this.#dataDirectory, source.path)
    const shape = await this.#shapeOf(source)
    checkPlacing(order.placing, shape.isTree)
    const { name, placing, fresh: isFresh = false, staleIfError: mayBeStale = !isFresh } = order
    const freshness = { isFresh, mayBeStale, since: this.time.now() - ageMs }
    const supply = await this.#open(source, { name, placing, freshness, isKept, signal: abort.signal }, abort)
    const record: OrderRecord = {
      id,
      source: withoutHeaders(source),
      name: order.name ?? supply.ticket.name,
      selector: order.selector,
      dest: order.dest ?? '',
      createDirectories: order.createDirectories === true,
      ...shape,
      ...(order.placing === undefined ? {} : { placing: order.placing }),
      timeoutMs,
      ...(order.rateBytesPerSec === undefined || order.rateBytesPerSec === 0 ? {} : { rateBytesPerSec: order.rateBytesPerSec }),
      createdAt,
      givenAt,
      ticket: supply.ticket,
      isTracker: supply.isTracker,
      warnings: supply.warnings ?? [],
      ...(order.here === true ? { here: true } : {}),
      ...(!names.has(self.name) && isReceiver(selector, self, self.name, true) ? { leftOut: self.name } : {}),
      ...steps,
      ...(isStanding ? { standing: 'beginning' } : {}),
      attempt: 0,
      members: Object.fromEntries([...names].map((name) => [name, null])),
    }
    if (isStanding) record.replaces = await this.cluster.standingLike(record)
    return this.#begin(record, { source, supply, abort, giver })
  }

  /** Errors: shutting-down, overloaded. */
  #mustHaveRoom(): void {
    if (this.#closing.signal.aborted) throw fail('shutting-down', {})
    if (this.#running.size >= MAX_OUTBOUND) throw fail('overloaded', { reason: `${this.#running.size} deliveries run already` })
  }

  /** Writes a new order down and starts it. Resolves when two nodes have it, or no other one answers. */
  async #begin(given: OrderRecord, { source, supply, abort, giver }: Beginning): Promise<Outbound> {
    const { guard } = this.#outboundParts
    const { id } = given
    const isTaken = !isMadeId(id) && (await this.cluster.find(id).catch(() => undefined)) !== undefined // Without keepers nobody knows.
    const record = isTaken ? given : await this.#copies.lead(given)
    if (abort.signal.aborted) throw fail('cancelled', { reason: 'before it was written down' })
    if (this.#closing.signal.aborted) throw fail('shutting-down', {})
    if (giver !== undefined && guard !== undefined) record.signed = guard.sign(wordsOf(record, this.calls.selfName), termsOf(record), giver)
    const written = this.#catalog.record({ t: 'order', order: record })
    // The catalog's own record is the one that changes with what is recorded.
    const parts: OutboundParts = { ...this.#outboundParts, endReplaced: (order) => this.cluster.endReplaced(order, giver) }
    const outbound = new Outbound(parts, this.#catalog.orders.get(id) ?? record, source, abort)
    this.#keep(outbound)
    const copied = this.#copies.copyAll(record)
    outbound.start(supply)
    await written
    await this.#catalog.sync()
    if (isTaken)
      outbound.notify(
        `Another delivery in the cluster has the id ${id}. So only this node knows this one, and no other would go on with it.`,
      )
    else if ((await copied).by.length < 2 && record.lead!.voters.length > 1) outbound.notify(NO_COPY)
    return outbound
  }

  /** What a source looks like, as far as it can be told before it is read; who reads it says what is wrong with it. */
  async #shapeOf(source: SourceName): Promise<Pick<OrderRecord, 'isTree' | 'attributes' | 'expectedBytes' | 'namedContent'>> {
    if (source.kind === 'url') return { isTree: isS3Prefix(source.url) }
    if (source.kind === 'id') {
      const info = await this.#outboundParts.dataPlane.content(source.id).catch(() => undefined) // an ambiguous id is refused when it is opened
      if (info === undefined) return {}
      return { isTree: info.mediaType === TREE_MEDIA_TYPE, ...(info.state === 'complete' ? { namedContent: info.id } : {}) }
    }
    const found = await stat(nativePath(source.path)).catch(() => undefined)
    if (found === undefined) return {}
    const attributes = { mode: found.mode & 0o777, modifiedAtMs: Math.max(0, found.mtimeMs) }
    return { isTree: found.isDirectory(), attributes, ...(found.isFile() ? { expectedBytes: found.size } : {}) }
  }

  /** Opens the source; the end of the service gives that up. What is opened ends with `abort`. */
  async #open(source: SourceName, options: Parameters<Supplies['open']>[1], abort: AbortController): Promise<Supply> {
    const onClosing = (): void => {
      abort.abort()
    }
    this.#closing.signal.addEventListener('abort', onClosing, { once: true })
    try {
      return await orCancelled(this.#supplies.open(source, options), abort.signal)
    } finally {
      this.#closing.signal.removeEventListener('abort', onClosing)
    }
  }

  /** The steady time, made unique: the orders of a node are told apart and ordered by it, over its restarts too. */
  #nextGivenAt(): number {
    this.#lastGivenAt = Math.max(this.#lastGivenAt + 1, Math.floor(this.time.now()))
    return this.#lastGivenAt
  }

  /** Notes the steady time, now and from time to time. */
  #markTime(): void {
    this.#catalog.record({ t: 'time', mark: this.time.mark() }).catch((error: unknown) => {
      this.#log.error(
        { reason: asPolycastError(error).message },
        'the catalog cannot be written; after a reboot, orders may end early or late',
      )
    })
    this.#endMarking = this.#clock.schedule(TIME_MARK_MS, () => {
      this.#markTime()
    })
  }

  /** Names that the selector asks for outright are awaited even where they aren't there; with further terms nobody knows whether they are meant. */
  #awaited(names: string[], termCount: number): string[] {
    return termCount === 1 ? names : []
  }

  /** A client that asks for a delivery while the agent starts is to find it. */
  #findInterrupted(): void {
    for (const order of this.#catalog.orders.values()) if (order.ended === undefined) this.#interrupted.push(this.#resumed(order))
  }

  /** An heir may have taken it over, or ended it, while this node was away. */
  async #goOnWith(outbound: Outbound): Promise<void> {
    const order = this.#catalog.orders.get(outbound.id)
    if (order?.lead === undefined) return outbound.start()
    await this.#acquainted
    if (await this.cluster.heirs.stillDrives({ ...order, lead: order.lead })) outbound.start()
  }

  #resumed(order: OrderRecord): Outbound {
    const outbound = new Outbound(this.#outboundParts, order, undefined, new AbortController())
    this.#keep(outbound)
    return outbound
  }

  #keep(outbound: Outbound): void {
    this.#running.set(outbound.id, outbound)
    void outbound.ended.then(() => {
      if (this.#running.get(outbound.id) !== outbound) return
      this.#running.delete(outbound.id)
      const { state } = outbound.info()
      if (state in this.#ended) this.#ended[state as 'done']++
    })
  }

  /** A receiver is to wait for the heir of a delivery that this node has lost or given up. Errors: delivery-moved. */
  async #mustAnswerFor(id: string): Promise<void> {
    if (this.find(id) !== undefined) return
    await this.#acquainted
    if (await this.cluster.runsElsewhere(id)) throw fail('delivery-moved', { id, driver: 'another node' })
  }

  async #sameOrder(known: Delivery | Promise<Delivery>, order: SendOrder, id: string): Promise<Delivery> {
    const delivery = await known
    const info = delivery.info()
    const other = `the id ${id} belongs to another delivery, of ${info.source} to ${info.selector}`
    if (!isSameTarget(info, order)) throw fail('bad-request', { reason: other })
    const { placing = {}, name, createDirectories, rateBytesPerSec = 0 } = this.#catalog.orders.get(id) ?? {}
    if ((order.rateBytesPerSec ?? 0) !== rateBytesPerSec) throw fail('bad-request', { reason: `${other}, at another rate` })
    const isSame = (order.name ?? name) === name && (order.createDirectories === true) === createDirectories
    if (isSame && isDeepStrictEqual(placing, order.placing ?? {})) return delivery
    throw fail('bad-request', { reason: `${other}, which says otherwise how it is written there` })
  }

  async #serveReceipt({ id, attempt, receipt }: ReceiptParams, member: string): Promise<object> {
    await this.#mustAnswerFor(id)
    const order = this.#catalog.orders.get(id)
    if (order === undefined || !Object.hasOwn(order.members, member)) throw fail('delivery-not-found', { id })
    // Whose receipt it is says the connection, not the message.
    const signed: Receipt = { ...receipt, member }
    const running = this.#running.get(id)
    if (running !== undefined) running.receipt(attempt, signed)
    else if (order.members[member]?.status !== 'done') await this.#catalog.record({ t: 'order-receipt', id, receipt: signed })
    if (order.untold?.includes(member) === true) await this.#catalog.record({ t: 'order-told', id, member })
    await this.#catalog.sync()
    return {}
  }
}

/** Whether an order brings the same source to the same place in the same steps. */
function isSameTarget(info: DeliveryInfo, order: SendOrder): boolean {
  const source = sourceText({ source: withoutHeaders(parseSendSource(order.source)) })
  const { rollout } = stepsOf(order)
  const asked = [source, order.selector, order.dest ?? '', order.release === true, order.hook, order.standing === true]
  const given = [info.source, info.selector, info.dest, info.isRelease === true, info.hook, info.isStanding === true]
  return isDeepStrictEqual([...asked, rollout?.batches, rollout?.maxFailed], [...given, info.rollout?.batches, info.rollout?.maxFailed])
}

/** Refuses what cannot be meant. */
function checkPlacing({ delete: deletes = false, replace = false }: Placing = {}, isTree: boolean | undefined): void {
  if (deletes && replace)
    throw fail('usage', { reason: 'Either delete or replace: a directory that is replaced keeps nothing that could be deleted.' })
  if (isTree === false && (deletes || replace))
    throw fail('usage', {
      reason: `To ${deletes ? 'delete' : 'replace'} what the source lacks is for directories, and the source is a file.`,
    })
}

function endedDelivery(order: OrderRecord): Delivery {
  return {
    id: order.id,
    info: () => infoOf(order),
    follow(listener) {
      const delivery = infoOf(order)
      tellSoFar(delivery, listener)
      listener(delivery.error === undefined ? { event: 'done', delivery } : { event: 'error', error: delivery.error, delivery })
      return () => undefined
    },
    ended: Promise.resolve(),
    sourceRead: Promise.resolve(),
    cancel: () => undefined,
  }
}
