/**
 * The tracker machine: plans which peer gets each stripe from which parent in the swarm of one content, and gathers progress.
 *
 * A peer joins by announcing itself. The tracker places it in the trees (`stripe-forest.ts`) and sends it a plan: a parent for each stripe,
 * and a few extra neighbours. A peer gets a new plan whenever its parents change.
 *
 * Peers announce their progress about every half second, along with complaints. A late stripe or a lost parent gets the peer another
 * parent. A peer that receives or relays too slowly becomes a leaf, so that it holds up no others. It is tried as an inner node again
 * later.
 *
 * A few receivers get a mesh instead (`mesh-plan.ts`), in which each link carries what it can. It needs no complaints.
 *
 * The tracker holds nothing that the peers cannot tell it again: a restarted tracker plans from the announcements that come in. Peers go on
 * without it in the meantime. docs/specs/02-swarm.md §6.
 */
import type { Random } from '../../lib/random.ts'
import type { AnnounceMessage, PlanMessage, PeerAddress } from '../frames.ts'
import { MeshPlan } from './mesh-plan.ts'
import { StripeForest, type ForestNode } from './stripe-forest.ts'

export type TrackerInput =
  /** A peer announces that it takes part, and its progress. */
  | { readonly type: 'announce'; readonly from: string; readonly message: AnnounceMessage }
  /** The connection to a peer is gone. */
  | { readonly type: 'gone'; readonly id: string }
  /** The peer `from` says that the peer `id` sent it wrong bytes. `id` still gets the content, but is no longer used to pass it on. */
  | { readonly type: 'accused'; readonly from: string; readonly id: string }
  /** All peers that currently get the content from the origin by multicast. They should stand above the others. */
  | { readonly type: 'covered'; readonly ids: Iterable<string> }
  /** A peer sent wrong bytes or broke the protocol: it gets no place any more. */
  | { readonly type: 'banned'; readonly id: string }

export interface TrackerOutput {
  readonly type: 'plan'
  readonly to: string
  readonly message: PlanMessage
}

export interface TrackerOptions {
  /** The node that has the content and runs the tracker. */
  readonly originId: string
  readonly originAddress: string
  readonly originZone: string
  readonly runChunks: number
  /** The approximate length of a run. */
  readonly runBytes: number
  /** The number of peers that are expected, and the size of the content, where they are known. */
  readonly receivers?: number | undefined
  readonly contentBytes?: number | undefined
  /** The content is consumed while it is made. Trees have the least delay. */
  readonly isLive?: boolean
  readonly random: Random
  readonly limits?: Partial<TrackerLimits>
}

export interface TrackerLimits {
  /** Trees, and children of an inner node. More: lower trees, more connections per node. */
  readonly stripes: number
  /** Neighbours beyond parents and children, for the runs that the trees do not bring. */
  readonly extraNeighbours: number
  /** Limit for the number of peers. */
  readonly maxPeers: number
  /** A peer is not moved in a stripe again within this time, ms. */
  readonly reparentPauseMs: number
  /** Over how long a peer's rate is measured, ms. */
  readonly ratePeriodMs: number
  /** The largest share of peers that may be made leaves for being slow. */
  readonly maxSlowShare: number
}

export const DEFAULT_TRACKER_LIMITS: TrackerLimits = {
  stripes: 2,
  extraNeighbours: 4,
  maxPeers: 20_000,
  reparentPauseMs: 4000,
  ratePeriodMs: 180,
  maxSlowShare: 0.5,
}

/** A peer as the tracker knows it. */
export interface TrackedPeer {
  readonly id: string
  readonly address: string
  readonly zone: string
  readonly haveBytes: number
  readonly isComplete: boolean
}

