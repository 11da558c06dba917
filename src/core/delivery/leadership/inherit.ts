/** Merges the replica of an order with its new coordinator's own knowledge. `own` is the order as that node had it in an earlier term. */
import { hasTimeout, rankOf } from '../order.ts'
import type { OrderEnd } from '../order.ts'
import { isAbsent, isHelpedByTicket } from '../receipt.ts'
import type { MemberReceipt } from '../receipt.ts'
import type { Led, ReplicatedOrder } from './leadership-types.ts'

/** Whether a former coordinator is to claim its order again. */
export function isWorthTakingBack(own: Led, replica: Led, now: number): boolean {
  // A cancel that this node has taken must hold, although another coordinator has overruled it.
  if (own.ended?.isCancelled === true && replica.ended === undefined) return true
  if (own.lead.origin !== own.lead.driver) return false
  return replica.ended === undefined || doneOnlyIn(own, replica).length > 0 || reopened(own, replica, now).length > 0
}

/** The order with which a node goes on. `replica` already names that node as the coordinator. */
export function inherit(replica: Led, own: ReplicatedOrder | undefined, now: number): Led {
  const isOrigin = own !== undefined && replica.lead.origin === replica.lead.driver
  const { ended, untold, ...rest } = replica
  const members = Object.assign(Object.create(null) as Led['members'], replica.members)
  if (own !== undefined) for (const name of doneOnlyIn(own, replica)) members[name] = own.members[name]!
  const again = isOrigin ? reopened(own, { ...replica, members }, now) : []
  for (const name of again) members[name] = null
  // A receiver that has failed begins again only with a higher attempt, and the last coordinator may have raised it without a write.
  const attempt = replica.attempt + (again.length > 0 ? 2 : 0)
  // A copy that an early release has written lacks the rank.
  const order: Led = { ...rest, ...(isOrigin ? { givenAt: own.givenAt } : {}), ...rankOf(own), members, attempt }
  const end = again.length > 0 ? undefined : (ended ?? (own?.ended?.isCancelled === true ? own.ended : undefined))
  if (end === undefined) return order
  // A cancel that this node took while it was cut off has still to reach the members.
  const open = untold ?? Object.keys(members).filter((name) => members[name] === null)
  if (own?.ended !== undefined) for (const name of Object.keys(members)) members[name] ??= own.members[name] ?? stoppedBy(end, name)
  return { ...order, ended: end, ...(open.length === 0 ? {} : { untold: open }) }
}

/** The receipt of a member that joined the order under the other coordinator, so that the end here has written none for it. */
function stoppedBy({ at, error }: OrderEnd, member: string): MemberReceipt {
  return { member, status: 'failed', error, totalBytes: 0, receivedBytes: 0, reusedBytes: 0, durationMs: 0, at }
}

/** The members whose receipts came to this node while it was cut off from the other coordinator. */
function doneOnlyIn({ members }: ReplicatedOrder, replica: ReplicatedOrder): string[] {
  return Object.keys(members).filter((name) => members[name]?.status === 'done' && replica.members[name]?.status !== 'done')
}

/**
 * The members that an origin tries again, if it has never ended the order itself. A standby gave them up for lack of the content or of a
 * way to them. Or it ended the order without knowing them, because they joined under the origin while that was cut off.
 */
function reopened(own: ReplicatedOrder, replica: ReplicatedOrder, now: number): string[] {
  const isLate = hasTimeout(own) && now >= own.givenAt + own.timeoutMs
  if (own.ended !== undefined || isLate || (replica.ended !== undefined && (replica.ended.isCancelled || replica.rollout !== undefined)))
    return []
  const isUnserved = (receipt: MemberReceipt | null): boolean =>
    receipt === null ? replica.ended !== undefined : isAbsent(receipt) || isHelpedByTicket(receipt)
  return Object.entries(replica.members)
    .filter(([name, receipt]) => isUnserved(receipt) && (own.members[name] ?? null) === null)
    .map(([name]) => name)
}
