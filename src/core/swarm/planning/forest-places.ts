/**
 * Finds the best place for a node in a `StripeForest`, and the nodes that could make room for it. It never changes the trees.
 *
 * Candidates are compared by a score, and the lowest wins. The score is the depth, plus large constants for faults that matter more than
 * any depth.
 */
import { crossingChildren, freeSlots, isHost, outgoingOf, UNATTACHED, type ForestNode, type ForestZone } from './forest-node.ts'

/** Limit for a node's children in other zones, per stripe. It is exceeded only if there is no choice. */
export const MAX_CROSSING_CHILDREN = 2
/** A search for a swap tries this many nodes with free slots. */
const MAX_SWAP_TRIES = 4
/** How much deeper a place may be before a lent slot is preferred. */
const LENDING_DEPTH = 3
const FAR = 1e4
const BEHIND = 1e6

export interface ForestPlacesOptions {
  readonly origin: ForestNode
  /** All zones by name, with the origin's; kept by the forest. */
  readonly zones: ReadonlyMap<string, ForestZone>
  readonly stripes: number
  /** A peer that is this many bytes behind another is not put above it. */
  readonly slackBytes: number
}

export class ForestPlaces {
  readonly #origin: ForestNode
  readonly #zones: ReadonlyMap<string, ForestZone>
  readonly #stripes: number
  readonly #slackBytes: number

  constructor({ origin, zones, stripes, slackBytes }: ForestPlacesOptions) {
    this.#origin = origin
    this.#zones = zones
    this.#stripes = stripes
    this.#slackBytes = slackBytes
  }

  /** The stripe with the fewest slots for the children that it has in the zone, and for those outside. */
  neediestStripe(zone: ForestZone): number {
    const isPassingOn = zone !== this.#origin.zone && this.#zones.size > 2
    const need = (stripe: number): number => {
      const outside = isPassingOn && zone.innerStripe === stripe ? this.#stripes : 0
      return zone.members.size + outside - this.#stripes * zone.inner[stripe]!
    }
    let best = 0
    for (let stripe = 1; stripe < this.#stripes; stripe++) if (need(stripe) > need(best)) best = stripe
    return best
  }

  /** Whether `parent` has so much less of the content than `node` that it should not be above it. */
  isBehind(parent: ForestNode, node: ForestNode): boolean {
    return !parent.isComplete && parent.haveBytes + this.#slackBytes < node.haveBytes
  }

  /** The penalties of a candidate parent that apply to all kinds of edges. */
  #faults(candidate: ForestNode, node: ForestNode, stripe: number): number {
    return (candidate.lateStripes.includes(stripe) ? FAR : 0) + (this.isBehind(candidate, node) ? BEHIND : 0)
  }

  /** The best parent with a free slot in the node's zone. If there is none and the zone has no gateway yet, the best one outside. */
  bestParent(node: ForestNode, stripe: number, avoid: ForestNode | undefined): ForestNode | undefined {
    const inside = this.bestInside(node, stripe, avoid)
    if (inside !== undefined) return inside
    return node.zone.gateways[stripe]!.size === 0 ? this.#bestAcross(node, stripe, avoid) : undefined
  }

  /** The best parent among the members of the node's own zone, not `avoid`. */
  bestInside(node: ForestNode, stripe: number, avoid: ForestNode | undefined): ForestNode | undefined {
    const { zone } = node
    let best: ForestNode | undefined
    let bestScore = Infinity
    for (const candidate of zone.members) {
      if (!candidate.canPassOn || candidate === avoid || candidate === node) continue
      const depth = candidate.depths[stripe]!
      if (depth >= UNATTACHED) continue
      if (!node.isSlow && freeSlots(candidate, stripe) <= 0) continue
      // A slow node takes a little from its siblings. So it goes where a slot is free, or else deep down, where they have no subtrees.
      let score = node.isSlow ? FAR * (candidate.usedBySlow - freeSlots(candidate, stripe)) - Math.min(...candidate.depths) : depth
      // A slow node should have different parents. With both stripes on one connection, it could never show that it has recovered.
      if (node.isSlow && node.parents.includes(candidate)) score += BEHIND
      if (!isHost(candidate, stripe) && !node.isSlow) score += this.#canLend(candidate) ? LENDING_DEPTH : 4 * LENDING_DEPTH
      score += this.#faults(candidate, node, stripe)
      if (score >= bestScore) continue
      best = candidate
      bestScore = score
    }
    return best
  }

