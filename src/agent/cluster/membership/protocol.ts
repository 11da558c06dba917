/**
 * The protocol number, which says what an agent can do for other agents (docs/specs/04-gossip.md §3).
 *
 * The number is part of a member's record, so it is known as soon as the member is. A caller chooses its calls and fields by it, and never
 * learns an ability by trying and failing. A new ability gets a row, with a higher number than any released agent announces.
 * A new flag of an order is such an ability. Its row has the name of its field in `Steps` or `Placing`.
 */

/** The number of 0.6.0, the oldest release that shares a cluster with this one. */
export const OLDEST_PROTOCOL = 8

/** The protocol number that brought each later ability. */
const FEATURES = {
  /** It reads an order's `typedSource`, and refuses a plan that meets a hazard, such as an empty source. */
  'plan-hazards': 9,
  /** It keeps the excluded paths of a directory that it is to replace. Older agents would remove them. */
  'replace-spares': 9,
  /** It keeps the files of a source with credentials private. */
  isPrivate: 9,
  /** It gives a directory the sticky bit of its source. Older agents refuse such a tree. */
  'sticky-directories': 9,
  /** As a seed, it answers `inventory.retire`, and believes no other word that a machine has retired. */
  retirements: 9,
  /** In a secured cluster it signs its replies to queries, so an unsigned reply in its name is forged. */
  'signed-replies': 9,
  /** It answers the query `_serf_polycast_admission`. Older agents take every member's events. */
  'event-admission': 9,
  /** It tags its unencrypted packets to loopback, so a packet from its address without a tag is forged. */
  'packet-tags': 9,
  /** In a secured cluster it signs its topics and streams, checks those of others, and keeps the proofs of its copies. */
  'signed-chains': 9,
  /** In a secured cluster it takes a file without a digest only from a seed, and as a seed it reads such a file for any member. */
  'files-of-seeds': 9,
} as const

/** An ability that older agents lack. */
export type Feature = keyof typeof FEATURES

/** The number that this agent announces. */
export const PROTOCOL: number = Math.max(...Object.values(FEATURES))

/** The lowest number that has all these abilities, and that this agent works with. */
export function protocolFor(features: readonly Feature[]): number {
  return Math.max(OLDEST_PROTOCOL, ...features.map((feature) => FEATURES[feature]))
}

/** Whether an agent of this protocol number has an ability. */
export function hasFeature(protocol: number, feature: Feature): boolean {
  return protocol >= FEATURES[feature]
}
