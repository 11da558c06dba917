/** The network's record of a host, with its connections and their frames in flight. The logic is in `network.ts`. */
import { BYTE_MS, FRAME_MS, TURN_MS, type Processor, type Work } from './processor.ts'

export interface HostOptions {
  readonly upBytesPerSec: number
  readonly downBytesPerSec: number
  /** Where the host stands. Frames between sites pass both sites' links to the core. */
  readonly site?: string
  /** The uplink has one queue for all connections, as a modem has. So short frames wait behind all data. */
  readonly hasOneQueue?: boolean
  /** The disk's write rate. Beyond 16 MiB of backlog the host stops reading from the network. */
  readonly diskBytesPerSec?: number
  /** Hosts with the same machine name share its cores. A host without one never waits for a core. */
  readonly machine?: string
}

/** The callbacks by which the network drives a host. */
export interface HostHandler {
  receive(from: number, frame: unknown, now: number): void
  /** The host's timer. */
  timeout(now: number): void
  /** The other host has closed or refused the connection. */
  down(other: number, now: number): void
}

/** A host as the network sees it. */
export class Host implements Work {
  readonly index: number
  options: HostOptions
  readonly site: Site
  readonly handler: HostHandler
  readonly processor: Processor<Host> | undefined
  /** The host's connections by receiver. Each is made when it is first used. */
  readonly pipes: Map<number, Pipe> = new Map()
  /** Pipes that may send now, served round-robin. */
  readonly ready: Pipe[] = []
  isUp = true
  /** The host went down silently: its peers are not told, and dials are not refused. */
  isSilent = false
  sending: Transit | undefined = undefined
  upFreeAt = 0
  downFreeAt = 0
  diskFreeAt = 0
  /** When the timer is due, and the time of the queued event that checks it. The event is never later than the timer. */
  timerAt: number = Infinity
  timerEventAt: number = Infinity
  sentBytes = 0
  receivedBytes = 0
  /** The parts of `sentBytes` and `receivedBytes` that belong to competing flows. */
  foreignSentBytes = 0
  foreignReceivedBytes = 0
  /** Acknowledgements of received frames. They pass the uplink before the next frame. */
  owedBytes = 0
  /** Frames that wait for the process to read them. The first `turnFrames` belong to its present turn. */
  readonly unread: Transit[] = []
  turnFrames = 0
  /** The host's process is running on a core, or waiting for one. */
  isBusy = false
  /** The cost of the frames sent since the last turn, which is charged to the next one. */
  owedMs = 0

  constructor(index: number, options: HostOptions, site: Site, handler: HostHandler, processor: Processor<Host> | undefined) {
    this.index = index
    this.options = options
    this.site = site
    this.handler = handler
    this.processor = processor
  }

  begin(sliceMs: number): number {
    let ms = TURN_MS + this.owedMs
    this.owedMs = 0
    this.turnFrames = 0
    while (this.turnFrames < this.unread.length && ms < sliceMs) ms += FRAME_MS + this.unread[this.turnFrames++]!.bytes * BYTE_MS
    return ms
  }
}

/** One direction of a connection. */
export interface Pipe {
  readonly from: Host
  readonly to: Host
  /** The send buffer. */
  readonly queue: (Outgoing & { readonly number: number })[]
  /** Whether the pipe is in its sender's `ready` list. */
  isReady: boolean
  inFlightBytes: number
  /** When the last frame arrives, so that order is kept. */
  lastArrival: number
  /** When the bytes sent so far are through, at the rate to which loss limits the connection. */
  pacedAt: number
  /** False once the other end has closed the connection, even if this end does not know yet. */
  isOpen: boolean
  /** Set for a competing flow. It is called in place of the receiver's handler. */
  readonly onForeignFrame?: () => void
}

/** A connection of another program. It keeps a window of bytes under way, as far as its rate allows. */
export interface FlowOptions {
  readonly windowBytes: number
  readonly bytesPerSec: number
  readonly endAt: number
}

interface Outgoing {
  readonly bytes: number
  readonly frame: unknown
}

/** A frame on its way. */
export interface Transit extends Outgoing {
  readonly pipe: Pipe
}

/** A site's link to the core. */
export interface SiteOptions {
  /** The rate of each direction. */
  readonly bytesPerSec: number
  /** The rate towards the core, if it differs from `bytesPerSec`. */
  readonly upBytesPerSec?: number
  /** The site's hosts are behind NAT. An `isolating` site also keeps them from reaching each other. Only swarms know this option. */
  readonly outbound?: 'open' | 'isolating'
  /** The link's one-way latency, in addition to the network's. */
  readonly latencyMs?: number
}

export interface Site {
  readonly options: SiteOptions
  readonly up: CoreLink
  readonly down: CoreLink
}

/** One direction of a site's link to the core. */
interface CoreLink {
  freeAt: number
  bytes: number
}