  /** Whether the node's own stripe has slots to spare in its zone. */
  #canLend(node: ForestNode): boolean {
    return node.isComplete || this.#stripes * node.zone.inner[node.innerStripe]! >= node.zone.members.size
  }

  /** The parent for a zone's gateway: the origin, or a node high up in a zone that has passed on little. */
  #bestAcross(node: ForestNode, stripe: number, avoid: ForestNode | undefined): ForestNode | undefined {
    if (avoid !== this.#origin && freeSlots(this.#origin, stripe) > 0 && node.canPassOn) return this.#origin
    let best: ForestNode | undefined
    let bestScore = Infinity
    for (const zone of this.#zones.values()) {
      if (zone === node.zone) continue
      const zoneScore = this.#zoneScore(zone, stripe)
      if (zoneScore >= bestScore) continue
      for (const candidate of zone.members) {
        if (!candidate.canPassOn || candidate === avoid || candidate.depths[stripe]! >= UNATTACHED) continue
        let score = zoneScore + candidate.depths[stripe]! + this.#faults(candidate, node, stripe)
        if (!isHost(candidate, stripe)) score += LENDING_DEPTH
        if (freeSlots(candidate, stripe) <= 0) score += isHost(candidate, stripe) && movableChild(candidate) !== undefined ? 1 : FAR
        if (zone.members.size > 1) score += 10 * Math.max(0, crossingChildren(candidate, stripe) - MAX_CROSSING_CHILDREN + 1)
        if (score >= bestScore) continue
        best = candidate
        bestScore = score
      }
    }
    return best
  }

  /** How unfit a zone is to pass a stripe on to one more zone. */
  #zoneScore(zone: ForestZone, stripe: number): number {
    const spare = this.#stripes - outgoingOf(zone)
    if (zone === this.#origin.zone) return zone.outgoing[stripe]! === 0 ? 0 : 100 * zone.outgoing[stripe]!
    return (zone.innerStripe === stripe ? 0 : 20) + (spare > 0 ? 0 : 100 * (1 - spare))
  }

  /**
   * The parent to use when no slot is free. In order of preference: the least loaded node of the zone, a node of another zone, the origin.
   */
  leastLoaded(node: ForestNode, stripe: number): ForestNode {
    let best: ForestNode | undefined
    let bestScore = Infinity
    for (const candidate of node.zone.members) {
      if (candidate === node || candidate.depths[stripe]! >= UNATTACHED) continue
      const depth = candidate.depths[stripe]!
      const load = candidate.used + candidate.usedBySlow
      // If only weak nodes are left, arrange them as a tree.
      const score = !candidate.canPassOn ? BEHIND + FAR * Math.max(0, load - this.#stripes + 1) + depth : FAR * load - depth
      if (score >= bestScore) continue
      best = candidate
      bestScore = score
    }
    return best ?? this.#bestAcross(node, stripe, undefined) ?? this.#origin
  }

  /**
   * The node that `node` should displace, if any. That is a weak gateway. Or, in a stripe where `node` is an inner node, it is the highest
   * leaf, provided that this place is higher than the one below `parent`.
   */
  placeToTake(node: ForestNode, stripe: number, parent: ForestNode | undefined): ForestNode | undefined {
    if (!node.canPassOn) return undefined
    const gateways = node.zone.gateways[stripe]!
    for (const gateway of gateways) if (!gateway.canPassOn) return gateway
    const depth = parent === undefined ? UNATTACHED : parent.depths[stripe]! + 1
    if (gateways.size === 0 && parent?.zone !== node.zone) return this.#zoneToDisplace(node, stripe, depth)
    if (!isHost(node, stripe)) return undefined
    let best: ForestNode | undefined
    for (const candidate of node.zone.members) {
      const candidateDepth = candidate.depths[stripe]!
      if (candidate === node || candidateDepth >= depth || candidate.parents[stripe] === undefined) continue
      if (isHost(candidate, stripe) || candidate.isComplete || this.isBehind(node, candidate)) continue
      const difference = best === undefined ? -1 : candidateDepth - best.depths[stripe]!
      if (difference < 0 || (difference === 0 && candidate.children[stripe]!.size > best!.children[stripe]!.size)) best = candidate
    }
    return best
  }

  /**
   * Finds a way to take a child from a node when no free slot suits any of its children. The child moves to a host, and one of the host's
   * children moves to the free slot. Returns the swap that keeps the trees lowest.
   */
  findSwap(node: ForestNode): Swap | undefined {
    const { members } = node.zone
    const children = childrenOf(node).filter(({ child }) => child.zone === node.zone)
    let best: Swap | undefined
    let bestScore = Infinity
    let tries = 0
    for (const free of members) {
      if (!free.canPassOn || freeSlots(free, 0) <= 0 || tries++ >= MAX_SWAP_TRIES) continue
      for (const host of members) {
        if (host === node || host === free || !host.canPassOn) continue
        for (const { child: other, stripe: otherStripe } of childrenOf(host)) {
          if (other.zone !== node.zone || isBelow(free, other, otherStripe)) continue
          for (const { child, stripe } of children) {
            if (other === child && otherStripe === stripe) continue
            const score = heightOf(free, other, otherStripe) + heightOf(host, child, stripe)
            if (score >= bestScore || isBelow(host, child, stripe)) continue
            best = { child, stripe, host, other, otherStripe, free }
            bestScore = score
          }
        }
      }
    }
    return best
  }

  /** The highest leaf of the node's zone that `node` may stand above. Children of `avoid` are skipped. */
  highestLeaf(node: ForestNode, stripe: number, avoid: ForestNode): ForestNode | undefined {
    let best: ForestNode | undefined
    for (const candidate of node.zone.members) {
      const parent = candidate.parents[stripe]
      if (parent === undefined || parent === avoid || parent.zone !== node.zone) continue
      if (candidate === node || candidate.isSlow || candidate.children[stripe]!.size > 0 || this.isBehind(node, candidate)) continue
      const depth = candidate.depths[stripe]!
      if (depth < (best === undefined ? UNATTACHED : best.depths[stripe]!)) best = candidate
    }
    return best
  }

  /** For the first node of a zone that relays this stripe to other zones: the gateway of another zone whose place it should take. */
  #zoneToDisplace(node: ForestNode, stripe: number, depth: number): ForestNode | undefined {
    const isRoot = (zone: ForestZone): boolean => zone === this.#origin.zone
    if (!isRoot(node.zone) && node.zone.innerStripe !== stripe) return undefined
    let best: ForestNode | undefined
    for (const zone of this.#zones.values()) {
      if (zone === node.zone || isRoot(zone) || (zone.innerStripe === stripe && !isRoot(node.zone))) continue
      for (const gateway of zone.gateways[stripe]!) {
        if (gateway.depths[stripe]! >= depth) continue
        if (best === undefined || gateway.depths[stripe]! < best.depths[stripe]!) best = gateway
      }
    }
    return best
  }
}

