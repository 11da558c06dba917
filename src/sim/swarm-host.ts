/**
 * One node of a simulated swarm. It runs the production peer machine, and at the origin also the tracker machine, and drives them as the
 * agent's session does. It can also be set to misbehave.
 */
import type { Priority } from '../core/lib/priority.ts'
import { Bitfield } from '../core/lib/bitfield.ts'
import { Random } from '../core/lib/random.ts'
import type { SwarmMessage } from '../core/swarm/frames.ts'
import { TrackerDials } from '../core/swarm/links/link-dials.ts'
import { isOutboundAddress } from '../core/lib/outbound-address.ts'
import { SwarmPeer } from '../core/swarm/peer.ts'
import type { PeerOutput } from '../core/swarm/peer-types.ts'
import type { OriginLoad, TrackerInput } from '../core/swarm/planning/tracker-types.ts'
import { SwarmTracker } from '../core/swarm/planning/tracker.ts'
import type { ChunkRange } from '../core/swarm/upload.ts'
import { BytesOnlyContent, RIGHT_BYTES, WRONG_BYTES } from './bytes-only-content.ts'
import type { HostHandler, HostOptions } from './network-host.ts'
import type { Network, NetworkOptions } from './network.ts'
import { DIAL_TIMEOUT_MS, SwarmLinks, type Frame, type SwarmLinksOwner } from './swarm-links.ts'
import type { ContentOptions } from './bytes-only-content.ts'

/**
 * How a node behaves:
 * - `honest`: as it should.
 * - `liar`: tells neighbours and tracker that it has everything, and sends nothing.
 * - `silent`: takes chunks and announces them, but sends nothing.
 * - `wrong-bytes`: corrupts one in eight of its runs.
 */
export type Behaviour = 'honest' | 'liar' | 'silent' | 'wrong-bytes'

export interface SwarmWorldOptions extends NetworkOptions, ContentOptions {
  readonly origin: HostOptions
  readonly peers: readonly HostOptions[]
  /** Each node has its site as the tag `zone`. Otherwise only the addresses differ between sites. */
  readonly hasZones?: boolean
  /** If given, the nodes share their links with competing flows at this priority. */
  readonly priority?: Priority
  /** The hosts of a subnet; 250 unless given. */
  readonly subnetHosts?: number
  /** When each peer joins, ms; 0 for all unless given. */
  readonly joinAt?: (peer: number) => number
  /** How long a peer searches its disk for new entries, ms; it does not search unless given. It never finds any. */
  readonly searchMs?: (peer: number) => number
  /** Which peers have the whole content before they join; none unless given. */
  readonly hasContent?: (peer: number) => boolean
  /** Which of the content's `chunks` a peer has before it joins; none unless given. */
  readonly hasChunk?: (peer: number, chunk: number, chunks: number) => boolean
  /** Which peers drop the packets of those that dial them; none unless given. */
  readonly isUndialable?: (peer: number) => boolean
  /** The content is consumed while it is made. */
  readonly isLive?: boolean
  /** Chunks that a source brings at a time, as one segment of the manifest; 8 unless given. */
  readonly segmentChunks?: number
  /** How late the timers of all peer machines run, as on busy cores, ms; 0 unless given. */
  readonly timerLateMs?: number
  /** How each peer behaves; all honest unless given. */
  readonly behaviour?: (peer: number) => Behaviour
  /** Which peers get plans without parents, so that they request everything; none unless given. */
  readonly isPulling?: (peer: number) => boolean
  /** Which peers the run waits for; all of them unless given. */
  readonly isAwaited?: (peer: number) => boolean
}

/** One node dropped another one, and said why. */
export interface Misbehaviour {
  readonly by: number
  readonly who: number
  readonly at: number
  readonly reason: string
}

/** The part of its world that a host uses. */
export interface HostWorld {
  readonly options: SwarmWorldOptions
  readonly network: Network
  readonly hosts: readonly SwarmHost[]
  /** Every case in which a node dropped another. */
  readonly misbehaviours: Misbehaviour[]
  readonly checks: {
    dialled(host: SwarmHost, other: SwarmHost): void
    uploaded(host: SwarmHost, to: number, range: ChunkRange): void
    heard(host: SwarmHost, from: number, message: SwarmMessage): void
    wrote(host: SwarmHost, output: Extract<PeerOutput, { type: 'write' }>): void
    ended(host: SwarmHost, other: number): void
  }
  completed(host: SwarmHost, now: number): void
}

const WRONG_ONE_IN = 8
const SEGMENT_CHUNKS = 8
const ZERO_CODE = '0'.charCodeAt(0)

