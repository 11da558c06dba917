/** Decides the priority of a new order. */
import type { Priority } from '../../../../core/lib/priority.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'

/**
 * An order without a priority takes this node's option. If that is `normal`, the order names none, so that a receiver with the option
 * `low` still protects its services.
 */
export function priorityFields(
  { defaultPriority }: Pick<Node, 'defaultPriority'>,
  given: Priority | undefined,
): Pick<OrderRecord, 'priority'> {
  const priority = given ?? defaultPriority()
  return priority === 'normal' && given === undefined ? {} : { priority }
}
