/** Tells a rollout which of the machines that it waits for were retired. Gossip cannot, because it may have forgotten them long ago. */
import { isAbsent } from '../../../../core/delivery/receipt.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'
import type { Inventory } from '../../../cluster/inventory/inventory.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'

export interface RetirementParts {
  readonly inventory: Pick<Inventory, 'isHere' | 'retired' | 'isDoubted' | 'lookUp'>
  readonly clock: Clock
}

/** How often the inventory is read: by a seed that holds it, and by any other node. */
const [HERE_MS, ELSEWHERE_MS] = [5000, 60_000]

/** Resolves when the order has ended here, or no longer counts absent members. */
export async function watchRetirements(
  { inventory, clock }: RetirementParts,
  order: OrderRecord,
  signal: AbortSignal,
  onRetired: (name: string) => void,
): Promise<void> {
  while (order.rollout !== undefined && order.standing !== 'through' && !signal.aborted) {
    // An inventory that cannot be read now is read again in the next round.
    if (Object.values(order.members).some((receipt) => receipt !== null && isAbsent(receipt)))
      for (const name of await inventory.retired().catch(() => [])) if (Object.hasOwn(order.members, name)) onRetired(name)
    await pause(clock, inventory.isHere ? HERE_MS : ELSEWHERE_MS, signal)
  }
}
