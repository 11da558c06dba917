/**
 * Decides whether a swarm keeps its trees, makes a peer a leaf, or becomes a mesh. It reads the trees and never changes them.
 *
 * Trees cost the least, but one slow relay starves its subtree. So the judge first looks for that relay, and makes it a leaf. It answers
 * `mesh` only if leaves cannot help: too many peers are slow, a site's link is the limit, or the trees leave capacity unused.
 * docs/specs/02-swarm.md §6.
 */
import type { AnnounceMessage } from '../frames.ts'
import { FAR_MS, siteOf } from '../planning/sites.ts'
import type { ForestNode, StripeForest } from '../planning/stripe-forest.ts'
import type { OriginLoad, Probe, TrackerLimits, TrackerOptions } from '../planning/tracker-types.ts'
import { HeadStarts } from './head-starts.ts'
import { KEEPING_UP, STARVED_SHARE, THIN_SHARE } from './measures.ts'
import { TreeLag, type Mark } from './tree-lag.ts'
import { TreeProbes } from './tree-probes.ts'

/** A `silent` peer does not answer, a `slow` one receives too little, and a `weak` one receives enough but sends too little. */
export type Fault = 'silent' | 'slow' | 'weak'

export type Verdict =
  | { readonly type: 'keep' | 'mesh' }
  | { readonly type: 'leaf'; readonly node: ForestNode; readonly fault: Fault }
  /** A leaf has recovered, and may relay again. */
  | { readonly type: 'relay'; readonly node: ForestNode }

/** The facts that only the tracker has. */
export interface JudgeHost {
  /** Whether a multicast session reaches some peers. */
  hasMulticast(): boolean
  /** Whether a peer lags only because outbound sites take a part of the uplinks. */
  isDueToSites(node: ForestNode): boolean
}

/** At most this share of the peers become leaves, and at least one. */
const MAX_LEAF_SHARE = 0.2
/** The trees have room for one copy more than the relays need. Each peer can send this share of a copy beyond that without harm. */
const SPARE_SHARE = 0.02
/** With this many far subnets, the trees may enter one site several times, and all its peers are slow alike. Only a mesh finds that out. */
const MANY_FAR_SUBNETS = 3
/** From this round trip on, TCP's slow start lasts so long that a sound relay looks slow, ms. */
const LONG_PATH_MS = 20

/** The recent reports against a peer. */
interface Suspicion {
  /** They lapse when `TreeLag.isRecent` no longer holds for this. */
  mark: Mark
  /** The child behind each report of its silence, since its own last announcement. */
  silences: ForestNode[]
  /** How often its children have named it as slow. */
  complaints: number
  /** The parents that have a backlog for it. */
  backlogs: Set<ForestNode>
  isOverloaded: boolean
}

export class Judge {
  readonly #options: TrackerOptions
  readonly #forest: StripeForest
  readonly #host: JudgeHost
  readonly #canMesh: boolean
  readonly #lag: TreeLag
  readonly #probes: TreeProbes
  readonly #headStarts: HeadStarts
  readonly #suspects: Map<ForestNode, Suspicion> = new Map()
  readonly #leaves: Map<ForestNode, Fault> = new Map()
  /** How often each peer has been a leaf and has recovered. */
  readonly #recoveries: WeakMap<ForestNode, number> = new WeakMap()
  /** The slow leaves that have left. A full link breaks easily, and the peer is just as slow when it comes back. */
  readonly #slowBefore: Set<string> = new Set()
  readonly #farSubnets: Set<string> = new Set()
  /** The peers that are a long path away from the origin. */
  readonly #distant: Set<ForestNode> = new Set()
  /** Runs wait for the origin's links. */
  #isHeldUp = false
  /** When the origin last held the content back. */
  #yielded: Mark | undefined
  /** A peer that was just reported as silent. An answer to an empty probe clears it. */
  #toAsk: string | undefined

