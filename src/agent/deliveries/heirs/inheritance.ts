/** Merges the copy of an order with its new driver's own knowledge. It has no calls or timers. docs/specs/17-records.md §8. */
import type { Calls } from '../../calls/member-calls.ts'
import type { OrderRecord } from '../ledger/catalog.ts'
import type { Receipt } from '../delivery-info.ts'
import { givenAtOf, isAbsent, isHelpedByTicket, partialError } from '../receivers.ts'
import { serialiseError } from '../../base/errors.ts'
import type { LedOrder } from './order-records.ts'

/** Whether an origin that returns is to drive its order again. `now` is its steady time. */
export function isWorthTakingBack(own: OrderRecord, copy: LedOrder, now: number): boolean {
  return copy.ended === undefined || doneOnlyIn(own, copy).length > 0 || reopened(own, copy, now).length > 0
}

/** `own` is the order as this node had it when it drove it before. */
export function inherited(
  copy: LedOrder,
  own: OrderRecord | undefined,
  calls: Pick<Calls, 'selfAddress' | 'selfName'>,
  now: number,
): LedOrder {
  const isOrigin = own !== undefined && copy.lead.origin === calls.selfName
  const { ended, untold, signed, ...rest } = copy
  const members = Object.assign(Object.create(null) as OrderRecord['members'], copy.members)
  for (const receipt of own === undefined ? [] : doneOnlyIn(own, copy)) members[receipt.member] = receipt
  const again = isOrigin ? reopened(own, { ...copy, members }, now) : []
  for (const name of again) members[name] = null
  const isTracker = copy.ticket.trackers[0] === calls.selfAddress
  // A receiver that has failed begins again only with a higher attempt, and the last driver may have raised it without a copy.
  const attempt = copy.attempt + (again.length > 0 ? 2 : 0)
  // An origin signs its operator's orders anew each time.
  const signature = isOrigin ? own.signed : signed
  const order: LedOrder = {
    ...rest,
    ...(isOrigin ? { givenAt: givenAtOf(own) } : {}),
    ...(signature === undefined ? {} : { signed: signature }),
    ...(copy.isTracker && !isTracker ? { orphanedAttempt: attempt } : {}),
    members,
    isTracker,
    attempt,
  }
  const end = again.length > 0 ? undefined : (ended ?? (own?.ended?.isCancelled === true ? own.ended : undefined))
  if (end === undefined) return order
  const { error: before, ...how } = end
  const missing = partialError(order)
  const error = missing && (before === undefined || before.code === 'delivery-partial' ? serialiseError(missing) : before)
  // A cancel that this node took while it was cut off has still to reach the members.
  const open = untold ?? Object.keys(members).filter((name) => members[name] === null)
  return { ...order, ended: error === undefined ? how : { ...how, error }, ...(open.length === 0 ? {} : { untold: open }) }
}

/** Receipts that came to this node while it was cut off from the other driver. */
function doneOnlyIn(own: OrderRecord, copy: OrderRecord): Receipt[] {
  const isNews = (receipt: Receipt | null): receipt is Receipt =>
    receipt?.status === 'done' && copy.members[receipt.member]?.status !== 'done'
  return Object.values(own.members).filter(isNews)
}

/**
 * The members that an heir had to give up for lack of the content or of a way to them. An origin that never ended the order tries them
 * again.
 */
function reopened(own: OrderRecord, copy: OrderRecord, now: number): string[] {
  const isOver = own.ended !== undefined || copy.ended?.isCancelled === true || (own.timeoutMs > 0 && now >= givenAtOf(own) + own.timeoutMs)
  if (isOver || (copy.ended !== undefined && copy.rollout !== undefined)) return []
  const isGivenUp = (receipt: Receipt | null): boolean => receipt !== null && (isAbsent(receipt) || isHelpedByTicket(receipt))
  return Object.keys(copy.members).filter((name) => isGivenUp(copy.members[name]!) && (own.members[name] ?? null) === null)
}
