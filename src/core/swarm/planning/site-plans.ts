/**
 * Keeps a group (`group-plan.ts`) for each outbound site, whose machines can dial ordinary peers and each other, but nobody else can dial.
 *
 * A group plans as if the origin were its root, and the site's supplier (`site-suppliers.ts`) is then put into the origin's place. So a
 * change of supplier leaves the trees as they are. docs/specs/22-outbound.md §6.
 */
import type { AnnounceMessage, PlanMessage } from '../frames.ts'
import { TAIL_RUNS } from '../judging/measures.ts'
import { GroupPlan, type GroupHost } from './group-plan.ts'
import { Feed, SiteSuppliers, STALE_RUNS } from './site-suppliers.ts'
import type { OriginLoad, TrackedPeer, TrackerOutput } from './tracker-types.ts'

/** The machines that share one copy from outside. */
class Site extends Feed {
  readonly group: GroupPlan
  /** The machines that lack chunks, each with its last plan as the group has made it. */
  readonly lacking: Map<string, PlanMessage | undefined> = new Map()
  /** For each machine, the others that it has failed to reach. */
  readonly unreached: Map<string, Set<string>> = new Map()

  constructor(zone: string, host: GroupHost) {
    super(zone)
    this.group = new GroupPlan(host)
  }
}

export class SitePlans {
  readonly suppliers: SiteSuppliers
  readonly #host: GroupHost
  /** The sites by name, and by machine. An isolated machine has a site of its own. */
  readonly #named: Map<string, Site> = new Map()
  readonly #sites: Map<string, Site> = new Map()
  /** The sites that may have new plans, and those that have another supplier. */
  readonly #changed: Set<Site> = new Set()
  readonly #moved: Set<Feed> = new Set()

