/**
 * The durable catalog of a node: which content a URL, a path or a digest stands for, the deliveries ordered here with their
 * receipts, the deliveries that other nodes ordered and this one receives, and the gets under way.
 *
 * It is a log of records (record-log.ts) and the state that replaying them gives (catalog-state.ts), from which the log is rewritten when it
 * has grown much beyond it. What it isn't: the store, which knows the contents themselves. Headers of a source
 * are never in it.
 */
import { randomBytes } from 'node:crypto'
import { stat } from 'node:fs/promises'
import type { OrderSignature } from '../../access/signed-order.ts'
import type { Ticket } from '../../data-plane/data-plane.ts'
import type { FileAttributes, Placing } from '../../data-plane/output-request.ts'
import type { ErrorBody } from '../../base/errors.ts'
import { CatalogState, recordsOf, UNTOLD_FACTOR } from './catalog-state.ts'
import type { GetResult, Receipt } from '../delivery-info.ts'
import type { Lead } from '../heirs/lead.ts'
import type { Rollout } from '../rolling/batches.ts'
import type { Steps } from '../rolling/steps.ts'
import type { KnownContents, KnownName, KnownRecord } from '../../contents/known-contents.ts'
import { RecordLog } from '../../base/record-log.ts'
import type { RecordedSource } from '../../contents/source-name.ts'
import type { TimeMark } from '../../base/steady-time.ts'
import type { WrittenRecord } from './write-order.ts'
import type { WrittenPlaces } from './written-places.ts'

/** A delivery that was ordered on this node, or that it has inherited. */
export interface OrderRecord {
  id: string
  source: RecordedSource
  name: string
  selector: string
  dest: string
  createDirectories: boolean
  /** Whether the content is a directory tree, where that is known before its manifest. */
  isTree?: boolean
  /** Of a file of this machine. */
  attributes?: FileAttributes
  placing?: Placing
  /** 0 is no limit. */
  timeoutMs: number
  /** The most that any machine sends for it; undefined where there is no limit. */
  rateBytesPerSec?: number
  /** As the clock showed it. */
  createdAt: number
  /** The steady time (steady-time.ts) at which it was given; earlier versions left it out. */
  givenAt?: number
  ticket: Ticket
  /** Whether the ticket names this node as its tracker. */
  isTracker: boolean
  /** Raised with each new ticket, so that members can tell a new one from a repeated one. */
  attempt: number
  /** The attempt from which on the source was read again: those before it may have had another content. */
  anewFrom?: number
  /** What of the source was left out, and why. */
  warnings?: readonly string[]
  /** This node is a receiver, too. */
  here?: boolean
  /** This node's name where the selector means it, and it is no receiver since the order was given here. */
  leftOut?: string
  /** The content that the order names by its id, where this node had it. */
  namedContent?: string
  /** Whoever gave it with a token of his own has signed it; else this node does, anew for each receiver. */
  signed?: OrderSignature
  contentId?: string
  totalBytes?: number
  /** How long a file was when it was ordered: shown until it has been read. */
  expectedBytes?: number
  /** Left out where the order has no copies: version 0.1 has taken it, or its id was another order's. */
  lead?: Lead
  /** The tracker of this attempt's ticket is an earlier driver, which is gone or has lost the content. */
  orphanedAttempt?: number
  steps?: Steps
  rollout?: Rollout
  /** It goes on for members that come later. `through`: all that were there at first have a receipt. */
  standing?: 'beginning' | 'through'
  /** Older standing orders. They serve latecomers until this one is through, and end then. */
  replaces?: string[]
  /** Name to receipt; null as long as there is none. */
  members: Record<string, Receipt | null>
  /** `sentBytes`: what this node itself had sent by then. */
  ended?: { at: number; isCancelled: boolean; sentBytes: number; error?: ErrorBody }
  /** Members that may still carry it out though it has ended, for they were not told. */
  untold?: string[]
}

/** The part of an order from which it is shown. */
export type ShownOrder = Omit<OrderRecord, 'ticket' | 'isTracker' | 'attempt' | 'createDirectories'>

