/**
 * Plans a mesh: the neighbours of each peer, and the peers that the origin feeds. The peers decide the rest by their requests.
 *
 * Peers are grouped into sites: by their zone, or by their subnet if they have none. The first peers of a site are its gateways. They all
 * know each other, and only they have neighbours at other sites, so they can agree on who fetches a run from there (`run-choice.ts`).
 * Every other peer has a few random neighbours at its own site. docs/specs/02-swarm.md §6.
 */
import type { Random } from '../../lib/random.ts'
import type { PlanMessage } from '../frames.ts'

export interface Place {
  readonly id: string
  readonly address: string
  readonly zone: string
}

export interface MeshNode extends Place {
  readonly site: string
  /** The neighbours that its plan names. Two gateways name each other; otherwise only one end does. */
  readonly named: Set<MeshNode>
  /** The nodes whose plans name it. */
  readonly namedBy: Set<MeshNode>
  isGateway: boolean
  /** It gets new runs from the origin. */
  isFed: boolean
  /** It may be named to others, and it may be fed. */
  canPassOn: boolean
  canBeFed: boolean
}

/** The peers that the origin feeds. That leaves room among its 64 neighbours for peers that come to it as a last resort. */
const MAX_FED = 48
/** The most gateways of a site. */
const GATEWAYS = 12
/** The neighbours that a node is given when it joins. Later nodes choose it about as often. */
const NEIGHBOURS = 5
const MIN_REMOTE_NEIGHBOURS = 2
/** A new neighbour is the one with the fewest neighbours among this many random candidates. */
const CANDIDATES = 3

export class MeshPlan {
  readonly nodes: Map<string, MeshNode> = new Map()
  readonly #origin: Place & { readonly site: string }
  readonly #random: Random
  /** The nodes that may be named, by site. */
  readonly #sites: Map<string, MeshNode[]> = new Map()
  #gateways: MeshNode[] = []
  #changed: Set<MeshNode> = new Set()
  #isFeedingDue = false

  constructor(origin: Place, random: Random) {
    this.#origin = { ...origin, site: siteOf(origin) }
    this.#random = random
  }

  add({ id, address, zone }: Place): MeshNode {
    const site = siteOf({ id, address, zone })
    const flags = { isGateway: false, isFed: false, canPassOn: true, canBeFed: true }
    const node: MeshNode = { id, address, zone, site, named: new Set(), namedBy: new Set(), ...flags }
    this.nodes.set(id, node)
    this.#sites.set(site, [...(this.#sites.get(site) ?? []), node])
    this.#promote(node)
    this.#connect(node)
    this.#isFeedingDue = true
    return node
  }

  remove(node: MeshNode): void {
    this.exclude(node)
    for (const other of node.named) other.namedBy.delete(node)
    this.nodes.delete(node.id)
    this.#changed.delete(node)
  }

