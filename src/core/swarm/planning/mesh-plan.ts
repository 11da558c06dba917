/**
 * Plans a mesh: the neighbours of each peer, and the peers that the origin feeds. The peers decide the rest by their requests.
 *
 * Peers are grouped into sites (`sites.ts`). Some peers of a site are its gateways. They all know
 * each other and some gateways of other sites, so they can agree on who fetches a run from there (`site-link.ts`). Every peer has some
 * random neighbours at its own site. The roles go to the peers that send the most, and those get more neighbours (`upload-shares.ts`).
 * docs/specs/02-swarm.md §6.
 */
import { siteOf } from '../../lib/site.ts'
import type { AnnounceMessage, PlanMessage } from '../frames.ts'
import { GATEWAYS, RACK_PEERS, Sites } from './sites.ts'
import type { TrackedPeer, TrackerOptions, TrackerOutput } from './tracker-types.ts'
import { UploadShares, type Uploader } from './upload-shares.ts'

export interface MeshNode extends Uploader {
  readonly id: string
  readonly address: string
  readonly zone: string
  site: string
  readonly neighbours: Set<MeshNode>
  /** The nodes that this node has failed to reach. They are not chosen as its neighbours again. */
  readonly lost: WeakSet<MeshNode>
  losses: number
  isComplete: boolean
  /** The node may be chosen as a neighbour of others. */
  canPassOn: boolean
  isGateway: boolean
  /** The node gets new runs from the origin. */
  isFed: boolean
  /** The node cannot send nearly as much as the best peers of the swarm (`isWeak`), or of its own site (`isWeakAtSite`). */
  isWeak: boolean
  isWeakAtSite: boolean
  /** The node is a gateway, and reports that the link of its site is full. */
  isWaiting: boolean
  /** The node is not a gateway, and has been told to spare the link of its site. */
  isSparing: boolean
}

/** A gateway's neighbours at other sites. */
const REMOTE_NEIGHBOURS = 4
/**
 * A site's link counts as full if more than this share of its gateways say so. The number of other peers that may use the link is then
 * halved. While the link is not full, that number doubles every `PLACES_MS`.
 */
const FULL_SHARE = 1 / 3
const PLACES_MS = 700
/** `NEIGHBOURS` is the number of neighbours for a peer that sends as much as the others. No plan names more than `MAX_NEIGHBOURS`. */
export const NEIGHBOURS = 12
const MAX_NEIGHBOURS = 48
/** The number of peers that the origin feeds at first. */
const FIRST_FED = 24
/** A node gets more neighbours once its share of the uploads calls for this many times as many as it has. */
const GROWTH = 1.5
/** A node that has lost this many neighbours may have a low limit for them. It then gets no more than `MIN_NEIGHBOURS`. */
const MAX_LOSSES = 24
const MIN_NEIGHBOURS = 2
/** A new neighbour is the one with the fewest neighbours among this many random candidates. */
const CANDIDATES = 4
/** Of a larger group, only this many random nodes are looked at. */
const SAMPLE_NODES = 128

export class MeshPlan {
  readonly nodes: Map<string, MeshNode> = new Map()
  readonly #options: TrackerOptions
  readonly #originSite: string
  readonly #shares: UploadShares
  readonly #grouping: Sites = new Sites()
  /** The nodes that can pass on: all of them, those of each site, and the gateways. */
  #all: MeshNode[] = []
  readonly #sites: Map<string, MeshNode[]> = new Map()
  #gateways: MeshNode[] = []
  /** For each site, how many peers beside the gateways may use its link. */
  readonly #links: Map<string, { places: number; changedAt: number }> = new Map()
  /** The nodes that may need neighbours, and those whose plans have changed. */
  readonly #lonely: Set<MeshNode> = new Set()
  readonly #changed: Set<MeshNode> = new Set()
  #covered: ReadonlySet<string> = new Set()
  #fed: ReadonlySet<MeshNode> = new Set()
  #fedPlaces: number
  readonly #maxFed: number
  #isFeedingDue = false

  constructor(options: TrackerOptions, maxFed: number) {
    this.#options = options
    this.#maxFed = maxFed
    this.#fedPlaces = Math.min(FIRST_FED, maxFed)
    this.#originSite = siteOf(options.originAddress, options.originZone)
    this.#shares = new UploadShares(options.runBytes)
  }

