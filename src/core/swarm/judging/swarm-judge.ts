/**
 * Decides whether a swarm keeps its trees, makes a peer a leaf, or becomes a mesh. It reads the trees and never changes them.
 *
 * Trees cost the least, but one slow relay starves its subtree. So the judge first looks for that relay (`suspects.ts`), and makes it a
 * leaf. It answers `mesh` only if leaves cannot help: too many peers are slow, a site's link is the limit, or the trees leave capacity
 * unused. docs/specs/02-swarm.md §6.
 */
import { siteOf } from '../../lib/site.ts'
import type { AnnounceMessage } from '../frames.ts'
import { NEIGHBOURS } from '../planning/mesh-plan.ts'
import { FAR_MS } from '../planning/sites.ts'
import type { ForestNode, StripeForest } from '../planning/stripe-forest.ts'
import type { Fault, OriginLoad, Probe, TrackerLimits, TrackerOptions, Verdict } from '../planning/tracker-types.ts'
import { HeadStarts } from './head-starts.ts'
import { KEEPING_UP, STARVED_SHARE, THIN_SHARE } from './measures.ts'
import { childrenOf, Suspects } from './suspects.ts'
import { TreeLag, type Mark } from './tree-lag.ts'
import { TreeProbes } from './tree-probes.ts'

/** The facts that only the tracker has. */
export interface JudgeHost {
  /** Whether a multicast session reaches some peers. */
  hasMulticast(): boolean
  /** Whether a peer lags only because outbound sites take a part of the uplinks. */
  readonly isDueToSites: (node: ForestNode) => boolean
}

/** At most this share of the peers become leaves, although one leaf is always allowed. */
const MAX_LEAF_SHARE = 0.2
/** Leaves receive without sending. The trees' spare slots carry one copy for them, and each relay may add this share of a copy. */
const SPARE_SHARE = 0.06
/**
 * Only a trial shows whether a weak leaf can relay again, and a failed trial delays its subtree. So the leaf must first keep up for this
 * many periods.
 */
const WEAK_PERIODS = 64
/** With this many far subnets, the trees may enter one site several times, and all its peers are slow alike. Only a mesh finds that out. */
const MANY_FAR_SUBNETS = 3
/** From this round trip on, TCP's slow start lasts so long that a sound relay looks slow, ms. */
const LONG_PATH_MS = 20

export class SwarmJudge {
  readonly #options: TrackerOptions
  readonly #forest: StripeForest
  readonly #host: JudgeHost
  readonly #canMesh: boolean
  readonly #maxSlowShare: number
  readonly #lag: TreeLag
  readonly #probes: TreeProbes
  readonly #headStarts: HeadStarts
  readonly #suspects: Suspects
  readonly #leaves: Map<ForestNode, Fault> = new Map()
  /** How often each peer has been a leaf and has recovered. */
  readonly #recoveries: WeakMap<ForestNode, number> = new WeakMap()
  /** The slow leaves that have left. A full link breaks easily, and the peer is just as slow when it comes back. */
  readonly #slowBefore: Set<string> = new Set()
  readonly #farSubnets: Set<string> = new Set()
  /** The peers that are a long path away from the origin. */
  readonly #distant: Set<ForestNode> = new Set()
  /** True while the origin has runs that wait, and no configured limit can be the cause. */
  #isHeldUp = false
  /** When the origin last held the content back. */
  #yielded: Mark | undefined
  /** When it last did so on all its links. A burst would then pass faster than the content even on equal links. */
  #throttled: Mark | undefined

  constructor(options: TrackerOptions, limits: TrackerLimits, forest: StripeForest, host: JudgeHost) {
    this.#options = options
    this.#forest = forest
    this.#host = host
    this.#canMesh = options.canMesh === true && options.isLive !== true
    this.#maxSlowShare = limits.maxSlowShare
    this.#lag = new TreeLag(options.runBytes, limits.ratePeriodMs)
    this.#suspects = new Suspects(forest, this.#lag)
    this.#probes = new TreeProbes(forest)
    this.#headStarts = new HeadStarts(options.runBytes)
  }

