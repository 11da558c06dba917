/** Tells the way out of the hazards for which members have refused a delivery. Their receipts' lines have only the messages. */
import type { DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import { HAZARDS } from '../../core/lib/hazards/hazard-table.ts'
import { appendTo } from '../../core/lib/multimaps.ts'
import { printable } from '../terminal/formatting.ts'
import { namesText } from '../terminal/outcome-view.ts'

/**
 * A line for each kind of refusal. The advice for a shared path depends on its cause, which `polycast explain` does not know.
 * An advice may name a member's own paths, so the first member's stands for all.
 */
export function hazardAdvice({ members }: Pick<DeliveryInfo, 'members'>): string {
  const groups = new Map<string, { name: string; advice: string }[]>()
  for (const { name, receipt: { error } = {} } of members)
    if (error !== undefined && (Object.hasOwn(HAZARDS, error.code) || error.code === 'shared-path-missing'))
      appendTo(groups, `${error.code} ${String(error.params['variant'])}`, { name, advice: error.advice })
  return [...groups.values()].map((group) => `  ${namesText(group.map(({ name }) => name))}: ${printable(group[0]!.advice)}\n`).join('')
}
