/**
 * A virtual network of hosts, with uplink and downlink rates, latency, loss, sites behind a core link, partitions, crashes, slow disks and
 * busy processors.
 *
 * A frame lies in its connection's send buffer until the uplink takes it. The uplink sends one frame at a time and serves the connections
 * round-robin. Frames of one packet go first, since in reality they would slip in between the packets of long frames. An uplink
 * with one queue sends all frames in the order in which they were written.
 *
 * Between sites, the frame then passes the sender's site link and the receiver's site link. Last it passes the receiver's downlink. Each of
 * these links is first in, first out. A frame begins to arrive while it is still being sent, as packets do, so the slowest link sets the
 * pace and the others add no delay.
 *
 * TCP is modelled in three ways:
 * - A connection has at most `windowBytes` that the receiver has not read, so a slow receiver holds its senders back.
 * - Each frame that arrives costs an acknowledgement on the receiver's uplink. This does not count as sent.
 * - Loss slows a connection and delays frames by retransmissions (`tcp.ts`). Data is lost for good only if it was in flight when its
 *   connection ended.
 *
 * A host that loses power sends no notice: the others must detect its silence. Hosts that share a machine's cores read a frame when they
 * have their turn (`processor.ts`). All other hosts read it when it arrives.
 */
import { assert } from '../core/lib/assert.ts'
import { Random } from '../core/lib/random.ts'
import { EventQueue } from '../core/lib/event-queue.ts'
import {
  Host,
  type FlowOptions,
  type HostHandler,
  type HostOptions,
  type Pipe,
  type Site,
  type SiteOptions,
  type Transit,
} from './network-host.ts'
import { BYTE_MS, FRAME_MS, Processor } from './processor.ts'
import { lossyRate, retransmission } from './tcp.ts'

export interface NetworkOptions {
  readonly seed: number | string
  /** The one-way latency, ms. */
  readonly latencyMs: number
  /** Share of packets that are lost. */
  readonly loss?: number
  /** The sites' links to the core, by name. Other sites have no limit. */
  readonly sites?: Readonly<Record<string, SiteOptions>>
  readonly windowBytes?: number
  /** The cores of each shared machine; 2 by default. */
  readonly cores?: number
}

type Event =
  /** A host's uplink has sent the frame. */
  | { readonly kind: 'sent'; readonly host: Host }
  /** The frame is through its site's link to the core. */
  | { readonly kind: 'left-site'; readonly transit: Transit }
  | { readonly kind: 'entered-site'; readonly transit: Transit }
  | { readonly kind: 'arrive'; readonly transit: Transit }
  | { readonly kind: 'timer'; readonly host: Host; readonly at: number }
  /** The host's turn on a core is over. */
  | { readonly kind: 'turned'; readonly host: Host }
  | { readonly kind: 'call'; readonly run: (now: number) => void }

/** The size of the TCP acknowledgement for one frame. */
const ACKNOWLEDGEMENT_BYTES = 66
/** A frame of up to this size fits into one packet. */
const PACKET_BYTES = 1514
const DISK_BACKLOG_BYTES = 16 * 1024 * 1024
const CORES = 2
const FLOW_FRAME_BYTES = 32 * 1024

export class Network {
  now = 0
  readonly hosts: Host[] = []
  /** A hash of all arrivals and their times. Equal runs have equal hashes. */
  traceHash = 0x811c9dc5
  /** Bytes that were sent but will not arrive: lost packets, and frames in flight on connections that ended. */
  lostBytes = 0
  readonly #options: NetworkOptions
  readonly #queue: EventQueue<Event> = new EventQueue()
  readonly #random: Random
  readonly #sites: Map<string, Site> = new Map()
  readonly #machines: Map<string, Processor<Host>> = new Map()
  readonly #windowBytes: number
  /** The rate to which loss limits a connection, bytes/ms. */
  readonly #pace: number
  #groups: ReadonlyMap<number, number> | undefined
  #held: Transit[] = []
  #writtenFrames = 0