/** A swarm of at most this many peers is a mesh. Each peer then knows all others of its site, and a run reaches them in two steps. */
const FEW_PEERS = 12
/** A smaller content is usually there before a mesh has measured anything. */
const MIN_MESH_BYTES = 4 * 1024 * 1024
/** A peer with a backlog at its parent is slow if its rate is below this share of the median. */
const SLOW_SHARE = 0.6
/** The rate must be low this many times in a row, so that a brief stall of disk or scheduler does not make a peer a leaf. */
const LOW_PERIODS = 3
/** How long a report of a backlog stays valid, ms. */
const PILED_UP_MS = 700
/** A slow peer has recovered when its rate exceeds this share of the median this many times in a row. */
const GOOD_SHARE = 0.8
const GOOD_PERIODS = 5
/** A peer is weak after reporting overload for `OVERLOADED_MS`. Reports at most `OVERLOADED_PAUSE_MS` apart count as one overload. */
const OVERLOADED_MS = 900
const OVERLOADED_PAUSE_MS = 700
/** A parent that is this many runs ahead of a complaining child is failing to relay them. */
const WITHHELD_RUNS = 16
/** A weak peer is retried after `WEAK_MS`, and no sooner than `RETRY_PAUSE_MS` after another one. */
const WEAK_MS = 60_000
const RETRY_PAUSE_MS = 3000
/** Limit for the peers demoted in one stripe at a time, to make way for a peer that multicast reaches. */
const MAX_UNCOVERED_MOVES = 8
/** With each further demotion, a peer waits this many times longer. */
const PATIENCE = 4
/** If runs come further apart than this, ms, the times above grow in proportion, so that a rate always spans several runs. */
const BRISK_GAP_MS = 40
const MAX_SLOWNESS = 64
/** An accusation cannot be checked, so one peer is believed only this often. */
const MAX_ACCUSATIONS = 4
/** The most recent children of the origin that are named to a new one. */
const MAX_ROOTS = 6

interface Tracked {
  readonly id: string
  readonly address: string
  readonly zone: string
  readonly node: ForestNode
  readonly extra: Set<string>
  readonly movedAt: number[]
  /** Children that complained about it, and when. */
  readonly complaints: Map<string, number>
  haveBytes: number
  isComplete: boolean
  /** Its recent receive rate, bytes per ms. The current measurement began at `ratedAt`, when it had `ratedBytes`. */
  rate: number
  ratedAt: number
  ratedBytes: number
  /** Measurements in a row that were near the median. */
  goodPeriods: number
  /** Measurements in a row that were far below the median. */
  lowPeriods: number
  /** When a parent last reported a backlog for it, ms. */
  piledUpAt: number
  /** When its current series of overload reports began, and the time of the last one, ms. */
  overloadedSince: number
  overloadedAt: number
  /** When it was last made a leaf, ms, and how often that was. */
  demotedAt: number
  demotions: number
}

export class SwarmTracker {
  readonly #options: TrackerOptions
  readonly #limits: TrackerLimits
  readonly #forest: StripeForest
  /** If there is a mesh, the peers get its plans and not those of the trees. */
  readonly #mesh: MeshPlan | undefined
  readonly #peers: Map<string, Tracked> = new Map()
  readonly #banned: Set<string> = new Set()
  /** Peers that are said to have sent wrong bytes, each with its accuser. A new connection does not clear an entry. */
  readonly #distrusted: Map<string, string> = new Map()
  readonly #outputs: TrackerOutput[] = []
  /** The peers that get the content by multicast, and the peers that were made leaves because they do not. */
  #covered: ReadonlySet<string> = new Set()
  readonly #uncovered: Set<string> = new Set()
  /** When a weak peer was last tried again, ms. */
  #retriedAt: number = -Infinity
  #medianRate = 0
  #medianAt: number = -Infinity
  /** Ids in the order of joining, for picking extra neighbours. */
  #ids: string[] = []
  /** The peers that were last planned as children of the origin, the most recent at the end. */
  #roots: string[] = []

