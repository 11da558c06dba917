/**
 * A peer's record of one neighbour: its chunks, its requests, and the requests sent to it.
 *
 * The record only keeps data and small sums. The parts of the peer machine make the decisions.
 */
import { Bitfield } from '../lib/bitfield.ts'
import type { Ranges } from './ranges.ts'

/** A subscription as the neighbour stated it, in its own geometry. */
export interface Subscription {
  /** The chunks of a stride. */
  readonly runChunks: number
  readonly stripes: number
  readonly mask: number
}

/** Limit for the chunk indices that a neighbour may name while the content's end is unknown. */
export const MAX_CHUNKS: number = 4 * 1024 * 1024
/** The first window of requests, for the repairs of trees, the origin of a mesh, and round trips above `LONG_PATH_MS`. */
const START_WINDOW_BYTES = 256 * 1024
const LONG_PATH_MS = 250
/** The expected time of an idle neighbour's answer falls by this much in each ms, so that a slow one is tried again. */
const FADING = 0.5
/** Limit for the fresh ranges queued for one neighbour. Beyond it, some are left to the scan. */
const MAX_FRESH = 256

export class Neighbour {
  readonly id: string
  /** `host:port` of its swarm port, where known. */
  readonly address: string | undefined
  /** The neighbour is outbound, and not of this peer's group. It relays only within its site, so its chunks are of no use to others. */
  isSupplied = false
  /** The neighbour is the content's origin, or the supplier of this peer's outbound site. */
  isOrigin = false
  /** The plan says that the neighbour is at another site. */
  isRemote = false
  /**
   * How many searches since the neighbour's last announcement found no run to request. A remote neighbour gets a second search, for further
   * copies.
   */
  drySearches = 0
  /** Until this time, a neighbour at another site is asked only for runs that something waits for, ms. */
  pausedUntil = 0
  /** The chunks that the neighbour has announced. */
  readonly announced: Bitfield
  /** Chunks not to send to the neighbour: it announced them, was sent them or gets them from others, and has not requested them since. */
  readonly served: Bitfield

  /** The stripes that it wants pushed. */
  subscription: Subscription | undefined
  /** Chunks below this may be sent unasked. */
  clearTo = 0
  /** The next entry of our manifest to send to the neighbour; -1 if it wants none. */
  manifestFrom = -1
  hasManifestHead = false
  hasManifestSeal = false
  /** The next chunk that the scan for its subscription looks at. */
  cursor = 0
  /** Set if chunks are sent in order: until the scan gets here, new chunks are left to it too. If undefined, new chunks go first. */
  #leftTo: number | undefined
  /** Chunk ranges gained since it subscribed, `[first, count, …]`, oldest first from `freshHead` on. */
  fresh: number[] = []
  freshHead = 0
  /** When `fresh` was last empty, ms. */
  freshSince = 0
  /** The fresh ranges queued in this period, and those that were waiting when it began. */
  freshPushed = 0
  freshWaitingBefore = 0
  /** Fresh ranges sent since the last requested range. */
  freshInTurn = 0
  /** The chunk ranges that the neighbour has requested, `[first, count, …]`. */
  asked: number[] = []
  /** When `asked` was last empty, ms. */
  waitingSince = 0
  /** The driver was told that there is something to send. */
  isOffered = false