  constructor(options: NetworkOptions) {
    this.#options = options
    this.#windowBytes = options.windowBytes ?? 256 * 1024
    this.#random = new Random(options.seed).fork('network')
    this.#pace = lossyRate(options.loss ?? 0, 2 * options.latencyMs)
  }

  addHost(options: HostOptions, handler: HostHandler): number {
    const index = this.hosts.length
    this.hosts.push(new Host(index, options, this.#site(options.site ?? ''), handler, this.#machine(options.machine)))
    return index
  }

  /** Runs something at a time, ms. */
  at(time: number, run: (now: number) => void): void {
    this.#queue.push(Math.max(time, this.now), { kind: 'call', run })
  }

  /** Sets or replaces the time at which a host's `timeout` is called; Infinity for never. */
  setTimer(index: number, time: number): void {
    const host = this.hosts[index]!
    host.timerAt = time
    if (time >= host.timerEventAt) return
    const at = Math.max(time, this.now)
    host.timerEventAt = at
    this.#queue.push(at, { kind: 'timer', host, at })
  }

  /** Puts a frame into the send buffer of the connection to another host. Connects first if needed. */
  send(from: number, to: number, bytes: number, frame: unknown): void {
    const host = this.hosts[from]!
    const pipe = host.pipes.get(to) ?? this.#connect(host, this.hosts[to]!)
    if (host.processor !== undefined) host.owedMs += FRAME_MS + bytes * BYTE_MS
    // The other end resets a connection that it does not know, or no longer knows.
    if (!pipe.isOpen) return this.#tellLater(pipe, 2 * this.#options.latencyMs)
    pipe.queue.push({ bytes, frame, number: this.#writtenFrames++ })
    this.#makeReady(pipe)
  }

  /** Begins a flow that competes with the hosts' own connections. Their handlers hear nothing of it. */
  compete(from: number, to: number, { windowBytes, bytesPerSec, endAt }: FlowOptions): void {
    let dueAt = this.now
    const writeNext = (): void => {
      this.at((dueAt += (1000 * FLOW_FRAME_BYTES) / bytesPerSec), (now) => {
        if (now >= endAt) return
        pipe.queue.push({ bytes: FLOW_FRAME_BYTES, frame: undefined, number: this.#writtenFrames++ })
        this.#makeReady(pipe)
      })
    }
    const pipe: Pipe = { ...newPipe(this.hosts[from]!, this.hosts[to]!), onForeignFrame: writeNext }
    for (let bytes = 0; bytes < windowBytes; bytes += FLOW_FRAME_BYTES) writeNext()
  }

  /** Frames in the send buffers of a host. */
  waiting(index: number): unknown[] {
    return [...this.hosts[index]!.pipes.values()].flatMap(({ queue }) => queue.map(({ frame }) => frame))
  }

  /** The number of pending events, for the checks. */
  get pendingEvents(): number {
    return this.#queue.length
  }

  /** Sums over all hosts. `sent` must equal `received` + `lost` + `onTheWay`. */
  balance(): { readonly sent: number; readonly received: number; readonly lost: number; readonly onTheWay: number } {
    let sent = 0
    let received = 0
    let onTheWay = 0
    for (const host of this.hosts) {
      sent += host.sentBytes
      received += host.receivedBytes
      onTheWay += host.sending?.bytes ?? 0
      for (const { bytes } of host.unread) onTheWay += bytes
    }
    for (const event of this.#queue.pending) if ('transit' in event) onTheWay += event.transit.bytes
    for (const transit of this.#held) onTheWay += transit.bytes
    return { sent, received, lost: this.lostBytes, onTheWay }
  }

  // ---- failures ----

  /** Takes a host down. A process that ends closes its connections at once; a host that loses power (`isSilent`) does not. */
  crash(index: number, isSilent: boolean): void {
    const host = this.hosts[index]!
    host.isUp = false
    host.isSilent = isSilent
    if (host.sending !== undefined) this.lostBytes += host.sending.bytes
    host.sending = undefined
    for (const { bytes } of host.unread) this.lostBytes += bytes
    host.unread.length = 0
    host.turnFrames = 0
    this.setTimer(index, Infinity)
    for (const other of host.pipes.keys()) this.disconnect(index, other)
  }

  /** Brings a crashed host back, with nothing in flight. */
  restart(index: number): void {
    const host = this.hosts[index]!
    host.isUp = true
    host.upFreeAt = this.now
    host.owedBytes = 0
    host.downFreeAt = this.now
    host.diskFreeAt = this.now
  }

  /**
   * Closes a host's connection to another. If the other can be reached, it learns of that after the latency. The closing host is not
   * called.
   */
  disconnect(index: number, other: number): void {
    const host = this.hosts[index]!
    const mine = host.pipes.get(other)
    const theirs = this.hosts[other]!.pipes.get(index)
    host.pipes.delete(other)
    if (mine !== undefined) this.#close(mine)
    if (theirs === undefined) return
    this.#close(theirs)
    this.#tellLater(theirs, this.#options.latencyMs)
  }

  /** Frames in flight are counted as lost when they arrive. */
  #close(pipe: Pipe): void {
    pipe.isOpen = false
    pipe.queue.length = 0
  }

  /** Tells a pipe's sender that the other end has closed it, unless that end is cut off or silently down. */
  #tellLater(pipe: Pipe, afterMs: number): void {
    const { from, to } = pipe
    if (this.#isCut(from, to) || (!to.isUp && to.isSilent)) return
    this.at(this.now + afterMs, (now) => {
      if (!from.isUp || from.pipes.get(to.index) !== pipe) return
      from.pipes.delete(to.index)
      from.handler.down(to.index, now)
    })
  }

  #connect(host: Host, other: Host): Pipe {
    const pipe = newPipe(host, other)
    host.pipes.set(other.index, pipe)
    if (pipe.isOpen) other.pipes.set(host.index, { ...pipe, from: other, to: host, queue: [] })
    return pipe
  }

  /** Only hosts of one group reach each other; hosts that are not named are group 0. */
  partition(groups: ReadonlyMap<number, number>): void {
    this.#groups = groups
  }

  heal(): void {
    this.#groups = undefined
    const held = this.#held
    this.#held = []
    for (const transit of held) this.#queue.push(this.now + this.#options.latencyMs, { kind: 'arrive', transit })
  }

  #isCut(a: Host, b: Host): boolean {
    return this.#groups !== undefined && (this.#groups.get(a.index) ?? 0) !== (this.#groups.get(b.index) ?? 0)
  }

  /** The bytes that have passed a site's link to the core. */
  siteBytes(site: string): { up: number; down: number } {
    const { up, down } = this.#site(site)
    return { up: up.bytes, down: down.bytes }
  }

  /** The round trip between two hosts without queues, ms. */
  pathMs(from: number, to: number): number {
    const [here, there] = [this.hosts[from]!.site, this.hosts[to]!.site]
    return 2 * (this.#options.latencyMs + (here === there ? 0 : (here.options.latencyMs ?? 0) + (there.options.latencyMs ?? 0)))
  }

  /** How long a packet from one host to another would wait in queues now, ms. */
  queueMs(from: number, to: number): number {
    const [here, there] = [this.hosts[from]!, this.hosts[to]!]
    const lines = here.site === there.site ? [] : [here.site.up.freeAt, there.site.down.freeAt]
    return [here.upFreeAt, ...lines, there.downFreeAt].reduce((ms, freeAt) => ms + Math.max(0, freeAt - this.now), 0)
  }

  // ---- the run ----

  /** Runs until nothing is left, the time is over, or `isDone` says so. */
  run(untilMs: number, isDone: () => boolean): void {
    for (;;) {
      const time = this.#queue.peekTime()
      if (time > untilMs || time === Infinity) return
      assert(time >= this.now, 'time does not run backwards')
      this.now = time
      this.#handle(this.#queue.pop()!)
      if (isDone()) return
    }
  }

  #handle(event: Event): void {
    switch (event.kind) {
      case 'sent':
        return this.#sent(event.host)
      case 'left-site':
        return this.#cross(event.transit.pipe.to.site, event.transit, 'entered-site')
      case 'entered-site':
        return this.#download(event.transit)
      case 'arrive':
        return this.#arrive(event.transit)
      case 'timer':
        return this.#timer(event.host, event.at)
      case 'turned':
        return this.#turned(event.host)
      case 'call':
        return event.run(this.now)
    }
  }

  #timer(host: Host, at: number): void {
    if (at !== host.timerEventAt) return
    host.timerEventAt = Infinity
    const due = host.timerAt
    if (due > this.now) return this.setTimer(host.index, due)
    if (!host.isUp) return
    if (host.processor !== undefined) return this.#turn(host)
    host.timerAt = Infinity
    host.handler.timeout(this.now)
  }

  // ---- out ----

  /** Queues the pipe for the uplink, if it has a frame and room in its window. */
  #makeReady(pipe: Pipe): void {
    if (pipe.isReady || pipe.queue.length === 0 || pipe.inFlightBytes >= this.#windowBytes) return
    pipe.isReady = true
    pipe.from.ready.push(pipe)
    if (pipe.from.sending === undefined) this.#send(pipe.from)
  }

  #send(host: Host): void {
    if (host.ready.length === 0) return
    const at = nextToSend(host)
    const pipe = at === 0 ? host.ready.shift()! : host.ready.splice(at, 1)[0]!
    pipe.isReady = false
    const outgoing = pipe.queue.shift()
    // The queue is empty if the pipe's connection has ended meanwhile.
    if (outgoing === undefined) return this.#send(host)
    const { bytes, frame } = outgoing
    pipe.inFlightBytes += bytes
    host.sentBytes += bytes
    if (pipe.onForeignFrame !== undefined) host.foreignSentBytes += bytes
    host.sending = { pipe, bytes, frame }
    host.upFreeAt = this.now + ((bytes + host.owedBytes) / host.options.upBytesPerSec) * 1000
    host.owedBytes = 0
    this.#queue.push(host.upFreeAt, { kind: 'sent', host })
    this.#makeReady(pipe)
  }

  #sent(host: Host): void {
    const transit = host.sending
    if (transit === undefined || this.now < host.upFreeAt) return
    host.sending = undefined
    if (this.#options.sites === undefined || transit.pipe.to.site === host.site) this.#download(transit)
    else this.#cross(host.site, transit, 'left-site')
    this.#send(host)
  }

  #cross(site: Site, transit: Transit, kind: 'left-site' | 'entered-site'): void {
    const link = kind === 'left-site' ? site.up : site.down
    link.bytes += transit.bytes
    const { bytesPerSec, upBytesPerSec = bytesPerSec } = site.options
    link.freeAt = Math.max(this.now, link.freeAt + (transit.bytes / (link === site.up ? upBytesPerSec : bytesPerSec)) * 1000)
    this.#queue.push(link.freeAt + (site.options.latencyMs ?? 0), { kind, transit })
  }

  #download(transit: Transit): void {
    const { bytes } = transit
    const { to } = transit.pipe
    let time = Math.max(this.now, to.downFreeAt + (bytes / to.options.downBytesPerSec) * 1000)
    if (to.options.diskBytesPerSec !== undefined) {
      const backlogMs = (DISK_BACKLOG_BYTES / to.options.diskBytesPerSec) * 1000
      time = Math.max(time, to.diskFreeAt - backlogMs)
      to.diskFreeAt = Math.max(to.diskFreeAt, time) + (bytes / to.options.diskBytesPerSec) * 1000
    }
    to.downFreeAt = time
    this.#arriveAt(transit, time + this.#options.latencyMs)
  }

  /** The frame has passed all links. Now TCP's pacing and retransmissions decide when it arrives. */
  #arriveAt(transit: Transit, time: number): void {
    const { pipe, bytes } = transit
    let arrival = time
    if (this.#options.loss !== undefined) {
      pipe.pacedAt = Math.max(this.now, pipe.pacedAt) + bytes / this.#pace
      const again = retransmission(this.#random, bytes, this.#options.loss, 2 * this.#options.latencyMs)
      pipe.from.sentBytes += again.bytes
      this.lostBytes += again.bytes
      arrival = Math.max(time, pipe.pacedAt + this.#options.latencyMs) + again.delayMs
    }
    pipe.lastArrival = Math.max(arrival, pipe.lastArrival)
    this.#queue.push(pipe.lastArrival, { kind: 'arrive', transit })
  }

  #arrive(transit: Transit): void {
    const { pipe, bytes } = transit
    const { from, to } = pipe
    if (!pipe.isOpen) {
      this.lostBytes += bytes
      return
    }
    if (this.#isCut(from, to)) {
      this.#held.push(transit)
      return
    }
    to.owedBytes += ACKNOWLEDGEMENT_BYTES
    if (to.processor === undefined) return this.#read(transit)
    to.unread.push(transit)
    this.#turn(to)
  }

  /** The process takes a frame out of the receive buffer. */
  #read(transit: Transit): void {
    const { pipe, bytes, frame } = transit
    const { from, to } = pipe
    to.receivedBytes += bytes
    if (!pipe.isOpen) return
    pipe.inFlightBytes -= bytes
    this.#makeReady(pipe)
    this.#trace(from.index, to.index, bytes)
    if (pipe.onForeignFrame === undefined) return to.handler.receive(from.index, frame, this.now)
    to.foreignReceivedBytes += bytes
    pipe.onForeignFrame()
  }

