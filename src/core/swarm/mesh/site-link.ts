/**
 * Decides which requests go to other sites, so that a slow link between sites carries about one copy and keeps a short queue.
 *
 * A run that the site lacks is fetched by one gateway, which claims it by telling its neighbours. Rendezvous hashing gives the gateways
 * their turns, so that they do not all claim a new run at once. Further copies cross only with the room that is left.
 *
 * All requests to other sites share a window that follows their wait. Hundreds of peers would fill a slow link with one request each, so
 * the tracker tells all but the gateways to spare a link that is full. docs/specs/02-swarm.md §5.
 */
import { hashUnits } from '../../lib/text-hash.ts'
import type { PlanMessage } from '../frames.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'
import { SLOW_ANSWER_TRIPS } from '../path-size.ts'
import { GATEWAYS } from '../planning/sites.ts'
import type { Ranges } from '../ranges.ts'
import { MIN_STUCK_MS, OWN_WAIT_MS, STUCK_TIMES } from '../suppliers.ts'

/** The window aims at answers that wait this long between the sites, ms. */
const AIMED_WAIT_MS = 300
/** When the content's slowness exceeds this, the target waits and `MAX_PAUSE_MS` grow in proportion. */
const USUAL_SLOWNESS = 5
/** A neighbour whose answer has waited too long is left alone for this many times the excess. Many sites may share its site's link. */
const PAUSE_TIMES = 8
const MAX_PAUSE_MS = 3000
/**
 * The gateways take turns for each run, and each leaves a new run to the gateway before it for this long, ms. After that, a gateway still
 * prefers the runs for which its turn is early.
 */
const TURN_MS = 100
/** A claim holds until its request would be stuck, and at least this long. */
const MIN_CLAIM_MS = 2000
/** A peer that spares the link waits this many times as long. */
const SPARING_TIMES = 4

export class SiteLink {
  readonly #state: PeerState
  /** The ids of the other gateways of this site; undefined if this peer is no gateway. */
  #gateways: string[] | undefined
  #isSparing = false
  /** The missing runs that a neighbour has claimed, and when, ms. */
  readonly #claimedAt: Map<number, number> = new Map()
  #windowRuns = 1
  /** The smoothed time that neighbours at other sites take to answer, ms. */
  #answerMs = 0
  #hasWaitedLong = false
  /** When a neighbour at this site last answered, ms. */
  #servedAt = 0

  constructor(state: PeerState) {
    this.#state = state
  }

  planned({ peers, mesh }: PlanMessage, now: number): void {
    this.#servedAt ||= mesh === undefined ? 0 : now
    this.#gateways = mesh?.isGateway === true ? mesh.gateways.flatMap((index) => peers[index]?.id ?? []) : undefined
    this.#isSparing = mesh?.isSparing === true
  }

  /** Whether the window allows one more request to another site. */
  hasRoom(now: number): boolean {
    // If a site has only a few gateways, together they may have as many requests open as a full set of gateways would.
    const leastRuns = this.#gateways === undefined ? 0 : GATEWAYS / (1 + this.#gateways.length)
    return this.#openRuns(now) < Math.max(this.#windowRuns, leastRuns)
  }

  /** Whether a run that is under way already may be requested from another site too. */
  hasRoomToSpare(now: number): boolean {
    return !this.#isSparing && this.hasRoom(now)
  }

  /** Whether this peer is a gateway that waits in the link's queue. */
  isFull(): boolean {
    const isWaiting = ({ isRemote, outstanding }: Neighbour): boolean => isRemote && outstanding.size > 0
    return this.#gateways !== undefined && this.#hasWaitedLong && [...this.#state.neighbours.values()].some(isWaiting)
  }

