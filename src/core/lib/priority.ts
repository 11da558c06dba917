/** How a transfer shares links with other transfers, and with traffic that is not Polycast's (docs/specs/24-sharing.md). */

/** From the lowest to the highest. */
export const PRIORITIES = ['low', 'normal', 'high'] as const
export type Priority = (typeof PRIORITIES)[number]

/** Why a transfer holds back: for traffic that is not Polycast's, or for a transfer of a higher priority. */
export interface Yielding {
  readonly to: 'traffic' | 'priority'
  /** The rate of that traffic. It is 0 where only a growing delay shows the traffic. */
  readonly bytesPerSec: number
}
