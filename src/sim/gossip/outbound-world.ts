/**
 * Outbound members around a gossip cluster of whole nodes, whose first hosts are the seeds. This file is the driver of standing links: it
 * dials, carries messages, and runs the real heartbeats (`LinkSilence`) at both ends.
 *
 * A seed's uplink and a site's downlink each send one message at a time. Bytes are those of IP packets, with TCP, TLS and frames. The
 * processors of seeds are not in the model; bench/outbound measures one.
 */
import type { GossipOutput } from '../../core/gossip/gossip-machine.ts'
import { isUp } from '../../core/gossip/outbound/listing.ts'
import { encodeOutboundMessage } from '../../core/gossip/outbound/outbound-messages.ts'
import { HEARTBEAT_MS, type StandingInput } from '../../core/gossip/outbound/outbound-types.ts'
import { GOSSIP_PROFILES } from '../../core/gossip/swim/profile.ts'
import { Random } from '../../core/lib/random.ts'
import { FRAME_HEADER_BYTES } from '../../core/swarm/frames.ts'
import { LinkSilence, LOOK_EVERY_MS } from '../../core/swarm/links/link-silence.ts'
import { GossipWorld } from './gossip-world.ts'
import { LightMember, viewOf, wholeMember, type MemberMachine } from './outbound-hosts.ts'
import { GossipNode, WHOLE_META } from './whole-node.ts'

export const SEEDS = 3
/** The number of nodes that gossip but are not seeds. */
const PLAIN_NODES = 2

const SEED_BYTES_PER_MS = 125_000
const SITE_BYTES_PER_MS = 2500
const [MIN_LATENCY_MS, MAX_LATENCY_MS] = [10, 40]
/** A dial takes a round trip each for TCP, TLS and the links' hellos. Its bytes are an estimate, for each direction. */
const DIAL_TRIPS = 3
const DIAL_BYTES = 2500
/** The time that the agent gives a silent seed before it tries the next. */
const HEAD_START_MS = 2000
/** The headers of IPv4 and of TCP with timestamps, and the overhead of a record of TLS 1.3. */
const [SEGMENT_BYTES, SEGMENT_HEAD_BYTES, RECORD_BYTES, RECORD_HEAD_BYTES] = [1448, 52, 16_384, 22]
const PING_BYTES = 8
const ROWS_TYPE = encodeOutboundMessage({ type: 'rows', bucket: undefined, rows: [] })[0]

/** A line that sends one message at a time, and counts its bytes. */
interface Line {
  freeAt: number
  bytes: number
}

interface Site extends Line {
  readonly address: string
  readonly latencyMs: number
}

export interface Member {
  readonly name: string
  readonly machine: MemberMachine
  readonly site: Site
  /** The first seed that the member tries; undefined for a random one each time. */
  readonly firstSeed: number | undefined
  link: Link | undefined
  /** The bytes that the member has sent and received. */
  bytes: number
  wakeAt: number
}

type Side = keyof typeof HEARTBEAT_MS

interface Link {
  readonly id: number
  readonly member: Member
  readonly seed: number
  /** The ends that are open. */
  readonly ends: Record<Side, LinkSilence | undefined>
}

/**
 * The cluster that gossips. Its limit for pending events allows only for its own nodes, so the events of outbound members are not counted.
 */
export class SeedWorld extends GossipWorld {
  #outboundEvents = 0

  override get pendingEvents(): number {
    return super.pendingEvents - this.#outboundEvents
  }

  /** Schedules an event of an outbound member or its link. */
  later(time: number, run: (now: number) => void): void {
    this.#outboundEvents++
    this.at(time, (now) => {
      this.#outboundEvents--
      run(now)
    })
  }
}

export class OutboundWorld {
  readonly gossip: SeedWorld
  readonly members: Member[] = []
  /** The bytes that each seed has sent on standing links, and the links that it has taken. */
  readonly seeds: (Line & { dials: number })[] = Array.from({ length: SEEDS }, () => ({ freeAt: 0, bytes: 0, dials: 0 }))
  readonly #random: Random
  readonly #sites: Site[]
  readonly #links: Map<number, Link> = new Map()
  #nextLink = 1
  /** The seed that has lost its power. */
  #silentSeed: number | undefined

