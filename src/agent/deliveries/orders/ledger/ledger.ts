/**
 * The ledger of a node. It holds the content that each URL, path or digest stands for, the deliveries ordered here with their
 * receipts, the deliveries that this node receives, and the running gets.
 *
 * It consists of a log of records (record-log.ts) and the state that their replay gives (ledger-state.ts). The log is rewritten from the
 * state when it has grown much larger. The contents themselves are in the store. The headers of a source are never recorded.
 */
import { randomBytes } from 'node:crypto'
import { affordable } from '../../../../system/memory/process-limits.ts'
import type { OrderRecord, InboundRecord, InboundTerms, GetRecord, LedgerRecord, LedgerLimits } from './ledger-records.ts'
import { LedgerState, recordsOf } from './ledger-state.ts'
import type { Receipt } from '../delivery-info.ts'
import type { KnownContents, KnownName } from '../../contents/known-contents.ts'
import { unlessNoSpace } from '../../../../system/errno.ts'
import { fail, serialiseError } from '../../../../system/errors.ts'
import { RecordLog, type LogOptions } from '../../../../system/files/record-log.ts'
import type { TimeMark } from '../../../../system/time/steady-time.ts'
import type { OrderTime } from '../../../../core/delivery/order-clock.ts'
import type { ReceiverEntry, ReceiverLedger } from '../../../../core/delivery/receiver/receiver-ledger.ts'
import type { SourceRights } from '../../contents/source-rights.ts'

const NOBODY: ReadonlySet<string> = new Set()
/** A full table of names takes tens of megabytes, so its limit shrinks with the memory. It stays well above that of contents. */
export const DEFAULT_LIMITS: LedgerLimits = { names: affordable(100_000), ended: 500 }
/** The log is rewritten at start when it is longer than this. */
const COMPACT_BYTES = 1024 * 1024

/** The ledger of one data directory, opened by `Ledger.open`. */
export class Ledger implements KnownContents {
  readonly #log: RecordLog
  readonly #state: LedgerState
  #onOrderChange: (id: string, member?: string) => void = () => undefined

  private constructor(log: RecordLog, state: LedgerState) {
    this.#log = log
    this.#state = state
  }

  /** Opens or creates the ledger at a path. Errors: data-dir-unusable, no-space. */
  static async open(path: string, limits: LedgerLimits = DEFAULT_LIMITS, parse?: LogOptions['parse']): Promise<Ledger> {
    const state = new LedgerState(limits)
    const log = await RecordLog.open(path, (record) => state.apply(record as LedgerRecord), { parse, isMarked: true })
    if (log.bytes > COMPACT_BYTES && log.flaw !== 'damaged') await log.rewrite(state.records())
    log.keepShort(() => state.records())
    log.keepUnwritten()
    const ledger = new Ledger(log, state)
    if (log.flaw === 'damaged') await ledger.dropOpenWork(`${path} is damaged, so it may have ended already`).catch(unlessNoSpace)
    if (ledger.series === '') await ledger.record({ t: 'series', id: randomBytes(8).toString('hex') })
    return ledger
  }

  /** Replaces a ledger atomically by the records that `parse` makes of its own. Errors: data-dir-unusable, no-space. */
  static async convert(path: string, parse: LogOptions['parse']): Promise<void> {
    const ledger = await Ledger.open(path, DEFAULT_LIMITS, parse)
    await ledger.#log.rewrite(ledger.#state.records()).finally(() => ledger.close())
  }

  /** See `RecordLog.skipSyncs`. */
  skipSyncs(): void {
    this.#log.skipSyncs()
  }

  get orders(): ReadonlyMap<string, OrderRecord> {
    return this.#state.orders
  }

  get inbounds(): ReadonlyMap<string, InboundRecord> {
    return this.#state.received.inbounds
  }

  get gets(): ReadonlyMap<string, GetRecord> {
    return this.#state.gets
  }

  /** The last mark of the node's steady time. */
  get time(): TimeMark | undefined {
    return this.#state.time
  }

  /** The last value of the clock that ranks orders. */
  get orderTime(): OrderTime | undefined {
    return this.#state.orderTime
  }

  /** Identifies the sequence of this node's order numbers. A new ledger begins a new series. */
  get series(): string {
    return this.#state.series
  }

  /** The receiver's part of the state. */
  get received(): ReceiverLedger<InboundTerms, Receipt> {
    return this.#state.received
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

  rightsOf(contentId: string): SourceRights | undefined {
    return this.#state.rights.get(contentId)
  }

  /** The selectors of the members that were given a content; empty if no delivery has named any. */
  givenTo(contentId: string): ReadonlySet<string> {
    return this.#state.given.get(contentId) ?? NOBODY
  }

  /** Applies a change at once and writes it; resolves when it outlives the process. `sync` makes it outlive the machine. */
  record(record: LedgerRecord): Promise<void> {
    this.#state.apply(record)
    if (record.t === 'order-receipt') this.#onOrderChange(record.id, record.receipt.member)
    else if ('member' in record && record.t !== 'order-told') this.#onOrderChange(record.id, record.member)
    else if (record.t.startsWith('order-') && 'id' in record) this.#onOrderChange(record.id)
    return this.#log.append(record)
  }

  /** Writes an entry that the receiver has applied to `received` itself. */
  append(entry: ReceiverEntry<InboundTerms, Receipt>): Promise<void> {
    return this.#log.append(entry)
  }

  /** Records a whole order, in place of one with its id. It may have more receipts than one record holds. */
  async put(order: OrderRecord): Promise<void> {
    await Promise.all([...recordsOf(order)].map((record) => this.record(record)))
  }

  /** Forgets received deliveries, so that a new offer begins afresh. No write may be under way. */
  async forgetInbounds(isMeant: (inbound: InboundRecord) => boolean): Promise<void> {
    for (const inbound of [...this.inbounds.values()]) if (isMeant(inbound)) this.#state.received.inbounds.delete(inbound.id)
    await this.#log.rewrite(this.#state.records())
  }

  /**
   * Ends the open work of a ledger that lacks later records, and returns the ids of its orders. Each may have been finished or cancelled
   * since, and going on with it would write old files over newer ones. No write may be under way.
   */
  async dropOpenWork(reason: string): Promise<string[]> {
    const state = this.#state
    const ended = { at: Date.now(), isCancelled: true, error: serialiseError(fail('cancelled', { reason })) }
    // The numbers of the old series may have been used since.
    state.apply({ t: 'series', id: randomBytes(8).toString('hex') })
    const open = [...this.orders.values()].filter((order) => order.ended === undefined)
    for (const { lead, ...order } of open) {
      // The other voters know its fate, and hand it back if it still runs. Without a lead, its end here is never copied to anybody.
      if (lead !== undefined && lead.voters.length > 1) state.apply({ t: 'order-moved', id: order.id })
      else state.apply({ t: 'order', order: { ...order, ended: { ...ended, sentBytes: 0 } } })
    }
    for (const get of [...this.gets.values()]) if (get.ended === undefined) state.apply({ t: 'get-ended', id: get.id, ...ended })
    await this.forgetInbounds(({ isAcknowledged }) => !isAcknowledged)
    return open.map(({ id }) => id)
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
