/**
 * Gathers the reports against the relays of the trees, and finds the relay that is at fault.
 *
 * A parent sees a backlog for a child with a slow downlink. A child sees that one of its stripes is thin, or that its parent is silent. A
 * relay with a thin uplink sees its own overload. Each of these also happens by chance, or below the real cause, so it takes two signs.
 * docs/specs/02-swarm.md §6.
 */
import type { AnnounceMessage } from '../frames.ts'
import type { ForestNode, StripeForest } from '../planning/stripe-forest.ts'
import { KEEPING_UP, PERIODS, STARVED_SHARE, THIN_SHARE } from './measures.ts'
import type { Mark, TreeLag } from './tree-lag.ts'

/** The recent reports against a peer. */
interface Reports {
  /** The time of the last report. */
  readonly mark: Mark
  /** One entry for each report that the peer is silent since it was last heard, naming the child that sent it. */
  readonly silences: ForestNode[]
  /**
   * One entry for each report that the peer is slow, naming the child that sent it. If the peer has complained about the origin, the entry
   * is the peer itself.
   */
  readonly complaints: ForestNode[]
  /** The parents that have a backlog for it. */
  readonly backlogs: Set<ForestNode>
  isOverloaded: boolean
}

export class Suspects {
  /** A peer that was just reported as silent, and that the origin should ask for a sign of life. */
  toAsk: string | undefined
  readonly #forest: StripeForest
  readonly #lag: TreeLag
  readonly #reports: Map<ForestNode, Reports> = new Map()

  constructor(forest: StripeForest, lag: TreeLag) {
    this.#forest = forest
    this.#lag = lag
  }