  add({ id, address, zone, haveBytes, isComplete }: TrackedPeer): void {
    const site = this.#grouping.add(address, zone)
    const flags = { isComplete, canPassOn: true, isGateway: false, isFed: false, isWeak: false, isWeakAtSite: false }
    const node: MeshNode = {
      id,
      address,
      zone,
      site,
      neighbours: new Set(),
      lost: new WeakSet(),
      losses: 0,
      isWaiting: false,
      // At first the site's link has as many places for other peers as for gateways.
      isSparing: (this.#sites.get(site)?.length ?? 0) >= 2 * GATEWAYS,
      ...flags,
      ...this.#shares.begin(haveBytes),
    }
    this.nodes.set(id, node)
    this.#all.push(node)
    const members = this.#sites.get(site) ?? []
    this.#sites.set(site, members)
    // A larger site gets further gateways at the next review.
    if (members.push(node) <= GATEWAYS) this.#setGateway(node, true)
    this.#lonely.add(node)
    this.#changed.add(node)
    this.#isFeedingDue ||= this.#fed.size < this.#fedPlaces
  }

  remove(id: string): void {
    const node = this.nodes.get(id)!
    this.exclude(id)
    this.nodes.delete(id)
    this.#isFeedingDue ||= node.isFed
    this.#lonely.delete(node)
    this.#changed.delete(node)
  }

  /** Removes a node from the plans of all others. It keeps its own neighbours. */
  exclude(id: string): void {
    const node = this.nodes.get(id)!
    if (!node.canPassOn) return
    this.#setGateway(node, false)
    node.canPassOn = false
    this.#isFeedingDue ||= node.isFed
    this.#all = this.#all.filter((other) => other !== node)
    const members = this.#sites.get(node.site)!.filter((other) => other !== node)
    if (members.length > 0) this.#sites.set(node.site, members)
    else for (const table of [this.#sites, this.#links]) table.delete(node.site)
    this.#appointGateways(members)
    for (const other of this.nodes.values()) {
      if (!other.neighbours.delete(node) || other.isComplete) continue
      this.#lonely.add(other)
      this.#changed.add(other)
    }
  }

  reported(id: string, message: AnnounceMessage, now: number): void {
    const node = this.nodes.get(id)!
    this.#shares.note(node, message.haveBytes, message.sentBytes, message.slowPeers.includes(id), now)
    this.#isFeedingDue ||= message.isComplete && node.isFed
    node.isComplete ||= message.isComplete
    node.isWaiting = message.lateStripes.length > 0
    for (const other of node.neighbours) if (!node.lost.has(other) && message.lostPeers.includes(other.id)) this.#part(node, other)
    if (node.isGateway && this.#sites.size > 1) this.#grouping.measured(node.site, this.#options.pathMs?.(id))
    if (message.nearPeer !== undefined && node.zone === '') this.#isNear(node, this.nodes.get(message.nearPeer))
  }

  /** Notes the total that the origin has sent. */
  originSent(sentBytes: number, now: number): void {
    this.#shares.note(this.#shares.origin, 0, sentBytes, false, now)
  }

  /** While multicast reaches some peers, the origin feeds no others. They ask their neighbours. */
  cover(covered: ReadonlySet<string>): void {
    this.#isFeedingDue ||= covered !== this.#covered
    this.#covered = covered
  }

  /** The plans that have changed since the last call. */
  takePlans(now: number): TrackerOutput[] {
    if (this.#shares.update(this.nodes, now)) this.#review(now)
    for (const node of this.#lonely) this.#giveNeighbours(node)
    this.#lonely.clear()
    if (this.#isFeedingDue) this.#feed()
    const changed = [...this.#changed]
    this.#changed.clear()
    // If the origin gives a new run to another site, its own site has to fetch the run back. If the run stays at home, it may cross that
    // site's link once for each other site. So without zones, the origin's site gets new runs first only if it may be a rack.
    const isHomeLarge = (this.#sites.get(this.#originSite)?.length ?? 0) >= RACK_PEERS
    const rankOf = ({ isWeak, site, zone }: MeshNode): number =>
      (isWeak ? 2 : 0) + ((zone !== '' || isHomeLarge) && site !== this.#originSite ? 1 : 0)
    return changed.map((node) => ({ type: 'plan', to: node.id, message: this.#planOf(node), rank: rankOf(node) }))
  }

  #planOf(node: MeshNode): PlanMessage {
    const { originId, originAddress, originZone, runChunks } = this.#options
    const all = [{ id: originId, address: originAddress, zone: originZone, site: this.#originSite, isGateway: false }, ...node.neighbours]
    const peers = all.map(({ id, address }, index) => ({ id, address, isOrigin: index === 0 }))
    const remote = [...all.keys()].filter((index) => all[index]!.site !== node.site)
    const gateways = [...all.keys()].filter((index) => all[index]!.site === node.site && all[index]!.isGateway)
    // The traffic between zones costs money, so their links are always spared.
    const isSparing = (node.isSparing && !node.isGateway) || [node, ...all].some(({ zone }) => zone !== '')
    const mesh = { remote, gateways, isGateway: node.isGateway, isSparing }
    return { type: 'plan', runChunks, stripes: 1, parents: [node.isFed ? 0 : -1], peers, mesh }
  }

  // ---- sites ----

  /** A node says that a neighbour at another site is near it. */
  #isNear(node: MeshNode, other: MeshNode | undefined): void {
    if (other?.zone !== '' || !node.canPassOn || !other.canPassOn) return
    const sizeOf = (site: string): number => (site === this.#originSite ? Infinity : this.#sites.get(site)!.length)
    const [small, large] = sizeOf(node.site) < sizeOf(other.site) ? [node.site, other.site] : [other.site, node.site]
    if (this.#grouping.merge(small, large)) this.#merge(small, large)
  }

  /** Moves the nodes of one site to another. All keep only as many neighbours at other sites as their roles need. */
  #merge(site: string, into: string): void {
    const moved = this.#sites.get(site)!
    const members = [...this.#sites.get(into)!, ...moved]
    for (const node of moved) this.#setGateway(node, false)
    for (const node of this.nodes.values()) if (node.site === site) node.site = into
    for (const table of [this.#sites, this.#links]) table.delete(site)
    this.#sites.set(into, members)
    this.#appointGateways(members)
    for (const node of members) {
      const remote = [...node.neighbours].filter((other) => other.site !== into)
      for (const other of remote.slice(node.isGateway ? REMOTE_NEIGHBOURS : 0)) this.#separate(node, other)
      this.#changed.add(node)
    }
  }

  // ---- roles ----

  /** Takes the roles away from weak nodes, and gives more neighbours to the nodes that send more than their share, including the origin. */
  #review(now: number): void {
    const isWeak = this.#shares.weakAmong(this.#all, now)
    for (const [site, members] of this.#sites) {
      this.#reviewLink(site, members, now)
      const isWeakAtSite = this.#shares.weakAmong(members, now)
      for (const node of members) {
        node.isWeakAtSite = isWeakAtSite(node, node.isWeakAtSite)
        if (node.isWeakAtSite) this.#setGateway(node, false)
        if (isWeak(node, node.isWeak) === node.isWeak) continue
        node.isWeak = !node.isWeak
        this.#isFeedingDue = true
        if (node.isFed) this.#changed.add(node)
      }
      this.#appointGateways(members)
    }
    const fed = Math.min(this.#maxFed, Math.floor(NEIGHBOURS * this.#shares.shareOf(this.#shares.origin)))
    if (fed > GROWTH * this.#fedPlaces) [this.#fedPlaces, this.#isFeedingDue] = [fed, true]
    // Further neighbours are at other sites only while both links have room, because their announcements alone can fill one.
    const hasOpenLink = ({ zone, site }: MeshNode): boolean =>
      zone === '' && GATEWAYS + this.#links.get(site)!.places >= this.#sites.get(site)!.length
    const open = this.#all.filter(hasOpenLink)
    for (const node of this.#all) {
      const wanted = Math.min(MAX_NEIGHBOURS, NEIGHBOURS * this.#shares.shareOf(node))
      if (wanted > GROWTH * node.neighbours.size) this.#connect(node, hasOpenLink(node) ? open : this.#sites.get(node.site)!, wanted)
    }
  }

  /** Lets more or fewer peers beside the gateways use a site's link. */
  #reviewLink(site: string, members: readonly MeshNode[], now: number): void {
    const link = this.#links.get(site) ?? { places: GATEWAYS, changedAt: now }
    this.#links.set(site, link)
    const gateways = members.filter(({ isGateway }) => isGateway)
    const isFull = gateways.filter(({ isWaiting }) => isWaiting).length > FULL_SHARE * gateways.length
    if (isFull || now - link.changedAt > PLACES_MS) {
      link.places = isFull ? Math.floor(link.places / 2) : Math.min(members.length, 2 * link.places + 1)
      link.changedAt = now
    }
    for (const [index, node] of members.filter(({ isGateway, zone }) => !isGateway && zone === '').entries()) {
      if (node.isSparing !== index >= link.places && !node.isComplete) this.#changed.add(node)
      node.isSparing = index >= link.places
    }
  }

  #appointGateways(members: readonly MeshNode[]): void {
    const places = GATEWAYS - members.filter(({ isGateway }) => isGateway).length
    const candidates = places === 0 ? [] : members.filter(({ isGateway, isWeakAtSite }) => !isGateway && !isWeakAtSite)
    for (const node of candidates.sort((a, b) => b.recentBytes - a.recentBytes).slice(0, places)) this.#setGateway(node, true)
  }

  #setGateway(node: MeshNode, isGateway: boolean): void {
    if (node.isGateway === isGateway) return
    node.isGateway = isGateway
    this.#changed.add(node)
    const members = this.#sites.get(node.site)!
    for (const fellow of members.length > GATEWAYS ? this.#gateways : members) {
      if (fellow.isGateway && fellow.site === node.site && fellow !== node) this.#join(node, fellow)
    }
    if (isGateway) this.#lonely.add(node)
    if (isGateway) this.#gateways.push(node)
    else this.#gateways = this.#gateways.filter((other) => other !== node)
  }

  /** Fills the origin's places, with strong peers and those of its own site first. Another zone is fed through its gateways alone. */
  #feed(): void {
    this.#isFeedingDue = false
    const isNear = ({ site }: MeshNode): boolean => site === this.#originSite
    const isFit = (node: MeshNode): boolean =>
      !node.isComplete && (this.#covered.size === 0 || this.#covered.has(node.id)) && (node.isGateway || node.zone === '' || isNear(node))
    const order = (node: MeshNode): number => (node.isWeak ? 8 : 0) + (node.isFed ? 0 : 4) + (isNear(node) ? 0 : node.isGateway ? 1 : 2)
    const fit = this.#options.random.shuffle(this.#all.filter(isFit)).sort((a, b) => order(a) - order(b))
    // Without a subscriber, the origin would hand out nothing.
    const fallback = fit.length > 0 || this.#covered.size > 0 ? [] : [...this.nodes.values()].filter(({ isComplete }) => !isComplete)
    const before = this.#fed
    this.#fed = new Set([...fit, ...fallback].slice(0, this.#fedPlaces))
    for (const node of [...before, ...this.#fed]) {
      if (node.isFed !== this.#fed.has(node) && this.nodes.get(node.id) === node) this.#changed.add(node)
      node.isFed = this.#fed.has(node)
    }
  }

  // ---- neighbours ----

  #giveNeighbours(node: MeshNode): void {
    const members = this.#sites.get(node.site) ?? []
    const isRemote = ({ isGateway, site }: MeshNode): boolean => isGateway && site !== node.site
    const remote = node.isGateway || members.length === 0 ? this.#sampleOf(this.#gateways).filter(isRemote) : []
    this.#connect(node, remote, node.neighbours.size + REMOTE_NEIGHBOURS - [...node.neighbours].filter(isRemote).length)
    // In a large site, the gateways need other neighbours in addition to each other.
    this.#connect(node, members, NEIGHBOURS + (node.isGateway ? Math.min(NEIGHBOURS / 2, members.length - GATEWAYS) : 0))
    this.#connect(node, remote, NEIGHBOURS)
  }

  /** Gives the node neighbours among the candidates until it has `wanted`. */
  #connect(node: MeshNode, candidates: readonly MeshNode[], wanted: number): void {
    const isFree = (other: MeshNode): boolean => other !== node && hasRoom(other) && !node.neighbours.has(other) && !node.lost.has(other)
    const free = node.neighbours.size < wanted ? this.#sampleOf(candidates).filter(isFree) : []
    while (node.neighbours.size < wanted && hasRoom(node) && free.length > 0) {
      const picks = Array.from({ length: CANDIDATES }, () => this.#options.random.below(free.length))
      const best = picks.reduce((a, b) => (free[b]!.neighbours.size < free[a]!.neighbours.size ? b : a))
      this.#join(node, free.splice(best, 1)[0]!)
    }
  }

  #sampleOf(nodes: readonly MeshNode[]): readonly MeshNode[] {
    return nodes.length <= SAMPLE_NODES ? nodes : Array.from({ length: SAMPLE_NODES }, () => this.#options.random.pick(nodes))
  }

  /** Makes two nodes neighbours. Gateways must know each other, so a node that is at its limit gives up another neighbour. */
  #join(node: MeshNode, other: MeshNode): void {
    for (const [one, added] of node.canPassOn ? [[node, other] as const, [other, node] as const] : [[node, other] as const]) {
      this.#changed.add(one)
      if (one.neighbours.add(added).size <= MAX_NEIGHBOURS) continue
      this.#separate(
        one,
        [...one.neighbours].find(({ isGateway, site }) => !isGateway || site !== one.site)!,
      )
    }
  }

  #separate(node: MeshNode, other: MeshNode): void {
    if (node.neighbours.delete(other)) this.#lonely.add(node)
    if (other.neighbours.delete(node)) this.#lonely.add(other)
  }

  /** The node has lost a neighbour, and gets another one. In a small site, or between its gateways, the new plan makes it dial again. */
  #part(node: MeshNode, other: MeshNode): void {
    node.lost.add(other)
    other.lost.add(node)
    node.losses++
    other.losses++
    this.#changed.add(node)
    const isSmall = (this.#sites.get(node.site)?.length ?? 0) <= NEIGHBOURS
    if (node.site !== other.site || !(isSmall || (node.isGateway && other.isGateway))) this.#separate(node, other)
  }
}

function hasRoom({ neighbours, losses }: MeshNode): boolean {
  return neighbours.size < (losses < MAX_LOSSES ? MAX_NEIGHBOURS : MIN_NEIGHBOURS)
}
