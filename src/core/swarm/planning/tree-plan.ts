/**
 * Plans trees: a parent for each stripe (`stripe-forest.ts`), and a few extra neighbours for the runs that the trees do not bring.
 *
 * A peer that loses its parent, or to which a stripe comes late, gets another one.
 * docs/specs/02-swarm.md §6.
 */
import { siteOf } from '../../lib/site.ts'
import type { AnnounceMessage, PeerAddress, PlanMessage } from '../frames.ts'
import { StripeForest, type ForestNode } from './stripe-forest.ts'
import type { TrackedPeer, TrackerLimits, TrackerOptions, TrackerOutput } from './tracker-types.ts'

/** Limit for the peers that are moved down in one stripe at a time, to make way for a peer that multicast reaches. */
const MAX_UNCOVERED_MOVES = 8
/** A new child of the origin is told of up to this many of the origin's most recent children. */
const MAX_ROOTS = 6

interface Member {
  readonly node: ForestNode
  readonly address: string
  /** The member's neighbours other than its parents and children. */
  readonly extra: Set<string>
  /** For each stripe, when the member last got a new parent because it had complained, ms. */
  readonly movedAt: number[]
}

export class TreePlan {
  readonly forest: StripeForest
  readonly #options: TrackerOptions
  readonly #limits: TrackerLimits
  readonly #members: Map<string, Member> = new Map()
  /** The members that may be named as extra neighbours, in the order of joining. */
  #named: ForestNode[] = []
  /** The peers that were last planned as children of the origin, the most recent at the end. */
  #roots: string[] = []
  /** The peers that were made leaves because multicast does not reach them. */
  readonly #uncovered: Set<ForestNode> = new Set()

  constructor(options: TrackerOptions, limits: TrackerLimits) {
    this.#options = options
    this.#limits = limits
    const { originId, runBytes } = options
    const originZone = this.#zoneOf(options.originAddress, options.originZone)
    this.forest = new StripeForest({ originId, originZone, stripes: limits.stripes, slackBytes: 64 * runBytes })
  }

