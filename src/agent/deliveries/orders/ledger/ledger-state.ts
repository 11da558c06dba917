/** The state that the ledger's records produce, with the limits on its history. It is plain data: ledger.ts stores the records. */
import type { KnownName } from '../../contents/known-contents.ts'
import { Packed } from '../../../../system/memory/packed.ts'
import type { TimeMark } from '../../../../system/time/steady-time.ts'
import type { OrderTime } from '../../../../core/delivery/order-clock.ts'
import { applyChange } from '../../../../core/delivery/order.ts'
import type { OrderChange } from '../../../../core/delivery/order.ts'
import { ReceiverLedger } from '../../../../core/delivery/receiver/receiver-ledger.ts'
import type { Receipt } from '../delivery-info.ts'
import type { LedgerLimits, LedgerRecord, GetRecord, InboundTerms, OrderRecord } from './ledger-records.ts'
import type { SourceRights } from '../../contents/source-rights.ts'

/**
 * Ended deliveries with uninformed members are kept up to this multiple of the limit. A member that asks about a forgotten delivery is told
 * to give up.
 */
export const UNTOLD_FACTOR = 2

const DEFAULT_RECEIPTS = 100_000
/** An order with more members is written as several records. */
const MAX_MEMBERS_A_RECORD = 5000
/** The lower limit for orders whose receipts hold the output of hooks. */
const MAX_OUTPUTS_A_RECORD = 200

type Members = OrderRecord['members']

const MEMBERS_AS_JSON = { toJson: (members: Members) => members, fromJson: nameless<Members[string]> }

export class LedgerState {
  readonly names: Map<string, KnownName> = new Map()
  readonly digests: Map<string, string> = new Map()
  readonly paths: Map<string, { stamp: string; contentId: string }> = new Map()
  /** For each content, the selectors of the members that were given it. */
  readonly given: Map<string, Set<string>> = new Map()
  /** Only the contents that are not public. */
  readonly rights: Map<string, SourceRights> = new Map()
  readonly orders: Map<string, OrderRecord> = new Map()
  readonly received: ReceiverLedger<InboundTerms, Receipt>
  readonly gets: Map<string, GetRecord> = new Map()
  time: TimeMark | undefined
  orderTime: OrderTime | undefined
  series: string = ''
  readonly #limits: LedgerLimits
  /** The members of ended orders, which `order.members` unpacks on demand. */
  readonly #history = new Map<string, Packed<Members, Members>>()
  /** The number of members of each order, and their sum. */
  readonly #memberCounts = new Map<string, number>()
  #receipts = 0

  constructor(limits: LedgerLimits) {
    this.#limits = limits
    this.received = new ReceiverLedger(limits.ended, limits.written)
  }

