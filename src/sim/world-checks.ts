/**
 * The invariants of every simulated swarm, under any fault. The checks go by the writes and messages that they observe, not by the
 * machines' own view.
 *
 * Safety, at every step:
 * - No node writes a chunk that fails its hash, lies beyond the content, or was already there.
 * - No node counts an unwritten chunk as present, or is complete without all chunks.
 * - No node sends a chunk that it lacks, or one that the receiver has announced and not requested since.
 * - No node dials an outbound peer from outside its site, unless that is the origin.
 * - No node is dropped for its messages unless it misbehaves.
 *
 * Bounds, at every sample: bytes are conserved, and queues and tables keep to their limits.
 *
 * Liveness, at the end: each live node holds every chunk that any live node holds. If chunks are missing from all of them, the swarm must
 * be quiet: it sends almost nothing, and no chunk has arrived for a while. The agent ends a stuck transfer by that sign.
 */
import { assert } from '../core/lib/assert.ts'
import { Bitfield } from '../core/lib/bitfield.ts'
import type { SwarmMessage } from '../core/swarm/frames.ts'
import type { PeerOutput } from '../core/swarm/peer-types.ts'
import type { Ranges } from '../core/swarm/ranges.ts'
import type { ChunkRange } from '../core/swarm/upload.ts'
import { isWrong } from './bytes-only-content.ts'
import { Checks } from './checks.ts'
import type { HostWorld, SwarmHost } from './swarm-host.ts'
import { WINDOWS } from './swarm-links.ts'

/**
 * The most frames other than data that may wait at a peer. The limit grows with each peer that it tracks, or with each outbound neighbour.
 */
export const MAX_WAITING_FRAMES = 1024
export const MAX_WAITING_FRAMES_PER_TRACKED = 8
/** The machines' own limits: subscribed runs that wait for one child, and numbers in the ranges that a neighbour has requested. */
const MAX_FRESH_RUNS = 256
const MAX_ASKED_NUMBERS = 16_384
/**
 * The limit for requested bytes that have not arrived: 1 MiB, or as much as the downlink brings in this time, and the runs that a peer may
 * add while its downlink has room. The check allows double, since a chunk may be requested twice.
 */
const MAX_OUTSTANDING_BYTES = 1024 * 1024
const MAX_OUTSTANDING_MS = 700
const EXTRA_RUNS = 16
/** In a swarm that cannot finish: how long no chunk may have arrived, and how much each node may still send per sample. */
const STILL_MS = 5000
const STILL_BYTES_PER_NODE = 16 * 1024
/** The most pending network events per node. */
const MAX_EVENTS_PER_NODE = 512

/** The part of the world that the checks look at. */
interface World extends Omit<HostWorld, 'checks'> {
  isExpected(host: SwarmHost): boolean
}

export class WorldChecks extends Checks {
  readonly #world: World
  /** By node, then by its neighbour: the chunks that the neighbour has said it has. */
  readonly #said: Map<number, Bitfield>[] = []

  #sentBytes = 0
  /** The bytes that all nodes sent between the last two samples. */
  #lastSentBytes = 0

  constructor(world: World) {
    super(world.network)
    this.#world = world
  }

  // ---- at every step ----

  wrote(host: SwarmHost, { firstChunk, count, payload }: Extract<PeerOutput, { type: 'write' }>): void {
    const { disk } = host
    if (isWrong(payload)) this.violated(`${host.id} wrote chunk ${firstChunk}, which fails its hash`)
    if (firstChunk + count > disk.length) this.violated(`${host.id} wrote chunk ${firstChunk + count - 1} of ${disk.length}`)
    else if (disk.nextSet(firstChunk) < firstChunk + count) this.violated(`${host.id} wrote chunk ${disk.nextSet(firstChunk)} twice`)
  }

  dialled(host: SwarmHost, other: SwarmHost): void {
    if (other.isOutbound && !other.isOrigin && other.zone !== host.zone)
      this.violated(`${host.id} dialled ${other.id}, which is an outbound peer of another site`)
  }

  completed(host: SwarmHost): void {
    if (!host.disk.isFull()) this.violated(`${host.id} is complete and lacks ${lacking(host)}`)
  }

  /** A node heard a message of a neighbour. */
  heard(host: SwarmHost, from: number, message: SwarmMessage): void {
    if (message.type === 'have') this.#note(host, from, message.ranges, true)
    else if (message.type === 'lost' || message.type === 'request') this.#note(host, from, message.ranges, false)
  }

  #note(host: SwarmHost, from: number, ranges: Ranges, isThere: boolean): void {
    const neighbours = (this.#said[host.index] ??= new Map<number, Bitfield>())
    let said = neighbours.get(from)
    if (said === undefined) neighbours.set(from, (said = new Bitfield(host.content.chunks)))
    for (let at = 0; at < ranges.length; at += 2) {
      const first = ranges[at]!
      const count = Math.min(ranges[at + 1]!, said.length - first)
      if (isThere && count > 0) said.setRange(first, count)
      else for (let chunk = first; chunk < first + count; chunk++) said.clear(chunk)
    }
  }

  /** A connection of the node has ended, so the announcements made on it no longer count. */
  ended(host: SwarmHost, other: number): void {
    this.#said[host.index]?.delete(other)
  }

  stopped(host: SwarmHost): void {
    this.#said[host.index]?.clear()
  }

