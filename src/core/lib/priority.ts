/** How a transfer shares links with other transfers, and with traffic that is not Polycast's (docs/specs/24-sharing.md). */

/** The priorities, from the lowest to the highest. */
export const PRIORITIES = ['low', 'normal', 'high'] as const
export type Priority = (typeof PRIORITIES)[number]

/** A transfer yields to traffic that is not Polycast's, or to a transfer of a higher priority. */
export const YIELD_CAUSES = ['traffic', 'priority'] as const

/** Why a transfer holds back. */
export interface Yielding {
  readonly to: (typeof YIELD_CAUSES)[number]
  /** The rate of that traffic. It is 0 where only a growing delay shows the traffic. */
  readonly bytesPerSec: number
}

/** The most work that may run at once before work of this priority is refused. `high` has a reserve of a quarter above the limit. */
export function limitFor(priority: Priority | undefined, limit: number): number {
  return priority === 'high' ? Math.ceil(1.25 * limit) : limit
}