  constructor(options: TrackerOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_TRACKER_LIMITS, ...options.limits }
    this.#forest = new StripeForest({
      originId: options.originId,
      originZone: options.originZone,
      stripes: this.#limits.stripes,
      slackBytes: 64 * options.runBytes,
    })
    const { originId: id, originAddress: address, originZone: zone, receivers = Infinity, contentBytes = 0 } = options
    // Between zones, traffic costs money. A mesh would send runs out of the origin's zone and fetch them back.
    const isMesh = receivers > 1 && receivers <= FEW_PEERS && contentBytes >= MIN_MESH_BYTES && options.isLive !== true && zone === ''
    this.#mesh = isMesh ? new MeshPlan({ id, address, zone }, options.random) : undefined
  }

  get isMesh(): boolean {
    return this.#mesh !== undefined
  }

  peers(): TrackedPeer[] {
    return [...this.#peers.values()].map(({ id, address, zone, haveBytes, isComplete }) => ({ id, address, zone, haveBytes, isComplete }))
  }

  /** The trees as planned, for diagnosis. */
  forest(): StripeForest {
    return this.#forest
  }

  /** Whether an accusation against the peer was accepted. */
  isDistrusted(id: string): boolean {
    return this.#distrusted.has(id)
  }

  drain(): TrackerOutput[] {
    return this.#outputs.splice(0)
  }

  handle(input: TrackerInput, now: number): void {
    switch (input.type) {
      case 'announce':
        this.#announce(input.from, input.message, now)
        break
      case 'banned':
        this.#banned.add(input.id)
        this.#remove(input.id)
        break
      case 'accused':
        this.#accused(input.id, input.from, now)
        break
      case 'gone':
        this.#remove(input.id)
        break
      case 'covered':
        this.#covered = new Set(input.ids)
        break
    }
    if (this.#mesh !== undefined) return this.#updateMesh(this.#mesh, input)
    this.#liftCovered()
    this.#sendPlans()
  }

  #announce(id: string, message: AnnounceMessage, now: number): void {
    if (this.#banned.has(id) || id === this.#options.originId) return
    const peer = this.#peers.get(id) ?? this.#join(id, message, now)
    if (peer === undefined) return
    peer.haveBytes = message.haveBytes
    if (!peer.isComplete) this.#rate(peer, now)
    peer.node.haveBytes = message.haveBytes
    peer.node.lateStripes = message.lateStripes
    if (message.isComplete && !peer.isComplete) {
      peer.isComplete = true
      this.#forest.markComplete(peer.node)
    }
    if (this.#mesh !== undefined) return
    for (const slow of message.slowPeers) this.#reportedSlow(slow, peer, now)
    for (const lost of message.lostPeers) this.#lost(peer, lost)
    if (!peer.isComplete) for (const stripe of message.lateStripes) this.#late(peer, stripe, now)
  }

  #join(id: string, message: AnnounceMessage, now: number): Tracked | undefined {
    if (this.#peers.size >= this.#limits.maxPeers) return undefined
    const peer: Tracked = {
      id,
      address: message.address,
      zone: message.zone,
      node: this.#forest.add(id, message.zone, message.haveBytes, message.isComplete),
      extra: new Set(),
      movedAt: new Array<number>(this.#limits.stripes).fill(-Infinity),
      complaints: new Map(),
      haveBytes: message.haveBytes,
      isComplete: message.isComplete,
      rate: 0,
      ratedAt: now,
      ratedBytes: message.haveBytes,
      goodPeriods: 0,
      lowPeriods: 0,
      piledUpAt: -Infinity,
      overloadedSince: now,
      overloadedAt: -Infinity,
      demotedAt: -Infinity,
      demotions: 0,
    }
    this.#giveNeighbours(peer)
    this.#peers.set(id, peer)
    if (this.#distrusted.has(id)) this.#demote(peer, false, now)
    else this.#ids.push(id)
    return peer
  }

  #remove(id: string): void {
    if (!this.#peers.delete(id)) return
    this.#forest.remove(id)
    this.#uncovered.delete(id)
    this.#ids = this.#ids.filter((other) => other !== id)
    for (const peer of this.#peers.values()) peer.extra.delete(id)
  }

  /** Picks random extra neighbours from the same zone, or from all peers if the zone has no others. */
  #giveNeighbours(peer: Tracked): void {
    const same = this.#ids.filter((id) => id !== peer.id && this.#peers.get(id)?.zone === peer.zone)
    const from = same.length > 0 ? same : this.#ids
    for (let tries = 0; peer.extra.size < Math.min(this.#limits.extraNeighbours, from.length) && tries < 32; tries++) {
      const id = this.#options.random.pick(from)
      if (id !== peer.id) peer.extra.add(id)
    }
  }

  /**
   * A child of the origin that multicast does not reach would make the origin send its stripe a second time. So it becomes a leaf, and a
   * peer that multicast reaches takes its place. When multicast ends, these leaves are restored.
   */
  #liftCovered(): void {
    if (this.#covered.size === 0) {
      for (const id of this.#uncovered) if (!this.#distrusted.has(id)) this.#forest.restore(this.#forest.nodes.get(id)!)
      this.#uncovered.clear()
      return
    }
    const canStandAbove = (id: string): boolean => this.#forest.nodes.get(id)?.canPassOn === true
    if (![...this.#covered].some(canStandAbove)) return
    for (let stripe = 0; stripe < this.#limits.stripes; stripe++) {
      for (let moves = 0; moves < MAX_UNCOVERED_MOVES; moves++) {
        const below = [...this.#forest.origin.children[stripe]!].find(({ id, canPassOn }) => canPassOn && !this.#covered.has(id))
        if (below === undefined) break
        this.#forest.markWeak(below)
        this.#uncovered.add(below.id)
      }
    }
  }

  // ---- complaints ----

  /** Makes the accused a leaf for good, and names it to nobody as a neighbour. A false accusation thus costs its victim nothing. */
  #accused(id: string, from: string, now: number): void {
    const peer = this.#peers.get(id)
    if (peer === undefined || !this.#peers.has(from) || this.#distrusted.has(id) || this.#distrusted.size >= this.#limits.maxPeers) return
    if ([...this.#distrusted.values()].filter((accuser) => accuser === from).length >= MAX_ACCUSATIONS) return
    this.#distrusted.set(id, from)
    this.#ids = this.#ids.filter((other) => other !== id)
    for (const other of this.#peers.values()) if (other.extra.delete(id)) this.#giveNeighbours(other)
    if (peer.node.canPassOn) this.#demote(peer, false, now)
  }

  #late(peer: Tracked, stripe: number, now: number): void {
    if (stripe >= this.#limits.stripes || now - peer.movedAt[stripe]! < this.#limits.reparentPauseMs * this.#slowness()) return
    const parent = peer.node.parents[stripe]
    if (parent === undefined || parent.isOrigin) return
    const above = this.#peers.get(parent.id)
    // If the stripe is late at the parent too, the parent is not to blame.
    if (above !== undefined && above.node.lateStripes.includes(stripe)) return
    peer.movedAt[stripe] = now
    if (above !== undefined && this.#complained(above, peer, now)) return this.#demote(above, false, now)
    this.#forest.reparent(peer.node, stripe)
  }

  /** Records a complaint. Returns whether a parent that receives enough has starved more children, past or present, than it has slots. */
  #complained(parent: Tracked, child: Tracked, now: number): boolean {
    const { complaints } = parent
    if (parent.haveBytes > child.haveBytes + WITHHELD_RUNS * this.#options.runBytes) complaints.set(child.id, now)
    for (const [id, at] of complaints) if (now - at > 4 * this.#limits.reparentPauseMs * this.#slowness()) complaints.delete(id)
    return complaints.size > this.#limits.stripes && (parent.isComplete || parent.rate > GOOD_SHARE * this.#medianRate)
  }

  /** Measures a peer's rate and compares it with the median. A slow peer that keeps up for a while is restored. */
  #rate(peer: Tracked, now: number): void {
    const passed = now - peer.ratedAt
    if (passed < this.#limits.ratePeriodMs * this.#slowness()) return
    peer.rate = (peer.haveBytes - peer.ratedBytes) / passed
    peer.ratedAt = now
    peer.ratedBytes = peer.haveBytes
    this.#updateMedian(now)
    peer.lowPeriods = peer.rate < SLOW_SHARE * this.#medianRate ? peer.lowPeriods + 1 : 0
    peer.goodPeriods = peer.rate > GOOD_SHARE * this.#medianRate ? peer.goodPeriods + 1 : 0
    if (peer.node.canPassOn) this.#demoteSlow(peer, now)
    else if (this.#uncovered.has(peer.id) || this.#distrusted.has(peer.id)) return
    else if (this.#isOver(peer, now)) this.#forest.restore(peer.node)
  }

  /** The factor for the tracker's times when runs come more slowly than designed for; at least 1. */
  #slowness(): number {
    if (this.#medianRate === 0) return 1
    return Math.max(1, Math.min(MAX_SLOWNESS, this.#options.runBytes / this.#medianRate / BRISK_GAP_MS))
  }

  /** Whether to retry a leaf as an inner node. Only a trial shows how much a weak peer would send, so they are retried one at a time. */
  #isOver(peer: Tracked, now: number): boolean {
    const patience = PATIENCE ** (peer.demotions - 1)
    if (peer.node.isSlow) return peer.goodPeriods >= GOOD_PERIODS * patience
    if (now - peer.demotedAt < WEAK_MS * patience || now - this.#retriedAt < RETRY_PAUSE_MS) return false
    this.#retriedAt = now
    return true
  }

  #updateMedian(now: number): void {
    if (now - this.#medianAt < (this.#limits.ratePeriodMs * this.#slowness()) / 2) return
    this.#medianAt = now
    const rates: number[] = []
    for (const peer of this.#peers.values()) if (!peer.isComplete && peer.rate > 0) rates.push(peer.rate)
    rates.sort((a, b) => a - b)
    this.#medianRate = rates[Math.floor(rates.length / 2)] ?? 0
  }

  /**
   * Handles a report of a backlog, either at a parent of the peer or at the peer itself.
   *
   * A backlog at a parent could be due to the path between the two, and a low rate could be due to the peers above. Only both together show
   * that the peer is slow. One reporting parent is enough: the others may have nothing to send while slow peers stand above them too.
   */
  #reportedSlow(id: string, from: Tracked, now: number): void {
    const peer = this.#peers.get(id)
    if (peer === undefined || !peer.node.canPassOn) return
    if (peer === from) return this.#reportedItself(peer, now)
    if (peer.isComplete || peer.rate === 0 || !peer.node.parents.includes(from.node)) return
    peer.piledUpAt = now
    this.#demoteSlow(peer, now)
  }

  #demoteSlow(peer: Tracked, now: number): void {
    if (peer.lowPeriods >= LOW_PERIODS && now - peer.piledUpAt < PILED_UP_MS * this.#slowness()) this.#demote(peer, true, now)
  }

  /** The peer queued more for its children than it sent. A burst does that briefly. If it lasts, the peer has too many children. */
  #reportedItself(peer: Tracked, now: number): void {
    if (now - peer.overloadedAt > OVERLOADED_PAUSE_MS * this.#slowness()) peer.overloadedSince = now
    peer.overloadedAt = now
    if (now - peer.overloadedSince >= OVERLOADED_MS * this.#slowness()) this.#demote(peer, false, now)
  }

  /** Makes a peer a leaf, unless half of all peers are leaves already. Then the network is slow and no peer is at fault. */
  #demote(peer: Tracked, isSlow: boolean, now: number): void {
    let leaves = 1
    for (const node of this.#forest.nodes.values()) if (!node.canPassOn) leaves++
    if (leaves > Math.max(1, this.#limits.maxSlowShare * this.#forest.nodes.size)) return
    peer.demotedAt = now
    peer.demotions++
    peer.goodPeriods = 0
    if (isSlow) this.#forest.markSlow(peer.node)
    else this.#forest.markWeak(peer.node)
  }

  /** A peer cannot reach another one. It gets a new parent or extra neighbour in its place. */
  #lost(peer: Tracked, lostId: string): void {
    peer.extra.delete(lostId)
    this.#giveNeighbours(peer)
    for (let stripe = 0; stripe < this.#limits.stripes; stripe++) {
      if (peer.node.parents[stripe]?.id === lostId && !peer.isComplete) this.#forest.reparent(peer.node, stripe)
    }
  }

  // ---- plans ----

  /**
   * Brings the mesh up to date after an input. While multicast reaches some peers, the origin feeds no others: they ask their neighbours.
   */
  #updateMesh(mesh: MeshPlan, input: TrackerInput): void {
    const hasCovered = [...this.#covered].some((id) => this.#peers.has(id))
    for (const id of input.type === 'covered' ? this.#peers.keys() : [input.type === 'announce' ? input.from : input.id]) {
      const peer = this.#peers.get(id)
      const node = mesh.nodes.get(id) ?? (peer && mesh.add(peer))
      if (node === undefined) continue
      if (peer === undefined) mesh.remove(node)
      else if (this.#distrusted.has(id)) mesh.exclude(node)
      else mesh.setFeedable(node, !peer.isComplete && (!hasCovered || this.#covered.has(id)))
      if (input.type === 'announce') for (const lost of node.named) if (input.message.lostPeers.includes(lost.id)) mesh.replace(node, lost)
    }
    for (const node of mesh.takeChanged())
      this.#outputs.push({ type: 'plan', to: node.id, message: mesh.planOf(node, this.#options.runChunks) })
  }

  #sendPlans(): void {
    for (const node of this.#forest.takeChanged()) {
      const peer = this.#peers.get(node.id)
      if (peer !== undefined) this.#outputs.push({ type: 'plan', to: peer.id, message: this.#planFor(peer) })
    }
  }

  #planFor(peer: Tracked): PlanMessage {
    const { originId, originAddress, runChunks } = this.#options
    const peers: PeerAddress[] = [{ id: originId, address: originAddress, isOrigin: true }]
    const index = (id: string): number => {
      const found = peers.findIndex((other) => other.id === id)
      if (found >= 0) return found
      const address = this.#peers.get(id)?.address
      return address === undefined ? -1 : peers.push({ id, address, isOrigin: false }) - 1
    }
    const parents = peer.node.parents.map((parent) => (parent === undefined ? -1 : index(parent.id)))
    for (const id of peer.extra) index(id)
    if (peer.node.parents.includes(this.#forest.origin)) {
      // The origin withholds the chunks that it gave to earlier children. Those may be in another zone, and so no neighbours.
      const earlier = this.#roots.filter((id) => id !== peer.id && !this.#distrusted.has(id)).slice(-MAX_ROOTS)
      for (const id of earlier) index(id)
      this.#roots = [...earlier, peer.id]
    }
    return { type: 'plan', runChunks, stripes: this.#limits.stripes, parents, peers }
  }
}