  /** The mask that we last subscribed with. */
  mask = 0
  /** That subscription was for another stride. */
  isStale = false
  /** Chunks that the neighbour does not push to us: it has withheld or claimed them, or we have cancelled them there. */
  readonly leftOut: Bitfield = new Bitfield(0)
  /** When the neighbour was first seen to have a run that it should and may push, ms. */
  owesSince: number = Infinity
  /** The neighbour left a request unanswered for so long that another peer brought the run. */
  isWaitedFor = false
  /** We get the manifest from this neighbour. */
  isManifestParent = false
  /** The runs that we have requested from the neighbour, each with the time of the request, ms. */
  readonly outstanding: Map<number, number> = new Map()
  outstandingBytes = 0
  windowBytes: number = START_WINDOW_BYTES
  /** The round trip that the driver has measured, ms. */
  tripMs: number = Infinity
  /** The cap for `delayMs`. */
  maxDelayMs: number = Infinity
  /** The time from request to arrival, smoothed and at its quickest, ms. */
  latencyMs = 100
  #quickestMs = Infinity
  /** How many requests to the neighbour have timed out in a row without any data arriving. */
  strikes = 0
  /** The run requested as a probe, usually after a strike; -1 for none. */
  triedWith = -1
  /** How many times in a row it withdrew an announced run when that was requested. */
  takenBack = 0
  /** Nothing is requested from the neighbour until this time, ms. */
  snubbedUntil = 0
  /** Since when it has left a ping unanswered for too long, ms. */
  silentSince: number = Infinity
  /** At the origin: the tracker has made this neighbour a leaf, so the chunks that it was sent may never reach the others. */
  isLeaf = false
  /** When it last sent chunks, ms. */
  receivedAt: number = -Infinity
  /** When it last sent anything but announcements of its chunks, ms. */
  activeAt = 0
  /** When it last named other peers, ms. */
  namedPeersAt: number = -Infinity

  /** Its position in the log of our own chunks: it was told everything before it. */
  logPosition = 0
  /** When it last made a request. While that is recent, it gets fast announcements. */
  askedAt: number = -Infinity

  constructor(id: string, address: string | undefined, chunks: number) {
    this.id = id
    this.address = address
    this.announced = new Bitfield(chunks)
    this.served = new Bitfield(chunks)
  }