  add({ id, address, zone, haveBytes, isComplete }: TrackedPeer): void {
    const node = this.forest.add(id, this.#zoneOf(address, zone), haveBytes, isComplete)
    const movedAt = new Array<number>(this.#limits.stripes).fill(-Infinity)
    const member: Member = { node, address, extra: new Set(), movedAt }
    this.#members.set(id, member)
    this.#giveNeighbours(member)
    this.#named.push(node)
  }

  remove(id: string): void {
    this.#uncovered.delete(this.#members.get(id)!.node)
    this.#members.delete(id)
    this.forest.remove(id)
    this.#unname(id)
  }

  /** The peer becomes a leaf for good, and no plan names it any more. */
  exclude(id: string): void {
    const { node } = this.#members.get(id)!
    this.#unname(id)
    this.#uncovered.delete(node)
    this.makeLeaf(node)
  }

  /** Makes a peer a leaf, unless half of all peers are leaves already. Then the network is slow and no peer is at fault. */
  makeLeaf(node: ForestNode): void {
    const leaves = [...this.forest.nodes.values()].filter(({ canPassOn }) => !canPassOn).length
    if (leaves + 1 <= Math.max(1, this.#limits.maxSlowShare * this.forest.nodes.size)) this.forest.markWeak(node)
  }

  /** Takes a peer's announcement, and returns the parents that it leaves because their stripes come late. */
  reported(id: string, { haveBytes, isComplete, lateStripes, lostPeers, slowPeers }: AnnounceMessage, now: number): ForestNode[] {
    const member = this.#members.get(id)!
    const { node } = member
    node.haveBytes = haveBytes
    node.lateStripes = lateStripes
    if (isComplete) this.forest.markComplete(node)
    // A parent that is named as slow stays until the judge has decided, which takes a second report.
    const isJudged = (parent: string = ''): boolean => slowPeers.includes(parent)
    for (const lost of lostPeers.filter((one) => !isJudged(one))) {
      if (member.extra.delete(lost)) this.#giveNeighbours(member)
      for (const [stripe, parent] of node.parents.entries()) if (parent?.id === lost) this.forest.reparent(node, stripe)
    }
    return node.isSlow ? [] : lateStripes.flatMap((stripe) => (isJudged(node.parents[stripe]?.id) ? [] : this.#late(member, stripe, now)))
  }

  /**
   * A child of the origin that multicast does not reach would make the origin send its stripe a second time. So it becomes a leaf, and a
   * peer that multicast reaches takes its place. When multicast ends, these leaves are restored.
   */
  cover(covered: ReadonlySet<string>): void {
    if (covered.size === 0) {
      for (const node of this.#uncovered) this.forest.restore(node)
      return this.#uncovered.clear()
    }
    if (![...covered].some((id) => this.forest.nodes.get(id)?.canPassOn === true)) return
    for (const roots of this.forest.origin.children) {
      for (let moves = 0; moves < MAX_UNCOVERED_MOVES; moves++) {
        const root = [...roots].find(({ id, canPassOn }) => canPassOn && !covered.has(id))
        if (root === undefined) break
        this.forest.markWeak(root)
        this.#uncovered.add(root)
      }
    }
  }

  /** The plans that have changed since the last call. */
  takePlans(): TrackerOutput[] {
    return this.forest
      .takeChanged()
      .map((node) => ({ type: 'plan', to: node.id, message: this.#planOf(node), ...(!node.canPassOn && { rank: 1 }) }))
  }

  #planOf(node: ForestNode): PlanMessage {
    const { originId, originAddress, runChunks, strideRuns = 1 } = this.#options
    const peers: PeerAddress[] = [{ id: originId, address: originAddress, isOrigin: true }]
    const index = (id: string): number => {
      const found = peers.findIndex((other) => other.id === id)
      if (found >= 0) return found
      const address = this.#members.get(id)?.address
      return address === undefined ? -1 : peers.push({ id, address, isOrigin: false }) - 1
    }
    const parents = node.parents.map((parent) => (parent === undefined ? -1 : index(parent.id)))
    const member = this.#members.get(node.id)!
    // The first peers had few others to choose from, and later ones do not dial them while those are quiet.
    if (strideRuns > 1 && node.haveBytes > 0 && member.extra.size < this.#limits.extraNeighbours) this.#giveNeighbours(member)
    for (const id of member.extra) index(id)
    if (node.parents.includes(this.forest.origin)) {
      // The origin withholds the chunks that it gave to earlier children, so the plan names those children. They may be in another zone,
      // and would not be neighbours otherwise.
      const earlier = this.#roots.filter((id) => id !== node.id).slice(-MAX_ROOTS)
      for (const id of earlier) index(id)
      this.#roots = [...earlier, node.id]
    }
    return { type: 'plan', runChunks, stripes: this.#limits.stripes, parents, peers, strideRuns: strideRuns > 1 ? strideRuns : undefined }
  }

  /**
   * The zone in which the trees place a peer. That is normally its site, so that the trees cross each site's link once. A live content uses
   * only tagged zones, because sites make the trees deeper.
   */
  #zoneOf(address: string, zone: string): string {
    return this.#options.isLive === true ? zone : siteOf(address, zone)
  }

  /** Gives a peer a new parent for a late stripe, if the present parent is to blame. Returns that parent in this case. */
  #late({ node, movedAt }: Member, stripe: number, now: number): ForestNode[] {
    const parent = node.parents[stripe]
    const { reparentPauseMs } = this.#limits
    // If the stripe is late at the parent too, the cause is further up.
    if (parent === undefined || parent.isOrigin || parent.lateStripes.includes(stripe) || now - movedAt[stripe]! < reparentPauseMs)
      return []
    movedAt[stripe] = now
    this.forest.reparent(node, stripe)
    return [parent]
  }

  #unname(id: string): void {
    this.#named = this.#named.filter((node) => node.id !== id)
    this.#roots = this.#roots.filter((root) => root !== id)
    for (const member of this.#members.values()) if (member.extra.delete(id)) this.#giveNeighbours(member)
  }

  /** Picks random extra neighbours from the same zone, or from all peers if the zone has no others. */
  #giveNeighbours({ node, extra }: Member): void {
    const same = this.#named.filter((other) => other !== node && other.zone === node.zone)
    const from = same.length > 0 ? same : this.#named
    for (let tries = 0; extra.size < Math.min(this.#limits.extraNeighbours, from.length) && tries < 32; tries++) {
      const other = this.#options.random.pick(from)
      if (other !== node) extra.add(other.id)
    }
  }
}