  /** A neighbour has answered. `waitMs` is the part of that time in queues that are not this node's. */
  answered(neighbour: Neighbour, latencyMs: number, waitMs: number, now: number): void {
    if (!neighbour.isRemote) return void (this.#servedAt = now)
    const { pace, random } = this.#state
    const times = Math.max(1, pace.slowness / USUAL_SLOWNESS)
    const aimMs = times * AIMED_WAIT_MS
    const change = Math.max(-0.5, Math.min(2 * this.#openRuns(now) >= this.#windowRuns ? 1 : 0, (aimMs - waitMs) / waitMs))
    this.#windowRuns = Math.max(1, this.#windowRuns + change)
    this.#answerMs += (latencyMs - this.#answerMs) / (this.#answerMs === 0 ? 1 : 4)
    this.#hasWaitedLong = waitMs > times * OWN_WAIT_MS
    // On a long path, TCP's slow start or a lost packet delays an answer without any queue.
    const pauseMs = Math.min(times * MAX_PAUSE_MS, PAUSE_TIMES * (waitMs - aimMs - SLOW_ANSWER_TRIPS * neighbour.delayMs))
    neighbour.pausedUntil = pauseMs > 0 ? now + pauseMs * (0.5 + random.float()) : 0
  }

  /** The cost of fetching a run that the site lacks; Infinity if it is at the site, or left to another peer. */
  firstCopyCost(run: number, now: number): number {
    const { availability, options } = this.#state
    if (now - (this.#claimedAt.get(run) ?? -Infinity) < this.#overdueMs(MIN_CLAIM_MS) || this.#isAtSite(run, now)) return Infinity
    const ageMs = now - availability.seenAt(run)
    if (this.#gateways === undefined) {
      // The supplier of an outbound site announces all runs at once, so their age says nothing.
      const waitedMs = this.#isSparing || this.#state.isOutbound ? Math.min(ageMs, now - this.#servedAt) : ageMs
      return waitedMs < this.#overdueMs(MIN_STUCK_MS) ? Infinity : 0
    }
    const own = hashUnits(options.id, run)
    let turn = 0
    for (const id of this.#gateways) if (hashUnits(id, run) > own) turn++
    return ageMs < turn * TURN_MS ? Infinity : turn
  }

  /**
   * The cost of fetching a further copy of a run from another site. That is allowed only if this site's holders would be slower than
   * `from`.
   */
  furtherCopyCost(from: Neighbour, run: number, now: number): number {
    if (this.#isSparing || now - this.#state.availability.seenAt(run) <= MIN_STUCK_MS) return Infinity
    return this.#isAtSite(run, now) && !this.#isAtSite(run, now, from.answerMs(now)) ? 0 : Infinity
  }

  /**
   * Takes runs that were just requested from another site, and tells the neighbours at this site which of them are the site's first copy.
   */
  claim(runs: readonly number[], now: number): void {
    const { isOutbound, uplinkWaitMs } = this.#state
    // A strong supplier lets each gateway fetch first copies at its full rate. On a thin uplink, so many claims would only queue up.
    if (isOutbound && uplinkWaitMs > TURN_MS * this.#state.pace.stretch) return
    const ranges = this.#state.rangesOf(runs.filter((run) => !this.#isAtSite(run, now)))
    for (const { id, isRemote, isOrigin } of ranges.length > 0 ? this.#state.neighbours.values() : [])
      if (!isRemote && !isOrigin && (!isOutbound || this.#gateways?.includes(id) !== false))
        this.#state.send(id, { type: 'withheld', ranges })
  }

  /**
   * A neighbour has claimed these chunks, and fetches them for the site. Only its first claim of a run counts, so it cannot keep the run
   * from the site by repeating the claim.
   */
  claimed(neighbour: Neighbour, ranges: Ranges, now: number): void {
    const { content, runChunks } = this.#state
    if (neighbour.isRemote || neighbour.isOrigin) return
    for (let at = 0; at < ranges.length; at += 2) {
      const end = Math.min(ranges[at]! + ranges[at + 1]!, content.knownChunks)
      for (let run = Math.ceil(ranges[at]! / runChunks); run * runChunks < end; run++)
        if (!neighbour.leftOut.has(run * runChunks) && !this.#state.hasRun(run)) this.#claimedAt.set(run, now)
    }
    neighbour.leaveOut(ranges)
  }

  arrived(run: number): void {
    this.#claimedAt.delete(run)
  }

  forgetClaims(): void {
    this.#claimedAt.clear()
  }

  #overdueMs(leastMs: number): number {
    return Math.max(leastMs, STUCK_TIMES * this.#answerMs) * (this.#isSparing ? SPARING_TIMES : 1)
  }

  #isAtSite(run: number, now: number, withinMs = Infinity): boolean {
    for (const one of this.#state.neighbours.values())
      if (!one.isRemote && !one.isOrigin && one.snubbedUntil <= now && this.#state.hasAnnounced(one, run) && one.answerMs(now) <= withinMs)
        return true
    return false
  }

  /** The open requests to other sites, without those that are stuck. */
  #openRuns(now: number): number {
    const stuckMs = Math.max(MIN_STUCK_MS, STUCK_TIMES * this.#answerMs)
    let runs = 0
    for (const one of this.#state.neighbours.values())
      if (one.isRemote && one.outstanding.size > 0 && one.answerMs(now) < stuckMs) runs += one.outstanding.size
    return runs
  }
}
