/**
 * Decides which runs a peer requests from its neighbours: those that no subscription brings, and those that one brings too late.
 *
 * A run is covered while the parent of its stripe is connected and has not withheld it. Uncovered runs are requested at once, rarest first,
 * with ties broken at random. Each goes to the neighbour that should deliver it soonest.
 *
 * Covered runs are left to the parent unless they are late (`lateness.ts`). While the stream flows, only a few late runs are requested at a
 * time, because requested runs compete with pushed ones. Near the end nothing flows any more, so every late run is requested from any
 * neighbour that has it. The very last runs are requested twice.
 *
 * The total of outstanding requests follows this peer's receive rate, so that a slow peer does not wait behind its own queue.
 */
import { appendTo } from '../lib/multimaps.ts'
import { appendRange, type Ranges } from './ranges.ts'
import { Lateness } from './lateness.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import { Requests, type RequestsHost } from './requests.ts'
import { WithheldRuns } from './withheld-runs.ts'

/** The services that downloads need from the peer machine. */
export interface DownloadHost extends RequestsHost {
  /** Connects to the origin, because a run is missing that no neighbour has. */
  reachOrigin(now: number): void
}

const ORIGIN_HANDICAP_MS = 1e6
/** Late runs under way at a time while the stream flows. */
const MAX_LATE_RUNS = 8
/** How long the tracker has to name another parent before the runs of a lost one are asked for, ms. */
const PLAN_GRACE_MS = 300
/** Limit for outstanding bytes: as many as arrive in `OUTSTANDING_MS`, but at least the minimum. */
const MIN_OUTSTANDING_BYTES = 1024 * 1024
const OUTSTANDING_MS = 500
/** The least time between two picks, ms. */
const PICK_PAUSE_MS = 5

export class Downloads {
  /** Runs that came by request. */
  pulledRuns = 0
  readonly #state: PeerState
  readonly #host: DownloadHost
  readonly #requests: Requests
  readonly #lateness: Lateness
  readonly #withheld: WithheldRuns
  /** Chunks that a reader on this node needs next. */
  #wanted: Ranges = []
  /** For each neighbour, the requested runs that were cancelled because a hold began. */
  readonly #takenBack: Map<string, number[]> = new Map()
  #pickedAt = -Infinity
  /** The smoothed receive rate, bytes per ms, and the bytes received since `#ratedAt`. */
  #rate = 0
  #ratedAt: number
  #arrivedBytes = 0

  constructor(state: PeerState, host: DownloadHost, now: number) {
    this.#state = state
    this.#host = host
    this.#withheld = new WithheldRuns(state)
    this.#requests = new Requests(state, host, this.#withheld)
    this.#lateness = new Lateness(state, now)
    this.#ratedAt = now
  }

  /** Runs asked for so far. */
  get requestedRuns(): number {
    return this.#requests.count
  }

  // ---- events ----

  /** Cancels all requests and forgets the late runs, for example because the run size is about to change. */
  reset(): void {
    this.#requests.reset()
    this.#lateness.reset()
    this.#takenBack.clear()
  }

  /** Fewer chunks are wanted. Requests for the skipped ones would count as unanswered. */
  skipped(now: number): void {
    this.reset()
    this.#withheld.renew(now)
  }

  /** A new plan has arrived. `last` are the parents of the previous one. */
  planned(last: readonly (string | undefined)[], now: number): void {
    const changed = this.#state.parents.map((parent, stripe) => parent !== last[stripe])
    this.#lateness.planned(changed, now)
    this.#withheld.renew(now)
  }

  withheld(from: Neighbour, ranges: Ranges, now: number): void {
    this.#withheld.add(from, ranges, now)
  }

  /** A neighbour said that it lacks a run that was requested from it. */
  refused(neighbour: Neighbour, run: number, now: number): void {
    this.#requests.refused(neighbour, run, now)
  }

