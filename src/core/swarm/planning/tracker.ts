/**
 * The tracker machine: plans from whom each peer gets the runs in the swarm of one content, and gathers progress.
 *
 * A peer joins by announcing itself, and gets a new plan whenever its place changes. There are two kinds of plan. Trees
 * (`stripe-forest.ts`) cost the least, but give every peer the same load, so they suit only equal links. A mesh (`mesh-plan.ts`) lets each
 * link carry what it can. A large swarm begins with trees, and becomes a mesh for good as soon as a peer falls behind or
 * is the cause of several complaints. A small one is a mesh from the start.
 *
 * A live content stays in its trees, because they have the least delay and its source sets the pace. There a peer that causes several
 * complaints becomes a leaf.
 *
 * The tracker holds nothing that the peers cannot tell it again: a restarted tracker plans from the announcements that come in. Peers go on
 * without it in the meantime. docs/specs/02-swarm.md §6.
 */
import type { Random } from '../../lib/random.ts'
import type { AnnounceMessage, PlanMessage, PeerAddress } from '../frames.ts'
import { MeshPlan, type MeshNode } from './mesh-plan.ts'
import { StripeForest, type ForestNode } from './stripe-forest.ts'
import { TreeLag } from './tree-lag.ts'

export type TrackerInput =
  /** A peer announces that it takes part, and its progress. */
  | { readonly type: 'announce'; readonly from: string; readonly message: AnnounceMessage }
  /** The connection to a peer is gone. */
  | { readonly type: 'gone'; readonly id: string }
  /** The peer `from` says that the peer `id` sent it wrong bytes. `id` still gets the content, but is no longer used to pass it on. */
  | { readonly type: 'accused'; readonly from: string; readonly id: string }
  /** All peers that currently get the content from the origin by multicast. The origin sends the others nothing meanwhile. */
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
  /** The content is consumed while it is made. */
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
  /** The shortest time over which a peer's progress is compared with the leader's, ms. */
  readonly ratePeriodMs: number
  /** The largest share of peers that may be made leaves. */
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

/** A swarm of at most this many peers begins as a mesh. Each peer then knows all others, and a run reaches them in two steps. */
const FEW_PEERS = 12
/** A smaller content is usually there before a mesh has measured anything. */
const MIN_MESH_BYTES = 4 * 1024 * 1024
/** A peer is at fault after this many complaints that each follow the last within `COMPLAINT_PAUSES` pauses. */
const MAX_COMPLAINTS = 3
const COMPLAINT_PAUSES = 4
/** An accusation cannot be checked, so one peer is believed only this often. */
const MAX_ACCUSATIONS = 4
/** The most recent children of the origin that are named to a new one. */
const MAX_ROOTS = 6

interface Tracked extends TrackedPeer {
  haveBytes: number
  isComplete: boolean
  /** Its neighbours beside the trees. */
  readonly extra: Set<string>
  /** By stripe: when it last got another parent for a complaint, ms. */
  readonly movedAt: number[]
  /** The recent complaints that it has made or caused, and the time of the last one, ms. */
  complaints: number
  complainedAt: number
}

export class SwarmTracker {
  readonly #options: TrackerOptions
  readonly #limits: TrackerLimits
  readonly #forest: StripeForest
  #mesh: MeshPlan | undefined
  readonly #lag: TreeLag
  readonly #peers: Map<string, Tracked> = new Map()
  readonly #banned: Set<string> = new Set()
  /** Peers that are said to have sent wrong bytes, each with its accuser. A new connection does not clear an entry. */
  readonly #distrusted: Map<string, string> = new Map()
  readonly #outputs: TrackerOutput[] = []
  /** The peers that get the content by multicast. */
  #covered: ReadonlySet<string> = new Set()
  /** Ids in the order of joining, for picking extra neighbours. */
  #ids: string[] = []
  /** The peers that were last planned as children of the origin, the most recent at the end. */
  #roots: string[] = []

