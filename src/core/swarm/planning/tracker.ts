/**
 * The tracker machine: plans from whom each peer gets the runs in the swarm of one content, and gathers progress.
 *
 * A peer joins by announcing itself, and gets a new plan whenever its place changes. There are two kinds of plan. Trees (`tree-plan.ts`)
 * cost the least, but give every peer the same load, so they suit only equal links. A mesh (`mesh-plan.ts`) lets each link carry what it
 * can. A swarm begins with trees, and `swarm-judge.ts` says when a peer becomes a leaf, or the trees become a mesh.
 * Outbound peers are in neither plan. They get the content from those peers, by a plan of their own (`outbound-plan.ts`).
 *
 * The tracker holds nothing that the peers cannot tell it again: a restarted tracker plans from the announcements that come in. Peers go on
 * without it in the meantime. docs/specs/02-swarm.md §6.
 */
import type { AnnounceMessage } from '../frames.ts'
import { isOutboundAddress } from '../../lib/outbound-address.ts'
import { SwarmJudge } from '../judging/swarm-judge.ts'
import { MeshPlan } from './mesh-plan.ts'
import { OutboundPlan } from './outbound-plan.ts'
import { STALE_RUNS } from './site-suppliers.ts'
import type { ForestNode, StripeForest } from './stripe-forest.ts'
import { DEFAULT_TRACKER_LIMITS } from './tracker-types.ts'
import type { Probe, TrackedPeer, TrackerInput, TrackerLimits, TrackerOptions, TrackerOutput, Verdict } from './tracker-types.ts'
import { TreePlan } from './tree-plan.ts'

/** An accusation cannot be checked, so one peer is believed only this often. */
const MAX_ACCUSATIONS = 4

export class SwarmTracker {
  readonly #options: TrackerOptions
  readonly #limits: TrackerLimits
  readonly #trees: TreePlan
  readonly #judge: SwarmJudge
  readonly #outbound: OutboundPlan
  /** Once there is a mesh, the trees are no longer kept up. */
  #mesh: MeshPlan | undefined
  readonly #peers: Map<string, TrackedPeer> = new Map()
  readonly #banned: Set<string> = new Set()
  /** Peers that are said to have sent wrong bytes, each with its accuser. A new connection does not clear an entry. */
  readonly #distrusted: Map<string, string> = new Map()
  readonly #outputs: TrackerOutput[] = []
  /** The peers that get the content by multicast. */
  #covered: ReadonlySet<string> = new Set()