  neighbourGone(neighbour: Neighbour, now: number): void {
    this.#requests.neighbourGone(neighbour)
    this.#lateness.neighbourGone(neighbour, now)
  }

  /** Chunks came from a neighbour, new or not. */
  arrived(neighbour: Neighbour, firstChunk: number, bytes: number, now: number): void {
    const state = this.#state
    const run = Math.floor(firstChunk / state.runChunks)
    this.#arrivedBytes += bytes
    neighbour.received(now)
    if (!state.hasRun(run)) return
    if (this.#withheld.size > 0) this.#withheld.delete(run)
    state.pace.arrived(now)
    const askedAt = neighbour.outstanding.get(run)
    if (askedAt === undefined) this.#lateness.cameByPlan(run, now)
    else {
      neighbour.answered(now - askedAt, bytes, now)
      this.pulledRuns++
    }
    if (this.#requests.arrived(neighbour, run, now) && !state.isDone) this.pickSoon(now)
  }

  /** Chunks arrived by another route than from a neighbour. */
  brought(firstChunk: number, count: number, now: number): void {
    const state = this.#state
    if (this.#requests.size === 0 && this.#withheld.size === 0) return
    for (let run = Math.floor(firstChunk / state.runChunks); run * state.runChunks < firstChunk + count; run++) {
      if (!state.hasRun(run)) continue
      this.#withheld.delete(run)
      this.#requests.arrived(undefined, run, now)
    }
  }

  /** A reader on this node needs these chunks next. */
  want(ranges: Ranges, now: number): void {
    this.#wanted = ranges
    if (ranges.length > 0) this.pickSoon(now)
  }

  /** Another route is about to bring the missing chunks, so all requests are cancelled. */
  held(): void {
    for (const neighbour of this.#state.neighbours.values()) {
      if (neighbour.outstanding.size === 0) continue
      this.#takenBack.set(neighbour.id, [...(this.#takenBack.get(neighbour.id) ?? []), ...neighbour.outstanding.keys()])
    }
    this.#requests.reset()
  }

  /** The hold has ended. Parents are not to blame for the runs that they did not send during it. */
  released(now: number): void {
    this.#lateness.released(now)
    // A neighbour counts a cancelled run as served and would never send it, even as a parent.
    for (const [id, runs] of this.#takenBack) {
      const missing = runs.filter((run) => !this.#state.hasRun(run))
      const neighbour = this.#state.neighbours.get(id)
      if (missing.length > 0 && neighbour !== undefined) this.#state.undoCancel(neighbour, [...new Set(missing)])
    }
    this.#takenBack.clear()
    this.#withheld.renew(now)
    this.pickSoon(now)
  }

  /** The search on this node's own disk has advanced, so more runs may be requested. */
  cleared(now: number): void {
    this.#withheld.grew(now)
    if (this.#state.neighbours.size > 0 && this.#hasUncovered()) this.pickSoon(now)
  }

  /** A neighbour announced something. */
  announced(now: number): void {
    if (this.#hasUncovered() || this.#requests.size > 0) this.pickSoon(now)
  }

  pickSoon(now: number): void {
    this.#state.timers.setSooner('pick', Math.max(now, this.#pickedAt + PICK_PAUSE_MS))
  }

  tick(now: number): void {
    const passed = now - this.#ratedAt
    if (passed > 0) {
      this.#rate += (this.#arrivedBytes / passed - this.#rate) / 4
      this.#ratedAt = now
      this.#arrivedBytes = 0
    }
    const { pace, limits, content } = this.#state
    // In a growing content, rare runs may be due to the source. The links then count as slow only if runs take long to arrive.
    const isPacedByLinks = content.isComplete && this.#state.options.isLive !== true
    pace.limit(isPacedByLinks ? Infinity : this.#lateness.usualMs / limits.minLateMs)
    if (this.#state.heldFrom === 0) return
    this.#requests.checkTimeouts(now)
    this.#lateness.look((run) => this.#isCovered(run, now), now)
    this.pick(now)
  }

  /** Stripes without a parent, or with one that has let several runs come late. */
  lateStripes(): number[] {
    return this.#state.heldFrom < Infinity ? [] : this.#lateness.lateStripes()
  }

  // ---- picking ----

  /** Sends the requests that are due now. */
  pick(now: number): void {
    const state = this.#state
    this.#pickedAt = now
    if (state.isDone || state.heldFrom === 0 || state.options.isOrigin || state.neighbours.size === 0) return
    let room = Math.max(MIN_OUTSTANDING_BYTES / state.pace.slowness, this.#rate * OUTSTANDING_MS)
    for (const neighbour of state.neighbours.values()) room -= neighbour.outstandingBytes
    const orders: Map<Neighbour, number[]> = new Map()
    const ask = (run: number): void => {
      const neighbour = this.#bestHolder(run, now)
      if (neighbour === undefined) {
        if (state.availability.holders(run) === 0) this.#host.reachOrigin(now)
        return
      }
      room -= state.runBytes(run)
      this.#requests.add(neighbour, run, now)
      appendTo(orders, neighbour, run)
    }
    if (!this.#canAnyTake(now)) return
    for (const run of this.#wantedRuns()) {
      if (room <= 0) break
      ask(run)
    }
    if (room > 0 && this.#hasUncovered()) {
      for (const run of this.#uncovered(now)) {
        if (room <= 0) break
        ask(run)
      }
    }
    let lateRuns = this.#lateness.isTail() ? Infinity : MAX_LATE_RUNS - this.#requests.size
    for (const run of this.#lateness.runs) {
      if (room <= 0 || lateRuns <= 0) break
      if (this.#requests.has(run) || state.hasRun(run)) continue
      lateRuns--
      ask(run)
    }
    if (orders.size === 0) this.#pickDoubles(now)
    for (const [neighbour, runs] of orders) this.#send(neighbour, runs)
  }

  /** Runs that a reader needs next and that the plan would bring much later. */
  #wantedRuns(): number[] {
    const { runChunks, content } = this.#state
    const runs: number[] = []
    for (let i = 0; i < this.#wanted.length; i += 2) {
      const end = Math.min(this.#wanted[i]! + this.#wanted[i + 1]!, content.knownChunks)
      for (let run = Math.floor(this.#wanted[i]! / runChunks); run * runChunks < end; run++) {
        if (!this.#state.hasRun(run) && !this.#requests.has(run) && this.#lateness.isFarAhead(run)) runs.push(run)
      }
    }
    return runs
  }

  /** Whether any neighbour can take one more request. At a slow peer, usually none can. */
  #canAnyTake(now: number): boolean {
    for (const { snubbedUntil, outstandingBytes, windowBytes } of this.#state.neighbours.values()) {
      if (snubbedUntil <= now && outstandingBytes < windowBytes) return true
    }
    return false
  }

  #hasUncovered(): boolean {
    if (this.#withheld.size > 0 || this.#state.parents.length === 0) return true
    for (let stripe = 0; stripe < this.#state.stripes; stripe++) if (this.#state.parentOf(stripe) === undefined) return true
    return false
  }

  #isCovered(run: number, now: number): boolean {
    const state = this.#state
    if (state.parents.length === 0 || this.#withheld.has(run)) return false
    const stripe = state.stripeOf(run)
    if (state.parentOf(stripe) !== undefined) return true
    // The parent is being dialled or was just lost. There will be one in a moment.
    return state.isTrackerUp && state.parents[stripe] !== undefined && now - this.#lateness.changedAt(stripe) < PLAN_GRACE_MS
  }

  /** The runs that no parent brings, in the order in which to request them. */
  #uncovered(now: number): number[] {
    const { availability, limits, random } = this.#state
    const runs: { run: number; key: number }[] = []
    this.#state.eachMissing(limits.pickWindowRuns, (run) => {
      if (this.#requests.has(run) || this.#isCovered(run, now)) return
      const holders = availability.holders(run)
      if (holders > 0 || this.#mayAskOrigin(run, now)) runs.push({ run, key: holders + random.float() })
    })
    return runs.sort((a, b) => a.key - b.key).map(({ run }) => run)
  }

  /** The origin is asked for a run only after other peers have had time to announce it. */
  #mayAskOrigin(run: number, now: number): boolean {
    const { availability, limits, parents } = this.#state
    if (parents.length === 0) return true
    const since = Math.max(availability.seenAt(run), this.#lateness.changedAt(this.#state.stripeOf(run)))
    return now - since > limits.originGraceMs * this.#state.pace.patience
  }

  /** The neighbour that would bring the run soonest, among those that announced it and have room. */
  #bestHolder(run: number, now: number): Neighbour | undefined {
    const state = this.#state
    const bytes = state.runBytes(run)
    const isOld = now - state.availability.seenAt(run) > state.limits.originHelpMs * state.pace.slowness
    let best: Neighbour | undefined
    let bestMs = Infinity
    let hasOthers = false
    for (const neighbour of state.neighbours.values()) {
      if (neighbour.snubbedUntil > now || !state.hasAnnounced(neighbour, run)) continue
      if (!neighbour.isOrigin) hasOthers = true
      if (neighbour.outstanding.has(run)) continue
      if (neighbour.outstanding.size > 0 && neighbour.outstandingBytes + bytes > neighbour.windowBytes) continue
      const expectedMs = neighbour.expectedMs(bytes) + (neighbour.isOrigin ? ORIGIN_HANDICAP_MS : 0)
      if (expectedMs < bestMs) {
        best = neighbour
        bestMs = expectedMs
      }
    }
    return best?.isOrigin && hasOthers && !isOld ? undefined : best
  }

  /** Endgame: requests that have waited long are repeated at a second neighbour. */
  #pickDoubles(now: number): void {
    const state = this.#state
    if (this.#requests.size === 0 || !state.content.isComplete) return
    const missing = Math.ceil((state.content.knownChunks - state.have.count) / state.runChunks)
    if (missing > this.#requests.size + 4) return
    const orders: Map<Neighbour, number[]> = new Map()
    for (const run of this.#requests.slow(now)) {
      const second = this.#bestHolder(run, now)
      if (second === undefined || second.isOrigin) continue
      this.#requests.add(second, run, now)
      appendTo(orders, second, run)
    }
    for (const [neighbour, runs] of orders) this.#send(neighbour, runs)
  }

  // ---- asking ----

  /** Tells a new parent not to send those runs of its stripes that are already requested. */
  cancelAsked(parent: Neighbour, mask: number): void {
    const state = this.#state
    const runs = [...this.#requests.runs()].filter((run) => (mask >>> state.stripeOf(run)) & 1)
    this.#withheld.cancel(parent, runs)
  }

  /** Requests runs from a neighbour, and cancels them at the parents that would push them. */
  #send(neighbour: Neighbour, runs: number[]): void {
    const state = this.#state
    const ranges: number[] = []
    const covered: Map<Neighbour, number[]> = new Map()
    for (const run of runs.sort((a, b) => a - b)) {
      const from = run * state.runChunks
      const end = from + state.runLength(run)
      for (let chunk = state.have.nextClear(from); chunk < end; chunk = state.have.nextClear(chunk)) {
        const to = Math.min(end, state.have.nextSet(chunk))
        appendRange(ranges, chunk, to - chunk)
        chunk = to
      }
      const parent = state.parentOf(state.stripeOf(run))
      if (parent === undefined || this.#withheld.has(run)) continue
      appendTo(covered, parent, run)
    }
    if (ranges.length > 0) state.send(neighbour.id, { type: 'request', ranges })
    for (const [parent, list] of covered) this.#withheld.cancel(parent, list)
  }
}
