/**
 * The rate of the priority `low` on one link, by the queue on its path (docs/specs/24-sharing.md §3).
 *
 * It follows LEDBAT++ (draft-irtf-iccrg-ledbat-plus-plus): above a target delay the decrease is multiplicative, in proportion to the
 * excess, and at most a half. It departs from it in two ways. It sets a rate, because a window of one chunk already fills a LAN. And its
 * target is lower on quick and short paths, whose buffers overflow long before 60 ms.
 */
import { RecentLeast } from '../lib/recent-least.ts'
import { MIN_BYTES_PER_SEC } from './priority-limits.ts'

/** A reading of a link. The counts are totals since its start. */
export interface PathReading {
  readonly arrivedBytes: number
  /**
   * How long the last acknowledged frame was delayed on its way, ms. This includes waiting in the sender's socket and for the receiver's
   * CPU.
   */
  readonly waitMs: number
  /** The kernel's figures, on systems that provide them. */
  readonly tcp: { readonly rttMs: number; readonly minRttMs: number; readonly lostPackets: number } | undefined
}

/** The time between two readings, ms. */
export const READ_EVERY_MS = 100
/** The target is `baseMs`, a share of the round trip for jitter, and the time of the node's own bursts, up to LEDBAT++'s `maxMs`. */
const TARGET = { baseMs: 10, ofTrip: 0.1, burstBytes: 24 * 1024, maxMs: 60 } as const
/**
 * The standing queue is the minimum over the last `readings` readings and the last `spanMs`. A queue that empties in between is only a
 * burst.
 */
const QUEUE = { readings: 3, spanMs: 700 } as const
/** A queue above the target takes this share off the rate, for each multiple of the target. */
const DECREASE = 0.13
/**
 * While the queue is below the target, the rate grows faster and faster, until after `afterMs` each step adds `share`. A link with rare
 * readings takes up to `maxSteps` steps at once.
 */
const INCREASE = { share: 0.25, afterMs: 3000, maxSteps: 3 } as const
/** The share of its highest rate that a link keeps against any queue. */
const GUARANTEED = 1 / 32
/** The time over which the rate of arrival is smoothed, ms. */
const SMOOTHED_MS = 400

export class DelayControl {
  /** The link's limit. It is Infinity until the first queue appears, and again once the link uses only a small part of it. */
  bytesPerSec: number = Infinity
  /** When a reading last found hardly any queue, and when one last found more. */
  emptyAt: number = -Infinity
  queuedAt: number = -Infinity
  #last: PathReading | undefined
  #lastAt = 0
  #decreasedAt = -Infinity
  /** The last time at which a queue stood above the target. */
  #calmAt = 0
  readonly #queues: readonly RecentLeast[] = [new RecentLeast(QUEUE.readings, Infinity), new RecentLeast(Infinity, QUEUE.spanMs)]
  #arrivedBytesPerSec = 0
  #peakBytesPerSec = 0

  /** Whether the rate is so far down that the link's own data cannot be the cause of the queue. */
  get isYielding(): boolean {
    return this.bytesPerSec <= 4 * this.#leastBytesPerSec
  }

  /**
   * Adjusts the rate, if data has arrived and a round trip has passed since the last adjustment. `nodeBytesPerSec` is the node's peak
   * sending rate.
   */
  measured(reading: PathReading, nodeBytesPerSec: number, now: number): void {
    const { arrivedBytes, waitMs, tcp } = reading
    const last = this.#last
    const elapsedMs = now - this.#lastAt
    if (last !== undefined && (arrivedBytes === last.arrivedBytes || elapsedMs <= (tcp?.rttMs ?? 0))) return
    this.#last = reading
    this.#lastAt = now
    if (last === undefined) return void this.#standingMs(0, now)
    const weight = this.#peakBytesPerSec === 0 ? 1 : Math.min(1, elapsedMs / SMOOTHED_MS)
    this.#arrivedBytesPerSec += weight * ((1000 * (arrivedBytes - last.arrivedBytes)) / elapsedMs - this.#arrivedBytesPerSec)
    this.#peakBytesPerSec = Math.max(this.#peakBytesPerSec, this.#arrivedBytesPerSec)

    // Both measures overstate the queue, so the lower one counts. The round trip includes the way back, and the frame's wait includes
    // delays in the two processes.
    const queueMs = Math.min(waitMs, tcp === undefined ? Infinity : tcp.rttMs - tcp.minRttMs)
    const ownMs =
      TARGET.baseMs +
      TARGET.ofTrip * (tcp?.minRttMs ?? Infinity) +
      (1000 * TARGET.burstBytes) / Math.max(nodeBytesPerSec, this.#peakBytesPerSec)
    const targetMs = Math.min(TARGET.maxMs, ownMs)
    if (queueMs > targetMs / 2) this.queuedAt = now
    else this.emptyAt = now
    const standing = this.#standingMs(queueMs, now) / targetMs
    // Loss counts as an overflow only if there is a queue too. Otherwise the line itself is lossy, and yielding would help nobody.
    const hasOverflowed = (tcp?.lostPackets ?? 0) > (last.tcp?.lostPackets ?? 0) && (standing > 0.5 || queueMs > targetMs)
    if (standing > 1 || hasOverflowed) this.#decrease(Math.max(standing, hasOverflowed ? 3 : 1), waitMs, now)
    else if (queueMs <= targetMs) this.#increase(elapsedMs / Math.max(READ_EVERY_MS, tcp?.rttMs ?? 0), now)
  }

  #standingMs(queueMs: number, now: number): number {
    return Math.min(...this.#queues.map((recent) => recent.add(queueMs, now)))
  }

  /** `standing` is the queue as a multiple of the target. */
  #decrease(standing: number, waitMs: number, now: number): void {
    this.#calmAt = now
    // Data that was sent before the last decrease cannot show whether that decrease was enough.
    if (now - waitMs - SMOOTHED_MS / 2 < this.#decreasedAt) return
    this.#decreasedAt = now
    const kept = Math.max(0.5, 1 - DECREASE * standing)
    this.bytesPerSec = Math.max(this.#leastBytesPerSec, kept * Math.min(this.bytesPerSec, this.#arrivedBytesPerSec / (1 - DECREASE)))
  }

  /** Slow links grow by a greater share, so that links which share a queue move towards equal rates. */
  #increase(steps: number, now: number): void {
    if (this.bytesPerSec > 4 * Math.max(MIN_BYTES_PER_SEC, this.#peakBytesPerSec)) this.bytesPerSec = Infinity
    if (this.bytesPerSec === Infinity) return
    const gain = Math.min(INCREASE.maxSteps, steps) * INCREASE.share * Math.min(1, (now - this.#calmAt) / INCREASE.afterMs)
    this.bytesPerSec += gain * Math.sqrt(this.bytesPerSec * Math.max(this.bytesPerSec, this.#peakBytesPerSec))
  }

  get #leastBytesPerSec(): number {
    return Math.max(MIN_BYTES_PER_SEC, GUARANTEED * this.#peakBytesPerSec)
  }
}
