/** A host as the network sees it, with its connections and what they have under way. What happens to it is in `network.ts`. */
import { BYTE_MS, FRAME_MS, TURN_MS, type Processor, type Work } from './processor.ts'

export interface HostOptions {
  readonly upBytesPerSec: number
  readonly downBytesPerSec: number
  readonly zone?: string
  /** What the disk can write; beyond 16 MiB of backlog the host stops reading from the network. */
  readonly diskBytesPerSec?: number
  /** The machine that it runs on, whose cores it shares with all others of this name; without one it never waits for a core. */
  readonly machine?: string
}

/** What a host does; called by the network. */
export interface HostHandler {
  receive(from: number, frame: unknown, now: number): void
  /** The host's timer. */
  timeout(now: number): void
  /** The connection with the other host was ended there, or refused. */
  down(other: number, now: number): void
}

/** A host as the network sees it. */
export class Host implements Work {
  readonly index: number
  readonly options: HostOptions
  readonly zone: Zone
  readonly handler: HostHandler
  readonly processor: Processor<Host> | undefined
  /** By receiver; made when first used. */
  readonly pipes: Map<number, Pipe> = new Map()
  /** Pipes with something that may be sent now, in turn. */
  readonly ready: Pipe[] = []
  isUp = true
  /** Down without a word: nobody is told, and dials are not refused. */
  isSilent = false
  sending: Transit | undefined = undefined
  upFreeAt = 0
  downFreeAt = 0
  diskFreeAt = 0
  /** When its timer is due, and when the event that looks at it comes: not later. */
  timerAt: number = Infinity
  timerEventAt: number = Infinity
  sentBytes = 0
  receivedBytes = 0
  /** Acknowledgements of frames that came, which pass its uplink before the next frame. */
  owedBytes = 0
  /** Frames that wait for the process to read them; those of the turn that it has now come first. */
  readonly unread: Transit[] = []
  turnFrames = 0
  /** It waits for a core, or has one. */
  isBusy = false
  /** What it has sent since its last turn costs this much of the next one, ms. */
  owedMs = 0
  /** What all its turns took, ms. */
  busyMs = 0

  constructor(index: number, options: HostOptions, zone: Zone, handler: HostHandler, processor: Processor<Host> | undefined) {
    this.index = index
    this.options = options
    this.zone = zone
    this.handler = handler
    this.processor = processor
  }

  begin(sliceMs: number): number {
    let ms = TURN_MS + this.owedMs
    this.owedMs = 0
    this.turnFrames = 0
    while (this.turnFrames < this.unread.length && ms < sliceMs) ms += FRAME_MS + this.unread[this.turnFrames++]!.bytes * BYTE_MS
    this.busyMs += ms
    return ms
  }
}

/** One direction of a connection. */
export interface Pipe {
  readonly from: Host
  readonly to: Host
  /** The send buffer. */
  readonly queue: Outgoing[]
  /** It is among the sender's `ready`. */
  isReady: boolean
  inFlightBytes: number
  /** When the last frame arrives, so that order is kept. */
  lastArrival: number
  /** When what was sent so far is through, where loss holds the connection back. */
  pacedAt: number
  /** The other end has not ended the connection, whether this one knows it or not. */
  isOpen: boolean
}

interface Outgoing {
  readonly bytes: number
  readonly frame: unknown
}

/** A frame on its way. */
export interface Transit extends Outgoing {
  readonly pipe: Pipe
}

export interface Zone {
  readonly up: CoreLink
  readonly down: CoreLink
}

/** A zone's link to the core, one way. */
export interface CoreLink {
  freeAt: number
  bytes: number
}