  /**
   * The round trip to the neighbour without queues, ms. If both sides dialled at once, the driver has measured only half of the round trip.
   */
  get delayMs(): number {
    const leastMs = Math.min(2 * this.tripMs, this.#quickestMs)
    return Math.min(leastMs < Infinity ? leastMs : this.latencyMs, this.maxDelayMs)
  }

  /** Whether it wants anything pushed. */
  get isChild(): boolean {
    return (this.subscription?.mask ?? 0) !== 0
  }

  grow(chunks: number): void {
    if (chunks > this.announced.length) this.announced.grow(chunks)
    if (chunks > this.served.length) this.served.grow(chunks)
  }

  /** Adds chunks to `leftOut`. Their manifest entries need not be known yet. */
  leaveOut(ranges: Ranges): void {
    for (let i = 0; i < ranges.length && ranges[i]! < MAX_CHUNKS; i += 2) {
      const end = Math.min(ranges[i]! + ranges[i + 1]!, MAX_CHUNKS)
      if (end > this.leftOut.length) this.leftOut.grow(end)
      this.leftOut.setRange(ranges[i]!, end - ranges[i]!)
    }
  }

  /**
   * Restarts pushing. With `leftTo`, chunks go in order, and new ones are left to the scan until it has passed chunk `leftTo`. Without it,
   * new chunks go first.
   */
  subscribe(subscription: Subscription, leftTo: number | undefined, now: number): void {
    this.subscription = subscription
    this.cursor = 0
    this.#leftTo = leftTo
    this.#dropFresh(now)
  }

  /**
   * Stops pushing the stripes that are not in `mask`, until it subscribes again. The scan finds the waiting chunks of the remaining
   * stripes.
   */
  narrow(mask: number): void {
    const { subscription } = this
    if (subscription === undefined || (subscription.mask & ~mask) === 0) return
    this.subscription = { ...subscription, mask: (subscription.mask & mask) >>> 0 }
    for (let at = this.freshHead; at < this.fresh.length; at += 2) this.leaveToScan(this.fresh[at]!, this.fresh[at + 1]!)
    this.#dropFresh(this.freshSince)
  }

  hasFresh(): boolean {
    return this.freshHead < this.fresh.length
  }

  /**
   * Queues a range within one run. If the queue is full, the waiting ranges are left to the scan, because new runs keep the trees below a
   * slow neighbour flowing.
   *
   * When sending in order it is the other way round: the new range is left to the scan, and so are later ones until the scan has caught up.
   * An origin needs this because it reads faster than it sends. It would otherwise send the end of its content before the middle, and then
   * get requests for the middle.
   */
  pushFresh(first: number, count: number, now: number): void {
    this.freshPushed++
    const isFull = this.freshCount() >= MAX_FRESH
    if (this.#leftTo !== undefined && (isFull || this.cursor < this.#leftTo)) return this.leaveToScan(first, count)
    if (isFull) this.cursor = 0
    if (isFull || !this.hasFresh()) this.#dropFresh(now)
    this.fresh.push(first, count)
  }

  /** Leaves a range to the scan, which sends it in order. */
  leaveToScan(first: number, count: number): void {
    this.cursor = Math.min(this.cursor, first)
    if (this.#leftTo !== undefined) this.#leftTo = Math.max(this.#leftTo, first + count)
  }

  #dropFresh(now: number): void {
    this.fresh.length = 0
    this.freshHead = 0
    this.freshSince = now
  }

  /** Runs waiting in `fresh`. */
  freshCount(): number {
    return (this.fresh.length - this.freshHead) / 2
  }

  compactFresh(): void {
    if (this.freshHead > 64 && this.freshHead * 2 > this.fresh.length) {
      this.fresh = this.fresh.slice(this.freshHead)
      this.freshHead = 0
    }
  }

  /** In a mesh all peers ask the same few holders at once, so the window begins with a single run, unless the path is long. */
  beginMesh(): void {
    this.windowBytes = this.isOrigin || (this.tripMs > LONG_PATH_MS && this.tripMs < Infinity) ? START_WINDOW_BYTES : 0
  }

  /** How long a request takes, going by the last ones and by the oldest that is open, ms. */
  answerMs(now: number): number {
    const oldestAt = this.outstanding.values().next().value
    if (oldestAt !== undefined) return Math.max(this.latencyMs, now - oldestAt)
    return Math.max(Math.min(this.#quickestMs, this.latencyMs), this.latencyMs - FADING * (now - this.receivedAt))
  }

  /** How long one more request would take, ms. */
  nextMs(now: number): number {
    return this.answerMs(now) + this.outstanding.size * Math.max(1, Math.min(this.#quickestMs, this.latencyMs) - this.delayMs)
  }

  /** Whether one more run may be requested from it. */
  hasRoom(now: number): boolean {
    return this.snubbedUntil <= now && (this.outstanding.size === 0 || this.outstandingBytes < this.windowBytes)
  }

  /** Notes that the neighbour has sent chunks, requested or not, and so is not silent. */
  received(now: number): void {
    this.receivedAt = now
    this.strikes = 0
  }

  /** An answer to a request came after `latencyMs`. */
  answered(latencyMs: number): void {
    this.latencyMs += (latencyMs - this.latencyMs) / Math.min(8, 1 + this.outstanding.size)
    this.#quickestMs = Math.min(this.#quickestMs, latencyMs)
    this.takenBack = 0
    this.snubbedUntil = 0
  }

  /** The neighbour left requests unanswered and sent nothing. It gets a small window, and a pause that doubles with each strike. */
  snub(now: number, pauseMs: number): void {
    this.strikes++
    this.windowBytes = 0
    this.snubbedUntil = now + pauseMs * 2 ** Math.min(this.strikes - 1, 4)
  }

  /** The neighbour withdrew an announced run when that was requested. It gets a pause that doubles each time. */
  tookBack(now: number, pauseMs: number): void {
    this.snubbedUntil = now + pauseMs * 2 ** Math.min(this.takenBack, 6)
    this.takenBack++
  }
}
