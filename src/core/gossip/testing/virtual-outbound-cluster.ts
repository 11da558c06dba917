/**
 * A virtual cluster with outbound members. It plays the driver of standing links: it dials, carries messages in order, and ends links.
 * Hosts are known by a label, which is the node's name unless two machines share one.
 */
import type { GossipInput, GossipOptions, GossipOutput } from '../gossip-machine.ts'
import type { LinkRights } from '../outbound/outbound-types.ts'
import type { SerfMember } from '../serf/serf-types.ts'
import { VirtualGossipCluster } from './virtual-gossip-cluster.ts'

const LATENCY_MS = 10
const EPOCH_MS = 1_750_000_000_000

interface Link {
  readonly id: number
  readonly member: string
  readonly seed: string
  /** The link drops everything, and neither end has noticed yet. */
  isSilent: boolean
}

export class VirtualOutboundCluster extends VirtualGossipCluster {
  /** The seeds that each outbound member dials, in order. */
  readonly ways: Map<string, readonly string[]> = new Map()
  /** The public address of each outbound member. */
  readonly addresses: Map<string, string> = new Map()
  /** The rights of the limited members, as their seeds would find them for a new link. */
  readonly rights: Map<string, LinkRights> = new Map()
  /** The bytes that seeds have sent to each outbound member. */
  readonly fedBytes: Map<string, number> = new Map()
  /** Sees each message that arrives at an outbound member, before that member does. */
  onFed: (member: string, bytes: Uint8Array) => void = () => {}
  readonly #links: Map<number, Link> = new Map()
  #nextLink = 1

  constructor(seed: number | string) {
    super(seed)
    this.onEvent = ({ node }, output): void => this.#carryOut(node, output)
  }

  /** Starts a node that gossips, or starts it again. Its clock is `aheadMs` ahead. */
  gossiping(node: string, through?: string, options: Partial<GossipOptions> = {}, aheadMs = 0): void {
    const wallClockMs = EPOCH_MS + Math.floor(this.now) + aheadMs
    const endpoint = this.hosts.get(node)?.endpoint
    this.add(node, true, { generation: wallClockMs, wallClockMs, ...(endpoint && { endpoint }), ...options })
    if (through !== undefined) this.join(node, through)
  }

  /** Starts an outbound member, or starts it again. */
  outbound(label: string, seeds: readonly string[], options: Partial<GossipOptions> = {}): void {
    this.ways.set(label, seeds)
    // The real driver passes no gossip to an outbound machine. A fresh endpoint has the same effect here: if the node gossiped before, its
    // old address stays dead.
    this.gossiping(label, undefined, { ...options, isOutbound: true, endpoint: this.freeEndpoint() })
    this.input(label, { type: 'join', endpoints: [], ignoreOldEvents: true })
  }

  /** Ends a process. The other ends of its links are told. */
  kill(label: string): void {
    this.crash(label)
    for (const link of this.#linksOf(label)) this.#end(link, link.member === label ? [link.seed] : [link.member])
  }

  /** Makes a member's link drop everything, including the messages under way. Each end notices after its own delay. */
  silence(label: string, memberAfterMs: number, seedAfterMs: number): void {
    for (const link of this.#linksOf(label)) {
      link.isSilent = true
      this.#end(link, [link.member], memberAfterMs)
      this.#end(link, [link.seed], seedAfterMs)
    }
  }

  /** Sends any bytes over a member's link, as a thief could. */
  tellSeed(label: string, bytes: Uint8Array): void {
    for (const link of this.#linksOf(label)) this.#send(label, link, bytes)
  }

  /** The other members, as a node has reported them. */
  listed(label: string): Map<string, SerfMember> {
    const { serf, outbound } = this.machine(label)
    if (outbound.own !== undefined) return outbound.own.mirror.members
    return new Map([...serf.members(), ...outbound.roster.members()].filter(({ name }) => name !== label).map((one) => [one.name, one]))
  }

  /** The changes of a member that a node has reported since a time. */
  changes(label: string, name: string, since = 0): string[] {
    const reported = this.eventsOf('member').filter(({ node, at, output }) => node === label && at >= since && output.member.name === name)
    return reported.map(({ output }) => output.change)
  }

  /** A key of a node's state, as another node holds it. */
  valueAt(label: string, name: string, key: string): Uint8Array | undefined {
    const { state, outbound } = this.machine(label)
    return outbound.own === undefined ? state.get(name, key) : outbound.own.mirror.view.stateOf(name).get(key)
  }

  #linksOf(label: string): Link[] {
    return [...this.#links.values()].filter(({ member, seed }) => member === label || seed === label)
  }

  #carryOut(label: string, output: GossipOutput): void {
    if (output.type === 'standing-dial') this.at(this.now + LATENCY_MS, () => this.#dial(label, output.failures))
    if (output.type === 'standing-send') for (const id of output.links) this.#send(label, this.#links.get(id), output.bytes)
    const closed = output.type === 'standing-close' ? this.#links.get(output.link) : undefined
    if (closed !== undefined) this.#end(closed, [closed.member, closed.seed])
  }

  #dial(member: string, failures: number): void {
    const all = this.ways.get(member)!
    const first = failures % Math.max(1, all.length)
    const seed = [...all.slice(first), ...all.slice(0, first)].find((one) => this.host(one).isUp)
    if (!this.host(member).isUp) return
    if (seed === undefined) return this.input(member, { type: 'standing-closed', reason: 'no seed answers' })
    const link = this.#nextLink++
    this.#links.set(link, { id: link, member, seed, isSilent: false })
    const { name } = this.machine(member).serf.self()
    const limited = this.rights.get(member)
    this.input(seed, {
      type: 'standing-opened',
      link,
      name,
      mark: this.addresses.get(member) ?? '203.0.113.1',
      ...(limited && { limited }),
    })
    this.input(member, { type: 'standing-opened', link, name: seed, mark: 'router' })
  }

  #send(from: string, link: Link | undefined, bytes: Uint8Array): void {
    if (link === undefined) return
    const to = from === link.seed ? link.member : link.seed
    this.#later(to, { type: 'standing-message', link: link.id, bytes }, LATENCY_MS, () => {
      if (link.isSilent || to === link.seed) return !link.isSilent
      this.fedBytes.set(to, (this.fedBytes.get(to) ?? 0) + bytes.length)
      this.onFed(to, bytes)
      return true
    })
  }

  #end(link: Link, told: readonly string[], afterMs: number = LATENCY_MS): void {
    this.#links.delete(link.id)
    for (const label of told) this.#later(label, { type: 'standing-closed', link: link.id, reason: 'the link has ended' }, afterMs)
  }

  #later(label: string, input: GossipInput, afterMs: number, arrives: () => boolean = () => true): void {
    const host = this.host(label)
    this.at(this.now + afterMs, () => {
      if (this.host(label) === host && arrives()) this.input(label, input)
    })
  }
}
