/**
 * Compares each peer's progress in the trees with the leader's, for the judge.
 *
 * On equal links every peer is a fixed time behind the first one, however deep it stands. Behind a link that is too slow, that lag keeps
 * growing. A slow downlink, a thin uplink above the peer and a shared link all look like this. docs/specs/02-swarm.md §6.
 */
import type { ForestNode } from '../planning/stripe-forest.ts'
import type { OriginLoad } from '../planning/tracker-types.ts'
import { KEEPING_UP, PERIOD_RUNS, PERIODS, SETTLING_MS, SHORT_WAIT_MS, SHORTAGE_MS, THIN_SHARE } from './measures.ts'

/**
 * The longer the trees have lasted, the more slow periods a verdict needs: `PERIODS` more for each `SETTLING_MS`, up to this multiple of
 * `PERIODS`.
 */
const MAX_TIMES = 4
/**
 * A slow period's weight is multiplied by this if the peer gains less than half as much as the leader, and again if a parent has a backlog
 * for it.
 */
const BAD_PERIOD = 1.75
/** A period lasts at least as long as the first run took, up to this limit, ms. */
const MAX_PERIOD_MS = 3000
/** The windows of all levels of the trees have grown after this many round trips. */
const GROWTH_TRIPS = 100
/** A quiet topic may take hours for a few periods. No report is remembered for longer than this, ms. */
const MAX_RECENT_MS = 60_000
/** Below this rate a transfer takes little CPU, bytes per ms. */
const FAST_RATE = 6000
/** From this rate on, full windows hold peers this many bytes apart while the cores are busy. */
const QUICK_RATE = 12_000
const CHANCE_BYTES = 32 * 1024 * 1024
/** A machine whose timers run later than this is starved of CPU. */
const STARVED_WAIT_MS = 25

/** A moment, by the clock and by the leader's progress. */
export interface Mark {
  readonly at: number
  readonly leaderBytes: number
}

/** The start of a peer's current period. */
interface Progress extends Mark {
  bytes: number
  /** The peer's rate in the previous period, bytes per ms. */
  rate: number
  slowPeriods: number
  goodPeriods: number
  share: number
}

export class TreeLag {
  readonly #shortRunBytes: number
  /** The unit of progress. Long frames move a peer in larger steps, so there it is half a frame. */
  #runBytes: number
  #periodMs: number
  #startedAt: number | undefined
  readonly #peers: Map<string, Progress> = new Map()
  readonly #pardoned: Set<string> = new Set()
  /** The most bytes that any peer has, and when the first bytes arrived. */
  #leaderBytes = 0
  #firstAt = 0
  /** The leader's best average rate, bytes per ms, and the bytes that the origin has. */
  #leaderRate = 0
  #originBytes = 0
  /** The origin's sent bytes. A peer that has more has found them on its own disk, and they do not count for the lead. */
  sentBytes: number = Infinity
  /** The longest round trip from the origin to a peer, ms. */
  longestPathMs = 0
  /** When the origin was last short of CPU, and when it was last starved of it, ms. */
  #shortAt = -Infinity
  #starvedAt = -Infinity
  /** When the first peer finished, and its bytes. From then on the leader is assumed to continue at that peer's average rate. */
  #end: { readonly at: number; readonly bytes: number } | undefined

  constructor(runBytes: number, periodMs: number) {
    this.#runBytes = this.#shortRunBytes = runBytes
    this.#periodMs = periodMs
  }

  get periodMs(): number {
    return this.#periodMs
  }

