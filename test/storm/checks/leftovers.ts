/** Checks that an idle agent holds nothing of the storm any more. */
import type { Inventory } from '../history.ts'
import type { Violation } from './violation.ts'

/** An agent keeps some connections to its peers and clients open. */
const SPARE_DESCRIPTORS = 16
const SPARE_THREADS = 1
const NAMED_AT_MOST = 8

export function checkLeftovers(inventory: Inventory): Violation[] {
  const { member, before, after } = inventory
  const grown = (what: keyof typeof before, spare: number): string[] =>
    after[what] > before[what] + spare ? [`${after[what]} ${what} after ${before[what]}`] : []
  const found: [Violation['check'], readonly string[]][] = [
    ['files', inventory.temporaryFiles],
    ['store', inventory.store],
    ['descriptors', [...grown('descriptors', SPARE_DESCRIPTORS), ...inventory.openFiles]],
    ['threads', grown('threads', SPARE_THREADS)],
  ]
  return found
    .filter(([, left]) => left.length > 0)
    .map(([check, left]) => ({ check, subject: member, what: `left over: ${left.slice(0, NAMED_AT_MOST).join(', ')}` }))
}