  /** No plan names the node any more. It keeps its own neighbours. */
  exclude(node: MeshNode): void {
    if (!node.canPassOn) return
    node.canPassOn = false
    this.setFeedable(node, false)
    const members = this.#sites.get(node.site)!.filter((other) => other !== node)
    if (members.length > 0) this.#sites.set(node.site, members)
    else this.#sites.delete(node.site)
    this.#gateways = this.#gateways.filter((other) => other !== node)
    const successor = node.isGateway ? members.find(({ isGateway }) => !isGateway) : undefined
    node.isGateway = false
    if (successor !== undefined && this.#promote(successor)) this.#connect(successor)
    for (const other of [...node.namedBy]) this.replace(other, node)
  }

  /** Gives the node another neighbour in place of one that it has lost. */
  replace(node: MeshNode, lost: MeshNode): void {
    if (!node.named.delete(lost)) return
    lost.namedBy.delete(node)
    this.#connect(node, lost)
  }

  setFeedable(node: MeshNode, canBeFed: boolean): void {
    if (node.canBeFed === (canBeFed && node.canPassOn)) return
    node.canBeFed = !node.canBeFed
    if (node.isFed) this.#changed.add(node)
    node.isFed = false
    this.#isFeedingDue = true
  }

  /** Nodes whose plans changed since the last call. */
  takeChanged(): MeshNode[] {
    if (this.#isFeedingDue) this.#feed()
    const changed = [...this.#changed]
    this.#changed = new Set()
    return changed
  }

  planOf(node: MeshNode, runChunks: number): PlanMessage {
    const all = [this.#origin, ...node.named]
    const peers = all.map(({ id, address }, index) => ({ id, address, isOrigin: index === 0 }))
    const remote = [...all.keys()].filter((index) => all[index]!.site !== node.site)
    const mesh = { remote, isGateway: node.isGateway, isZoned: [node, ...all].some(({ zone }) => zone !== '') }
    return { type: 'plan', runChunks, stripes: 1, parents: [node.isFed ? 0 : -1], peers, mesh }
  }

  /** Makes the node a gateway if its site needs one more, and returns whether it did. */
  #promote(node: MeshNode): boolean {
    const fellows = this.#gateways.filter(({ site }) => site === node.site)
    if (fellows.length >= GATEWAYS) return false
    for (const other of node.named) other.namedBy.delete(node)
    node.named.clear()
    for (const fellow of fellows) this.#name(node, fellow)
    node.isGateway = true
    for (const fellow of fellows) this.#name(fellow, node)
    this.#gateways.push(node)
    return true
  }

  /** Adds neighbours other than `avoid` until the node has enough. */
  #connect(node: MeshNode, avoid?: MeshNode): void {
    const members = this.#sites.get(node.site) ?? []
    const isRemote = ({ site }: MeshNode): boolean => site !== node.site
    const candidates = node.isGateway ? this.#gateways.filter(isRemote) : members.length > 0 ? members : this.#gateways
    const remote = [...node.named].filter(isRemote).length
    let wanted = Math.max(NEIGHBOURS - node.named.size, node.isGateway ? MIN_REMOTE_NEIGHBOURS - remote : 0)
    const free = candidates.filter((other) => other !== node && other !== avoid && !node.named.has(other))
    for (; wanted > 0 && free.length > 0; wanted--) {
      const picks = Array.from({ length: CANDIDATES }, () => this.#random.pick(free))
      const other = picks.reduce((best, pick) => (pick.namedBy.size < best.namedBy.size ? pick : best))
      free.splice(free.indexOf(other), 1)
      this.#name(node, other)
      if (node.isGateway) this.#name(other, node)
    }
    // A node that has only lost its link knows that already.
    if (avoid?.canPassOn !== true) this.#changed.add(node)
  }

  #name(node: MeshNode, other: MeshNode): void {
    node.named.add(other)
    other.namedBy.add(node)
    this.#changed.add(node)
  }

  /** Another zone gets its one copy through its gateways alone. */
  #mayFeed({ isGateway, site, zone }: MeshNode): boolean {
    return isGateway || zone === '' || site === this.#origin.site
  }

  /** Fills the origin's places: with gateways, those at its own site first, and then with other peers unless they are in another zone. */
  #feed(): void {
    this.#isFeedingDue = false
    const nodes = [...this.nodes.values()]
    const places = MAX_FED - nodes.filter(({ isFed }) => isFed).length
    if (places === 0) return
    const rank = ({ isGateway, site }: MeshNode): number => (isGateway ? 0 : 2) + (site === this.#origin.site ? 0 : 1)
    const waiting = nodes.filter((node) => node.canBeFed && !node.isFed && this.#mayFeed(node))
    for (const node of this.#random
      .shuffle(waiting)
      .sort((a, b) => rank(a) - rank(b))
      .slice(0, places)) {
      node.isFed = true
      this.#changed.add(node)
    }
  }
}

/** A zone is a site. Without one, peers are at the same site if they share a /24 of IPv4 or a /64 of IPv6. */
function siteOf({ address, zone }: Place): string {
  if (zone !== '') return `zone ${zone}`
  const host = address.slice(0, address.lastIndexOf(':'))
  return (/^\d+\.\d+\.\d+\./.exec(host) ?? /^\[(?:[\da-f]+:){0,4}/i.exec(host))?.[0] ?? ''
}
