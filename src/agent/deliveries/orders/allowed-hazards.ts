/** Joins the ways in which an order can allow hazards: `allow`, and the fields `allowEmpty` and `force`, which each stand for one code. */
import { allows, type Hazard } from '../../../core/lib/hazards/hazard-table.ts'
import type { Placing } from '../../../outputs/placing.ts'
import type { SendOrder } from './order-requests.ts'
import type { Steps } from './rolling/steps.ts'

/** The order with each allowance in all of its spellings, so that a check may look at either. */
export function withAllowed<Order extends SendOrder>(order: Order): Order {
  const codes = new Set<Hazard>(order.allow)
  if (order.allowEmpty === true) codes.add('source-empty')
  if (order.force === true) codes.add('dest-has-releases')
  if (codes.size === 0) return order
  const all = { ...order, allow: [...codes].toSorted() }
  return { ...all, ...(allows(all, 'source-empty') && { allowEmpty: true }), ...(allows(all, 'dest-has-releases') && { force: true }) }
}

/** The placing that an order asks for. */
export function placingOf(order: SendOrder): Placing | undefined {
  const { placing, allow = [] } = withAllowed(order)
  return allow.length === 0 ? placing : { ...placing, allow }
}

/** The placing by which a receiver writes. An order of 0.6.0 has `force` only in its steps, and an undo brings back what was there. */
export function receivedPlacing({ placing = {}, steps }: { readonly placing?: Placing; readonly steps?: Steps }): Placing {
  const implied: Hazard[] = steps?.undoes === undefined ? [] : ['disk-not-mounted']
  if (steps?.isForced === true) implied.push('dest-has-releases')
  return implied.length === 0 ? placing : { ...placing, allow: [...(placing.allow ?? []), ...implied] }
}