  // ---- turns on a core ----

  /** Queues a host for a turn on a core, because it has work to do. */
  #turn(host: Host): void {
    if (host.isBusy) return
    host.isBusy = true
    host.processor!.wake(host)
    this.#dispatch(host.processor!)
  }

  #dispatch(processor: Processor<Host>): void {
    for (let next = processor.next(); next !== undefined; next = processor.next()) {
      this.#queue.push(this.now + next.ms, { kind: 'turned', host: next.process })
    }
  }

  /** Ends a host's turn: it reads the frames of that turn and handles its timer. */
  #turned(host: Host): void {
    const { processor, unread, handler } = host
    for (const transit of unread.splice(0, host.turnFrames)) {
      if (host.isUp) this.#read(transit)
      else this.lostBytes += transit.bytes
    }
    if (host.isUp && host.timerAt <= this.now) {
      host.timerAt = Infinity
      handler.timeout(this.now)
    }
    host.isBusy = false
    processor!.leave()
    if (unread.length > 0) this.#turn(host)
    this.#dispatch(processor!)
  }

  #machine(name: string | undefined): Processor<Host> | undefined {
    if (name === undefined) return undefined
    let machine = this.#machines.get(name)
    if (machine === undefined) this.#machines.set(name, (machine = new Processor(this.#options.cores ?? CORES)))
    machine.add()
    return machine
  }

  #site(name: string): Site {
    let site = this.#sites.get(name)
    if (site === undefined) {
      const options = this.#options.sites?.[name] ?? { bytesPerSec: Infinity }
      site = { options, up: { freeAt: 0, bytes: 0 }, down: { freeAt: 0, bytes: 0 } }
      this.#sites.set(name, site)
    }
    return site
  }

  #trace(from: number, to: number, bytes: number): void {
    let hash = this.traceHash
    hash = Math.imul(hash ^ (from * 65537 + to), 0x01000193)
    hash = Math.imul(hash ^ bytes, 0x01000193)
    hash = Math.imul(hash ^ Math.floor(this.now * 1000), 0x01000193)
    this.traceHash = hash >>> 0
  }
}

function newPipe(from: Host, to: Host): Pipe {
  return { from, to, queue: [], isReady: false, inFlightBytes: 0, lastArrival: 0, pacedAt: 0, isOpen: to.isUp }
}

/** The index of the ready pipe whose frame the uplink takes next. */
function nextToSend({ ready, options }: Host): number {
  if (options.hasOneQueue !== true)
    return Math.max(
      0,
      ready.findIndex(({ queue }) => queue.length > 0 && queue[0]!.bytes <= PACKET_BYTES),
    )
  const numbers = ready.map(({ queue }) => queue[0]?.number ?? 0)
  return Math.max(0, numbers.indexOf(Math.min(...numbers)))
}
