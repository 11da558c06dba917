/**
 * Limits the chunk data that a link has under way: data handed to the kernel or being read from disk, and not yet acknowledged.
 *
 * Data in the kernel's buffers can neither be withdrawn nor counted against a slow receiver. So it is limited by a window, which grows
 * while acknowledgements are quick and shrinks when they are late. The sum over all links is also limited, to the capacity of the uplink
 * (`uplink.ts`).
 *
 * A window grows beyond `MAX_QUEUED_BYTES` only as far as the path holds the bytes (`path-size.ts`), or as the link's lanes need them.
 * docs/specs/25-links.md §1.
 */
import { ACK_WITHIN_MS, LONG_FRAME_BYTES } from './link-acks.ts'
import { DELAY_MEMORY_MS, MAX_TRIP_MS, PathSize } from '../path-size.ts'
import { Uplink, type UplinkUser } from '../uplink.ts'

/** The largest window on a short path, where nearly all of it is a queue. Also the most bytes that a link holds in the process's memory. */
export const MAX_QUEUED_BYTES: number = 8 * 1024 * 1024
/**
 * The window on a long path, in bandwidth-delay products: one for the path, and one for the queue at each end. When both sides send,
 * acknowledgements wait behind the other side's data.
 */
const PRODUCTS = 3
/** A link with lanes gets this many ms' worth of extra window, up to a limit, because each lane's thread may have to wait for the CPU. */
const LANE_SLACK_MS = 50
const MAX_LANE_SLACK_BYTES = 64 * 1024 * 1024
/** A lane needs one run to send, one that the receiver works on, and one whose acknowledgement is on its way. */
const RUNS_PER_LANE = 3
const START_WINDOW_BYTES = 128 * 1024
/**
 * The allowed queueing delay: how much longer than the quickest round trip an acknowledgement may take, ms. Below it the window grows, and
 * above it the window shrinks. A queue on one link delays all peers below it. But a queue that runs empty while a process waits for the CPU
 * costs them more.
 */
const MAX_WAIT_MS = 250
/**
 * On a path whose delay is below this, a round trip that exceeds the receiver's acknowledgement timer by less than this is attributed to
 * that timer, ms.
 */
const TIMER_ERROR_MS = 10
const MIN_WINDOW_BYTES = 32 * 1024
/** The period over which the acknowledgement rate is measured, ms. */
const RATE_PERIOD_MS = 500

export interface WindowLimits {
  /** The window's lower bound on a fast link, and its upper bound, bytes. */
  readonly minWindowBytes: number
  readonly maxWindowBytes: number
}

interface SentFrame {
  readonly at: number
  readonly bytes: number
  /** The bytes that were under way before this frame, and all bytes handed over up to its end. */
  readonly aheadBytes: number
  readonly handedBytes: number
  /** The bytes under way on all links, including this frame. */
  readonly loadBytes: number
}

export class LinkWindow implements UplinkUser {
  /** When data was last acknowledged, or handed over while none was under way, ms. */
  movedAt = 0
  /** The round trip of the hello, ms. */
  helloMs: number = Infinity
  /**
   * The kernel's shortest round trip at the time of the hello, ms. The driver sets it where the kernel tells. The hello's own may include a
   * wait for the CPU, which the uplink would take for a queue that never drains.
   */
  kernelMs: number = Infinity
  /** The number of lanes that carry the link's data. The driver sets it. */
  lanes = 0
  /** The number of connections that carry the link's data when there are no lanes. The driver sets it. */
  connections = 1
  /** On a long path the driver sets how long packets wait in the network, ms. Frames wait longer while TCP's own window is small. */
  networkWaitMs: number = Infinity
  /** Whether TCP has no packet under way at this moment. The driver sets it where the kernel tells. */
  isPathEmpty: () => boolean = () => false
  /** Whether the window was full and had to wait for the receiver's timer to send the last acknowledgement. */
  hasWaited = false
  /** How long the last acknowledged frame waited on its way there, ms. */
  waitMs = 0
  readonly #limits: WindowLimits
  #uplink: Uplink<LinkWindow>
  readonly #onRoom: () => void
  readonly #path: PathSize = new PathSize()
  #windowBytes = START_WINDOW_BYTES
  /** Data bytes handed to the socket, and acknowledged, since the beginning. */
  #handedBytes = 0
  #ackedBytes = 0
  /** Data bytes on their way from the disk to this link. */
  #reservedBytes = 0
  /** The frames under way, oldest first. */
  readonly #frames: SentFrame[] = []
  #wasFull = false
  /** The quickest recent round trip, taken as the path's delay without queueing, ms. */
  #quickestMs = Infinity
  #quickestAt = 0
  /** The least time from sending to arrival, with the difference between the two clocks, ms. */
  #leastOneWayMs = Infinity
  /** The recent acknowledgement rate, bytes per ms, and the byte count and time at which the current measurement began. */
  #ackRate = Infinity
  #ratedBytes = 0
  #ratedAt = 0