  /** A node sends chunks. */
  uploaded(host: SwarmHost, to: number, { firstChunk, count }: ChunkRange): void {
    const said = this.#world.hosts[to]!.behaviour === 'honest' ? this.#said[host.index]?.get(to) : undefined
    if (said !== undefined && said.nextSet(firstChunk) < firstChunk + count) {
      this.violated(`${host.id} sent chunk ${said.nextSet(firstChunk)} to n${to}, which had said that it has it`)
    }
    if (!host.disk.hasRange(firstChunk, count)) this.violated(`${host.id} sent chunks from ${firstChunk} on, which it lacks`)
  }

  // ---- now and then ----

  /** Looks at all nodes and the network. */
  sample(): void {
    const { network, hosts } = this.#world
    const { sent, received, lost, onTheWay } = network.balance()
    this.#lastSentBytes = sent - this.#sentBytes
    this.#sentBytes = sent
    if (sent !== received + lost + onTheWay) this.violated(`${sent} bytes sent, ${received} received, ${lost} lost, ${onTheWay} on the way`)
    this.limit('events of the network', network.pendingEvents, MAX_EVENTS_PER_NODE * hosts.length)
    for (const host of hosts) this.#sampleHost(host)
  }

  #sampleHost(host: SwarmHost): void {
    const { peer, id, tracker } = host
    if (!this.#world.network.hosts[host.index]!.isUp || host.joinedAt === Infinity) return
    if (peer.have.count !== host.disk.count) this.violated(`${id} counts ${peer.have.count} chunks and has ${host.disk.count}`)
    const tracked = tracker?.peers().length ?? 0
    this.limit(`peers tracked by ${id}`, tracked, this.#world.hosts.length)
    const served = Math.max(tracked, [...peer.neighbours.values()].filter(({ isSupplied }) => isSupplied).length)
    this.limit(`frames waiting at ${id}`, host.waitingFrames, MAX_WAITING_FRAMES + MAX_WAITING_FRAMES_PER_TRACKED * served)
    this.limit(`neighbours of ${id}`, peer.neighbours.size, peer.maxNeighbours)
    let outstanding = 0
    for (const neighbour of peer.neighbours.values()) {
      outstanding += neighbour.outstandingBytes
      this.limit(`runs waiting at ${id} for ${neighbour.id}`, neighbour.freshCount(), MAX_FRESH_RUNS)
      this.limit(`ranges asked of ${id} by ${neighbour.id}`, neighbour.asked.length, MAX_ASKED_NUMBERS)
    }
    const { downBytesPerSec } = this.#world.network.hosts[host.index]!.options
    const rated = (downBytesPerSec * MAX_OUTSTANDING_MS) / 1000
    const run = peer.runChunks * this.#world.options.chunkBytes
    this.limit(`bytes under way on a link of ${id}`, host.links.mostUnderWay(), WINDOWS.maxWindowBytes + run)
    this.limit(`bytes that ${id} has asked for`, outstanding, 2 * (Math.max(MAX_OUTSTANDING_BYTES, rated) + EXTRA_RUNS * run))
  }

  // ---- at the end ----

  /** Checks liveness: reports each expected node that lacks chunks which other live nodes hold. */
  finish(): void {
    const lastSentBytes = this.#lastSentBytes
    this.sample()
    const { now } = this.#world.network
    const live = this.#world.hosts.filter((host) => this.#isLive(host))
    const together = new Bitfield(live[0]?.content.chunks ?? 0)
    for (const host of live) for (const [first, count] of host.disk.ranges()) together.setRange(first, count)
    for (const host of live.filter((each) => this.#world.isExpected(each))) {
      if (host.disk.count < together.count) this.violated(`${host.id} never got ${lacking(host, together)}, which others hold`)
      else if (together.isFull() && !host.peer.isDone) this.violated(`${host.id} has every chunk and does not know it`)
      else if (!together.isFull() && now - host.peer.status().lastProgressAt < STILL_MS) this.violated(`${host.id} still gets chunks`)
    }
    if (!together.isFull())
      this.limit('bytes sent in a second in which nobody can get anything', lastSentBytes, STILL_BYTES_PER_NODE * live.length)
    for (const { by, who, at, reason } of this.#world.misbehaviours) {
      // One host may drop another only if at least one of the two is dishonest.
      const areHonest = [by, who].every((index) => this.#world.hosts[index]!.behaviour === 'honest')
      if (areHonest && !isSilence(reason)) this.violated(`n${by} dropped n${who} at ${Math.round(at)} ms: ${reason}`)
    }
  }

  #isLive(host: SwarmHost): boolean {
    return host.behaviour === 'honest' && host.joinedAt < Infinity && this.#world.network.hosts[host.index]!.isUp
  }
}

/** Whether a peer was dropped for silence, or refused during the ban that follows. That can happen to an honest peer that is only slow. */
function isSilence(reason: string): boolean {
  return reason.includes('unanswered') || reason.includes('dropped from this content before')
}

/** Describes the chunks that a node lacks, out of `of` or the whole content. */
export function lacking(host: SwarmHost, of?: Bitfield): string {
  const ranges: string[] = []
  let count = 0
  assert(of === undefined || of.length === host.disk.length, 'chunks of the same content')
  for (let chunk = host.disk.nextClear(0); chunk < host.disk.length; chunk = host.disk.nextClear(chunk + 1)) {
    if (of !== undefined && !of.has(chunk)) continue
    count++
    if (ranges.length < 8) ranges.push(String(chunk))
  }
  return `${count} of ${host.disk.length} chunks: ${ranges.join(', ')}${count > ranges.length ? ', …' : ''}`
}
