/**
 * The tracker machine: plans from whom each peer gets the runs in the swarm of one content, and gathers progress.
 *
 * A peer joins by announcing itself, and gets a new plan whenever its place changes. The ordinary peers are one group (`group-plan.ts`).
 * Each outbound site is a further group, which gets the content from one of them or from the origin (`site-plans.ts`).
 *
 * The tracker holds nothing that the peers cannot tell it again: a restarted tracker plans from the announcements that come in. Peers go on
 * without it in the meantime. docs/specs/02-swarm.md §6.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { isOutboundAddress } from '../../lib/outbound-address.ts'
import { GroupPlan } from './group-plan.ts'
import { SitePlans } from './site-plans.ts'
import { STALE_RUNS } from './site-suppliers.ts'
import type { ForestNode, StripeForest } from './stripe-forest.ts'
import { DEFAULT_TRACKER_LIMITS } from './tracker-types.ts'
import type { Probe, TrackedPeer, TrackerInput, TrackerLimits, TrackerOptions, TrackerOutput } from './tracker-types.ts'

/** An accusation cannot be checked, so one peer is believed only this often. */
const MAX_ACCUSATIONS = 4

export class SwarmTracker {
  readonly #options: TrackerOptions
  readonly #limits: TrackerLimits
  readonly #ordinary: GroupPlan
  readonly #sites: SitePlans
  /** The group of the peer that was heard last. */
  #heard: GroupPlan
  readonly #peers: Map<string, TrackedPeer> = new Map()
  readonly #banned: Set<string> = new Set()
  /** Peers that are said to have sent wrong bytes, each with its accuser. A new connection does not clear an entry. */
  readonly #distrusted: Map<string, string> = new Map()
  readonly #outputs: TrackerOutput[] = []

  constructor(options: TrackerOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_TRACKER_LIMITS, ...defined(options.limits) }
    const host = {
      ...{ options, limits: this.#limits },
      isDistrusted: (id: string) => this.isDistrusted(id),
      isDueToSites: (node: ForestNode) => this.#isDueToSites(node),
    }
    this.#ordinary = this.#heard = new GroupPlan(host)
    this.#sites = new SitePlans(host)
  }

  /** Whether the ordinary peers are a mesh. */
  get isMesh(): boolean {
    return this.#ordinary.mesh !== undefined
  }

  peers(): TrackedPeer[] {
    return [...this.#peers.values()]
  }

  /** The trees of the ordinary peers as they were last planned, for diagnosis. */
  forest(): StripeForest {
    return this.#ordinary.trees.forest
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
    return this.#heard.nextProbe(now)
  }

  handle(input: TrackerInput, now: number): void {
    switch (input.type) {
      case 'announce':
        this.#announce(input, now)
        this.#heard = this.#groupOf(input.from)
        break
      case 'probed':
        this.#heard = this.#groupOf(input.from)
        this.#heard.probed(input.from, input.canTakeMore, now)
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
        this.#ordinary.cover(input.ids)
        break
    }
    for (const output of [...this.#ordinary.takePlans(now), ...this.#sites.takePlans(now)]) this.#outputs.push(output)
  }

  #announce({ from: id, message, origin }: Extract<TrackerInput, { type: 'announce' }>, now: number): void {
    if (origin !== undefined) this.#ordinary.noteRoot(origin, now)
    if (origin !== undefined) this.#sites.suppliers.origin.haveBytes = origin.haveBytes
    const known = this.#peers.get(id)
    if (this.#banned.has(id) || id === this.#options.originId || (known === undefined && this.#peers.size >= this.#limits.maxPeers)) return
    const { address, zone } = known ?? message
    const peer = { id, address, zone, haveBytes: message.haveBytes, isComplete: message.isComplete || known?.isComplete === true }
    this.#peers.set(id, peer)
    if (isOutboundAddress(address)) return this.#sites.announced(peer, message, origin, now)
    if (!this.#distrusted.has(id)) this.#sites.suppliers.note(peer)
    this.#ordinary.announced(peer, message, now)
  }

  /** Whether a peer and its children lag by no more than the bytes that went to outbound sites. A mesh would not bring those back. */
  #isDueToSites(node: ForestNode): boolean {
    const { givenBytes } = this.#sites.suppliers
    if (givenBytes === undefined) return false
    const leastBytes = Math.min(...[node, ...node.children.flatMap((some) => [...some])].map(({ haveBytes }) => haveBytes))
    const mostBytes = leastBytes + givenBytes + STALE_RUNS * this.#options.runBytes
    return [...this.forest().nodes.values()].every(({ haveBytes }) => haveBytes <= mostBytes)
  }

  #remove(id: string): void {
    const peer = this.#peers.get(id)
    this.#peers.delete(id)
    if (peer !== undefined && isOutboundAddress(peer.address)) return this.#sites.remove(peer)
    this.#ordinary.remove(id)
    this.#sites.suppliers.remove(id)
  }

  #groupOf(id: string): GroupPlan {
    return this.#sites.groupOf(id) ?? this.#ordinary
  }

  /** Stops naming an accused peer as anybody's neighbour. It still gets the content, because the accusation may be false. */
  #accused(id: string, from: string): void {
    if (!this.#peers.has(id) || !this.#peers.has(from) || this.#distrusted.has(id) || this.#distrusted.size >= this.#limits.maxPeers) return
    if ([...this.#distrusted.values()].filter((accuser) => accuser === from).length >= MAX_ACCUSATIONS) return
    this.#distrusted.set(id, from)
    this.#groupOf(id).exclude(id)
    this.#sites.suppliers.remove(id)
  }
}