  /** Applies a record to the state. */
  apply(record: LedgerRecord): void {
    switch (record.t) {
      case 'name':
        // Deleting first keeps the map in the order of last use, so the oldest entry is evicted.
        this.names.delete(record.url)
        this.names.set(record.url, {
          contentId: record.contentId,
          version: record.version,
          rules: record.rules,
        })
        trim(this.names, this.#limits.names)
        return
      case 'unname':
        this.names.delete(record.url)
        return
      case 'digest':
        this.digests.delete(record.digest)
        this.digests.set(record.digest, record.contentId)
        trim(this.digests, this.#limits.names)
        return
      case 'path':
        this.paths.delete(record.path)
        this.paths.set(record.path, { stamp: record.stamp, contentId: record.contentId })
        trim(this.paths, this.#limits.names)
        return
      case 'given': {
        const selectors = this.given.get(record.contentId) ?? new Set()
        this.given.delete(record.contentId)
        this.given.set(record.contentId, selectors.add(record.to))
        trim(this.given, this.#limits.names)
        return
      }
      case 'rights':
        this.rights.delete(record.contentId)
        if (Object.keys(record.rights).length > 0) this.rights.set(record.contentId, record.rights)
        trim(this.rights, this.#limits.names)
        return
      case 'order':
        this.#forget(record.order.id)
        this.orders.set(record.order.id, { ...record.order, members: nameless(record.order.members) })
        this.#count(record.order.id, Object.keys(record.order.members).length)
        if (record.order.ended !== undefined) this.#pack(record.order.id)
        return
      case 'order-ticket':
        change(this.orders, record.id, (order) => {
          // A new ticket for a content that was already read has no warnings of its own, so the old ones stay.
          const isRead = order.ticket.swarmId === record.ticket.swarmId && record.warnings?.length === 0
          if (record.warnings !== undefined && !isRead) order.warnings = record.warnings
          order.ticket = record.ticket
          order.isTracker = record.isTracker
          order.attempt = record.attempt
          if (record.isAnew === undefined) return
          order.anewFrom = record.attempt
          delete order.contentId
          delete order.totalBytes
        })
        return
      case 'order-opened':
        return change(this.orders, record.id, (order) => delete Object.assign(order, record.terms).opening)
      case 'order-sealed':
      case 'order-member':
      case 'order-receipt':
      case 'order-again':
      case 'order-ended':
      case 'order-told':
      case 'order-member-gone':
      case 'order-rollout':
      case 'order-through':
        return this.#changeOrder(record)
      case 'order-moved':
        this.#forget(record.id)
        return
      case 'inbound':
      case 'inbound-driver':
      case 'inbound-placing':
      case 'inbound-receipt':
      case 'inbound-acknowledged':
      case 'written':
        return this.received.apply(record)
      case 'get':
        this.gets.set(record.get.id, { ...record.get })
        return
      case 'get-ended':
        change(this.gets, record.id, (get) => {
          get.ended = {
            at: record.at,
            isCancelled: record.isCancelled,
            result: record.result,
            error: record.error,
          }
        })
        trim(this.gets, this.#limits.ended, (get) => get.ended !== undefined)
        return
      case 'time':
        this.time = record.mark
        return
      case 'order-time':
        this.orderTime = record.last
        return
      case 'series':
        this.series = record.id
        return
      default:
        // A record of a later version is ignored.
        record satisfies never
    }
  }

  /** The state as the fewest records that give it. */
  *records(): Generator<LedgerRecord> {
    if (this.time !== undefined) yield { t: 'time', mark: this.time }
    if (this.orderTime !== undefined) yield { t: 'order-time', last: this.orderTime }
    if (this.series !== '') yield { t: 'series', id: this.series }
    for (const [url, name] of this.names) yield { t: 'name', url, ...name }
    for (const [digest, contentId] of this.digests) yield { t: 'digest', digest, contentId }
    for (const [path, known] of this.paths) yield { t: 'path', path, ...known }
    for (const [contentId, selectors] of this.given) for (const to of selectors) yield { t: 'given', contentId, to }
    for (const [contentId, rights] of this.rights) yield { t: 'rights', contentId, rights }
    for (const order of this.orders.values()) yield* recordsOf(this.#unpacked(order))
    yield* this.received.entries()
    for (const get of this.gets.values()) yield { t: 'get', get }
  }

  #changeOrder(made: OrderChange): void {
    const { id, t } = made
    const order = this.orders.get(id)
    if (order === undefined) return
    const member = t === 'order-receipt' ? made.receipt.member : 'member' in made && t !== 'order-told' ? made.member : undefined
    if (member !== undefined) {
      const members = this.#history.get(id)?.edit() ?? order.members
      this.#count(id, Number(t !== 'order-member-gone') - Number(member in members))
    }
    applyChange(order, made)
    if (t !== 'order-ended') return
    this.#pack(id)
    this.#trimOrders()
  }

  #count(id: string, added: number): void {
    this.#memberCounts.set(id, (this.#memberCounts.get(id) ?? 0) + added)
    this.#receipts += added
  }

  #pack(id: string): void {
    const order = this.orders.get(id)
    if (order === undefined || this.#history.has(id)) return
    const packed = new Packed(order.members, MEMBERS_AS_JSON)
    this.#history.set(id, packed)
    Object.defineProperty(order, 'members', { enumerable: true, get: () => packed.read() })
  }

  /** An order for a single pass, so that rewriting the log does not leave the whole history unpacked. */
  #unpacked(order: OrderRecord): OrderRecord {
    const members = this.#history.get(order.id)?.peek()
    if (members === undefined) return order
    return Object.defineProperties(
      {},
      { ...Object.getOwnPropertyDescriptors(order), members: { value: members, enumerable: true } },
    ) as OrderRecord
  }

  #forget(id: string): void {
    this.#receipts -= this.#memberCounts.get(id) ?? 0
    this.#memberCounts.delete(id)
    this.#history.get(id)?.discard()
    this.#history.delete(id)
    this.orders.delete(id)
  }

  /** Forgets the oldest ended deliveries when there are too many of them, or too many receipts in all. */
  #trimOrders(): void {
    const { ended: most, receipts = DEFAULT_RECEIPTS } = this.#limits
    const ended = [...this.orders.values()].filter((order) => order.ended !== undefined)
    const told = ended.filter((order) => order.untold === undefined)
    const isOver = (): boolean => this.#receipts > receipts
    const newest = ended.at(-1)
    let excess = told.length - most
    for (const { id } of told) {
      if (excess-- <= 0 && !isOver()) break
      if (id !== newest?.id) this.#forget(id)
    }
    const left = ended.filter(({ id }) => this.orders.has(id))
    for (const { id } of left.slice(0, Math.max(0, left.length - most * UNTOLD_FACTOR))) this.#forget(id)
  }
}

/** The records that describe an order's current state. */
export function* recordsOf(order: OrderRecord): Generator<LedgerRecord> {
  const names = Object.keys(order.members)
  const { hook, before, check } = order.steps ?? {}
  if (names.length <= ((hook ?? before ?? check) === undefined ? MAX_MEMBERS_A_RECORD : MAX_OUTPUTS_A_RECORD))
    return yield { t: 'order', order }
  const { ended, untold, members, ...rest } = order
  yield { t: 'order', order: { ...rest, members: {} } }
  for (const member of names) {
    const receipt = members[member] ?? undefined
    yield { t: 'order-member', id: order.id, member }
    if (receipt !== undefined) yield { t: 'order-receipt', id: order.id, receipt }
  }
  if (ended !== undefined) yield { t: 'order-ended', id: order.id, ...ended, untold }
}

function change<T>(map: Map<string, T>, id: string, mutate: (value: T) => void): void {
  const value = map.get(id)
  if (value !== undefined) mutate(value)
}

/** A copy without a prototype: a member may be called `__proto__`. */
function nameless<T>(record: Record<string, T>): Record<string, T> {
  return Object.assign(Object.create(null) as Record<string, T>, record)
}

/** Drops the oldest entries that may go until at most `limit` of them are left. */
function trim<T>(map: Map<string, T>, limit: number, mayGo?: (value: T) => boolean): void {
  if (map.size <= limit) return
  let excess = -limit
  if (mayGo === undefined) excess += map.size
  else for (const value of map.values()) if (mayGo(value)) excess++
  for (const [key, value] of map) {
    if (excess <= 0) return
    if (mayGo?.(value) === false) continue
    map.delete(key)
    excess--
  }
}