/** `child` goes to `host`, whose child `other` goes to `free`, which has a slot left. */
export interface Swap {
  readonly child: ForestNode
  readonly stripe: number
  readonly host: ForestNode
  readonly other: ForestNode
  readonly otherStripe: number
  readonly free: ForestNode
}

/** The children that take a slot. */
function childrenOf(node: ForestNode): { child: ForestNode; stripe: number }[] {
  return node.children.flatMap((children, stripe) => [...children].filter((child) => !child.isSlow).map((child) => ({ child, stripe })))
}

/** The cost of an edge: the height that it gives the tree, plus a penalty if it needs a lent slot. */
function heightOf(parent: ForestNode, child: ForestNode, stripe: number): number {
  return parent.depths[stripe]! + child.children[stripe]!.size + (isHost(parent, stripe) ? 0 : LENDING_DEPTH)
}

/** A child in the node's own zone that is a leaf. A child in a lent slot is preferred. */
export function movableChild(node: ForestNode): { child: ForestNode; stripe: number } | undefined {
  let found: { child: ForestNode; stripe: number } | undefined
  node.children.forEach((children, stripe) => {
    for (const child of children) {
      if (child.zone !== node.zone || child.isSlow || child.children[stripe]!.size > 0) continue
      if (found === undefined || stripe !== node.innerStripe) found = { child, stripe }
    }
  })
  return found
}

/** Whether `node` is `ancestor` or one of its descendants. */
export function isBelow(node: ForestNode, ancestor: ForestNode, stripe: number): boolean {
  for (let at: ForestNode | undefined = node; at !== undefined; at = at.parents[stripe]) if (at === ancestor) return true
  return false
}