/** A delivery that this node receives. */
export interface InboundRecord {
  id: string
  origin: { name: string; address: string }
  /** The node that drives it, where that has changed. */
  driver?: { name: string; address: string; term: number }
  steps?: Steps
  ticket: Ticket
  attempt: number
  name: string
  dest: string
  createDirectories: boolean
  attributes?: FileAttributes
  placing?: Placing
  /** The sender's number of the order; earlier versions have none. */
  order?: { series: string; number: number }
  /** Steady times of this node: when it was given, where its sender said how long ago, and when it arrived; so is `deadline`. */
  givenAt?: number
  receivedAt: number
  /** Undefined where there is no limit. */
  deadline?: number
  /** The most that this node passes on of it; undefined where there is no limit. */
  rateBytesPerSec?: number
  progressMs: number
  /** In a secured cluster. */
  signed?: OrderSignature
  /** Below which destinations whoever signed it may write; undefined for all that this node allows. */
  within?: readonly string[]
  /** Its files are being put into place: a restart finishes that. */
  isPlacing?: true
  receipt?: Receipt
  /** When there was a receipt, steady time; earlier versions left it out. */
  endedAt?: number
  /** The origin knows the receipt. */
  isAcknowledged: boolean
}

/** A get under way or ended. */
export interface GetRecord {
  id: string
  source: RecordedSource
  output?: string
  overwrite?: boolean
  digest?: string
  isFresh: boolean
  mayBeStale?: boolean
  /** A client waits for it, and a restart ends it; earlier versions left it out. */
  isAttended?: boolean
  createdAt: number
  ended?: { at: number; isCancelled: boolean; result?: GetResult; error?: ErrorBody }
}

/** One record of the log: the change it makes to the state. */
export type CatalogRecord =
  | KnownRecord
  | { t: 'unname'; url: string }
  | { t: 'order'; order: OrderRecord }
  | { t: 'order-ticket'; id: string; ticket: Ticket; isTracker: boolean; warnings?: readonly string[]; attempt: number; isAnew?: true }
  | { t: 'order-sealed'; id: string; contentId: string; totalBytes: number }
  | { t: 'order-member'; id: string; member: string }
  | { t: 'order-receipt'; id: string; receipt: Receipt }
  | { t: 'order-again'; id: string; member: string }
  | { t: 'order-ended'; id: string; at: number; isCancelled: boolean; sentBytes: number; error?: ErrorBody; untold?: string[] }
  | { t: 'order-told'; id: string; member: string }
  | { t: 'order-member-gone'; id: string; member: string }
  | { t: 'order-rollout'; id: string; rollout: Rollout }
  | { t: 'order-through'; id: string }
  | { t: 'order-moved'; id: string }
  | { t: 'inbound'; inbound: InboundRecord }
  | { t: 'inbound-driver'; id: string; driver: NonNullable<InboundRecord['driver']> }
  | { t: 'inbound-placing'; id: string }
  | { t: 'inbound-receipt'; id: string; receipt: Receipt; endedAt?: number }
  | { t: 'inbound-acknowledged'; id: string }
  | { t: 'get'; get: GetRecord }
  | { t: 'get-ended'; id: string; at: number; isCancelled: boolean; result?: GetResult; error?: ErrorBody }
  | { t: 'time'; mark: TimeMark }
  | { t: 'series'; id: string }
  | { t: 'written'; written: WrittenRecord }

/** How much of the past is kept; what is under way is always kept. */
export interface CatalogLimits {
  /** Names, digests and paths each; the oldest go first. A lost name costs one fetch from the source. */
  names: number
  /** Ended deliveries, ended inbound deliveries, ended gets, each. */
  ended: number
  /** Destinations with the last order that wrote there. Of a lost one, an older order that comes yet would be written. */
  written?: number
  /** Receipts of all ended deliveries together: those to thousands of machines are kept for less long. */
  receipts?: number
}

const NOBODY: ReadonlySet<string> = new Set()
const DEFAULT_LIMITS: CatalogLimits = { names: 100_000, ended: 500 }
/** The log is rewritten at start when it is longer than this. */
const COMPACT_BYTES = 1024 * 1024
/** A log of this length is looked through before it is read. */
const LONG_BYTES = 256 * 1024 * 1024
const ORDER_ENDED = '{"t":"order-ended"'
/** An id has 128 characters at the most. */
const MAX_ORDER_HEAD = 180

/** The catalog of one data directory, opened by `Catalog.open`. */
export class Catalog implements KnownContents {
  readonly #log: RecordLog
  readonly #state: CatalogState
  #onOrderChange: (id: string, member?: string) => void = () => undefined

  private constructor(log: RecordLog, state: CatalogState) {
    this.#log = log
    this.#state = state
  }