  constructor(options: TrackerOptions, limits: TrackerLimits, forest: StripeForest, host: JudgeHost) {
    this.#options = options
    this.#forest = forest
    this.#host = host
    this.#canMesh = options.canMesh === true && options.isLive !== true
    this.#lag = new TreeLag(options.runBytes, limits.ratePeriodMs)
    this.#probes = new TreeProbes(forest)
    this.#headStarts = new HeadStarts(options.runBytes)
  }

  joined(node: ForestNode, address: string, zone: string): Verdict {
    const { id } = node
    const pathMs = this.#canMesh ? (this.#options.pathMs?.(id) ?? 0) : 0
    const site = siteOf(address, zone)
    if (pathMs >= LONG_PATH_MS) this.#distant.add(node)
    if (zone === '' && pathMs >= FAR_MS && site !== siteOf(this.#options.originAddress, '')) this.#farSubnets.add(site)
    return this.#slowBefore.delete(id) ? this.#leaf(node, 'slow') : { type: 'keep' }
  }

  /** The peer is about to leave the trees. */
  forget(node: ForestNode): void {
    if (this.#leaves.get(node) === 'slow' && this.#slowBefore.size < this.#forest.nodes.size) this.#slowBefore.add(node.id)
    this.#suspects.delete(node)
    this.#leaves.delete(node)
    this.#distant.delete(node)
    this.#lag.forget(node.id)
    this.#headStarts.forget(node.id)
    this.#pardonBelow(node)
  }

  noteOrigin(load: OriginLoad, now: number): void {
    this.#isHeldUp = load.isHeldUp
    if (load.isYielding === true) this.#yielded = this.#lag.mark(now)
    this.#lag.note(load, now)
    this.#probes.note(load, now)
  }

  /** Takes a peer's announcement. `lateParents` are the parents that it has just left, because their stripes came late. */
  announced(node: ForestNode, message: AnnounceMessage, lateParents: readonly ForestNode[], now: number): Verdict {
    const named = [...this.#noteSuspects(node, message, now), ...lateParents]
    for (const parent of lateParents) this.#suspect(parent, now).complaints++
    const isBehind = this.#lag.isFallingBehind(node, (this.#suspicionOf(node, now)?.backlogs.size ?? 0) > 0, now)
    if (node.isSlow && this.#lag.hasKeptUp(node.id, 2 * this.#trialsOf(node))) return this.#relay(node)
    if (this.#lag.isStarved(now) && this.#canMesh) return { type: 'keep' }
    const silent = named.find((one) => this.#isSilent(one))
    if (silent !== undefined && 2 * this.#leaves.size < this.#forest.nodes.size) return this.#leaf(silent, 'silent')
    if (!node.isSlow && this.#leavesRoomUnused(node, now)) return { type: 'mesh' }
    const isSteady = !this.#lag.isUnsteady(now) && !this.#isYielding(now)
    const culprit =
      [...named, node].find((one) => this.#suspects.has(one) && this.#isProven(one, isSteady)) ??
      (isBehind ? this.#culpritAbove(node, now) : undefined)
    if (culprit === undefined || this.#host.isDueToSites(culprit)) return { type: 'keep' }
    const fault = this.#isSlow(culprit) ? 'slow' : 'weak'
    if (this.#canMesh && !this.#helpsAsLeaf(culprit, fault, now)) return { type: isSteady || isBehind ? 'mesh' : 'keep' }
    if (!culprit.isSlow) return this.#leaf(culprit, this.#canMesh ? fault : 'weak')
    // A silent leaf has turned out to be slow.
    this.#leaves.set(culprit, fault)
    return { type: 'keep' }
  }

  nextProbe(now: number): Probe | undefined {
    const to = this.#toAsk
    this.#toAsk = undefined
    if (to !== undefined) return { to, bytes: 0 }
    return this.#mayProbe(now) ? this.#probes.next(now) : undefined
  }

  probed(id: string, canTakeMore: boolean, now: number): Verdict {
    const node = this.#forest.nodes.get(id)
    if (node !== undefined) this.#suspects.get(node)?.silences.splice(0)
    return { type: this.#probes.answered(id, canTakeMore, now) && this.#mayProbe(now) ? 'mesh' : 'keep' }
  }

  // ---- evidence ----

  /** Notes the peers that an announcement names, and returns them. A peer is believed about itself, its parents and its children. */
  #noteSuspects(node: ForestNode, { slowPeers, lostPeers, lateStripes }: AnnounceMessage, now: number): ForestNode[] {
    const own = this.#suspects.get(node)
    if (own !== undefined) own.silences = []
    // A peer with a poor link finds fault with all its parents.
    return (this.#leaves.has(node) ? [] : slowPeers).flatMap((id) => {
      const named = this.#forest.nodes.get(id)
      if (named === undefined || named.isSlow) return []
      if (named === node) this.#suspect(named, now).isOverloaded = true
      else if (node.parents.includes(named) && lostPeers.includes(id)) {
        if (this.#suspect(named, now).silences.push(node) === 1 && this.#options.canMesh === true) this.#toAsk = id
      } else if (lateStripes.some((stripe) => node.parents[stripe] === named)) {
        // A stripe that crosses a shared link is often thinner than the other.
        if (named.zone !== node.zone && named.zone.members.size > 1) return []
        this.#suspect(named, now).complaints++
      } else if (named.parents.includes(node)) this.#suspect(named, now).backlogs.add(node)
      else return []
      return named
    })
  }

  #suspect(node: ForestNode, now: number): Suspicion {
    const fresh = { silences: [], complaints: 0, backlogs: new Set<ForestNode>(), isOverloaded: false }
    const suspicion = { ...(this.#suspicionOf(node, now) ?? fresh), mark: this.#lag.mark(now) }
    this.#suspects.set(node, suspicion)
    return suspicion
  }

  #suspicionOf(node: ForestNode, now: number): Suspicion | undefined {
    const suspicion = this.#suspects.get(node)
    if (suspicion === undefined || this.#lag.isRecent(suspicion.mark, now)) return suspicion
    this.#suspects.delete(node)
    return undefined
  }

  /** Children repeat their reports at each tick. One child alone may only have lost packets, so it has to insist for longer. */
  #isSilent(node: ForestNode): boolean {
    const { silences } = this.#suspects.get(node)!
    return silences.length * new Set(silences).size >= 4 * this.#trialsOf(node)
  }

  /** One report may be chance, so it takes two signs. A relay that catches up on a gap has a backlog too, but its children keep the pace. */
  #isProven(node: ForestNode, isSteady: boolean): boolean {
    const { complaints, backlogs, isOverloaded } = this.#suspects.get(node)!
    const children = childrenOf(node)
    if (this.#options.isLive === true) return isOverloaded || complaints >= 2
    const isStarved = ({ id }: ForestNode): boolean => this.#lag.shareOf(id) < (isSteady ? THIN_SHARE : STARVED_SHARE)
    if (this.#isSlow(node)) return complaints + backlogs.size >= 2 && isStarved(node)
    if (!isSteady) return false
    const isFelt = children.some((child) => this.#lag.isFarBehind(child, node) || isStarved(child))
    return !this.#lag.isCatchingUp(node.id) && (isOverloaded ? complaints > 0 || isFelt : complaints >= 2)
  }

  /** The cause of a peer's lag: the first peer on the way up that is suspected, or whose own parents keep the pace. */
  #culpritAbove(behind: ForestNode, now: number): ForestNode {
    const way = new Set([behind])
    let highest = behind
    for (highest of way) {
      if (this.#suspicionOf(highest, now) !== undefined || highest.isSlow) break
      const parents = highest.parents.flatMap((one) => (one === undefined || one.isOrigin ? [] : one))
      const [slowest] = parents.sort((a, b) => this.#lag.shareOf(a.id) - this.#lag.shareOf(b.id))
      const next = parents.find((one) => this.#suspicionOf(one, now) !== undefined)
      if (next !== undefined) way.add(next)
      else if (slowest !== undefined && this.#lag.isLagging(slowest.id)) way.add(slowest)
    }
    return highest
  }

  /** Whether a peer is short of downlink, and not of uplink. Then its children overtake it, since they get another stripe elsewhere. */
  #isSlow(node: ForestNode): boolean {
    if (node.isSlow || this.#lag.shareOf(node.id) < STARVED_SHARE) return true
    const isOvertaken = childrenOf(node).every(({ haveBytes }) => haveBytes >= node.haveBytes)
    const { isOverloaded = false, backlogs } = this.#suspects.get(node) ?? {}
    return !isOverloaded && this.#lag.shareOf(node.id) < KEEPING_UP && ((backlogs?.size ?? 0) > 0 || isOvertaken)
  }

  // ---- verdicts ----

  /** Whether the others would keep their pace with this peer as one more leaf. */
  #helpsAsLeaf(node: ForestNode, fault: Fault, now: number): boolean {
    const { size } = this.#forest.nodes
    const isGateway = [...node.parents, ...childrenOf(node)].some((one) => one?.zone !== node.zone)
    if ((isGateway && this.#hasLongPaths) || (fault === 'weak' && this.#leaves.has(node))) return false
    // If a whole site is slow, its link is the limit.
    const { members } = node.zone
    if (
      fault === 'slow' &&
      !node.isSlow &&
      members.size > 1 &&
      members.size < size &&
      ![...members].some((one) => this.#lag.isFarBehind(node, one) || this.#lag.shareOf(one.id) >= KEEPING_UP)
    )
      return false
    const leaves = new Map([...this.#leaves].filter(([one, its]) => its !== 'silent' && !one.isComplete)).set(node, fault)
    for (const [one, { isOverloaded }] of this.#suspects)
      if (fault === 'weak' && isOverloaded && this.#suspicionOf(one, now) !== undefined) leaves.set(one, 'weak')
    let copies = 0
    for (const [one, its] of leaves) copies += its === 'weak' ? 1 : Math.min(1, this.#lag.shareOf(one.id))
    return leaves.size <= Math.max(1, MAX_LEAF_SHARE * size) && copies <= 1 + SPARE_SHARE * size
  }

  #leaf(node: ForestNode, fault: Fault): Verdict {
    this.#leaves.set(node, fault)
    this.#suspects.delete(node)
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
  #leavesRoomUnused(node: ForestNode, now: number): boolean {
    const isBehind = this.#headStarts.isBehind(node, this.#lag.sentBytes, this.#lag.periodMs, now)
    if (isBehind && this.#mayEndTrees(now) && !this.#host.isDueToSites(node)) return true
    return (
      this.#farSubnets.size >= MANY_FAR_SUBNETS && (this.#hasLongPaths ? this.#isHeldUp : this.#probes.isHeldUp) && this.#mayEndTrees(now)
    )
  }

  get #hasLongPaths(): boolean {
    return this.#distant.size > MAX_LEAF_SHARE * this.#forest.nodes.size
  }

  #mayProbe(now: number): boolean {
    return this.#mayEndTrees(now) && !this.#lag.isUnsteady(now)
  }

  #mayEndTrees(now: number): boolean {
    return this.#canMesh && !this.#host.hasMulticast() && !this.#lag.isStarved(now) && !this.#isYielding(now)
  }

  #isYielding(now: number): boolean {
    return this.#yielded !== undefined && this.#lag.isRecent(this.#yielded, now)
  }
}

function childrenOf({ children }: ForestNode): ForestNode[] {
  return children.flatMap((some) => [...some]).filter(({ isSlow }) => !isSlow)
}
