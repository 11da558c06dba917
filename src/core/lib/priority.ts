/** How a transfer shares links with other transfers, and with traffic that is not Polycast's (docs/specs/24-sharing.md). */

/** From the lowest to the highest. */
export const PRIORITIES = ['low', 'normal', 'high'] as const
export type Priority = (typeof PRIORITIES)[number]