  /** `onRoom` is called when there is room again after `hasRoom` has said that there is none. */
  constructor(limits: WindowLimits, uplink: Uplink<LinkWindow>, onRoom: () => void) {
    this.#limits = limits
    this.#uplink = uplink
    this.#onRoom = onRoom
  }

  /** Takes an empty window off the node's uplink. */
  ignoreUplink(): void {
    this.#uplink = new Uplink(() => undefined)
  }

  /** The size of the window. With parallel connections it is large enough for each to have one run to send and one to follow. */
  get sizeBytes(): number {
    if (this.connections === 1) return this.#windowBytes
    return Math.min(this.#limits.maxWindowBytes, Math.max(this.#windowBytes, 2 * this.connections * START_WINDOW_BYTES))
  }

  /** The most bytes for one frame. On a long path each connection has several under way, so that it never waits for an acknowledgement. */
  get partBytes(): number {
    return this.networkWaitMs === Infinity ? this.#windowBytes : this.sizeBytes / (RUNS_PER_LANE * this.connections)
  }

  get underWayBytes(): number {
    return this.#handedBytes + this.#reservedBytes - this.#ackedBytes
  }

  /** Whether all that was handed over has been acknowledged. */
  get isEmpty(): boolean {
    return this.#handedBytes === this.#ackedBytes
  }

  /** Whether more data may be sent now; if not, `onRoom` follows. */
  hasRoom(now: number): boolean {
    this.#wasFull = this.underWayBytes >= this.sizeBytes
    return !this.#wasFull && this.#uplink.admits(this, now)
  }

  /** It is this link's turn on the uplink. */
  turn(): void {
    this.#onRoom()
  }

  /** Reserves room for data that is being read from disk. A negative number releases it. */
  reserve(bytes: number, now: number): void {
    if (this.underWayBytes === 0) this.movedAt = now
    this.#reservedBytes += bytes
    this.#uplink.add(this, bytes)
  }

  /** Data was handed over. */
  sent(bytes: number, now: number): void {
    if (this.isEmpty) this.movedAt = now
    // A measurement across a long pause would make the link look slow, and keep its window small.
    if (this.isEmpty && now - this.#ratedAt >= RATE_PERIOD_MS) this.#ratedAt = now
    const aheadBytes = this.#handedBytes - this.#ackedBytes
    this.#handedBytes += bytes
    this.#uplink.add(this, bytes)
    this.#frames.push({ at: now, bytes, aheadBytes, handedBytes: this.#handedBytes, loadBytes: this.#uplink.underWayBytes })
  }

  /**
   * Handles an acknowledgement of `total` bytes since the start, modulo 2³². `arrivedAt` is the time of their arrival on the receiver's
   * clock. Returns the new bytes, or -1 if that many were never sent.
   */
  acknowledged(total: number, now: number, arrivedAt: number): number {
    const bytes = (total - (this.#ackedBytes % 2 ** 32) + 2 ** 32) % 2 ** 32
    if (this.#ackedBytes + bytes > this.#handedBytes) return -1
    this.#ackedBytes += bytes
    this.movedAt = now
    this.#adapt(bytes, arrivedAt, now)
    this.#uplink.add(this, -bytes)
    this.#uplink.release(now)
    if (this.#wasFull && this.hasRoom(now)) this.#onRoom()
    return bytes
  }

  /** The total of acknowledged bytes. It is updated before `onRoom` is called. */
  get arrivedBytes(): number {
    return this.#ackedBytes
  }

  /** The other side has told when the hello arrived. That gives the delay of the empty path. */
  greeted(sentAt: number, arrivedAt: number, now: number): void {
    this.helloMs = now - sentAt
    this.#waitMs(sentAt, arrivedAt, now)
  }

  /** The link has ended, so nothing more will be acknowledged. Other links get their turn when `leave` is called. */
  end(): void {
    const lostBytes = this.#handedBytes - this.#ackedBytes
    this.#ackedBytes = this.#handedBytes
    this.#uplink.add(this, -lostBytes)
  }

  leave(now: number): void {
    this.#uplink.forget(this, now)
  }

  #adapt(ackedBytes: number, arrivedAt: number, now: number): void {
    this.#measureRate(now)
    const frame = this.#takeAcknowledged()
    if (frame === undefined) return
    const tripMs = now - frame.at
    this.#path.measured(tripMs, frame.bytes, frame.aheadBytes, now)
    const isTimersTrip = this.#path.delayMs < TIMER_ERROR_MS && tripMs >= ACK_WITHIN_MS && tripMs < ACK_WITHIN_MS + TIMER_ERROR_MS
    this.hasWaited = this.#wasFull && this.isEmpty && isTimersTrip
    if (tripMs < this.#quickestMs || now - this.#quickestAt > DELAY_MEMORY_MS) {
      this.#quickestMs = tripMs
      this.#quickestAt = now
    }
    const waitMs = (this.waitMs = this.#waitMs(frame.at, arrivedAt, now))
    const { delayMs, rate } = this.#path
    // For a relay, and for parallel connections, which have to be kept busy, only the wait in the network counts against the uplink. For an
    // origin the wait for TCP counts too, since it gains nothing by handing out runs before TCP takes them.
    const uplinkWaitMs = this.#uplink.isRelaying(now) || this.connections > 1 ? Math.min(waitMs, this.networkWaitMs) : waitMs
    this.#uplink.measured(ackedBytes, frame.loadBytes, tripMs, uplinkWaitMs, Math.min(this.helloMs, this.kernelMs, delayMs), now)
    // The wait of the acknowledgement in the other side's queue. On a long path it adds up to one more bandwidth-delay product.
    const returnWaitMs = Math.max(0, tripMs - waitMs - delayMs)
    const neededBytes = PRODUCTS * this.#path.bytes + rate * Math.min(delayMs, returnWaitMs) + this.#laneBytes(frame.bytes)
    const mostBytes = Math.min(this.#limits.maxWindowBytes, Math.max(MAX_QUEUED_BYTES, neededBytes))
    // In trees, a wait in the child's own queue does not shrink the window. A parent that slowed down for it would hide the child's
    // overload.
    const allowedMs = MAX_WAIT_MS + (this.#uplink.servesMesh(now) ? 0 : returnWaitMs + this.#longFramesMs(frame.bytes))
    // On a long path frames also wait for TCP's window, which grows only while they do. Up to a second of that is no queue.
    const countedMs = Math.min(tripMs, Math.max(this.#quickestMs + this.networkWaitMs, tripMs - MAX_TRIP_MS))
    // In a queue that never empties even the quickest acknowledgement has waited, so there is a cap.
    const isLate = countedMs > this.#maxTripMs || (countedMs > this.#quickestMs + allowedMs && !this.#waitsForReceiver(now))
    if (isLate || this.#windowBytes > mostBytes)
      this.#windowBytes = Math.max(isLate ? this.#leastWindowBytes() : mostBytes, this.#windowBytes - ackedBytes / 2)
    // A full window grows only up to what the measured rate justifies, unless the path needs a large one. There the window doubles in each
    // round trip, and the rate of a whole period lags far behind.
    else if (this.#wasFull && (this.#windowBytes < this.#ackRate * this.#maxTripMs || neededBytes > MAX_QUEUED_BYTES))
      this.#windowBytes = Math.min(mostBytes, this.#windowBytes + ackedBytes)
  }

  /** The time that a long frame and the one before it take on the link. It is no queue, because a busy link needs both under way. */
  #longFramesMs(frameBytes: number): number {
    return frameBytes < LONG_FRAME_BYTES ? 0 : (2 * frameBytes) / Math.max(1, this.#ackRate)
  }

  /**
   * Whether the data under way lies in the receiver's kernel, and so holds up nothing in the network. The receiver then waits for the CPU,
   * and a smaller window would cost it more: the frames would come in parts, and the sender would read them from its disk again.
   */
  #waitsForReceiver(now: number): boolean {
    return !this.isEmpty && !this.#uplink.servesMesh(now) && this.isPathEmpty()
  }

  /**
   * How long a frame has waited in queues on its way there, as in LEDBAT (RFC 6817). The way back does not count, since a full uplink of
   * the receiver says nothing about this node's.
   */
  #waitMs(sentAt: number, arrivedAt: number, now: number): number {
    const oneWayMs = (arrivedAt - Math.floor(sentAt)) | 0
    // The clocks may drift or jump, but the way there has never waited longer than the round trip.
    this.#leastOneWayMs = Math.max(Math.min(this.#leastOneWayMs, oneWayMs), oneWayMs - (now - sentAt))
    return oneWayMs - this.#leastOneWayMs
  }

  /**
   * The longest round trip that a window may cause. Trees must keep each link busy, also where a few waiting runs take seconds. A third of
   * the stretch is enough for that, and more would only lengthen the queue at a slow receiver.
   */
  get #maxTripMs(): number {
    return (this.#uplink.servesMesh(this.movedAt) ? 1 : Math.max(1, this.#uplink.stretch / 3)) * MAX_TRIP_MS
  }

  /** The bytes that the lanes need in addition to those on the path. */
  #laneBytes(runBytes: number): number {
    if (this.lanes === 0) return 0
    return Math.max(this.lanes * RUNS_PER_LANE * runBytes, Math.min(MAX_LANE_SLACK_BYTES, this.#path.rate * LANE_SLACK_MS))
  }

  /** Removes the frames that are fully acknowledged, and returns the newest of them. */
  #takeAcknowledged(): SentFrame | undefined {
    let frame: SentFrame | undefined
    while (this.#frames.length > 0 && this.#frames[0]!.handedBytes <= this.#ackedBytes) frame = this.#frames.shift()
    return frame
  }

  /**
   * The smallest window, which is enough to bridge a wait for the CPU. On a slow link that is little, and a larger window would delay the
   * peers below by seconds.
   */
  #leastWindowBytes(): number {
    return Math.min(this.#limits.minWindowBytes, this.#windowBytes, Math.max(MIN_WINDOW_BYTES, this.#ackRate * this.#maxTripMs))
  }

  /** Measures only while data is under way. An idle link would look slow. */
  #measureRate(now: number): void {
    if (this.#ratedAt === 0 || this.isEmpty) {
      // A window of one long frame runs empty after each. Without this lower bound, a slow start would keep it that small for good.
      if (2 * (this.#frames[0]?.bytes ?? 0) >= LONG_FRAME_BYTES)
        this.#ackRate = Math.max(this.#ackRate, (this.#ackedBytes - this.#ratedBytes) / Math.max(1, now - this.#ratedAt))
      this.#ratedAt = now
      this.#ratedBytes = this.#ackedBytes
    } else if (now - this.#ratedAt >= RATE_PERIOD_MS) {
      this.#ackRate = (this.#ackedBytes - this.#ratedBytes) / (now - this.#ratedAt)
      this.#ratedAt = now
      this.#ratedBytes = this.#ackedBytes
    }
  }
}
