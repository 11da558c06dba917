/**
 * Keeps the copies of the orders that this node drives in step with its catalog, and claims orders for it. docs/specs/17-records.md §8.
 *
 * Changes are gathered for a moment, so thousands of receipts are some dozens of writes. A write that too few voters took is repeated. That
 * is also how a driver that was cut off learns that it has an heir.
 */
import type { OrderGuard } from '../../access/order-guard.ts'
import type { Clock } from '../../base/clock.ts'
import type { Calls, ServiceLog } from '../../calls/member-calls.ts'
import type { SteadyTime } from '../../base/steady-time.ts'
import { asPolycastError, fail } from '../../base/errors.ts'
import type { Decisions } from '../../etcd/decisions.ts'
import { ballotOf } from '../../records/record.ts'
import type { Records, Written } from '../../records/records.ts'
import type { Catalog, OrderRecord } from '../ledger/catalog.ts'
import { termsOf, wordsOf } from '../order-words.ts'
import { givenAtOf } from '../receivers.ts'
import { EtcdLead } from './etcd-lead.ts'
import { hasHalf, hasMajority, subjectOf, votersOf } from './lead.ts'
import type { Lead } from './lead.ts'
import { CLAIM_KEY, headOf, memberChange, orderChanges, orderOf, ownerChange } from './order-records.ts'
import type { LedOrder } from './order-records.ts'

interface Parts {
  readonly catalog: Catalog
  readonly records: Records
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly guard?: OrderGuard | undefined
  readonly decisions?: Decisions | undefined
}

/** The authority for a claim: the node's own decision, an operator's command, or an operator who knows that the voters are gone. */
export type Warrant = 'own' | 'person' | 'force'

/** The changes of one order that are not written yet. */
interface Due {
  readonly members: Set<string>
  hasOrder: boolean
  /** Writes in a row that too few voters took. */
  misses: number
  cancel: () => void
}

const GATHER_MS = 100
const RETRY_FIRST_MS = 1_000
const MAX_RETRY_MS = 60_000
/** Retries end after about a day. The keepers still get the order through their own rounds of mending. */
const MAX_MISSES = 1_500

export class OrderCopies {
  readonly #parts: Parts
  readonly #etcd: EtcdLead | undefined
  readonly #due = new Map<string, Due>()
  #isClosed = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.#etcd = parts.decisions && new EtcdLead(parts.decisions)
    parts.catalog.onOrderChange((id, member) => this.#changed(id, member))
  }

  /** The order with the lead of its first term. Errors: those of etcd, for a rolling delivery where that decides. */
  async lead(order: OrderRecord): Promise<LedOrder> {
    const { catalog, records, calls } = this.#parts
    const self = calls.selfName
    const etcd = order.rollout && this.#etcd
    const voters = votersOf(records.keepers, order.id, self, order.rollout !== undefined)
    const lead: Lead = { origin: self, series: catalog.series, number: givenAtOf(order), driver: self, term: 1, voters }
    const led = { ...order, lead: etcd === undefined ? lead : { ...lead, isInEtcd: true as const } }
    await etcd?.begin(led)
    return led
  }

  /** Writes all of an order, with its members. Never rejects. */
  async copyAll({ id }: Pick<OrderRecord, 'id'>): Promise<Written> {
    const order = this.#driven(id)
    if (order === undefined) return { by: [] }
    for (const name of Object.keys(order.members)) this.#dueOf(id).members.add(name)
    return this.flush(id)
  }

