/**
 * A virtual network of hosts: rates up and down, latency, loss, zones behind a core link, partitions, crashes, slow disks, busy processors.
 *
 * The model: what a host sends lies in the send buffer of its connection until the uplink takes it, one frame at a time, the connections in
 * turn; those go first whose next frame is one packet, as between packets of long frames they would. Then the frame passes, where sender
 * and receiver are in different zones, its zone's link to the core and the other zone's; then the receiver's downlink. Each of these takes
 * frames in the order in which they come to it. A frame begins to arrive while it is still being sent (packets), so the slowest link on the
 * way sets the pace and the others add nothing. A connection has at most `windowBytes` on the way that the receiver has not read, which is
 * TCP's window: a slow receiver holds its senders back. Each frame that arrives costs the receiver's uplink an acknowledgement of TCP, which
 * does not count as sent. Loss is what it does to TCP (`tcp.ts`): a connection gets slower, and frames wait for what is sent again. What is
 * lost for good is only what a connection had under way when it ended. Who loses power says nothing: silence is for the hosts to notice.
 *
 * Hosts that share the cores of a machine read a frame when they have their turn (`processor.ts`); all others read it when it comes.
 */
import { assert } from '../core/lib/assert.ts'
import { Random } from '../core/lib/random.ts'
import { EventQueue } from '../core/lib/event-queue.ts'
import { Host, type CoreLink, type HostHandler, type HostOptions, type Pipe, type Transit, type Zone } from './network-host.ts'
import { BYTE_MS, FRAME_MS, Processor } from './processor.ts'
import { lossyRate, retransmission } from './tcp.ts'

export interface NetworkOptions {
  readonly seed: number | string
  /** One way, ms. */
  readonly latencyMs: number
  /** Share of packets that are lost. */
  readonly loss?: number
  /** Rate of each zone's link to the core, both ways, bytes/s; none: unlimited. */
  readonly coreBytesPerSec?: number
  readonly windowBytes?: number
  /** Of each machine; 2 unless given. */
  readonly cores?: number
}

type Event =
  /** A host's uplink has sent the frame. */
  | { readonly kind: 'sent'; readonly host: Host }
  /** The frame is through its zone's link to the core. */
  | { readonly kind: 'left-zone'; readonly transit: Transit }
  | { readonly kind: 'entered-zone'; readonly transit: Transit }
  | { readonly kind: 'arrive'; readonly transit: Transit }
  | { readonly kind: 'timer'; readonly host: Host; readonly at: number }
  /** The host's turn on a core is over. */
  | { readonly kind: 'turned'; readonly host: Host }
  | { readonly kind: 'call'; readonly run: (now: number) => void }

/** What goes back for a frame that comes: an acknowledgement of TCP. */
const ACKNOWLEDGEMENT_BYTES = 66
/** Frames up to this are one packet. */
const PACKET_BYTES = 1514
const DISK_BACKLOG_BYTES = 16 * 1024 * 1024
const CORES = 2

export class Network {
  now = 0
  readonly hosts: Host[] = []
  /** A hash of everything that arrived, and when: equal runs have equal hashes. */
  traceHash = 0x811c9dc5
  events = 0
  /** What was sent and will not arrive: packets that were sent again, and what was under way on connections that ended. */
  lostBytes = 0
  readonly #options: NetworkOptions
  readonly #queue: EventQueue<Event> = new EventQueue()
  readonly #random: Random
  readonly #zones: Map<string, Zone> = new Map()
  readonly #machines: Map<string, Processor<Host>> = new Map()
  readonly #windowBytes: number
  /** What loss leaves of a connection, bytes/ms. */
  readonly #pace: number
  #groups: ReadonlyMap<number, number> | undefined
  #held: Transit[] = []

  constructor(options: NetworkOptions) {
    this.#options = options
    this.#windowBytes = options.windowBytes ?? 256 * 1024
    this.#random = new Random(options.seed).fork('network')
    this.#pace = lossyRate(options.loss ?? 0, 2 * options.latencyMs)
  }

