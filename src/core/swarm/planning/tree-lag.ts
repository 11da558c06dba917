/**
 * Tells when the trees cannot carry a content at the origin's pace.
 *
 * On equal links every peer is a fixed time behind the first one, however deep it stands. Behind a link that is too slow, that lag keeps
 * growing. The cause need not be known: a slow downlink, a thin uplink and a shared link all look like this. docs/specs/02-swarm.md §6.
 */
import type { OriginLoad } from './tracker-types.ts'

/** A peer falls behind if it gains less than this share of what the leader gains, in `PERIODS` periods in a row. */
const KEEPING_UP = 0.8
const PERIODS = 3
/** Each `HELD_MS` that the trees have lasted adds `PERIODS` more, up to `MAX_TIMES` as many in all. */
const HELD_MS = 1500
const MAX_TIMES = 4
/** A peer whose rate has grown by this factor may still be speeding up. Its period then counts neither for it nor against it. */
const SPEEDING_UP = 1.25
/** A peer has slowed down if its last period had less than this share of its average rate. */
const SLOWED_DOWN = 0.75
/** A period's weight is multiplied by this if the peer gains less than half, and if a parent has a backlog for it. */
const BAD_PERIOD = 1.75
/** A period lasts until the leader has gained this many runs, so that a single run does not decide. */
const PERIOD_RUNS = 16
/** It also lasts as long as the first run took, up to this limit, ms. */
const MAX_PERIOD_MS = 3000
const LONG_PERIOD_MS = 1500
/** Below this rate a transfer takes little CPU, bytes per ms. */
const FAST_RATE = 6000
/** Timers run about 1 ms late on a machine with free cores. Above these delays it is short of CPU, or starved of it. */
const SHORT_WAIT_MS = 4
const STARVED_WAIT_MS = 100
/** A shortage counts for this long, because the origin has nothing left to send before the last peers have it all. */
const SHORTAGE_MS = 5000

interface Progress {
  /** The start of the current period, with the peer's bytes and the leader's. */
  at: number
  bytes: number
  leaderBytes: number
  /** Its rate in the period before, bytes per ms. */
  rate: number
  slowPeriods: number
  /** A parent has reported a backlog for it in this period. */
  hasBacklog: boolean
}

export class TreeLag {
  readonly #runBytes: number
  #periodMs: number
  #startedAt: number | undefined
  readonly #peers: Map<string, Progress> = new Map()
  /** The most bytes that a peer has, and when the first came. */
  #leaderBytes = 0
  #firstAt = 0
  /** The leader's best average rate, bytes per ms, and the bytes that the origin has. */
  #leaderRate = 0
  #originBytes = 0
  /** The origin's sent bytes. A peer that has more has found them on its own disk, and they do not count for the lead. */
  #sentBytes = Infinity
  /** When the origin was last short of CPU, and when it was last starved of it, ms. */
  #shortAt = -Infinity
  #starvedAt = -Infinity
  /** The end of the first peer. From then on the leader is taken to go on at that peer's average rate. */
  #end: { readonly at: number; readonly bytes: number } | undefined

  constructor(runBytes: number, periodMs: number) {
    this.#runBytes = runBytes
    this.#periodMs = periodMs
  }

  get periodMs(): number {
    return this.#periodMs
  }