  constructor(seed: string, sites: number) {
    const nodes = SEEDS + PLAIN_NODES
    this.gossip = new SeedWorld({
      ...{ seed, nodes, established: nodes, profile: GOSSIP_PROFILES.lan, meta: WHOLE_META },
      createNode: (options, now) => {
        const node = new GossipNode(options, now)
        node.takes = (output): boolean => this.#takes(options.node, output)
        return node
      },
    })
    this.#random = new Random(`${seed}/outbound`)
    this.#sites = Array.from({ length: sites }, (_, at) => ({
      ...{ address: `198.18.${at >>> 8}.${at & 0xff}`, freeAt: 0, bytes: 0 },
      latencyMs: MIN_LATENCY_MS + (MAX_LATENCY_MS - MIN_LATENCY_MS) * this.#random.float(),
    }))
    this.#look()
  }

  /** Starts a member. The first `SEEDS` members are whole machines, and each prefers a different seed. */
  add(): void {
    const [index, { now }] = [this.members.length, this.gossip]
    const shop = index % this.#sites.length
    const name = `shop-${shop}-till-${Math.floor(index / this.#sites.length)}`
    const options = { name, tags: { role: 'till', shop: String(shop) }, random: this.#random.fork(name) }
    const [machine, firstSeed] = index < SEEDS ? [wholeMember(options, now), index] : [new LightMember(options, now), undefined]
    const member: Member = { name, machine, site: this.#sites[shop]!, firstSeed, link: undefined, bytes: 0, wakeAt: Infinity }
    this.members.push(member)
    machine.own.start(now)
    this.#settle(member)
  }

  /**
   * Stops a seed. Even if it is silent on its standing links, it refuses gossip, so that the grace period of its members starts as early as
   * possible.
   */
  lose(seed: number, isSilent: boolean): void {
    const shared = viewOf(this.members[seed]!.machine)
    this.gossip.kill(seed)
    if (isSilent) this.#silentSeed = seed
    for (const link of [...this.#links.values()].filter((one) => one.seed === seed)) {
      if (link.member.machine instanceof LightMember) link.member.machine.share(shared)
      link.ends.seed = undefined
      if (!isSilent) this.#closeLater(link, 'member')
    }
  }

  /** The running nodes that gossip. */
  nodes(): GossipNode[] {
    return this.gossip.hosts.flatMap(({ node }) => (node instanceof GossipNode ? [node] : []))
  }

  // ---- machines ----

  /** Takes the outputs about outbound members and their links. */
  #takes(name: string, output: GossipOutput): boolean {
    if (output.type === 'standing-send' || output.type === 'standing-close') this.#carryOut('seed', output)
    else if ((output.type !== 'member' && output.type !== 'recalled') || output.member.outbound === undefined) return false
    this.#check(name, output)
    return true
  }

  /** No outbound member ever stops in these scenarios, so it is a violation if a node reports one as gone. */
  #check(name: string, output: GossipOutput): void {
    if ((output.type !== 'member' && output.type !== 'recalled') || output.member.outbound === undefined) return
    if (!isUp(output.member) || (output.type === 'member' && output.change === 'reaped'))
      this.gossip.checks.violated(`${name} has given up ${output.member.name}`)
  }

  #settle(member: Member): void {
    const { gossip } = this
    const { machine } = member
    for (const output of machine.drain()) {
      if (output.type === 'standing-dial') this.#dial(member)
      else if (output.type === 'standing-send' || output.type === 'standing-close') this.#carryOut('member', output)
      else this.#check(member.name, output)
    }
    const wakeAt = Math.max(machine.nextDeadline(), gossip.now)
    if (wakeAt >= member.wakeAt) return
    member.wakeAt = wakeAt
    gossip.later(wakeAt, (now) => {
      if (member.wakeAt !== wakeAt) return
      member.wakeAt = Infinity
      if (machine.nextDeadline() <= now) machine.handleTimeout(now)
      this.#settle(member)
    })
  }

  #tell({ member, seed }: Link, side: Side, input: StandingInput): void {
    const { now, hosts } = this.gossip
    if (side === 'seed') return hosts[seed]!.act((node) => (node as GossipNode).machine.handle(input, now), now)
    member.machine.handle(input, now)
    this.#settle(member)
  }

  // ---- links ----

  #dial(member: Member): void {
    const { gossip } = this
    const shuffled = this.#random.shuffle([...this.seeds.keys()])
    const order = member.firstSeed === undefined ? shuffled : [member.firstSeed, ...shuffled]
    const seed = order.find((one) => gossip.hosts[one]!.isUp)!
    const tripMs = 2 * member.site.latencyMs
    const lostMs = seed === order[0] ? 0 : order[0] === this.#silentSeed ? HEAD_START_MS : tripMs
    gossip.later(gossip.now + lostMs + DIAL_TRIPS * tripMs, (now) => {
      const ends = { member: new LinkSilence(now, HEARTBEAT_MS.member), seed: new LinkSilence(now, HEARTBEAT_MS.seed) }
      const link: Link = { id: this.#nextLink++, member, seed, ends }
      for (const end of Object.values(ends)) end.answered(now + tripMs)
      this.#links.set(link.id, link)
      member.link = link
      member.bytes += 2 * DIAL_BYTES
      this.seeds[seed]!.bytes += DIAL_BYTES
      this.seeds[seed]!.dials++
      this.#tell(link, 'seed', { type: 'standing-opened', link: link.id, name: member.name, mark: member.site.address })
      this.#tell(link, 'member', { type: 'standing-opened', link: link.id, name: gossip.hosts[seed]!.name, mark: 'router' })
    })
  }

  #carryOut(from: Side, output: Extract<GossipOutput, { type: 'standing-send' | 'standing-close' }>): void {
    if (output.type === 'standing-close') return this.gossip.checks.violated(`a ${from} has ended a link: ${output.reason}`)
    const { bytes } = output
    const to = otherOf(from)
    for (const id of output.links) {
      const link = this.#links.get(id)!
      link.ends[from]?.used(this.gossip.now)
      const at = this.#pass(link, from, bytes.length)
      const arrive = (): void => {
        link.ends[to]!.used(at)
        link.ends[to]!.heardAt = Math.max(at, link.ends[to]!.heardAt)
      }
      if (link.ends[to] === undefined) continue
      if (bytes[0] === ROWS_TYPE && link.member.machine instanceof LightMember) arrive()
      else
        this.gossip.later(at, () => {
          if (link.ends[to] === undefined) return
          arrive()
          this.#tell(link, to, { type: 'standing-message', link: id, bytes })
        })
    }
  }

  /** Counts a frame with the acknowledgements of TCP, one for two segments, and returns the time of its arrival. */
  #pass({ member, seed }: Link, from: Side, bodyBytes: number, isAcknowledged = true): number {
    const [{ now }, { site }, uplink] = [this.gossip, member, this.seeds[seed]!]
    const frameBytes = FRAME_HEADER_BYTES + bodyBytes
    const sealedBytes = frameBytes + RECORD_HEAD_BYTES * Math.ceil(frameBytes / RECORD_BYTES)
    const segments = Math.ceil(sealedBytes / SEGMENT_BYTES)
    const [bytes, ackBytes] = [
      sealedBytes + segments * SEGMENT_HEAD_BYTES,
      isAcknowledged ? Math.ceil(segments / 2) * SEGMENT_HEAD_BYTES : 0,
    ]
    member.bytes += bytes + ackBytes
    uplink.bytes += from === 'seed' ? bytes : ackBytes
    if (from === 'member') return now + site.latencyMs
    uplink.freeAt = Math.max(uplink.freeAt, now) + bytes / SEED_BYTES_PER_MS
    site.freeAt = Math.max(site.freeAt, uplink.freeAt) + bytes / SITE_BYTES_PER_MS
    return site.freeAt + site.latencyMs
  }

  #look(): void {
    const { now } = this.gossip
    for (const link of this.#links.values())
      for (const side of ['member', 'seed'] as const) {
        const found = link.ends[side]?.look(true, now) ?? 'nothing'
        if (found === 'ask') this.#ping(link, side)
        else if (found !== 'nothing') this.#closeLater(link, side, 0)
      }
    this.gossip.later(now + LOOK_EVERY_MS, () => this.#look())
  }

  /** The pong carries the acknowledgement of the ping. Both pass at once here, which saves an event. */
  #ping(link: Link, from: Side): void {
    const [asker, other] = [link.ends[from]!, link.ends[otherOf(from)]]
    asker.asked(this.gossip.now)
    const arrivedAt = this.#pass(link, from, PING_BYTES, false)
    if (other === undefined) return
    const answeredAt = arrivedAt + link.member.site.latencyMs
    this.#pass(link, otherOf(from), PING_BYTES)
    other.heardAt = Math.max(other.heardAt, arrivedAt)
    asker.heardAt = Math.max(asker.heardAt, answeredAt)
    asker.answered(answeredAt)
  }

  #closeLater(link: Link, side: Side, afterMs: number = link.member.site.latencyMs): void {
    link.ends[side] = undefined
    this.gossip.later(this.gossip.now + afterMs, () =>
      this.#tell(link, side, { type: 'standing-closed', link: link.id, reason: 'it has ended' }),
    )
  }
}

function otherOf(side: Side): Side {
  return side === 'seed' ? 'member' : 'seed'
}
