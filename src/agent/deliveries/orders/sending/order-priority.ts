/** Decides the priority of a new order. */
import type { Priority } from '../../../../core/lib/priority.ts'
import { MAX_SHOWN_NAMES } from '../../../cluster/membership/selector.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'

/**
 * An order without a priority takes this node's option. If that is `normal`, the order names none, so that a receiver with the option
 * `low` still protects its services.
 */
export function priorityFields(
  { calls, defaultPriority }: Pick<Node, 'calls' | 'defaultPriority'>,
  given: Priority | undefined,
  members: Iterable<string>,
): Pick<OrderRecord, 'priority' | 'ignoringPriority'> {
  const priority = given ?? defaultPriority()
  if (priority === 'normal') return given === undefined ? {} : { priority }
  const older = [...members].filter((name) => calls.isLive(name) && !calls.supports(name, 'priorities'))
  return { priority, ...(older.length > 0 && { ignoringPriority: older.slice(0, MAX_SHOWN_NAMES + 1) }) }
}