export class SwarmHost implements HostHandler, SwarmLinksOwner {
  readonly index: number
  readonly id: string
  readonly world: HostWorld
  readonly zone: string
  readonly address: string
  readonly isOrigin: boolean
  readonly isOutbound: boolean
  readonly behaviour: Behaviour
  readonly content: BytesOnlyContent
  /** The chunks on this node's disk, written in any of its lives. */
  readonly disk: Bitfield
  peer: SwarmPeer
  tracker: SwarmTracker | undefined
  doneAt: number = Infinity
  /** When it first joined, ms; Infinity as long as it hasn't. */
  joinedAt: number = Infinity
  links: SwarmLinks
  /** The hosts that the peer machine knows as neighbours. */
  readonly neighbours: Set<number> = new Set()
  /** The neighbours whose next frame answers a ping. */
  readonly #pinged: Set<number> = new Set()
  readonly #random: Random
  #trackers: TrackerDials
  /** Counts the node's lives, so that callbacks from an earlier life are ignored. */
  #life = 0
  #sentBytes = 0

  constructor(world: HostWorld, index: number, place: { zone: string; address: string }, behaviour: Behaviour) {
    this.world = world
    this.index = index
    this.id = idOf(index)
    this.zone = place.zone
    this.address = place.address
    this.behaviour = behaviour
    this.isOrigin = index === 0
    this.isOutbound = isOutboundAddress(place.address)
    const { options } = world
    const hasContent = this.isOrigin || options.hasContent?.(index - 1) === true
    this.content = new BytesOnlyContent(options, hasContent || options.hasChunk !== undefined)
    this.#random = new Random(options.seed).fork(this.id)
    this.disk = new Bitfield(this.content.chunks)
    if (hasContent) this.disk.setRange(0, this.content.knownChunks)
    else if (options.hasChunk !== undefined) {
      const { chunks } = this.content
      for (let chunk = 0; chunk < chunks; chunk++) if (options.hasChunk(index - 1, chunk, chunks)) this.disk.set(chunk)
    }
    this.peer = this.#newPeer(0)
    this.links = new SwarmLinks(this, world.network, world.options.priority)
    this.#trackers = this.#newTrackers(0)
    if (this.isOrigin) this.tracker = this.#newTracker()
  }

  readonly #pathMs = (id: string): number => this.world.network.pathMs(this.index, indexOf(id))

  #newPeer(now: number): SwarmPeer {
    const { id, address, zone, content, isOrigin } = this
    const canReuse = this.world.options.searchMs !== undefined && !isOrigin
    const have = new Bitfield(this.content.knownChunks)
    for (const [first, count] of this.disk.ranges()) have.setRange(first, count)
    const { isLive = false } = this.world.options
    return new SwarmPeer(
      { id, address, zone, content, isOrigin, isLive, canReuse, canPing: true, pathMs: this.#pathMs, random: this.#random },
      have,
      now,
    )
  }

