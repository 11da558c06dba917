/**
 * Limits the chunk data that a link has under way: data handed to the kernel or being read from disk, and not yet acknowledged.
 *
 * Data in the kernel's buffers can neither be withdrawn nor counted against a slow receiver. So it is limited by a window, which grows
 * while acknowledgements are quick and shrinks when they are late. The sum over all links is also limited, to the capacity of the uplink
 * (`uplink.ts`). docs/specs/02-swarm.md §3.
 */
import type { Uplink, UplinkUser } from './uplink.ts'

const START_WINDOW_BYTES = 128 * 1024
/**
 * The allowed queueing delay: how much longer than the quickest round trip an acknowledgement may take, ms. Below it the window grows, and
 * above it the window shrinks. A queue on one link delays all peers below it. But a queue that runs empty while a process waits for the CPU
 * costs them more.
 */
const MAX_WAIT_MS = 250
/**
 * No path has a round trip this long without queueing, ms. The cap is needed because in a queue that never empties, even the quickest
 * acknowledgement has waited. A window neither grows beyond the bytes acknowledged in this time nor shrinks below them. When processes wait
 * for the CPU, small windows are acknowledged slowly too, and would otherwise keep shrinking.
 */
const MAX_TRIP_MS = 1000
const MIN_WINDOW_BYTES = 32 * 1024
/** The period over which the acknowledgement rate is measured, ms. */
const RATE_PERIOD_MS = 500
/** After this long the quickest round trip is measured afresh, ms. */
const TRIP_MEMORY_MS = 10_000

export interface WindowLimits {
  /** The window's lower bound on a fast link, and its upper bound, bytes. */
  readonly minWindowBytes: number
  readonly maxWindowBytes: number
}

export class LinkWindow implements UplinkUser {
  /** When data was last acknowledged, or handed over while none was under way, ms. */
  movedAt = 0
  readonly #limits: WindowLimits
  readonly #uplink: Uplink<LinkWindow>
  readonly #onRoom: () => void
  #windowBytes = START_WINDOW_BYTES
  /** Data bytes handed to the socket, and acknowledged, since the beginning. */
  #handedBytes = 0
  #ackedBytes = 0
  /** Data bytes on their way from the disk to this link. */
  #reservedBytes = 0
  /** Pairs of total handed bytes and send time, for measuring the round trip of acknowledgements. */
  readonly #sendTimes: number[] = []
  #wasFull = false
  /** The quickest recent round trip, taken as the path's delay without queueing, ms. */
  #quickestMs = Infinity
  #quickestAt = 0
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

  get underWayBytes(): number {
    return this.#handedBytes + this.#reservedBytes - this.#ackedBytes
  }

  /** Whether all that was handed over has been acknowledged. */
  get isEmpty(): boolean {
    return this.#handedBytes === this.#ackedBytes
  }

  /** Whether more data may be sent now; if not, `onRoom` follows. */
  hasRoom(now: number): boolean {
    this.#wasFull = this.underWayBytes >= this.#windowBytes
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
    this.#uplink.add(this, bytes, now)
  }

  /** Data was handed over. */
  sent(bytes: number, now: number): void {
    if (this.isEmpty) this.movedAt = now
    this.#handedBytes += bytes
    this.#sendTimes.push(this.#handedBytes, now)
    this.#uplink.add(this, bytes, now)
  }

  /** Handles an acknowledgement of `total` bytes since the start, modulo 2³². Returns the new bytes, or -1 if that many were never sent. */
  acknowledged(total: number, now: number): number {
    const bytes = (total - (this.#ackedBytes % 2 ** 32) + 2 ** 32) % 2 ** 32
    if (this.#ackedBytes + bytes > this.#handedBytes) return -1
    this.#ackedBytes += bytes
    this.movedAt = now
    this.#adapt(bytes, now)
    this.#uplink.acknowledged(this, bytes, now)
    if (this.#wasFull && this.hasRoom(now)) this.#onRoom()
    return bytes
  }

  /** The link has ended, so nothing more will be acknowledged. Other links get their turn when `leave` is called. */
  end(now: number): void {
    const lostBytes = this.#handedBytes - this.#ackedBytes
    this.#ackedBytes = this.#handedBytes
    this.#uplink.add(this, -lostBytes, now)
  }

  leave(now: number): void {
    this.#uplink.forget(this, now)
  }

  #adapt(ackedBytes: number, now: number): void {
    this.#measureRate(now)
    const tripMs = this.#tripMs(now)
    if (tripMs === undefined) return
    if (tripMs < this.#quickestMs || now - this.#quickestAt > TRIP_MEMORY_MS) {
      this.#quickestMs = tripMs
      this.#quickestAt = now
    }
    if (tripMs > Math.min(MAX_TRIP_MS, this.#quickestMs + MAX_WAIT_MS))
      this.#windowBytes = Math.max(this.#leastWindowBytes(), this.#windowBytes - ackedBytes / 2)
    else if (this.#wasFull && this.#windowBytes < this.#ackRate * MAX_TRIP_MS)
      this.#windowBytes = Math.min(this.#limits.maxWindowBytes, this.#windowBytes + ackedBytes)
  }

  /** The time since the newest acknowledged frame was sent, ms; undefined if no further frame is fully acknowledged. */
  #tripMs(now: number): number | undefined {
    let acked = 0
    while (acked < this.#sendTimes.length && this.#sendTimes[acked]! <= this.#ackedBytes) acked += 2
    if (acked === 0) return undefined
    const sentAt = this.#sendTimes[acked - 1]!
    this.#sendTimes.splice(0, acked)
    return now - sentAt
  }

  /** Enough to bridge a wait for the CPU. On a slow link that is little, and a larger window would delay the peers below by seconds. */
  #leastWindowBytes(): number {
    return Math.min(this.#limits.minWindowBytes, this.#windowBytes, Math.max(MIN_WINDOW_BYTES, this.#ackRate * MAX_TRIP_MS))
  }

  /** Measures only while data is under way. An idle link would look slow. */
  #measureRate(now: number): void {
    if (this.#ratedAt === 0 || this.isEmpty) {
      this.#ratedAt = now
      this.#ratedBytes = this.#ackedBytes
    } else if (now - this.#ratedAt >= RATE_PERIOD_MS) {
      this.#ackRate = (this.#ackedBytes - this.#ratedBytes) / (now - this.#ratedAt)
      this.#ratedAt = now
      this.#ratedBytes = this.#ackedBytes
    }
  }
}