  joined(node: ForestNode, address: string, zone: string): Verdict {
    const { id } = node
    const pathMs = this.#canMesh ? (this.#options.pathMs?.(id) ?? 0) : 0
    const site = siteOf(address, zone)
    this.#lag.longestPathMs = Math.max(this.#lag.longestPathMs, this.#options.pathMs?.(id) ?? Infinity)
    if (pathMs >= LONG_PATH_MS) this.#distant.add(node)
    if (zone === '' && pathMs >= FAR_MS && site !== siteOf(this.#options.originAddress, '')) this.#farSubnets.add(site)
    return this.#slowBefore.delete(id) ? this.#leaf(node, 'slow') : { type: 'keep' }
  }

  /** The peer is about to leave the trees. */
  forget(node: ForestNode): void {
    if (this.#leaves.get(node) === 'slow' && this.#slowBefore.size < this.#forest.nodes.size) this.#slowBefore.add(node.id)
    this.#suspects.forget(node)
    this.#leaves.delete(node)
    this.#distant.delete(node)
    this.#lag.forget(node.id)
    this.#headStarts.forget(node.id)
    this.#pardonBelow(node)
  }

  noteOrigin(load: OriginLoad, now: number): void {
    this.#isHeldUp = load.isHeldUp && (load.limitBytesPerSec ?? Infinity) === Infinity
    if (load.isYielding === true) this.#yielded = this.#lag.mark(now)
    if (load.isYielding === true && load.isYieldingOnlyToQueues !== true) this.#throttled = this.#yielded
    this.#lag.note(load, now)
    this.#probes.note(load, now)
  }

  /** Takes a peer's announcement. `lateParents` are the parents that it has just left, because their stripes came late. */
  announced(node: ForestNode, message: AnnounceMessage, lateParents: readonly ForestNode[], now: number): Verdict {
    const suspects = this.#suspects
    suspects.heard(node)
    // If a silent leaf announces again and had kept the pace before, it has only paused, and may relay again.
    if (this.#leaves.get(node) === 'silent' && this.#lag.shareOf(node.id) >= THIN_SHARE) return this.#relay(node)
    const isStarved = this.#canMesh && this.#lag.isStarved(now)
    const isSteady = !isStarved && !this.#lag.isUnsteady(now) && !this.#isRecent(this.#yielded, now)
    // A peer with a poor link finds fault with all its parents, so a leaf's reports do not count.
    const named = this.#leaves.has(node) ? [] : suspects.note(node, message, now)
    if (isSteady || !this.#canMesh) for (const parent of lateParents) suspects.complain(parent, node, now)
    const isBehind = this.#lag.isFallingBehind(node, suspects.hasBacklog(node, now), now) && !isStarved
    if (this.#leaves.has(node) && this.#hasRecovered(node)) return this.#relay(node)
    // A full uplink also slows a download. Such a peer passes for slow, until it reports its overload and keeps up as a leaf.
    const isWeak = this.#leaves.get(node) === 'slow' && message.slowPeers.includes(node.id) && this.#lag.hasKeptUp(node.id, 1)
    if (isWeak && this.#helpsAsLeaf(node, 'weak', now)) return this.#leaf(node, 'weak')
    const silent = named.find((one) => !isStarved && suspects.isSilent(one, this.#trialsOf(one), now))
    if (silent !== undefined) return this.#judgeSilent(silent, isSteady)
    if (!node.isSlow && this.#isCapacityUnused(node, now)) return { type: 'mesh' }
    const isProven = (one: ForestNode): boolean =>
      this.#options.isLive === true ? suspects.failsLive(one, now) : suspects.isProven(one, isSteady, now)
    const root = this.#mayEndTrees(now) && !this.#lag.isUnsteady(now) ? suspects.slowRoot(STARVED_SHARE, now) : undefined
    const culprit = root ?? [...named, ...lateParents, node].find(isProven) ?? (isBehind ? suspects.causeOfLag(node, now) : undefined)
    return culprit === undefined ? { type: 'keep' } : this.#judgeCulprit(culprit, isSteady || isBehind, now)
  }

  nextProbe(now: number): Probe | undefined {
    const to = this.#suspects.toAsk
    this.#suspects.toAsk = undefined
    if (to !== undefined && this.#options.canMesh === true) return { to, bytes: 0 }
    return this.#mayProbe(now) ? this.#probes.next(now) : undefined
  }

  probed(id: string, canTakeMore: boolean, now: number): Verdict {
    const node = this.#forest.nodes.get(id)
    if (node !== undefined) this.#suspects.heard(node)
    if (!this.#probes.answered(id, canTakeMore, now) || !this.#mayProbe(now)) return { type: 'keep' }
    // A single slow root also leaves room on the origin's link.
    const root = this.#suspects.slowRoot(THIN_SHARE, now)
    return root === undefined ? { type: 'mesh' } : this.#judgeCulprit(root, true, now)
  }

  /**
   * Makes a silent relay a leaf. If a small swarm already has a leaf, it becomes a mesh instead: each frozen relay delays its subtree, and
   * trees have no spare capacity to catch up. A small mesh has that capacity, and costs little.
   */
  #judgeSilent(node: ForestNode, isSteady: boolean): Verdict {
    const { size } = this.#forest.nodes
    if (this.#canMesh && isSteady && size <= NEIGHBOURS && this.#leaves.size > 0) return { type: 'mesh' }
    return this.#leaf(node, 'silent')
  }

  /**
   * Decides what to do about a peer that holds others up. The change to a mesh is permanent, so it is made only if the evidence `isSure`.
   * Making a leaf needs less evidence, because a leaf gets another try.
   */
  #judgeCulprit(node: ForestNode, isSure: boolean, now: number): Verdict {
    if (this.#host.isDueToSites(node) || this.#lag.lagByChance([node, ...childrenOf(node)], now)) return { type: 'keep' }
    const fault = this.#suspects.isSlow(node, now) ? 'slow' : 'weak'
    if (this.#canMesh && !this.#helpsAsLeaf(node, fault, now)) return { type: isSure ? 'mesh' : 'keep' }
    if (!node.isSlow) return this.#leaf(node, this.#canMesh ? fault : 'weak')
    // The peer is a leaf already, but its fault may have been recorded as `silent`.
    this.#leaves.set(node, fault)
    return { type: 'keep' }
  }

  /** Whether the others would keep their pace with this peer as one more leaf. */
  #helpsAsLeaf(node: ForestNode, fault: Fault, now: number): boolean {
    const { size } = this.#forest.nodes
    const isGateway = [...node.parents, ...childrenOf(node)].some((one) => one?.zone !== node.zone)
    if ((isGateway && this.#hasLongPaths) || (fault === 'weak' ? this.#leaves.get(node) === 'weak' : this.#isSiteSlow(node))) return false
    // A slow leaf that keeps up was only short of CPU for a moment, and will soon relay again.
    const isLasting = (one: ForestNode, its: Fault): boolean => its === 'weak' || (its === 'slow' && this.#lag.shareOf(one.id) < KEEPING_UP)
    const leaves = new Map([...this.#leaves].filter(([one, its]) => isLasting(one, its) && !one.isComplete)).set(node, fault)
    // Where many uplinks are thin, trying them one by one would only delay the mesh.
    if (fault === 'weak') for (const one of this.#suspects.overloaded(now)) leaves.set(one, 'weak')
    let copies = 0
    for (const [one, its] of leaves) copies += its === 'weak' ? 1 : Math.min(1, this.#lag.shareOf(one.id))
    return leaves.size <= Math.max(1, Math.min(MAX_LEAF_SHARE, this.#maxSlowShare) * size) && copies <= 1 + SPARE_SHARE * size
  }

  /** Whether the whole site of a slow relay is slow, so that the site's link is the limit. */
  #isSiteSlow(node: ForestNode): boolean {
    const { members } = node.zone
    if (node.isSlow || members.size === 1 || members.size === this.#forest.nodes.size) return false
    return ![...members].some((one) => this.#lag.isFarBehind(node, one) || this.#lag.shareOf(one.id) >= KEEPING_UP)
  }

  #leaf(node: ForestNode, fault: Fault): Verdict {
    // If half of all peers seem to be at fault, the real cause is the network, and more leaves would not help.
    if (!this.#leaves.has(node) && this.#leaves.size + 1 > Math.max(1, this.#maxSlowShare * this.#forest.nodes.size))
      return { type: 'keep' }
    this.#leaves.set(node, fault)
    this.#suspects.forget(node)
    this.#lag.pardon(node.id)
    this.#pardonBelow(node)
    this.#probes.restart()
    return { type: 'leaf', node, fault }
  }

  /** The peers below a relay that is taken out have lagged through no fault of their own. */
  #pardonBelow(relay: ForestNode): void {
    for (const [stripe, children] of relay.children.entries()) {
      const below = [...children]
      for (const node of below) {
        this.#lag.pardon(node.id)
        below.push(...node.children[stripe]!)
      }
    }
  }

  /** A slow leaf that keeps up may have a thin uplink. The trees have room for one such leaf, so it waits for its trial like a weak one. */
  #hasRecovered(leaf: ForestNode): boolean {
    const isNeeded = leaf.isSlow && [...this.#leaves.keys()].some((one) => one !== leaf && one.isSlow && this.#lag.hasKeptUp(one.id, 1))
    return this.#lag.hasKeptUp(leaf.id, (isNeeded || this.#leaves.get(leaf) === 'silent' ? 2 : WEAK_PERIODS) * this.#trialsOf(leaf))
  }

  #relay(node: ForestNode): Verdict {
    this.#leaves.delete(node)
    this.#recoveries.set(node, (this.#recoveries.get(node) ?? 0) + 1)
    return { type: 'relay', node }
  }

  /** A factor for the evidence that changes a peer's role. It doubles with each recovery, so that no peer keeps changing the trees. */
  #trialsOf(node: ForestNode): number {
    return 2 ** (this.#recoveries.get(node) ?? 0)
  }

  /** Whether a mesh would use sources or links that the trees do not, although no peer is at fault. */
  #isCapacityUnused(node: ForestNode, now: number): boolean {
    const isBehind = this.#headStarts.isBehind(node, this.#lag.sentBytes, this.#lag.periodMs, now)
    if (!this.#mayEndTrees(now) || this.#isRecent(this.#yielded, now)) return false
    if (isBehind && !this.#host.isDueToSites(node)) return true
    return this.#farSubnets.size >= MANY_FAR_SUBNETS && (this.#probes.isHeldUp || (this.#hasLongPaths && this.#isHeldUp))
  }

  get #hasLongPaths(): boolean {
    return this.#distant.size > MAX_LEAF_SHARE * this.#forest.nodes.size
  }

  #mayProbe(now: number): boolean {
    return this.#mayEndTrees(now) && !this.#lag.isUnsteady(now) && !this.#isRecent(this.#throttled, now)
  }

  #mayEndTrees(now: number): boolean {
    return this.#canMesh && !this.#host.hasMulticast() && !this.#lag.isStarved(now)
  }

  #isRecent(mark: Mark | undefined, now: number): boolean {
    return mark !== undefined && this.#lag.isRecent(mark, now)
  }
}