  #newTracker(): SwarmTracker {
    return new SwarmTracker({
      originId: this.id,
      originAddress: this.address,
      originZone: this.zone,
      runChunks: this.content.runChunks,
      strideRuns: this.content.strideRuns,
      runBytes: this.content.runChunks * this.world.options.chunkBytes,
      isLive: this.world.options.isLive === true,
      canMesh: true,
      pathMs: this.#pathMs,
      random: this.#random.fork('tracker'),
    })
  }

  #newTrackers(now: number): TrackerDials {
    return new TrackerDials(this.isOrigin ? [] : [idOf(0)], () => this.#random.float(), now)
  }

  /** Frames that wait for the uplink besides data. */
  get waitingFrames(): number {
    const waiting = this.world.network.waiting(this.index) as Frame[]
    return waiting.filter((frame) => frame.kind !== 'swarm' || frame.bytes === 0).length
  }

  // ---- its lives ----

  /** Starts or restarts the node with the chunks on its disk. */
  start(now: number): void {
    if (this.#life > 0) this.peer = this.#newPeer(now)
    this.#life++
    this.joinedAt = Math.min(this.joinedAt, now)
    this.links = new SwarmLinks(this, this.world.network, this.world.options.priority)
    this.#trackers = this.#newTrackers(now)
    if (this.isOrigin) this.#feed(now)
    this.flush(now)
  }

  /** Stops the node, which loses its state in memory. */
  stop(): void {
    this.#life++
    this.links.stop()
    this.neighbours.clear()
  }

  #later(time: number, run: (now: number) => void): void {
    const life = this.#life
    this.world.network.at(time, (now) => {
      if (life !== this.#life) return
      run(now)
      this.flush(now)
    })
  }

  /** At the origin of a growing content: takes chunks from the source, one segment at a time. */
  #feed(now: number): void {
    const { sourceBytesPerSec, segmentChunks = SEGMENT_CHUNKS } = this.world.options
    const { content } = this
    const count = Math.min(segmentChunks, content.chunks - content.knownChunks)
    if (sourceBytesPerSec === undefined || count === 0) return
    const firstChunk = content.knownChunks
    this.#later(now + (content.rangeBytes(firstChunk, count) / sourceBytesPerSec) * 1000, (later) => {
      content.grow(count)
      this.disk.setRange(firstChunk, count)
      this.peer.handle({ type: 'stored', firstChunk, count }, later)
      this.#feed(later)
    })
  }

  // ---- callbacks of the links and the network ----

  nextData(to: number, now: number, mostBytes: number): { readonly message: SwarmMessage; readonly bytes: number } | undefined {
    const mostChunks = Math.ceil(mostBytes / this.world.options.chunkBytes)
    const range = this.peer.nextUpload(idOf(to), now, this.links.loadFor(this.peer, now), mostChunks)
    this.#carryOutAll(now)
    if (range === undefined) return undefined
    const { firstChunk, count } = range
    this.world.checks.uploaded(this, to, range)
    const bytes = this.content.rangeBytes(firstChunk, count)
    this.#sentBytes += bytes
    return { message: { type: 'data', firstChunk, count, payload: this.#payload() }, bytes }
  }

  #payload(): Uint8Array {
    return this.behaviour === 'wrong-bytes' && this.#random.below(WRONG_ONE_IN) === 0 ? WRONG_BYTES : RIGHT_BYTES
  }

  receive(from: number, frame: unknown, now: number): void {
    if (this.#pinged.delete(from)) this.peer.handle({ type: 'heard', from: idOf(from) }, now)
    const message = this.links.receive(from, frame as Frame, now)
    if (message?.type === 'announce') this.#track({ type: 'announce', from: idOf(from), message, origin: this.#load() }, now)
    else if (message !== undefined) this.#heard(from, message, now)
    this.flush(now)
  }

  #track(input: TrackerInput, now: number): void {
    this.tracker?.handle(input, now)
    const probe = this.tracker?.nextProbe(now)
    if (probe !== undefined) this.links.probe(indexOf(probe.to), probe.bytes)
  }

  #load(): OriginLoad {
    return { ...this.peer.load, sentBytes: this.#sentBytes, uplinkBytes: this.#sentBytes }
  }

  probed(from: number, now: number): void {
    this.#track({ type: 'probed', from: idOf(from), canTakeMore: true }, now)
  }

  #heard(from: number, message: SwarmMessage, now: number): void {
    if (message.type !== 'plan' && message.type !== 'close') this.#neighbour(from, now)
    this.world.checks.heard(this, from, message)
    if (message.type === 'close') this.#forget(from)
    this.peer.handle({ type: 'message', from: idOf(from), message }, now)
  }

  get #peerDueAt(): number {
    return this.peer.nextDeadline() + (this.world.options.timerLateMs ?? 0)
  }

  timeout(now: number): void {
    if (now >= this.#peerDueAt) this.peer.handleTimeout(now)
    this.links.handleTimeout(now)
    this.flush(now)
  }

  down(other: number, now: number): void {
    this.links.down(other, now)
    this.flush(now)
  }

  linkDown(other: number, now: number): void {
    const id = idOf(other)
    this.tracker?.handle({ type: 'gone', id }, now)
    if (other === 0 && this.#trackers.isReached) this.#trackerLost(now)
    if (this.#forget(other)) this.peer.handle({ type: 'neighbour-down', id }, now)
  }

  /** Closes the content's channel to a neighbour, but not the tracker's. Returns whether there was one. */
  #forget(other: number): boolean {
    if (!this.neighbours.delete(other)) return false
    this.world.checks.ended(this, other)
    return true
  }

  #neighbour(other: number, now: number): void {
    if (this.neighbours.has(other) || !this.links.has(other)) return
    this.neighbours.add(other)
    this.peer.handle(
      { type: 'neighbour-up', id: idOf(other), address: this.world.hosts[other]!.address, tripMs: this.links.tripMs(other) },
      now,
    )
  }

  // ---- outputs of the machines ----

  /** Carries out the machines' outputs and sets the timer. */
  flush(now: number): void {
    if (now >= this.#trackers.nextDeadline()) this.#reachTracker(now)
    this.#carryOutAll(now)
    this.links.fillAll()
    this.world.network.setTimer(this.index, Math.min(this.#peerDueAt, this.links.nextDeadline(), this.#trackers.nextDeadline()))
  }

  #carryOutAll(now: number): void {
    for (let outputs = this.peer.drain(); outputs.length > 0; outputs = this.peer.drain()) {
      for (const output of outputs) this.#carryOut(output, now)
    }
    if (this.tracker === undefined) return
    for (const { to, message: plan, rank } of this.tracker.drain()) {
      const message = this.world.options.isPulling?.(indexOf(to) - 1) === true ? { ...plan, parents: plan.parents.map(() => -1) } : plan
      this.links.send(indexOf(to), message)
      this.peer.handle({ type: 'planned', to, plan: message, rank }, now)
    }
  }

  #carryOut(output: PeerOutput, now: number): void {
    switch (output.type) {
      case 'send':
        if (!this.neighbours.has(indexOf(output.to))) return
        this.links.send(indexOf(output.to), this.#said(output.message))
        if (output.message.type === 'close') this.#forget(indexOf(output.to))
        return
      case 'announce':
        if (this.#trackers.isReached) this.links.send(0, this.#said(output.message))
        return
      case 'uploadable':
        if (this.behaviour === 'honest' || this.behaviour === 'wrong-bytes') this.links.offer(indexOf(output.to))
        return
      case 'ping':
        this.#pinged.add(indexOf(output.to))
        return this.links.ping(indexOf(output.to), now)
      case 'connect':
        return this.#connect(indexOf(output.id))
      case 'write':
        this.world.checks.wrote(this, output)
        this.disk.setRange(output.firstChunk, output.count)
        return
      case 'complete':
        return this.world.completed(this, now)
      case 'misbehaved':
        this.world.misbehaviours.push({ by: this.index, who: indexOf(output.id), at: now, reason: output.reason })
        return this.links.end(indexOf(output.id), output.reason)
      case 'reuse':
        return this.#later(now + this.world.options.searchMs!(this.index - 1), (later) =>
          this.peer.handle({ type: 'reused', upTo: output.upTo }, later),
        )
      case 'closed':
        return
    }
  }

  /** A liar's messages claim that it has everything. */
  #said<M extends SwarmMessage>(message: M): M {
    if (this.behaviour !== 'liar') return message
    if (message.type === 'have') return { ...message, ranges: [0, this.content.chunks] }
    if (message.type === 'announce') return { ...message, haveBytes: this.world.options.contentBytes, isComplete: true }
    return message
  }

  #connect(other: number): void {
    const { checks, hosts, network, options } = this.world
    checks.dialled(this, hosts[other]!)
    // A site that isolates its machines drops their packets, so the dial times out.
    const isIsolated = hosts[other]!.zone === this.zone && options.sites?.[this.zone]?.outbound === 'isolating'
    if (other !== 0 && !this.links.has(other) && (isIsolated || options.isUndialable?.(other - 1) === true))
      return this.#later(network.now + DIAL_TIMEOUT_MS, (now) => {
        if (!this.neighbours.has(other)) this.peer.handle({ type: 'neighbour-down', id: idOf(other) }, now)
      })
    const life = this.#life
    this.links.dial(other, (isUp, now) => {
      if (life !== this.#life) return
      if (!isUp) return this.peer.handle({ type: 'neighbour-down', id: idOf(other) }, now)
      this.links.send(other, { type: 'have', ranges: [] })
      this.#neighbour(other, now)
    })
  }

  #reachTracker(now: number): void {
    if (this.#trackers.take(now) === undefined) return
    const life = this.#life
    this.links.dial(0, (isUp, later) => {
      if (life !== this.#life) return
      if (!isUp) return this.#trackerLost(later)
      this.#trackers.reached()
      const { haveBytes } = this.peer.status()
      const { address, zone } = this
      const isComplete = this.peer.isDone
      const troubles = { lateStripes: [], slowPeers: [], lostPeers: [] }
      this.links.send(0, this.#said({ type: 'announce', address, zone, haveBytes, isComplete, ...troubles }))
      this.peer.handle({ type: 'tracker', isUp: true }, later)
    })
  }

  #trackerLost(now: number): void {
    this.#trackers.lost(now)
    this.peer.handle({ type: 'tracker', isUp: false }, now)
  }
}

/** Each id is made once. A new string would be hashed and compared anew in each lookup. */
const IDS: string[] = []

export function idOf(index: number): string {
  return (IDS[index] ??= `n${index}`)
}

export function indexOf(id: string): number {
  let index = 0
  for (let at = 1; at < id.length; at++) index = 10 * index + id.charCodeAt(at) - ZERO_CODE
  return index
}