  /** Notes the peers that an announcement names, and returns them. A peer is believed about itself, its parents and its children. */
  note(from: ForestNode, { slowPeers, lostPeers, lateStripes }: AnnounceMessage, now: number): ForestNode[] {
    return slowPeers.flatMap((id) => {
      // When a child complains about the origin, the complaint counts against the child. The origin serves the other stripe well, so this
      // child has a poor path to it and should not be its child.
      if (id === this.#forest.origin.id && from.parents.includes(this.#forest.origin)) this.complain(from, from, now)
      const named = this.#forest.nodes.get(id)
      if (named === undefined || named.isSlow) return []
      const stripe = lateStripes.find((late) => from.parents[late] === named)
      if (named === from) this.#add(named, now).isOverloaded = true
      else if (from.parents.includes(named) && lostPeers.includes(id)) {
        // A starved child hears everybody late.
        if (this.#lag.shareOf(from.id) >= STARVED_SHARE && this.#add(named, now).silences.push(from) === 1) this.toAsk = id
      } else if (stripe !== undefined) {
        if (!this.#isExcused(named, from, stripe, now)) this.complain(named, from, now)
      } else if (named.parents.includes(from)) this.#add(named, now).backlogs.add(from)
      return named
    })
  }

  /** A child says that this parent holds it up. */
  complain(parent: ForestNode, child: ForestNode, now: number): void {
    this.#add(parent, now).complaints.push(child)
  }

  /** The origin has heard from a peer, which refutes the reports of its silence. */
  heard(node: ForestNode): void {
    this.#reports.get(node)?.silences.splice(0)
  }

  forget(node: ForestNode): void {
    this.#reports.delete(node)
  }

  hasBacklog(node: ForestNode, now: number): boolean {
    return (this.#of(node, now)?.backlogs.size ?? 0) > 0
  }

  /** The relays that report overload, and the children of the origin that have left one child far behind, or starve all of them. */
  overloaded(now: number): ForestNode[] {
    const isFarAhead = (root: ForestNode): boolean => {
      const children = childrenOf(root)
      const isStarving = children.length > 0 && children.every(({ haveBytes }) => haveBytes < STARVED_SHARE * root.haveBytes)
      return isStarving || children.some((child) => this.#lag.isFarBehind(child, root))
    }
    const reporting = [...this.#reports.keys()].filter((node) => this.#of(node, now)?.isOverloaded === true)
    return [...reporting, ...childrenOf(this.#forest.origin).filter(isFarAhead)]
  }

  /**
   * Whether a peer has been reported as silent `times` by each of two children. They repeat their reports at each tick. One child alone may
   * only have lost packets, so it has to insist four times as long.
   */
  isSilent(node: ForestNode, times: number, now: number): boolean {
    const silences = this.#of(node, now)?.silences ?? []
    return silences.length * new Set(silences).size >= 4 * times
  }

  /** Whether a relay of a live content fails its children. Progress tells little there, because the source sets the pace. */
  failsLive(node: ForestNode, now: number): boolean {
    const { complaints = [], isOverloaded = false } = this.#of(node, now) ?? {}
    return isOverloaded || complaints.length >= 2
  }

  /** Whether the reports prove a peer's fault. While the swarm is not steady, only a starved peer stands out. */
  isProven(node: ForestNode, isSteady: boolean, now: number): boolean {
    const reports = this.#of(node, now)
    if (reports === undefined) return false
    const { complaints, backlogs, isOverloaded } = reports
    const getsLittle = ({ id }: ForestNode): boolean => this.#lag.shareOf(id) < (isSteady ? THIN_SHARE : STARVED_SHARE)
    if (this.isSlow(node, now)) return complaints.length + backlogs.size >= 2 && getsLittle(node)
    // A relay that catches up on a gap, or gets a burst from a strong origin, has a backlog although its children keep the pace.
    if (!isSteady || this.#lag.isCatchingUp(node.id)) return false
    if (complaints.filter((child) => child === node).length >= 2) return true
    // If only one of two children complains, its own path may be at fault.
    if (!isOverloaded) return complaints.length >= 2 && new Set(complaints).size >= Math.min(2, childrenOf(node).length)
    return complaints.length > 0 || childrenOf(node).some((child) => this.#lag.isFarBehind(child, node) || getsLittle(child))
  }

  /**
   * Whether a peer is limited by its downlink rather than its uplink. In that case its children overtake it, since they get their other
   * stripe elsewhere.
   */
  isSlow(node: ForestNode, now: number): boolean {
    const share = this.#lag.shareOf(node.id)
    if (node.isSlow || share < STARVED_SHARE) return true
    if (share >= KEEPING_UP || this.#of(node, now)?.isOverloaded === true) return false
    return this.hasBacklog(node, now) || childrenOf(node).every(({ haveBytes }) => haveBytes >= node.haveBytes)
  }

  /** A root that gets less than `share` of the leader's bytes. Nobody may report it, since its children may not even reach it. */
  slowRoot(share: number, now: number): ForestNode | undefined {
    return childrenOf(this.#forest.origin).find((root) => root.canPassOn && this.#lag.staysBelow(share, root, now))
  }

  /** The cause of a peer's lag: the first peer on the way up that is reported, or whose own parents keep the pace. */
  causeOfLag(behind: ForestNode, now: number): ForestNode {
    // The walk upwards switches between stripes, so it may lead in a circle. The set stops it at the first repeated peer.
    const way = new Set([behind])
    for (const node of way) {
      if (this.#of(node, now) !== undefined || node.isSlow) break
      const parents = node.parents.flatMap((one) => one ?? []).sort((a, b) => this.#lag.shareOf(a.id) - this.#lag.shareOf(b.id))
      way.add(parents.find((one) => this.#of(one, now) !== undefined) ?? parents.find(({ id }) => this.#lag.isLagging(id)) ?? node)
    }
    return [...way].at(-1)!
  }

  /** Whether a thin stripe has another cause than this parent: it crosses a site's shared link, or a relay further up is suspected. */
  #isExcused(parent: ForestNode, child: ForestNode, stripe: number, now: number): boolean {
    if (parent.zone !== child.zone && parent.zone.members.size > 1) return true
    for (let above = parent.parents[stripe]; above !== undefined; above = above.parents[stripe])
      if (
        (this.#of(above, now)?.complaints.length ?? 0) > 0 ||
        (this.hasBacklog(above, now) && this.#lag.shareOf(above.id) < STARVED_SHARE)
      )
        return true
    return false
  }

  #add(node: ForestNode, now: number): Reports {
    const earlier = this.#of(node, now) ?? { silences: [], complaints: [], backlogs: new Set<ForestNode>(), isOverloaded: false }
    const reports = { ...earlier, mark: this.#lag.mark(now) }
    // Only the last few complaints matter.
    earlier.complaints.splice(0, earlier.complaints.length - PERIODS)
    this.#reports.set(node, reports)
    return reports
  }

  #of(node: ForestNode, now: number): Reports | undefined {
    const reports = this.#reports.get(node)
    if (reports === undefined || this.#lag.isRecent(reports.mark, now)) return reports
    this.#reports.delete(node)
    return undefined
  }
}

/** The children that are expected to keep the pace. */
export function childrenOf({ children }: ForestNode): ForestNode[] {
  return children.flatMap((some) => [...some]).filter(({ isSlow }) => !isSlow)
}
