/**
 * Decides which neighbours a peer may ask for one more run, and in which order.
 *
 * Each neighbour has a window that follows its answers (`neighbour.ts`), so each supplies as much as it can. The total follows this peer's
 * receive rate, so that a slow peer does not wait behind its own queue. The origin and peers that are far ahead are spared, because the
 * quickest peers need their uplinks for newer runs. docs/specs/02-swarm.md §5.
 */
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'
import { RecentLeast } from '../../lib/recent-least.ts'

/** The limit for all outstanding bytes: as many as arrive in this time beyond the path's delay, but at least `MIN_OUTSTANDING_RUNS`. */
const OUTSTANDING_MS = 500
const MIN_OUTSTANDING_RUNS = 4
/** The repairs of trees come in bursts, and may always have this much on quick links. */
const REPAIR_BYTES = 1024 * 1024
/** Repairs wait behind the runs that the trees push, so this wait counts as shared, ms. */
const REPAIR_WAIT_MS = 250
/** In a mesh, this many neighbours may each be asked for one run beyond that limit. Otherwise the slow ones would use it up. */
const FREE_SUPPLIERS = 12
/** The least wait among this many answers is taken for a queue at this end. */
const WAIT_SAMPLES = 8
/** A peer is far ahead if it has this many times the chunks, and `AHEAD_RUNS` more. */
const AHEAD_TIMES = 1.15
const AHEAD_RUNS = 16
/** A spared neighbour is asked freely if it answers in less than this share of the others' time. */
const SPARED_SHARE = 0.7
/** Otherwise it gets one request at a time, with pauses of this many times its answer. */
const SPARED_PAUSE = 2

export class Suppliers {
  /** The smoothed time that neighbours take to answer, without the spared ones, ms. */
  answerMs = 100
  readonly #state: PeerState
  readonly #waits: RecentLeast = new RecentLeast(WAIT_SAMPLES, Infinity)
  /** The smoothed receive rate, bytes per ms, and the bytes received since `#ratedAt`. */
  #rate = 0
  #ratedAt: number
  #arrivedBytes = 0

  constructor(state: PeerState, now: number) {
    this.#state = state
    this.#ratedAt = now
  }

  /** Bytes have come from a neighbour, asked for or not. */
  arrived(bytes: number): void {
    this.#arrivedBytes += bytes
  }

  /** A requested run is here. */
  answered(neighbour: Neighbour, latencyMs: number, bytes: number, now: number): void {
    let othersMs = Infinity
    for (const other of this.#state.neighbours.values()) {
      if (other !== neighbour && other.outstanding.size > 0) othersMs = Math.min(othersMs, other.latencyMs)
    }
    // A neighbour that answers in half the time of all others is not late, however much its answers vary.
    const sharedMs = Math.max(this.#waits.add(Math.max(0, latencyMs - neighbour.delayMs), now), Math.min(othersMs / 2, OUTSTANDING_MS))
    neighbour.answered(latencyMs, bytes, now, this.#state.isMesh ? sharedMs : REPAIR_WAIT_MS)
    if (!this.#isSpared(neighbour)) this.answerMs += (latencyMs - this.answerMs) / 8
  }

  /** Runs may have become open that no neighbour has just announced. */
  searchAnew(): void {
    for (const neighbour of this.#state.neighbours.values()) neighbour.isDry = false
  }

  tick(now: number): void {
    this.searchAnew()
    if (now <= this.#ratedAt) return
    this.#rate += (this.#arrivedBytes / (now - this.#ratedAt) - this.#rate) / 4
    this.#ratedAt = now
    this.#arrivedBytes = 0
  }

  /** The neighbours that may have something to request, the quickest first. */
  inOrder(now: number): Neighbour[] {
    const costOf = (one: Neighbour): number => one.latencyMs / (this.#isSpared(one) ? SPARED_SHARE : 1)
    return [...this.#state.neighbours.values()].filter((one) => !one.isDry && one.hasRoom(now)).sort((a, b) => costOf(a) - costOf(b))
  }

  /** Whether the total allows one more request to this neighbour. */
  hasRoom(neighbour: Neighbour): boolean {
    const { isMesh, pace } = this.#state
    const runBytes = this.#state.runBytes(0)
    const free = isMesh ? FREE_SUPPLIERS : 0
    let bytes = 0
    let asked = 0
    let delayMs = Infinity
    for (const other of this.#state.neighbours.values()) {
      if (other.outstanding.size === 0) continue
      bytes += other.outstandingBytes - (asked++ < free ? runBytes : 0)
      delayMs = Math.min(delayMs, other.delayMs)
    }
    if (isMesh && neighbour.outstanding.size === 0 && (asked < free || neighbour.isOrigin)) return true
    const leastBytes = isMesh ? MIN_OUTSTANDING_RUNS * runBytes : REPAIR_BYTES / pace.slowness
    return bytes < Math.max(leastBytes, this.#rate * (OUTSTANDING_MS + (delayMs === Infinity ? 0 : delayMs)))
  }

  /**
   * Whether a neighbour may get one more request. If a spared one answers no sooner than the others, and half of those are sending, then it
   * is busy or this peer's downlink is full. Asking it would gain nothing.
   */
  mayAsk(neighbour: Neighbour, now: number): boolean {
    if (!neighbour.hasRoom(now) || !this.hasRoom(neighbour)) return false
    if (!this.#state.isMesh || !this.#isSpared(neighbour) || neighbour.latencyMs < SPARED_SHARE * this.answerMs) return true
    const others = [...this.#state.neighbours.values()].filter((one) => !this.#isSpared(one))
    if (2 * others.filter(({ outstanding }) => outstanding.size > 0).length < Math.min(FREE_SUPPLIERS, others.length || 1)) return true
    return neighbour.outstanding.size === 0 && now - neighbour.receivedAt > SPARED_PAUSE * neighbour.latencyMs
  }

  #isSpared({ announced, isOrigin }: Neighbour): boolean {
    const { content, have, runChunks } = this.#state
    return isOrigin || (announced.count > AHEAD_TIMES * have.count + AHEAD_RUNS * runChunks && announced.count < content.knownChunks)
  }
}