  constructor(options: TrackerOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_TRACKER_LIMITS, ...options.limits }
    const { originId, originZone, runBytes, receivers = Infinity, contentBytes = 0 } = options
    this.#forest = new StripeForest({ originId, originZone, stripes: this.#limits.stripes, slackBytes: 64 * runBytes })
    this.#lag = new TreeLag(runBytes, this.#limits.ratePeriodMs)
    if (receivers > 1 && receivers <= FEW_PEERS && contentBytes >= MIN_MESH_BYTES) this.#becomeMesh()
  }

  get isMesh(): boolean {
    return this.#mesh !== undefined
  }

  peers(): TrackedPeer[] {
    return [...this.#peers.values()].map(({ id, address, zone, haveBytes, isComplete }) => ({ id, address, zone, haveBytes, isComplete }))
  }

  /** The trees as they were last planned, for diagnosis. */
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
        this.#accused(input.id, input.from)
        break
      case 'gone':
        this.#remove(input.id)
        break
      case 'covered':
        this.#cover(new Set(input.ids))
        break
    }
    for (const node of this.#mesh?.takeChanged() ?? []) this.#outputs.push({ type: 'plan', to: node.id, message: this.#meshPlan(node) })
    if (this.#mesh !== undefined) return
    for (const node of this.#forest.takeChanged()) this.#outputs.push({ type: 'plan', to: node.id, message: this.#treePlan(node) })
  }

  #announce(id: string, message: AnnounceMessage, now: number): void {
    if (this.#banned.has(id) || id === this.#options.originId) return
    const peer = this.#peers.get(id) ?? this.#join(id, message)
    if (peer === undefined) return
    peer.haveBytes = message.haveBytes
    peer.isComplete ||= message.isComplete
    if (this.#mesh === undefined && !peer.isComplete && this.#lag.isFallingBehind(id, peer.haveBytes, now)) this.#becomeMesh()
    if (this.#mesh === undefined) this.#reportedInTrees(peer, message, now)
    if (this.#mesh === undefined) return
    const node = this.#mesh.nodes.get(id)!
    this.#mesh.setFeedable(node, this.#canBeFed(peer))
    this.#mesh.progressed(node, peer.haveBytes, now)
    for (const lost of node.named) if (message.lostPeers.includes(lost.id)) this.#mesh.replace(node, lost)
  }

  #join(id: string, { address, zone, haveBytes, isComplete }: AnnounceMessage): Tracked | undefined {
    if (this.#peers.size >= this.#limits.maxPeers) return undefined
    const movedAt = new Array<number>(this.#limits.stripes).fill(-Infinity)
    const peer: Tracked = { id, address, zone, haveBytes, isComplete, extra: new Set(), movedAt, complaints: 0, complainedAt: -Infinity }
    this.#peers.set(id, peer)
    if (this.#mesh !== undefined) this.#mesh.add([peer])
    else {
      this.#forest.add(id, zone, haveBytes, isComplete)
      this.#giveNeighbours(peer)
      this.#ids.push(id)
    }
    if (this.#distrusted.has(id)) this.#exclude(id)
    return peer
  }

  #remove(id: string): void {
    if (!this.#peers.delete(id)) return
    if (this.#mesh !== undefined) return this.#mesh.remove(this.#mesh.nodes.get(id)!)
    this.#forest.remove(id)
    this.#lag.forget(id)
    this.#ids = this.#ids.filter((other) => other !== id)
    for (const peer of this.#peers.values()) peer.extra.delete(id)
  }

  /** Names the accused to nobody as a neighbour. It still gets the content, so a false accusation costs its victim nothing. */
  #accused(id: string, from: string): void {
    if (!this.#peers.has(id) || !this.#peers.has(from) || this.#distrusted.has(id) || this.#distrusted.size >= this.#limits.maxPeers) return
    if ([...this.#distrusted.values()].filter((accuser) => accuser === from).length >= MAX_ACCUSATIONS) return
    this.#distrusted.set(id, from)
    this.#exclude(id)
  }

  #exclude(id: string): void {
    if (this.#mesh !== undefined) return this.#mesh.exclude(this.#mesh.nodes.get(id)!)
    this.#ids = this.#ids.filter((other) => other !== id)
    for (const other of this.#peers.values()) if (other.extra.delete(id)) this.#giveNeighbours(other)
    this.#makeLeaf(this.#forest.nodes.get(id)!)
  }

  // ---- the mesh ----

  #becomeMesh(): void {
    const { originId: id, originAddress: address, originZone: zone, isLive, random } = this.#options
    if (this.#mesh !== undefined || isLive === true) return
    const mesh = (this.#mesh = new MeshPlan({ id, address, zone }, random))
    mesh.add(random.shuffle([...this.#peers.values()]))
    for (const node of mesh.nodes.values()) {
      if (this.#distrusted.has(node.id)) mesh.exclude(node)
      mesh.setFeedable(node, this.#canBeFed(this.#peers.get(node.id)!))
    }
  }

  /** A child of the origin that multicast does not reach would make the origin send its runs a second time. In a mesh it asks others. */
  #cover(ids: ReadonlySet<string>): void {
    this.#covered = [...ids].some((id) => this.#peers.has(id)) ? ids : new Set()
    if (this.#forest.origin.children.some((roots) => [...roots].some(({ id }) => this.#covered.size > 0 && !ids.has(id))))
      this.#becomeMesh()
    for (const node of this.#mesh?.nodes.values() ?? []) this.#mesh?.setFeedable(node, this.#canBeFed(this.#peers.get(node.id)!))
  }

  #canBeFed({ id, isComplete }: Tracked): boolean {
    return !isComplete && (this.#covered.size === 0 || this.#covered.has(id))
  }

  #meshPlan(node: MeshNode): PlanMessage {
    const { originId, originAddress, originZone, runChunks } = this.#options
    const all = [{ id: originId, address: originAddress, zone: originZone, site: this.#mesh!.originSite }, ...node.named]
    const peers = all.map(({ id, address }, index) => ({ id, address, isOrigin: index === 0 }))
    const remote = [...all.keys()].filter((index) => all[index]!.site !== node.site)
    const isZoned = node.zone !== '' || all.some(({ zone }) => zone !== '')
    return {
      type: 'plan',
      runChunks,
      stripes: 1,
      parents: [node.isFed ? 0 : -1],
      peers,
      mesh: { remote, isGateway: node.isGateway, isZoned },
    }
  }

  // ---- the trees ----

  #reportedInTrees(peer: Tracked, { lateStripes, lostPeers }: AnnounceMessage, now: number): void {
    const node = this.#forest.nodes.get(peer.id)!
    node.haveBytes = peer.haveBytes
    node.lateStripes = lateStripes
    if (peer.isComplete) this.#forest.markComplete(node)
    for (const lost of lostPeers) {
      peer.extra.delete(lost)
      this.#giveNeighbours(peer)
      for (const [stripe, parent] of node.parents.entries()) if (parent?.id === lost) this.#forest.reparent(node, stripe)
    }
    for (const stripe of lateStripes) {
      const parent = node.parents[stripe]
      // If the stripe is late at the parent too, the cause is further up.
      if (parent === undefined || parent.lateStripes.includes(stripe) || now - peer.movedAt[stripe]! < this.#limits.reparentPauseMs)
        continue
      peer.movedAt[stripe] = now
      if (!parent.isOrigin) this.#forest.reparent(node, stripe)
      // Either end may be at fault. The one that is will be in the next complaint too.
      for (const end of [node, parent].filter(({ id, isOrigin }) => !isOrigin && this.#isSuspect(this.#peers.get(id)!, now))) {
        this.#makeLeaf(end)
        this.#becomeMesh()
      }
    }
  }

  /** Counts a complaint, and returns whether the peer has too many. */
  #isSuspect(peer: Tracked, now: number): boolean {
    peer.complaints = now - peer.complainedAt > COMPLAINT_PAUSES * this.#limits.reparentPauseMs ? 1 : peer.complaints + 1
    peer.complainedAt = now
    return peer.complaints >= MAX_COMPLAINTS
  }

  /** Makes a peer a leaf, unless half of all peers are leaves already. Then the network is slow and no peer is at fault. */
  #makeLeaf(node: ForestNode): void {
    const leaves = [...this.#forest.nodes.values()].filter(({ canPassOn }) => !canPassOn).length
    if (leaves + 1 <= Math.max(1, this.#limits.maxSlowShare * this.#forest.nodes.size)) this.#forest.markWeak(node)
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

  #treePlan(node: ForestNode): PlanMessage {
    const peer = this.#peers.get(node.id)!
    const { originId, originAddress, runChunks } = this.#options
    const peers: PeerAddress[] = [{ id: originId, address: originAddress, isOrigin: true }]
    const index = (id: string): number => {
      const found = peers.findIndex((other) => other.id === id)
      if (found >= 0) return found
      const address = this.#peers.get(id)?.address
      return address === undefined ? -1 : peers.push({ id, address, isOrigin: false }) - 1
    }
    const parents = node.parents.map((parent) => (parent === undefined ? -1 : index(parent.id)))
    for (const id of peer.extra) index(id)
    if (node.parents.includes(this.#forest.origin)) {
      // The origin withholds the chunks that it gave to earlier children. Those may be in another zone, and so no neighbours.
      const earlier = this.#roots.filter((id) => id !== peer.id && !this.#distrusted.has(id)).slice(-MAX_ROOTS)
      for (const id of earlier) index(id)
      this.#roots = [...earlier, peer.id]
    }
    return { type: 'plan', runChunks, stripes: this.#limits.stripes, parents, peers }
  }
}
