/**
 * Keeps a seed from lending its rights to an order that a member has written (docs/specs/14-access.md §4). No signature covers the source
 * or the ticket in such a record, so the member could name any content, or any URL, and have a standby or an undo fetch it.
 */
import { SEED_KEY } from '../../../cluster/records/record-kinds.ts'
import { valueOf, type Subject } from '../../../cluster/records/record.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import { wordsOf } from '../order-words.ts'
import type { LedOrder } from './order-records.ts'

/** The fields with which a seed keeps another node's order. `subject` has that order's records. */
export function inheritedRights(
  guard: OrderGuard | undefined,
  order: LedOrder,
  subject: Subject | undefined,
): Partial<Pick<LedOrder, 'broughtBy' | 'source'>> {
  if (guard === undefined || valueOf(subject?.get(SEED_KEY)) === true) return {}
  const { source, signed, lead } = order
  const reach = guard.reachOf(wordsOf(order, lead.origin), signed)
  if (reach === 'all') return {}
  // A source that needs headers is never read again.
  return { broughtBy: lead.origin, source: reach === 'nothing' && source.kind === 'url' ? { ...source, hasHeaders: true } : source }
}