  constructor(host: GroupHost) {
    // The root has no address and no zone here, so it is at another site than the machines. Its distance says nothing about theirs.
    // A site's line is mostly too thin for long frames, so its trees have no strides.
    this.#host = {
      ...host,
      options: { ...host.options, originAddress: '', originZone: '', pathMs: () => 0, strideRuns: undefined },
      isDueToSites: () => false,
    }
    this.suppliers = new SiteSuppliers(host.options, (feed) => {
      this.#moved.add(feed)
      this.#changed.add(feed as Site)
    })
  }

  /** A machine's group, which the caller may change. Undefined for an ordinary peer. */
  groupOf(id: string): GroupPlan | undefined {
    const site = this.#sites.get(id)
    if (site !== undefined) this.#changed.add(site)
    return site?.group
  }

  announced(peer: TrackedPeer, message: AnnounceMessage, load: OriginLoad | undefined, now: number): void {
    const { id, zone, haveBytes, isComplete } = peer
    const { originId, runBytes } = this.#host.options
    if (!this.#named.has(zone)) this.#named.set(zone, new Site(zone, this.#host))
    const site = this.#sites.get(id) ?? this.#enter({ ...peer, zone: '' }, this.#named.get(zone)!)
    const supplierId = site.supplier?.id ?? originId
    // The origin's probes say nothing about another supplier.
    const isHeldUp = supplierId === originId && (load?.haveBytes ?? 0) > site.haveBytes + STALE_RUNS * runBytes
    if (load !== undefined) site.group.noteRoot({ ...load, isHeldUp }, now)
    const slowPeers = message.slowPeers.map((one) => (one === supplierId ? originId : one))
    const lostPeers = message.lostPeers.filter((one) => site.group.peers.has(one))
    this.groupOf(id)!.announced({ ...peer, zone: '' }, { ...message, slowPeers, lostPeers }, now)
    if (isComplete && site.lacking.delete(id)) site.group.spareRoot(haveBytes / 2 - TAIL_RUNS * runBytes)
    if (site.supplier !== undefined && message.lostPeers.includes(supplierId)) this.suppliers.lost(site)
    if (!isComplete && haveBytes >= (site.lacking.has(site.lead) ? site.haveBytes : 0)) this.suppliers.measure(site, peer, now)
    // A silent machine is named as both slow and lost, and is left to the judge.
    for (const other of lostPeers) if (!isComplete && !slowPeers.includes(other)) this.#noteUnreached(site, id, other)
  }

  remove({ id, zone }: TrackedPeer): void {
    const home = this.#named.get(zone)!
    this.#leave(id)
    home.unreached.delete(id)
    for (const [other, unreached] of home.unreached) {
      if (!unreached.delete(id) || unreached.size > 0) continue
      // All machines that `other` could not reach are gone. So they were down, and it is not isolated.
      home.unreached.delete(other)
      if (this.#sites.get(other) !== home) this.#enter(this.#leave(other), home)
    }
    if (home.group.peers.size + home.unreached.size === 0) this.#named.delete(zone)
  }

  /** The plans that have changed since the last call. */
  takePlans(now: number): TrackerOutput[] {
    const outputs: TrackerOutput[] = []
    for (const site of this.#changed) {
      const { group, lacking } = site
      if (lacking.size === 0) this.suppliers.release(site)
      else if (site.supplier === undefined) this.suppliers.assign(site)
      const plans = new Map(this.#moved.delete(site) ? lacking : [])
      for (const { to, message } of group.takePlans(now)) {
        plans.set(to, message)
        if (lacking.has(to)) lacking.set(to, message)
      }
      for (const [to, plan] of plans) outputs.push({ type: 'plan', to, message: this.#supplied(plan!, site), rank: Infinity })
    }
    this.#changed.clear()
    return outputs
  }

  /**
   * Puts the supplier into a plan. It is called an origin, so that trees ask it only as a last resort. It keeps no record of the runs that
   * a site has, so it pushes nothing to a mesh, whose gateways request each run once.
   */
  #supplied(plan: PlanMessage, { supplier = this.suppliers.origin, spare }: Site): PlanMessage {
    const { mesh, peers } = plan
    const [root, ...others] = [...new Set([supplier, spare ?? this.suppliers.origin])].map(({ id, address }) => ({
      id,
      address,
      isOrigin: true,
    }))
    const supplied = { ...plan, peers: [root!, ...peers.slice(1), ...others] }
    return mesh === undefined ? supplied : { ...supplied, parents: [-1], mesh: { ...mesh, remote: [0, ...others.map(() => peers.length)] } }
  }

  /**
   * A machine that cannot be reached becomes a leaf. One that fails to reach two others, or the only other one, is supplied from outside.
   * A mesh needs neither rule, since its machines request what their neighbours lack.
   */
  #noteUnreached(site: Site, id: string, other: string): void {
    const { group, unreached } = site
    if (group.mesh !== undefined || !group.peers.has(id) || !group.peers.has(other) || other === id) return
    unreached.set(id, (unreached.get(id) ?? new Set<string>()).add(other))
    group.trees.makeLeaf(group.trees.forest.nodes.get(other)!)
    for (const one of [id, other]) {
      const isIsolated = group.peers.size > 1 && (unreached.get(one)?.size ?? 0) >= Math.min(2, group.peers.size - 1)
      if (isIsolated) this.#enter(this.#leave(one), new Site(site.zone, this.#host))
    }
  }

  #enter(peer: TrackedPeer, site: Site): Site {
    this.#sites.set(peer.id, site)
    this.groupOf(peer.id)!.add(peer)
    if (!peer.isComplete) site.lacking.set(peer.id, undefined)
    else site.group.spareRoot(Infinity)
    return site
  }

  #leave(id: string): TrackedPeer {
    const group = this.groupOf(id)!
    const peer = group.peers.get(id)!
    group.remove(id)
    this.#sites.get(id)!.lacking.delete(id)
    this.#sites.delete(id)
    return peer
  }
}
