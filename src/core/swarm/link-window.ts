/**
 * How much of a content's data a link may have under way: handed to the kernel, or on its way from the disk, and not acknowledged by
 * the other side.
 *
 * What lies in the kernel's buffers can neither be withdrawn nor counted against a slow receiver, so it is held to a window that grows
 * while acknowledgements are quick and shrinks when they are late; and with that of all other links to what the uplink carries
 * (`uplink.ts`). docs/specs/02-swarm.md §3.
 */
import type { Uplink, UplinkUser } from './uplink.ts'

const START_WINDOW_BYTES = 128 * 1024
/**
 * How much longer than the quickest acknowledgement one may take, ms: until then it lets the window grow, from then on it makes it shrink.
 * What waits in one link's queue delays all peers below it, and a queue that runs empty while a process waits for its turn on the CPU costs
 * all of them more.
 */
const MOST_WAIT_MS = 250
/**
 * No way is so long that an acknowledgement takes this by itself, ms: of a queue that never empties the quickest has waited, too. So a window
 * neither grows beyond what is acknowledged in this time nor shrinks below it: small windows are acknowledged slowly, too, where processes
 * wait for the CPU, and would become ever smaller.
 */
const MOST_TRIP_MS = 1000
const LEAST_WINDOW_BYTES = 32 * 1024
/** Over how long it is measured how fast data is acknowledged, ms. */
const RATE_PERIOD_MS = 500
/** After so long the quickest acknowledgement is measured anew, ms. */
const TRIP_MEMORY_MS = 10_000

export interface WindowLimits {
  /** What the window never shrinks below where the link is quick, and its upper end, bytes. */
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
  /** What was sent and when: pairs of handed bytes and time, for the round trip of an acknowledgement. */
  readonly #sendTimes: number[] = []
  #wasFull = false
  /** The quickest acknowledgement of late: the way there and back without any queue, ms. */
  #quickestMs = Infinity
  #quickestAt = 0
  /** What was acknowledged of late, bytes per ms, and where and when the measurement under way began. */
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

  /** Counts data that comes later, from the disk; a negative number ends that. */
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

  /** The other side has so many bytes since the beginning, modulo 2³². Returns how many of them are new; -1 if it was never sent so many. */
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

  /** The link has ended: nothing more will be acknowledged. Others may have their turn when `leave` is called. */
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
    if (tripMs > Math.min(MOST_TRIP_MS, this.#quickestMs + MOST_WAIT_MS))
      this.#windowBytes = Math.max(this.#leastWindowBytes(), this.#windowBytes - ackedBytes / 2)
    else if (this.#wasFull && this.#windowBytes < this.#ackRate * MOST_TRIP_MS)
      this.#windowBytes = Math.min(this.#limits.maxWindowBytes, this.#windowBytes + ackedBytes)
  }

  /** How long ago the last frame was sent that is acknowledged now, ms; undefined where none is. */
  #tripMs(now: number): number | undefined {
    let acked = 0
    while (acked < this.#sendTimes.length && this.#sendTimes[acked]! <= this.#ackedBytes) acked += 2
    if (acked === 0) return undefined
    const sentAt = this.#sendTimes[acked - 1]!
    this.#sendTimes.splice(0, acked)
    return now - sentAt
  }

  /** Enough for the time that a process may wait for the CPU; over a slow link that is little, and more of it would have those below wait for seconds. */
  #leastWindowBytes(): number {
    return Math.min(this.#limits.minWindowBytes, this.#windowBytes, Math.max(LEAST_WINDOW_BYTES, this.#ackRate * MOST_TRIP_MS))
  }

  /** Only while data is under way: what is not sent is not acknowledged. */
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
