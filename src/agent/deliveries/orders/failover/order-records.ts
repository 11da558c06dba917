/**
 * An order as records, and back (docs/specs/17-records.md §8). Its subject has these keys:
 *
 *     owner      the name of the origin
 *     seed       set if the origin was a seed of a secured cluster
 *     claim      the last claim of a standby: only its ballot counts
 *     order      the order without its members, and their number; pinned until it has ended. `withNeeds` keeps it from older standbys
 *     m/NAME     the receipt of a member, or 0 while there is none
 */
import { z } from 'zod'
import type { Lead } from '../../../../core/delivery/lead.ts'
import type { EtcdEntry } from '../../../../core/delivery/leadership/leadership-types.ts'
import { nodeName } from '../../../cluster/calls/call-fields.ts'
import { unwrapped } from '../../../cluster/calls/compat/order-forms.ts'
import { OWNER_KEY } from '../../../cluster/records/record-kinds.ts'
import { valueOf } from '../../../cluster/records/record.ts'
import type { Subject } from '../../../cluster/records/record.ts'
import type { Change } from '../../../cluster/records/records.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { copiedOrder, rollout } from '../ledger/order-fields.ts'
import { readingNeeds, withNeeds } from '../order-needs.ts'
import { receipt } from '../receipt-fields.ts'

export const ORDER_KEY = 'order'
export const CLAIM_KEY = 'claim'
const MEMBER_KEY = 'm/'

/** An order that has copies. */
export type LedOrder = OrderRecord & { lead: Lead }

const readableCopy = readingNeeds(copiedOrder.extend({ memberCount: z.optional(z.int().min(0)) }))
const etcdEntry: z.ZodType<EtcdEntry> = z.object({ term: z.int().min(1), driver: nodeName, rollout })

/** The most warnings that a copy holds. A directory may have thousands. */
export const MAX_WARNINGS = 100

export function subjectOf(id: string): string {
  return `delivery/${id}`
}

export function idOf(subject: string): string | undefined {
  return subject.startsWith(subjectOf('')) ? subject.slice(subjectOf('').length) : undefined
}

/** The records of the order itself. `now` is this node's steady time. */
export function orderChanges(order: LedOrder, now: number): Change[] {
  const { members, givenAt: _givenAt, warnings = [], ...rest } = order
  const ageMs = Math.max(0, now - order.givenAt)
  const value = { ...rest, warnings: warnings.slice(0, MAX_WARNINGS), ageMs, memberCount: Object.keys(members).length }
  return [{ key: ORDER_KEY, value: withNeeds(value), isPinned: order.ended === undefined }]
}

export function ownerChange({ origin }: Lead): Change {
  return { key: OWNER_KEY, value: origin }
}

export function memberChange({ members }: OrderRecord, name: string): Change {
  return { key: `${MEMBER_KEY}${name}`, value: Object.hasOwn(members, name) ? (members[name] ?? 0) : undefined }
}

/** The members that have a record in a subject, also those that were taken off the order. */
export function namesIn(subject: Subject | undefined): string[] {
  return [...(subject?.keys() ?? [])].flatMap((key) => (key.startsWith(MEMBER_KEY) ? key.slice(MEMBER_KEY.length) : []))
}

/** The order in a subject, without its members; undefined where there is none that this version can read. */
export function headOf(subject: Subject | undefined): Omit<LedOrder, 'members'> | undefined {
  const record = subject?.get(ORDER_KEY)
  const copied = readableCopy.safeParse(unwrapped(valueOf(record))).data
  if (record === undefined || copied === undefined || valueOf(subject?.get(OWNER_KEY)) !== copied.lead.origin) return undefined
  const { ageMs, memberCount: _memberCount, ...order } = copied
  return { ...order, givenAt: record.at - ageMs }
}

/** The order in a subject, with its members. */
export function orderOf(subject: Subject | undefined): LedOrder | undefined {
  const head = headOf(subject)
  if (head === undefined) return undefined
  const members = Object.create(null) as OrderRecord['members']
  for (const [key, record] of subject ?? []) {
    if (key.startsWith(MEMBER_KEY) && record.value !== '')
      members[key.slice(MEMBER_KEY.length)] = receipt.safeParse(valueOf(record)).data ?? null
  }
  return { ...head, members }
}

/** Whether the order in a subject has a member. */
export function hasMember(subject: Subject | undefined, name: string): boolean {
  return (subject?.get(`${MEMBER_KEY}${name}`)?.value ?? '') !== ''
}

/**
 * How many members of an open order a subject lacks. Only the first write has all members, and a replica may have missed or lost it.
 * It is 0 for a copy without the count, and for a standing order that is through, which finds its members by itself.
 */
export function missingMembersOf(subject: Subject | undefined): number {
  const copied = readableCopy.safeParse(unwrapped(valueOf(subject?.get(ORDER_KEY)))).data
  if (copied?.memberCount === undefined || copied.ended !== undefined || copied.standing === 'through') return 0
  const listed = [...subject!].filter(([key, { value }]) => key.startsWith(MEMBER_KEY) && value !== '')
  return Math.max(0, copied.memberCount - listed.length)
}

/** Decodes the value of a rolling delivery's key in etcd. */
export function etcdEntryOf(value: string): EtcdEntry | undefined {
  try {
    return etcdEntry.parse(JSON.parse(value))
  } catch {
    return undefined // The entry was edited by hand, and names no coordinator.
  }
}