  /** Opens or creates the catalog at a path. Errors: data-dir-unusable, no-space. */
  static async open(path: string, limits: CatalogLimits = DEFAULT_LIMITS): Promise<Catalog> {
    const state = new CatalogState(limits)
    const forgotten = await findForgotten(path, limits)
    const isNeeded = (text: Buffer): boolean => forgotten.size === 0 || !forgotten.has(orderIn(text) ?? '')
    const log = await RecordLog.open(path, (record) => state.apply(record as CatalogRecord), isNeeded)
    if (log.bytes > COMPACT_BYTES) await log.rewrite(state.records())
    log.keepShort(() => state.records())
    const catalog = new Catalog(log, state)
    if (catalog.series === '') await catalog.record({ t: 'series', id: randomBytes(8).toString('hex') })
    return catalog
  }

  get orders(): ReadonlyMap<string, OrderRecord> {
    return this.#state.orders
  }

  get inbounds(): ReadonlyMap<string, InboundRecord> {
    return this.#state.inbounds
  }

  get gets(): ReadonlyMap<string, GetRecord> {
    return this.#state.gets
  }

  /** The last mark of the node's steady time. */
  get time(): TimeMark | undefined {
    return this.#state.time
  }

  /** Names the row of numbers of the orders given here: another catalog counts anew. */
  get series(): string {
    return this.#state.series
  }

  /** By path and sender: the last order of the sender that wrote there. The last ones to write come last. */
  get written(): ReadonlyMap<string, WrittenRecord> & Pick<WrittenPlaces, 'around' | 'inside'> {
    return this.#state.written
  }

  nameOf(url: string): KnownName | undefined {
    return this.#state.names.get(url)
  }

  contentOfDigest(digest: string): string | undefined {
    return this.#state.digests.get(digest)
  }

  contentOfPath(path: string, stamp: string): string | undefined {
    const known = this.#state.paths.get(path)
    return known?.stamp === stamp ? known.contentId : undefined
  }

  knownPath(path: string): { readonly stamp: string; readonly contentId: string } | undefined {
    return this.#state.paths.get(path)
  }

  /** The selectors of all who were given a content; none where nobody has said whom it is for. */
  givenTo(contentId: string): ReadonlySet<string> {
    return this.#state.given.get(contentId) ?? NOBODY
  }

  /** Applies a change at once and writes it; resolves when it outlives the process. `sync` makes it outlive the machine. */
  record(record: CatalogRecord): Promise<void> {
    this.#state.apply(record)
    if (record.t === 'order-receipt') this.#onOrderChange(record.id, record.receipt.member)
    else if ('member' in record && record.t !== 'order-told') this.#onOrderChange(record.id, record.member)
    else if (record.t.startsWith('order-') && 'id' in record) this.#onOrderChange(record.id)
    return this.#log.append(record)
  }

  /** Records a whole order, in place of one with its id. It may have more receipts than one record holds. */
  async put(order: OrderRecord): Promise<void> {
    await Promise.all([...recordsOf(order)].map((record) => this.record(record)))
  }

  /** Tells one listener of each change to an order, with the member that it is about. */
  onOrderChange(listener: (id: string, member?: string) => void): void {
    this.#onOrderChange = listener
  }

  /** Resolves when everything recorded so far outlives the machine. */
  sync(): Promise<void> {
    return this.#log.sync()
  }

  close(): Promise<void> {
    return this.#log.close()
  }
}

/**
 * Deliveries of a long log that are forgotten by its end: to read millions of their receipts would take minutes. Version 0.1 shortened its log
 * at a start alone.
 */
async function findForgotten(path: string, { ended }: CatalogLimits): Promise<Set<string>> {
  const bytes = await stat(path).then(
    ({ size }) => size,
    () => 0, // it is made when it is opened, which says what is wrong
  )
  if (bytes < LONG_BYTES) return new Set()
  const ids: string[] = []
  await RecordLog.look(path, (text) => {
    if (text.toString('latin1', 0, ORDER_ENDED.length) === ORDER_ENDED) ids.push(orderIn(text) ?? '')
  })
  return new Set(ids.slice(0, -UNTOLD_FACTOR * ended))
}

/** The id of the delivery that a record is about. */
function orderIn(text: Buffer): string | undefined {
  return /^\{"t":"order[a-z-]*",(?:"order":\{)?"id":"([^"\\]+)"/.exec(text.toString('latin1', 0, MAX_ORDER_HEAD))?.[1]
}
