/**
 * Plans a group of peers that can dial each other, and that get one copy from a root: the origin, or the supplier of an outbound site.
 *
 * Trees (`tree-plan.ts`) cost the least, but give every peer the same load, so they suit only equal links. A mesh (`mesh-plan.ts`) lets
 * each link carry what it can. A group begins with trees, and `swarm-judge.ts` says when a peer becomes a leaf, or the trees become a mesh.
 */
import type { AnnounceMessage } from '../frames.ts'
import { SwarmJudge, type JudgeHost } from '../judging/swarm-judge.ts'
import { MeshPlan } from './mesh-plan.ts'
import type { OriginLoad, Probe, TrackedPeer, TrackerLimits, TrackerOptions, TrackerOutput, Verdict } from './tracker-types.ts'
import { TreePlan } from './tree-plan.ts'

/** The parts of its tracker that a group uses. */
export interface GroupHost extends Pick<JudgeHost, 'isDueToSites'> {
  readonly options: TrackerOptions
  readonly limits: TrackerLimits
  readonly isDistrusted: (id: string) => boolean
}

export class GroupPlan {
  readonly peers: Map<string, TrackedPeer> = new Map()
  readonly trees: TreePlan
  /** Once there is a mesh, the trees are no longer kept up. */
  mesh: MeshPlan | undefined
  readonly #host: GroupHost
  readonly #judge: SwarmJudge
  /** The peers that get the content by multicast. */
  #covered: ReadonlySet<string> = new Set()

  constructor(host: GroupHost) {
    const { options, limits, isDueToSites } = (this.#host = host)
    this.trees = new TreePlan(options, limits)
    this.#judge = new SwarmJudge(options, limits, this.trees.forest, { hasMulticast: () => this.#covered.size > 0, isDueToSites })
  }

  get #plan(): MeshPlan | TreePlan {
    return this.mesh ?? this.trees
  }

  noteRoot(load: OriginLoad, now: number): void {
    this.#judge.noteOrigin(load, now)
    this.mesh?.originSent(load.sentBytes, now)
  }

  add(peer: TrackedPeer): void {
    const { id, address, zone } = peer
    this.peers.set(id, peer)
    this.#place(peer)
    if (this.mesh === undefined) this.#carryOut(this.#judge.joined(this.trees.forest.nodes.get(id)!, address, zone))
  }

  announced(peer: TrackedPeer, message: AnnounceMessage, now: number): void {
    const { id } = peer
    if (this.peers.has(id)) this.peers.set(id, peer)
    else this.add(peer)
    if (this.mesh !== undefined) return this.mesh.reported(id, message, now)
    const lateParents = this.trees.reported(id, message, now)
    this.#carryOut(this.#judge.announced(this.trees.forest.nodes.get(id)!, message, lateParents, now))
  }

  remove(id: string): void {
    const node = this.trees.forest.nodes.get(id)
    if (node !== undefined) this.#judge.forget(node)
    if (this.peers.delete(id)) this.#plan.remove(id)
  }

  /** Stops naming a peer as anybody's neighbour. It still gets the content. */
  exclude(id: string): void {
    this.#plan.exclude(id)
  }

  /** A peer has everything. The root's children with less than `bytes` get a parent in the group, so that a site's line is spared. */
  spareRoot(bytes: number): void {
    const { forest } = this.trees
    for (const [stripe, children] of this.mesh === undefined ? forest.origin.children.entries() : [])
      for (const child of [...children].filter(({ haveBytes }) => haveBytes < bytes)) forest.reparent(child, stripe)
  }

  /** Takes all peers of the swarm that get the content by multicast. */
  cover(ids: Iterable<string>): void {
    this.#covered = new Set([...ids].filter((id) => this.peers.has(id)))
  }

  nextProbe(now: number): Probe | undefined {
    return this.mesh === undefined ? this.#judge.nextProbe(now) : undefined
  }

  probed(id: string, canTakeMore: boolean, now: number): void {
    if (this.mesh === undefined) this.#carryOut(this.#judge.probed(id, canTakeMore, now))
  }

  /** The plans that have changed since the last call. */
  takePlans(now: number): TrackerOutput[] {
    this.#plan.cover(this.#covered)
    return this.#plan.takePlans(now)
  }

  #carryOut(verdict: Verdict): void {
    if (verdict.type === 'keep') return
    const { options, limits, isDistrusted } = this.#host
    options.onVerdict?.(verdict)
    switch (verdict.type) {
      case 'leaf':
        if (verdict.fault !== 'weak') return this.trees.forest.markSlow(verdict.node)
        return verdict.node.isSlow ? this.trees.forest.giveSlots(verdict.node) : this.trees.makeLeaf(verdict.node)
      case 'relay':
        this.trees.forest.restore(verdict.node)
        return isDistrusted(verdict.node.id) ? this.trees.makeLeaf(verdict.node) : undefined
      case 'mesh':
        this.mesh = new MeshPlan(options, limits.maxFed)
        for (const peer of options.random.shuffle([...this.peers.values()])) this.#place(peer)
    }
  }

  #place(peer: TrackedPeer): void {
    this.#plan.add(peer)
    if (this.#host.isDistrusted(peer.id)) this.exclude(peer.id)
  }
}
