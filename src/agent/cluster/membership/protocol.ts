/**
 * The protocol number, which says what an agent can do for other agents (docs/specs/04-gossip.md §3).
 *
 * The number is part of a member's record, so it is known as soon as the member is. A caller chooses its calls and fields by it, and never
 * learns an ability by trying and failing. A new ability gets a row, with a higher number than any released agent announces.
 * A new flag of an order is such an ability. Its row has the name of its field in `Steps` or `Placing`.
 */

/** The protocol number that brought each ability. Agents before 0.3.0 announce none, which counts as 0. */
const FEATURES = {
  /** The agent announces its protocol number, and reads `needs` in the offers and copies of orders. */
  'protocol-number': 1,
  /** It answers `orders.time`, and compares orders by their ranks. */
  'order-ranks': 1,
  /** It answers `delivery.lock` and `delivery.unlock`. */
  'id-locks': 1,
  /** It answers `delivery.wait`. */
  'delivery-waits': 1,
  /** It answers `orders.policy`. */
  'order-policy': 2,
  /** It lists outbound members, and answers forwarded calls. */
  'outbound-members': 2,
  /** It heeds the priority of an order, and answers `content.yielding`. Older agents take such an order as any other. */
  priorities: 3,
  /** It applies differences to layers that are plain tars. */
  'tar-differences': 4,
  /** It takes a delivery of images, and loads them into its engine. */
  images: 4,
  load: 4,
  /** It answers `cache.tell`, `cache.last` and `cache.body`. */
  'last-answers': 4,
  /** If its option `cache-via-seeds` is set, it asks the cache's upstreams on behalf of other members. */
  'cache-via-seeds': 4,
  /** It keeps limited members to their rights. */
  'limited-members': 5,
  /** It answers `content.difference`. */
  'file-differences': 6,
  /** It waits for the window of an order, and upgrades itself. */
  window: 7,
  program: 7,
  /** As a coordinator, it lets a rollout go on without absent members. */
  'skip-absent': 7,
  /** As a seed, it keeps the inventory, and answers `inventory.report`. */
  inventory: 7,
  /** It answers `site.share`. */
  'site-rate': 7,
  /** It runs the hooks `once` and `check`, and sends and answers `delivery.output`. */
  once: 7,
  check: 7,
  showsOutput: 7,
  /** It reads an order's `sources`, and leaves their destination as it is. Older agents take them for their directory. */
  'several-sources': 8,
  /** It corrects the receipt of an upgrade whose program it has given up. */
  'upgrade-audit': 8,
  /** It answers `content.rates`. */
  'connection-rates': 8,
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
  /** In a secured cluster it signs its topics and streams, checks those of others, and keeps the proofs of its copies. */
  'signed-chains': 9,
} as const

/** An ability that older agents lack. */
export type Feature = keyof typeof FEATURES

/** The number that this agent announces. */
export const PROTOCOL: number = Math.max(...Object.values(FEATURES))

/** The lowest number that has all these abilities. */
export function protocolFor(features: readonly Feature[]): number {
  return Math.max(0, ...features.map((feature) => FEATURES[feature]))
}

/** Whether an agent of this protocol number has an ability. */
export function hasFeature(protocol: number, feature: Feature): boolean {
  return protocol >= FEATURES[feature]
}