  /** Notes the progress of a peer, and returns whether it keeps falling behind. */
  isFallingBehind({ id, haveBytes: bytes, isComplete }: ForestNode, hasBacklog: boolean, now: number): boolean {
    const last = this.#peers.get(id)
    if (isComplete) {
      if (last !== undefined && last.bytes > 0) this.#end ??= { at: now, bytes: this.#lead(bytes, now) }
      this.forget(id)
      return false
    }
    const leaderBytes = this.#lead(bytes, now)
    let slowPeriods = 0
    let goodPeriods = 0
    let share = bytes / Math.max(1, leaderBytes)
    const gain = bytes - (last?.bytes ?? bytes)
    const rate = last === undefined || now === last.at ? 0 : gain / (now - last.at)
    // A peer is not judged until it has some bytes, because its first runs come only when the trees above it have filled.
    if (last !== undefined && last.bytes > 0) {
      const leaderGain = leaderBytes - last.leaderBytes
      if (now - last.at < this.#periodMs) return false
      if (leaderGain < PERIOD_RUNS * this.#runBytes) return this.#holdsUpLeader(bytes, gain, now - last.at)
      // The period of a peer that is still speeding up counts neither way. One run more than before may be chance.
      const isSpeedingUp = KEEPING_UP * (gain - this.#runBytes) > last.rate * (now - last.at)
      const isBad = 2 * gain < leaderGain
      const weight = isSpeedingUp && (!isBad || this.isUnsteady(now)) ? 0 : (hasBacklog ? BAD_PERIOD : 1) * (isBad ? BAD_PERIOD : 1)
      if (bytes < leaderBytes && gain < KEEPING_UP * leaderGain) slowPeriods = last.slowPeriods + weight
      share = gain / leaderGain
      if (share >= THIN_SHARE) goodPeriods = last.goodPeriods + 1
    }
    this.#peers.set(id, { at: now, bytes, leaderBytes, rate, slowPeriods, goodPeriods, share })
    const times = this.isUnsteady(now) ? MAX_TIMES : 1 + Math.floor((now - this.#firstAt) / (SETTLING_MS + this.#periodMs))
    return slowPeriods >= PERIODS * Math.min(MAX_TIMES, times)
  }

  /**
   * Whether a peer that is far behind stays slow while the leader waits. This needs its own check: a slow peer at the top of a tree stops
   * the leader too, and then no period ever ends.
   */
  #holdsUpLeader(bytes: number, gain: number, waitedMs: number): boolean {
    const periodBytes = PERIOD_RUNS * this.#runBytes
    const isFarBehind = 2 * bytes + periodBytes < this.#leaderBytes && this.#leaderBytes + periodBytes < this.#originBytes
    return isFarBehind && waitedMs > SETTLING_MS + this.#periodMs && this.#leaderRate * waitedMs > 2 * Math.max(periodBytes, gain)
  }

  /** The ratio of a peer's gain to the leader's in its last period. Until a period has ended, it is the ratio since the start. */
  shareOf(id: string): number {
    return this.#peers.get(id)?.share ?? 1
  }

  /**
   * Whether a peer gets less than `share` of the leader's bytes, both lately and since the start, while the origin has more to send.
   * A peer that has been pardoned does not count, because it may still lag through another's fault.
   */
  staysBelow(share: number, { id, haveBytes }: ForestNode, now: number): boolean {
    const isUnderWay = now - this.#firstAt > SETTLING_MS && this.#leaderBytes >= PERIOD_RUNS * this.#runBytes
    if (!isUnderWay || this.#leaderBytes >= this.#originBytes || this.#pardoned.has(id)) return false
    return haveBytes < share * this.#leaderBytes && this.shareOf(id) < share
  }

  /** Whether a peer's last period counts against it. */
  isLagging(id: string): boolean {
    return (this.#peers.get(id)?.slowPeriods ?? 0) > 0
  }

  /** Whether a peer was just pardoned, or gains more than the leader by over one run in each stripe. */
  isCatchingUp(id: string): boolean {
    return (this.#peers.get(id)?.slowPeriods ?? 0) < 0 || this.shareOf(id) > 1 + 2 / PERIOD_RUNS
  }

  /**
   * Whether a peer has kept up for `periods` periods in a row. `THIN_SHARE` is enough, because a leaf without a slot cannot get the full
   * rate.
   */
  hasKeptUp(id: string, periods: number): boolean {
    return (this.#peers.get(id)?.goodPeriods ?? 0) >= periods
  }

  /** Whether a peer has less than half of another's bytes, apart from the runs that a child always lags. */
  isFarBehind(peer: ForestNode, other: ForestNode): boolean {
    return 2 * peer.haveBytes + PERIOD_RUNS * this.#runBytes < other.haveBytes
  }

  /** Clears a peer's record. Its present period does not count either. */
  pardon(id: string): void {
    const progress = this.#peers.get(id)
    this.#pardoned.add(id)
    if (progress !== undefined) Object.assign(progress, { slowPeriods: -BAD_PERIOD, goodPeriods: 0 })
  }

  mark(now: number): Mark {
    return { at: now, leaderBytes: this.#leaderBytes }
  }

  /** Whether a moment lies within the last few periods. */
  isRecent({ at, leaderBytes }: Mark, now: number): boolean {
    if (now - at > MAX_RECENT_MS) return false
    return now - at < SETTLING_MS || this.#leaderBytes - leaderBytes < PERIODS * PERIOD_RUNS * this.#runBytes
  }

  /** Notes a peer's bytes, and returns the leader's. */
  #lead(bytes: number, now: number): number {
    this.#startedAt ??= now
    // On long paths the first run takes several round trips, and so does each step of the growing windows.
    if (this.#leaderBytes === 0 && Math.min(bytes, this.sentBytes) > 0)
      this.#periodMs = Math.max(this.#periodMs, Math.min(MAX_PERIOD_MS, now - this.#startedAt))
    if (this.#leaderBytes === 0) this.#firstAt = now
    this.#leaderRate = Math.max(this.#leaderRate, this.#leaderBytes / Math.max(SETTLING_MS, now - this.#firstAt))
    const end = this.#end
    const goneOnBytes = end === undefined ? 0 : (end.bytes * (now - this.#firstAt)) / Math.max(this.#periodMs, end.at - this.#firstAt)
    return (this.#leaderBytes = Math.max(this.#leaderBytes, Math.min(bytes, this.sentBytes), goneOnBytes))
  }

  /**
   * Whether peers may seem overloaded or late although their links are equal. On long paths the windows take many seconds to grow. In a
   * fast transfer on busy cores the peers fall behind in turns, and a mesh would take even more CPU.
   */
  isUnsteady(now: number): boolean {
    const isFast = this.#leaderBytes > FAST_RATE * (now - this.#firstAt)
    // A thin line or a busy start also delays the first run, so the period alone does not show a long path.
    const isGrowing = this.#periodMs > SETTLING_MS && now - this.#firstAt < GROWTH_TRIPS * this.longestPathMs
    return isGrowing || (isFast && this.#stillCounts(this.#shortAt, now))
  }

  /** Whether these peers are so little behind the leader that busy cores explain it. */
  lagByChance(peers: readonly ForestNode[], now: number): boolean {
    const isQuick = this.#leaderBytes > QUICK_RATE * (now - this.#firstAt)
    return isQuick && this.#stillCounts(this.#shortAt, now) && peers.every(({ haveBytes }) => this.#leaderBytes - haveBytes < CHANCE_BYTES)
  }

  /** Whether the origin's machine is so overloaded that no measurement says anything about the links. */
  isStarved(now: number): boolean {
    return this.#stillCounts(this.#starvedAt, now)
  }

  /**
   * Whether a shortage of CPU that was seen at this time still counts. An origin that is sending would see it again, so there it lapses
   * soon. Otherwise the busy start of a delivery would keep slow relays in the trees for many seconds.
   */
  #stillCounts(seenAt: number, now: number): boolean {
    return now - seenAt < (this.sentBytes < this.#originBytes ? SETTLING_MS : SHORTAGE_MS)
  }

  note({ cpuWaitMs, haveBytes, sentBytes, frameRuns = 1 }: OriginLoad, now: number): void {
    this.#runBytes = this.#shortRunBytes * Math.max(1, frameRuns / 2)
    this.#originBytes = haveBytes
    this.sentBytes = sentBytes
    if (cpuWaitMs > SHORT_WAIT_MS) this.#shortAt = now
    if (cpuWaitMs > STARVED_WAIT_MS) this.#starvedAt = now
  }

  forget(id: string): void {
    this.#peers.delete(id)
    this.#pardoned.delete(id)
  }
}
