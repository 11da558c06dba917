/** Resolves the defaults of a new order, once. From then on the record holds the terms, and the offers repeat them. */
import type { DifferenceMode } from '../../../../core/lib/difference-terms.ts'
import type { Priority } from '../../../../core/lib/priority.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { SendOrder } from '../order-requests.ts'

/** This node's options for the orders that it takes. */
export interface OrderDefaults {
  readonly isUncompressed: boolean
  readonly differences: () => DifferenceMode
  readonly defaultPriority: () => Priority
}

type ResolvedTerms = Pick<OrderRecord, 'createDirectories' | 'rateBytesPerSec' | 'priority' | 'isUncompressed' | 'differences'>

export function resolveTerms(defaults: OrderDefaults, order: SendOrder): ResolvedTerms {
  const { createDirectories = false, rateBytesPerSec, priority, compress = true, differences = defaults.differences() } = order
  return {
    createDirectories,
    rateBytesPerSec: rateBytesPerSec || undefined,
    priority: resolvePriority(defaults, priority),
    isUncompressed: !compress || defaults.isUncompressed || undefined,
    differences: differences === 'auto' ? undefined : differences,
  }
}

/**
 * An order without a priority takes this node's option. If that is `normal`, the order names none, so that a receiver with the option
 * `low` still protects its services.
 */
export function resolvePriority({ defaultPriority }: OrderDefaults, given?: Priority): Priority | undefined {
  const own = defaultPriority()
  return given ?? (own === 'normal' ? undefined : own)
}