  constructor(options: TrackerOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_TRACKER_LIMITS, ...options.limits }
    this.#trees = new TreePlan(options, this.#limits)
    this.#judge = new SwarmJudge(options, this.#limits, this.forest(), {
      hasMulticast: () => this.#covered.size > 0,
      isDueToSites: (node) => this.#isDueToSites(node),
    })
    this.#outbound = new OutboundPlan(options)
  }

  get isMesh(): boolean {
    return this.#mesh !== undefined
  }

  peers(): TrackedPeer[] {
    return [...this.#peers.values()]
  }

  /** The trees as they were last planned, for diagnosis. */
  forest(): StripeForest {
    return this.#trees.forest
  }

  /** Whether an accusation against the peer was accepted. */
  isDistrusted(id: string): boolean {
    return this.#distrusted.has(id)
  }

  drain(): TrackerOutput[] {
    return this.#outputs.splice(0)
  }

  /** The probe that the origin should send now, if any. The driver asks after each input, and must answer each probe with `probed`. */
  nextProbe(now: number): Probe | undefined {
    return this.isMesh ? undefined : this.#judge.nextProbe(now)
  }

  handle(input: TrackerInput, now: number): void {
    switch (input.type) {
      case 'announce':
        if (input.origin !== undefined) this.#judge.noteOrigin(input.origin, now)
        if (input.origin !== undefined) this.#mesh?.originSent(input.origin.sentBytes, now)
        if (input.origin !== undefined) this.#outbound.suppliers.noteOrigin(input.origin.haveBytes)
        this.#announce(input.from, input.message, now)
        break
      case 'probed':
        if (!this.isMesh) this.#carryOut(this.#judge.probed(input.from, input.canTakeMore, now))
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
        this.#covered = new Set([...input.ids].filter((id) => this.#peers.has(id) && !this.#outbound.has(id)))
        break
    }
    const plan = this.#mesh ?? this.#trees
    plan.cover(this.#covered)
    for (const output of [...plan.takePlans(now), ...this.#outbound.takePlans()]) this.#outputs.push(output)
  }

  #announce(id: string, message: AnnounceMessage, now: number): void {
    const known = this.#peers.get(id)
    if (this.#banned.has(id) || id === this.#options.originId || (known === undefined && this.#peers.size >= this.#limits.maxPeers)) return
    const { address, zone } = known ?? message
    const peer = { id, address, zone, haveBytes: message.haveBytes, isComplete: message.isComplete || known?.isComplete === true }
    this.#peers.set(id, peer)
    if (known === undefined) this.#place(peer)
    if (isOutboundAddress(address)) return this.#outbound.reported(peer, message, now)
    if (!this.#distrusted.has(id)) this.#outbound.suppliers.note(peer)
    if (this.#mesh !== undefined) return this.#mesh.reported(id, message, now)
    const node = this.forest().nodes.get(id)!
    if (known === undefined) this.#carryOut(this.#judge.joined(node, address, zone))
    const lateParents = this.#trees.reported(id, message, now)
    this.#carryOut(this.#judge.announced(node, message, lateParents, now))
  }

  /** Whether a peer and its children lag by no more than the bytes that went to outbound sites. A mesh would not bring those back. */
  #isDueToSites(node: ForestNode): boolean {
    const { givenBytes } = this.#outbound.suppliers
    if (givenBytes === undefined) return false
    const leastBytes = Math.min(...[node, ...node.children.flatMap((some) => [...some])].map(({ haveBytes }) => haveBytes))
    const mostBytes = leastBytes + givenBytes + STALE_RUNS * this.#options.runBytes
    return [...this.forest().nodes.values()].every(({ haveBytes }) => haveBytes <= mostBytes)
  }

  #carryOut(verdict: Verdict): void {
    if (verdict.type === 'keep') return
    this.#options.onVerdict?.(verdict)
    switch (verdict.type) {
      case 'leaf':
        return verdict.fault === 'weak' ? this.#trees.makeLeaf(verdict.node) : this.forest().markSlow(verdict.node)
      case 'relay':
        this.forest().restore(verdict.node)
        return this.#distrusted.has(verdict.node.id) ? this.#trees.makeLeaf(verdict.node) : undefined
      case 'mesh':
        return this.#becomeMesh()
    }
  }

  #becomeMesh(): void {
    this.#mesh = new MeshPlan(this.#options, this.#limits.maxFed)
    for (const peer of this.#options.random.shuffle(this.peers().filter(({ id }) => !this.#outbound.has(id)))) this.#place(peer)
  }

  #place(peer: TrackedPeer): void {
    const plan = this.#planFor(peer)
    plan.add(peer)
    if (this.#distrusted.has(peer.id)) plan.exclude(peer.id)
  }

  #remove(id: string): void {
    const node = this.forest().nodes.get(id)
    if (node !== undefined) this.#judge.forget(node)
    const peer = this.#peers.get(id)
    if (peer === undefined) return
    this.#peers.delete(id)
    this.#planFor(peer).remove(id)
    this.#outbound.suppliers.remove(id)
  }

  #planFor({ address }: TrackedPeer): OutboundPlan | MeshPlan | TreePlan {
    return isOutboundAddress(address) ? this.#outbound : (this.#mesh ?? this.#trees)
  }

  /** Stops naming an accused peer as anybody's neighbour. It still gets the content, because the accusation may be false. */
  #accused(id: string, from: string): void {
    if (!this.#peers.has(id) || !this.#peers.has(from) || this.#distrusted.has(id) || this.#distrusted.size >= this.#limits.maxPeers) return
    if ([...this.#distrusted.values()].filter((accuser) => accuser === from).length >= MAX_ACCUSATIONS) return
    this.#distrusted.set(id, from)
    this.#planFor(this.#peers.get(id)!).exclude(id)
    this.#outbound.suppliers.remove(id)
  }
}
