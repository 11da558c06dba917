/**
 * Decides which neighbour a peer asks for its next run.
 *
 * The peer has a window for all its open requests, and gives each free place to the neighbour that would answer soonest. So each
 * neighbour supplies as much as its uplink can. A second window for each neighbour keeps the peer from queueing at a slow one while the
 * others have nothing. Both follow the time of the answers, as in FAST TCP. docs/specs/02-swarm.md §5.
 */
import { RecentLeast } from '../lib/recent-least.ts'
import { RecentRate } from '../lib/recent-rate.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import type { Answer } from './strategy.ts'

/**
 * The windows aim at answers that wait this long beyond `PATH_TIMES` the path's delay and this node's own uplink, ms. For the window of
 * all requests only the quickest of the last answers counts, because only a queue at this end delays them all.
 */
const NEIGHBOUR_WAIT_MS = 250
export const OWN_WAIT_MS = 200
const PATH_TIMES = 1.5
const ANSWER_SAMPLES = 4
/**
 * While the rate is below this share of its peak, the downlink has room, but slow neighbours take up the window. The window is then
 * extended by up to `EXTRA_RUNS` runs, or by `EXTRA_MS` at the peak rate if that is less.
 */
export const IDLE_SHARE = 0.7
const EXTRA_RUNS = 16
const EXTRA_MS = 600
/**
 * A neighbour is stuck if it takes this many times as long as the quickest, and at least `MIN_STUCK_MS`. Its requests do not count against
 * the window.
 */
export const STUCK_TIMES = 3
export const MIN_STUCK_MS = 1000
/** A neighbour is not asked if it takes twice as long as the quickest, plus `SLOWER_MS`. */
const SLOWER_MS = 100
/** The wait in this node's uplink counts up to `MAX_UPLINK_WAIT_MS`, and only for `UPLOADING_MS` after an upload. */
const MAX_UPLINK_WAIT_MS = 500
const UPLOADING_MS = 1000

/** Whether one answer took so much longer than another that the difference cannot be chance. */
export function isMuchSlower(ms: number, otherMs: number): boolean {
  return ms > 2 * otherMs + SLOWER_MS
}

export class Suppliers {
  /** The smoothed time that neighbours take to answer, ms. */
  answerMs = 100
  /** The bytes that arrive from neighbours, asked for or not. */
  readonly rate: RecentRate = new RecentRate(400, 20_000)
  /** When bytes last came from a neighbour, ms. */
  arrivedAt: number
  readonly #state: PeerState
  readonly #answers: RecentLeast = new RecentLeast(ANSWER_SAMPLES, Infinity)
  /** `leastMs` is the quickest of the recent answers, and `quickestMs` the quickest of all answers. */
  leastMs = 0
  quickestMs: number = Infinity
  #windowBytes = 0
  /** The shortest round trip to a neighbour, ms. */
  delayMs = 0

  constructor(state: PeerState, now: number) {
    this.arrivedAt = now
    this.#state = state
  }

  /** A requested run is here. */
  answered(neighbour: Neighbour, latencyMs: number, bytes: number, now: number): Answer {
    const { uplinkWaitMs, uploadedAt } = this.#state
    const { stretch } = this.rate
    neighbour.answered(latencyMs)
    this.answerMs += (latencyMs - this.answerMs) / 8
    const leastMs = (this.leastMs = this.#answers.add(latencyMs, now))
    this.quickestMs = Math.min(this.quickestMs, latencyMs)
    const pathMs =
      PATH_TIMES * neighbour.delayMs +
      (now - uploadedAt < stretch * UPLOADING_MS ? Math.min(stretch * MAX_UPLINK_WAIT_MS, uplinkWaitMs) : 0)
    // A window grows only while it is used, and at most doubles in a round trip.
    const adapted = (windowBytes: number, openBytes: number, aimMs: number, tookMs: number): number =>
      windowBytes +
      bytes * Math.max(-0.5, Math.min(2 * openBytes >= windowBytes ? 1 : 0, (aimMs - tookMs) / Math.max(1, tookMs - neighbour.delayMs)))
    const windowBytes = adapted(
      Math.max(bytes, neighbour.windowBytes),
      neighbour.outstandingBytes,
      pathMs + stretch * NEIGHBOUR_WAIT_MS,
      latencyMs,
    )
    neighbour.windowBytes = Math.max(windowBytes, isMuchSlower(latencyMs, leastMs) ? bytes : 2 * bytes)
    this.#windowBytes = adapted(this.#limitBytes(), this.#openBytes(now), pathMs + stretch * OWN_WAIT_MS, leastMs)
    return { latencyMs, waitMs: Math.max(1, latencyMs - pathMs - leastMs) }
  }

  tick(): void {
    const { neighbours } = this.#state
    this.rate.stretch = this.#state.pace.stretch
    if (neighbours.size > 0) this.delayMs = Infinity
    for (const neighbour of neighbours.values()) {
      this.delayMs = Math.min(this.delayMs, neighbour.delayMs)
      neighbour.drySearches = 0
    }
  }

  /** Whether the window allows one more request. */
  hasRoom(now: number): boolean {
    const { peak, stretch } = this.rate
    const extraBytes = this.rate.at(now) < IDLE_SHARE * peak ? Math.min(EXTRA_RUNS * this.#state.runBytes(0), stretch * EXTRA_MS * peak) : 0
    return this.#openBytes(now) < this.#limitBytes() + extraBytes
  }

  /** The neighbour that would bring a run soonest, among those that `isFit` allows; undefined if a quick one is worth waiting for. */
  best(isFit: (neighbour: Neighbour) => boolean, now: number): Neighbour | undefined {
    let best: Neighbour | undefined
    let bestMs = Infinity
    let quickestMs = Infinity
    for (const neighbour of this.#state.neighbours.values()) {
      if (neighbour.snubbedUntil > now || !isFit(neighbour)) continue
      if (neighbour.receivedAt > -Infinity) quickestMs = Math.min(quickestMs, neighbour.answerMs(now))
      const nextMs = neighbour.hasRoom(now) ? neighbour.nextMs(now) : Infinity
      if (nextMs >= bestMs) continue
      best = neighbour
      bestMs = nextMs
    }
    return best !== undefined && !isMuchSlower(best.answerMs(now) - best.delayMs, quickestMs) ? best : undefined
  }

  #limitBytes(): number {
    return Math.max(this.#windowBytes, this.#state.strategy.fetching.leastWindowBytes())
  }

  #openBytes(now: number): number {
    const stuckMs = Math.max(this.rate.stretch * MIN_STUCK_MS, STUCK_TIMES * this.leastMs)
    let bytes = 0
    for (const one of this.#state.neighbours.values())
      if (one.outstandingBytes > 0 && one.answerMs(now) < stuckMs) bytes += one.outstandingBytes
    return bytes
  }
}
