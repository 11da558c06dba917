/**
 * Chooses how many consecutive runs a peer pushes in one frame (docs/specs/02-swarm.md §4).
 *
 * A frame costs each node about a millisecond of CPU whatever its length, because its bytes push the code out of the processor's caches.
 * But a relay passes nothing on before the whole frame is there. So a frame holds the runs of a short time: one on slow links, and up to a
 * stride on quick ones. That time is longer while the origin's cores are busy, since they are then the limit instead of the links.
 * A relay's frames are at least as long as those that it gets, so it passes them on as they came.
 */
import type { BusyCores } from './busy-cores.ts'
import { powerOfTwoBelow } from './geometry.ts'
import { SHORTAGE_MS } from './judging/measures.ts'

/** A frame holds at most the bytes that the node sends in this time, ms. */
const FRAME_MS = 5
const BUSY_FRAME_MS = 125
/** Below this rate the frames are too few to be the reason for busy cores, bytes per ms. */
const MIN_BUSY_RATE = 3000
/** The rate is measured over this time, ms. */
const PERIOD_MS = 400
/** A frame holds at most this share of the bytes sent so far. Slow peers are found at the start, and short frames show them sooner. */
const SENT_SHARE = 1 / 8
/** The length of an arrived frame counts for this long, ms. Shorter ones come in between, such as the rest of a stride. */
const ARRIVED_MS = 1000
/** After a change of the trees the frames are short for this long, ms. */
const REPLANNED_MS = 2000

export class FrameLength {
  readonly #cores: BusyCores | undefined
  /** The bytes and chunks sent in all, and the bytes of the last period and of the present one. */
  #sentBytes = 0
  #sentChunks = 0
  #lastBytes = 0
  #bytes = 0
  #begunAt = 0
  #shortUntil = -Infinity
  #periodEndsAt = -Infinity
  #arrivedRuns = 1
  #arrivedAt = -Infinity

  /** Only the origin gives its `cores`. */
  constructor(cores?: BusyCores) {
    this.#cores = cores
  }

  /** Chunks were pushed or requested, on any link. */
  sent(count: number, bytes: number, now: number): void {
    this.#turnPeriod(now)
    if (this.#sentChunks === 0) this.#begunAt = now
    this.#sentChunks += count
    this.#sentBytes += bytes
    this.#bytes += bytes
  }

  /**
   * The tracker has moved a peer while the frames were long. Short frames end the quiet mode of all peers, so that they can fill each
   * other's gaps. Busy cores cause most moves themselves, and would only get busier.
   */
  replanned(now: number): void {
    if (!this.#isBusy(now)) this.#shortUntil = now + REPLANNED_MS
  }

  /** A parent has sent a frame of this many runs. */
  arrived(runs: number, now: number): void {
    if (runs < this.#arrivedRuns && now - this.#arrivedAt < ARRIVED_MS) return
    this.#arrivedRuns = runs
    this.#arrivedAt = now
  }

  /** The runs of the next frame: a power of two, whatever the stride. More than two `children` share the node's rate further. */
  runs(runChunks: number, children: number, now: number): number {
    this.#turnPeriod(now)
    if (now < this.#shortUntil) return 1
    const links = Math.max(1, children / 2)
    const rate = Math.max(this.#lastBytes, this.#bytes) / PERIOD_MS / links
    // Busy cores make the node send in bursts, with pauses of several periods.
    const busyRate = this.#isBusy(now) ? Math.max(rate, this.#sentBytes / Math.max(PERIOD_MS, now - this.#begunAt) / links) : 0
    const bytes = busyRate >= MIN_BUSY_RATE ? busyRate * BUSY_FRAME_MS : rate * FRAME_MS
    const share = Math.min(SENT_SHARE, bytes / Math.max(1, this.#sentBytes))
    const chunks = share * this.#sentChunks
    return powerOfTwoBelow(Math.max(chunks / runChunks, now - this.#arrivedAt < ARRIVED_MS ? this.#arrivedRuns : 1))
  }

  #isBusy(now: number): boolean {
    return this.#cores?.wereBusy(SHORTAGE_MS, now) === true
  }

  #turnPeriod(now: number): void {
    if (now < this.#periodEndsAt) return
    this.#lastBytes = now - this.#periodEndsAt < PERIOD_MS ? this.#bytes : 0
    this.#bytes = 0
    this.#periodEndsAt = now + PERIOD_MS
  }
}