  /** Writes an order and its changes now, even if nothing is due, so that the result names the nodes that have it. Never rejects. */
  flush(id: string): Promise<Written> {
    if (this.#driven(id) !== undefined) this.#dueOf(id).hasOrder = true
    return this.#writeDue(id)
  }

  /** Commits the current step of a rolling delivery. Errors: delivery-undecided, delivery-moved, those of etcd and of the disk. */
  async decide({ id, lead }: OrderRecord): Promise<void> {
    // An order whose id is taken has no copies, and so no heir.
    if (lead === undefined) return
    const order = this.#driven(id)
    if (order === undefined) throw fail('delivery-moved', { id, driver: lead.driver })
    if (lead.isInEtcd === true) return this.#mustHaveEtcd(order).decide(order)
    this.#dueOf(id).hasOrder = true
    const { by, overruledBy } = await this.#write(id, (names) => hasHalf(lead.voters, names))
    if (overruledBy !== undefined) throw fail('delivery-moved', { id, driver: overruledBy.by })
    if (!hasHalf(lead.voters, by)) throw undecided(order, by)
  }

  /**
   * Makes this node the driver of an order that lies here. Gives the order as its last driver has left it, which may have ended.
   * Errors: delivery-undecided, delivery-moved, delivery-not-found, those of etcd and of the disk.
   */
  async claim(id: string, warrant: Warrant): Promise<LedOrder> {
    const { records, calls } = this.#parts
    const [subject, self] = [subjectOf(id), calls.selfName]
    const head = headOf(records.held(subject))
    if (head === undefined) throw fail('delivery-not-found', { id })
    const { voters, isInEtcd, ...lead } = head.lead
    const isEnough = warrant === 'force' || isInEtcd === true ? () => true : quorumOf(head, warrant)
    const reach = { also: voters, isEnough: (names: readonly string[]) => hasMajority(voters, names) && names.length >= 2 }
    const before = ballotOf(records.held(subject))
    // Read first, and write nothing. A term raised at a minority would only unseat a working driver.
    const { from, mayBeOutdated } = await records.read(subject, reach)
    if (!isEnough(from)) throw undecided(head, from)
    if (mayBeOutdated && warrant === 'own') throw fail('delivery-forgotten', { id })
    const highest = ballotOf(records.held(subject))
    if (highest.term !== before.term && warrant === 'own') throw fail('delivery-moved', { id, driver: highest.by })
    const isOver = headOf(records.held(subject))?.ended !== undefined
    const decided =
      isInEtcd === true && warrant !== 'force' && !isOver ? await this.#mustHaveEtcd(head).claim(id, self, highest) : undefined
    const term = decided?.term ?? highest.term + 1
    const { by, overruledBy } = await records.write(subject, [{ key: CLAIM_KEY, value: warrant, isPinned: true }], { ...reach, term })
    if (overruledBy !== undefined) throw fail('delivery-moved', { id, driver: overruledBy.by })
    // These nodes now refuse the last driver, so this read sees every committed step.
    const last = await records.read(subject, { also: voters, isEnough: (names) => by.every((name) => names.includes(name)) })
    const order = orderOf(last.records)
    const agreed = by.filter((name) => last.from.includes(name))
    if (order === undefined || !isEnough(agreed)) throw undecided(head, agreed)
    if (ballotOf(last.records).by !== self) throw fail('delivery-moved', { id, driver: ballotOf(last.records).by })
    // A person may have replaced the voters while this node was away.
    if (warrant !== 'force' && order.lead.voters.join() !== voters.join()) throw undecided(order, agreed)
    const chosen = warrant === 'force' ? votersOf(records.keepers, id, self, order.rollout !== undefined) : voters
    const next: Lead = { ...lead, driver: self, term, voters: chosen, ...(decided === undefined ? {} : { isInEtcd: true }) }
    return { ...order, lead: next, ...(decided === undefined ? {} : { rollout: decided.rollout }) }
  }

  /** Writes the pending changes. A keeper that does not answer at once gets them after the next start. */
  close(): void {
    for (const id of [...this.#due.keys()]) void this.#writeDue(id)
    this.#isClosed = true
  }

  #driven(id: string): LedOrder | undefined {
    const order = this.#parts.catalog.orders.get(id)
    return order?.lead?.driver === this.#parts.calls.selfName ? (order as LedOrder) : undefined
  }

  #changed(id: string, member: string | undefined): void {
    const order = this.#driven(id)
    if (order === undefined || this.#isClosed) return
    const due = this.#dueOf(id)
    if (member !== undefined) due.members.add(member)
    // A standing order outlives its signature; each copy has a new one.
    due.hasOrder ||= member === undefined || order.standing !== undefined
  }

  #dueOf(id: string, misses: number = 0): Due {
    let due = this.#due.get(id)
    if (due === undefined) {
      const delayMs = misses === 0 ? GATHER_MS : Math.min(RETRY_FIRST_MS * 2 ** (misses - 1), MAX_RETRY_MS)
      const cancel = this.#parts.clock.schedule(delayMs, () => void this.#writeDue(id))
      this.#due.set(id, (due = { members: new Set(), hasOrder: false, misses, cancel }))
    }
    return due
  }

  async #writeDue(id: string): Promise<Written> {
    try {
      return await this.#write(id)
    } catch (error) {
      this.#parts.log.error(
        { logCode: 'order-not-copied', delivery: id, reason: asPolycastError(error).message },
        'a delivery cannot be copied; no other node would go on with it',
      )
      return { by: [] }
    }
  }

  async #write(id: string, isDone?: (names: readonly string[]) => boolean): Promise<Written> {
    const { records, time, guard } = this.#parts
    const [order, due] = [this.#driven(id), this.#due.get(id)]
    due?.cancel()
    this.#due.delete(id)
    if (order === undefined || due === undefined || this.#isClosed) return { by: [] }
    const { lead } = order
    const subject = subjectOf(id)
    const signed = due.hasOrder ? (order.signed ?? guard?.sign(wordsOf(order, lead.origin), termsOf(order))) : undefined
    const isClaimPinned = records.held(subject)?.get(CLAIM_KEY)?.isPinned === true
    const changes = [
      ownerChange(lead),
      ...[...due.members].map((name) => memberChange(order, name)),
      // The order comes last, so a keeper that has the end also has all receipts.
      ...(due.hasOrder ? orderChanges(signed === undefined ? order : { ...order, signed }, time.now()) : []),
      ...(due.hasOrder && isClaimPinned ? [{ key: CLAIM_KEY, value: undefined }] : []),
    ]
    const isEnough = isDone ?? ((names) => names.length >= 2 && hasHalf(lead.voters, names))
    const written = await records.write(subject, changes, { term: lead.term, also: lead.voters, isEnough })
    if (written.overruledBy !== undefined) await records.read(subject, { also: lead.voters })
    else if (!hasMajority(lead.voters, written.by) && isDone === undefined) this.#again(id, due)
    if (written.overruledBy === undefined && due.hasOrder && order.ended !== undefined && lead.isInEtcd === true)
      this.#etcd?.end(order).catch(() => undefined) // A leftover key is harmless: the copies show that the order has ended.
    return written
  }

  #again(id: string, { misses }: Due): void {
    if (misses < MAX_MISSES && !this.#isClosed) this.#dueOf(id, misses + 1).hasOrder = true
  }

  #mustHaveEtcd({ id }: Pick<OrderRecord, 'id'>): EtcdLead {
    if (this.#etcd !== undefined) return this.#etcd
    throw fail('delivery-undecided', { id, reason: `etcd decides on it, and ${this.#parts.calls.selfName} has no --catalog etcd://` })
  }
}

/** Two drivers of a plain delivery do no harm, so one of two voters will do for it. */
function quorumOf(
  { lead: { voters }, rollout, standing }: Omit<LedOrder, 'members'>,
  warrant: Warrant,
): (names: readonly string[]) => boolean {
  const isRolling = rollout !== undefined && standing !== 'through'
  return (names) => (warrant === 'person' || !isRolling ? hasHalf(voters, names) : hasMajority(voters, names))
}

function undecided({ id, lead }: Omit<LedOrder, 'members'>, answering: readonly string[]): Error {
  const silent = lead.voters.filter((name) => !answering.includes(name))
  return fail('delivery-undecided', { id, reason: `${lead.voters.join(', ')} decide on it, and no answer comes from ${silent.join(', ')}` })
}