  /** Notes the progress of a peer, and returns whether it keeps falling behind. */
  isFallingBehind(id: string, bytes: number, isComplete: boolean, now: number): boolean {
    const last = this.#peers.get(id)
    if (isComplete) {
      if (last !== undefined && last.bytes > 0) this.#end ??= { at: now, bytes: this.#lead(bytes, now) }
      return false
    }
    const leaderBytes = this.#lead(bytes, now)
    let slowPeriods = 0
    const gain = bytes - (last?.bytes ?? bytes)
    const rate = last === undefined || now === last.at ? 0 : gain / (now - last.at)
    // The first runs of a peer come when the trees above it have filled.
    if (last !== undefined && last.bytes > 0) {
      const leaderGain = leaderBytes - last.leaderBytes
      if (now - last.at < this.#periodMs) return false
      if (leaderGain < PERIOD_RUNS * this.#runBytes) return this.#holdsUpLeader(bytes, gain, now - last.at)
      // One run more than before may be chance.
      const isSpeedingUp = gain - this.#runBytes > SPEEDING_UP * last.rate * (now - last.at)
      const isBad = 2 * gain < leaderGain
      const weight = isSpeedingUp && (!isBad || this.isUnsteady(now)) ? 0 : (last.hasBacklog ? BAD_PERIOD : 1) * (isBad ? BAD_PERIOD : 1)
      if (bytes < leaderBytes && gain < KEEPING_UP * leaderGain) slowPeriods = last.slowPeriods + weight
    }
    this.#peers.set(id, { at: now, bytes, leaderBytes, rate, slowPeriods, hasBacklog: false })
    const times = this.isUnsteady(now) ? MAX_TIMES : 1 + Math.floor((now - this.#firstAt) / (HELD_MS + this.#periodMs))
    return slowPeriods >= PERIODS * Math.min(MAX_TIMES, times)
  }

  /** Whether a peer far behind is slow while the leader waits. At the top of a tree it stops the leader, and then no period ends. */
  #holdsUpLeader(bytes: number, gain: number, waitedMs: number): boolean {
    const periodBytes = PERIOD_RUNS * this.#runBytes
    const isFarBehind = 2 * bytes + periodBytes < this.#leaderBytes && this.#leaderBytes + periodBytes < this.#originBytes
    return isFarBehind && waitedMs > HELD_MS + this.#periodMs && this.#leaderRate * waitedMs > 2 * Math.max(periodBytes, gain)
  }

  /** Whether a peer gains much less than it used to. That also shows a slow link at the top of a tree, which holds up the leader too. */
  hasSlowedDown(id: string): boolean {
    const last = this.#peers.get(id)
    return (
      last !== undefined && last.rate > 0 && last.rate * (last.at - this.#firstAt) < SLOWED_DOWN * Math.min(last.bytes, this.#sentBytes)
    )
  }

  /** Notes a peer's bytes, and returns the leader's. */
  #lead(bytes: number, now: number): number {
    this.#startedAt ??= now
    // On long paths the first run takes several round trips, and so does each step of the growing windows.
    if (this.#leaderBytes === 0 && Math.min(bytes, this.#sentBytes) > 0)
      this.#periodMs = Math.max(this.#periodMs, Math.min(MAX_PERIOD_MS, now - this.#startedAt))
    if (this.#leaderBytes === 0) this.#firstAt = now
    this.#leaderRate = Math.max(this.#leaderRate, this.#leaderBytes / Math.max(HELD_MS, now - this.#firstAt))
    const end = this.#end
    const goneOnBytes = end === undefined ? 0 : (end.bytes * (now - this.#firstAt)) / Math.max(this.#periodMs, end.at - this.#firstAt)
    return (this.#leaderBytes = Math.max(this.#leaderBytes, Math.min(bytes, this.#sentBytes), goneOnBytes))
  }

  /**
   * Whether peers may seem overloaded or late although their links are equal. On long paths the windows take many seconds to grow. In a
   * fast transfer on busy cores the peers fall behind in turns, and a mesh would take even more CPU.
   */
  isUnsteady(now: number): boolean {
    const isFast = this.#leaderBytes > FAST_RATE * (now - this.#firstAt)
    return this.#periodMs > LONG_PERIOD_MS || (isFast && now - this.#shortAt < SHORTAGE_MS)
  }

  /** Whether the origin's machine is so overloaded that no measurement says anything about the links. */
  isStarved(now: number): boolean {
    return now - this.#starvedAt < SHORTAGE_MS
  }

  note({ cpuWaitMs, haveBytes, sentBytes }: OriginLoad, now: number): void {
    this.#originBytes = haveBytes
    this.#sentBytes = sentBytes
    if (cpuWaitMs > SHORT_WAIT_MS) this.#shortAt = now
    if (cpuWaitMs > STARVED_WAIT_MS) this.#starvedAt = now
  }

  /** A parent says that runs pile up for the peer. */
  noteBacklog(id: string): void {
    const progress = this.#peers.get(id)
    if (progress !== undefined) progress.hasBacklog = true
  }

  forget(id: string): void {
    this.#peers.delete(id)
  }
}