  addHost(options: HostOptions, handler: HostHandler): number {
    const index = this.hosts.length
    this.hosts.push(new Host(index, options, this.#zone(options.zone ?? ''), handler, this.#machine(options.machine)))
    return index
  }

  /** Runs something at a time, ms. */
  at(time: number, run: (now: number) => void): void {
    this.#queue.push(Math.max(time, this.now), { kind: 'call', run })
  }

  /** Sets when a host's `timeout` is called, in place of what was set before; Infinity for never. */
  setTimer(index: number, time: number): void {
    const host = this.hosts[index]!
    host.timerAt = time
    if (time >= host.timerEventAt) return
    const at = Math.max(time, this.now)
    host.timerEventAt = at
    this.#queue.push(at, { kind: 'timer', host, at })
  }

  /** Puts a frame into the send buffer of the connection with another host, which is made where there is none. */
  send(from: number, to: number, bytes: number, frame: unknown): void {
    const host = this.hosts[from]!
    const pipe = host.pipes.get(to) ?? this.#connect(host, this.hosts[to]!)
    if (host.processor !== undefined) host.owedMs += FRAME_MS + bytes * BYTE_MS
    // The other end answers what comes for a connection that it does not know (any more) by ending it.
    if (!pipe.isOpen) return this.#tellLater(pipe, 2 * this.#options.latencyMs)
    pipe.queue.push({ bytes, frame })
    this.#makeReady(pipe)
  }

  /** Frames in the send buffers of a host. */
  waiting(index: number): unknown[] {
    return [...this.hosts[index]!.pipes.values()].flatMap(({ queue }) => queue.map(({ frame }) => frame))
  }

  /** Events that are still to come; for checks of how many there are. */
  get pendingEvents(): number {
    return this.#queue.length
  }

  /** Sums over all hosts: what was sent is what was received, what is lost, and what is on the way. */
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

  /** Takes a host off: processes that end close their connections at once, hosts that lose power don't. */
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

  /** A host that was taken off is there again, with nothing under way. */
  restart(index: number): void {
    const host = this.hosts[index]!
    host.isUp = true
    host.upFreeAt = this.now
    host.owedBytes = 0
    host.downFreeAt = this.now
    host.diskFreeAt = this.now
  }

  /** A host ends its connection with another one, which hears of it after the latency where it can; the host itself is not called. */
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

  /** What is on its way is lost when it arrives. */
  #close(pipe: Pipe): void {
    pipe.isOpen = false
    pipe.queue.length = 0
  }

  /** The sender of a pipe that was closed at the other end learns of it, unless nobody is there who could say so. */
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
    const isOpen = other.isUp
    const pipe: Pipe = { from: host, to: other, queue: [], isReady: false, inFlightBytes: 0, lastArrival: 0, pacedAt: 0, isOpen }
    host.pipes.set(other.index, pipe)
    if (isOpen) other.pipes.set(host.index, { ...pipe, from: other, to: host, queue: [] })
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

  /** What passed a zone's link to the core, bytes. */
  zoneBytes(zone: string): { up: number; down: number } {
    const { up, down } = this.#zone(zone)
    return { up: up.bytes, down: down.bytes }
  }

  // ---- the run ----

  /** Runs until nothing is left, the time is over, or `isDone` says so. */
  run(untilMs: number, isDone: () => boolean): void {
    for (;;) {
      const time = this.#queue.peekTime()
      if (time > untilMs || time === Infinity) return
      assert(time >= this.now, 'time does not run backwards')
      this.now = time
      this.events++
      this.#handle(this.#queue.pop()!)
      if (isDone()) return
    }
  }

  #handle(event: Event): void {
    switch (event.kind) {
      case 'sent':
        return this.#sent(event.host)
      case 'left-zone':
        return this.#cross(event.transit.pipe.to.zone.down, event.transit, 'entered-zone')
      case 'entered-zone':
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

  /** The pipe has its turn, if it has something to send and may. */
  #makeReady(pipe: Pipe): void {
    if (pipe.isReady || pipe.queue.length === 0 || pipe.inFlightBytes >= this.#windowBytes) return
    pipe.isReady = true
    pipe.from.ready.push(pipe)
    if (pipe.from.sending === undefined) this.#send(pipe.from)
  }

  #send(host: Host): void {
    const { ready } = host
    const short = ready.findIndex(({ queue }) => queue.length > 0 && queue[0]!.bytes <= PACKET_BYTES)
    const [pipe] = ready.splice(Math.max(0, short), 1)
    if (pipe === undefined) return
    pipe.isReady = false
    const outgoing = pipe.queue.shift()
    // Its connection has ended meanwhile.
    if (outgoing === undefined) return this.#send(host)
    const { bytes, frame } = outgoing
    pipe.inFlightBytes += bytes
    host.sentBytes += bytes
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
    if (this.#options.coreBytesPerSec === undefined || transit.pipe.to.zone === host.zone) this.#download(transit)
    else this.#cross(host.zone.up, transit, 'left-zone')
    this.#send(host)
  }

  #cross(link: CoreLink, transit: Transit, kind: 'left-zone' | 'entered-zone'): void {
    link.bytes += transit.bytes
    link.freeAt = Math.max(this.now, link.freeAt + (transit.bytes / this.#options.coreBytesPerSec!) * 1000)
    this.#queue.push(link.freeAt, { kind, transit })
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

  /** The frame is through the links: now TCP decides when it is there. */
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
    to.handler.receive(from.index, frame, this.now)
  }

  // ---- turns on a core ----

  /** The host has something to do. */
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

  /** What the host took up is done. */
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

  #zone(name: string): Zone {
    let zone = this.#zones.get(name)
    if (zone === undefined) {
      zone = { up: { freeAt: 0, bytes: 0 }, down: { freeAt: 0, bytes: 0 } }
      this.#zones.set(name, zone)
    }
    return zone
  }

  #trace(from: number, to: number, bytes: number): void {
    let hash = this.traceHash
    hash = Math.imul(hash ^ (from * 65537 + to), 0x01000193)
    hash = Math.imul(hash ^ bytes, 0x01000193)
    hash = Math.imul(hash ^ Math.floor(this.now * 1000), 0x01000193)
    this.traceHash = hash >>> 0
  }
}
