/**
 * Decides which runs a peer requests from its neighbours: those that no subscription brings, and those that one brings too late.
 *
 * A run is covered while the parent of its stripe is connected and has not withheld it. In a mesh no run is covered. Uncovered runs are
 * requested at once. `suppliers.ts` and `site-link.ts` say which neighbours may be asked, and `run-choice.ts` chooses a run for each.
 *
 * Covered runs are left to the parent unless they are late (`lateness.ts`). While the stream flows, only a few late runs are requested at a
 * time, because requested runs compete with pushed ones. Near the end nothing flows any more, so every late run is requested from any
 * neighbour that has it. The very last runs are requested twice.
 */
import { appendTo } from '../lib/multimaps.ts'
import type { PlanMessage } from './frames.ts'
import { appendRange, type Ranges } from './ranges.ts'
import { Lateness } from './lateness.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import { Requests, type RequestsHost } from './requests.ts'
import { chooseRun } from './mesh/run-choice.ts'
import { SiteLink } from './mesh/site-link.ts'
import { isMuchSlower, MIN_STUCK_MS, Suppliers } from './mesh/suppliers.ts'
import { WithheldRuns } from './withheld-runs.ts'

/** The services that downloads need from the peer machine. */
export interface DownloadHost extends RequestsHost {
  /** Connects to the origin, because a run is missing that no neighbour has. */
  reachOrigin(now: number): void
}

/** Late runs under way at a time while the stream flows. */
const MAX_LATE_RUNS = 8
/** How long the tracker has to name another parent before the runs of a lost one are asked for, ms. */
const PLAN_GRACE_MS = 300
/** A request may be repeated at another neighbour after `SLOW_MS` if something waits for it, and else after `MIN_STUCK_MS`. */
const SLOW_MS = 150
/** Below this share of its peak rate, a peer expects idle neighbours to answer within `IDLE_ANSWER_MS`. */
const STARVED_SHARE = 0.3
const IDLE_ANSWER_MS = 150
/** In a mesh, a reader's run is requested from the origin if it lies this many runs beyond those that peers have. */
const AHEAD_RUNS = 128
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
  readonly #suppliers: Suppliers
  readonly #siteLink: SiteLink
  /** Chunks that a reader on this node needs next. */
  #wanted: Ranges = []
  /** For each neighbour, the requested runs that were cancelled because a hold began. */
  readonly #takenBack: Map<string, number[]> = new Map()
  #pickedAt = -Infinity
  #arrivedAt: number

  constructor(state: PeerState, host: DownloadHost, now: number) {
    this.#state = state
    this.#host = host
    this.#withheld = new WithheldRuns(state)
    this.#requests = new Requests(state, host, this.#withheld)
    this.#lateness = new Lateness(state, now)
    this.#siteLink = new SiteLink(state)
    this.#suppliers = new Suppliers(state)
    this.#arrivedAt = now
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
    this.#siteLink.forgetClaims()
    this.#takenBack.clear()
  }

  /** Fewer chunks are wanted. Requests for the skipped ones would count as unanswered. */
  skipped(now: number): void {
    this.reset()
    this.#withheld.renew(now)
  }

  /** A new plan has arrived. `last` are the parents of the previous one. */
  planned(plan: PlanMessage, last: readonly (string | undefined)[], now: number): void {
    this.#siteLink.planned(plan, now)
    const changed = this.#state.parents.map((parent, stripe) => parent !== last[stripe])
    this.#lateness.planned(changed, now)
    this.#withheld.renew(now)
  }

  withheld(from: Neighbour, ranges: Ranges, now: number): void {
    if (this.#state.isMesh) this.#siteLink.claimed(from, ranges, now)
    else this.#withheld.add(from, ranges, now)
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
    this.#suppliers.rate.add(bytes, now)
    this.#arrivedAt = now
    neighbour.received(now)
    if (!state.hasRun(run)) return
    if (this.#withheld.size > 0) this.#withheld.delete(run)
    this.#siteLink.arrived(run)
    state.pace.arrived(now)
    const askedAt = neighbour.outstanding.get(run)
    if (askedAt === undefined) this.#lateness.cameByPlan(run, now)
    else {
      const waitMs = this.#suppliers.answered(neighbour, now - askedAt, state.runBytes(run), now)
      this.#siteLink.answered(neighbour, now - askedAt, waitMs, now)
      this.pulledRuns++
    }
    // Another neighbour that was asked for the run would have taken longer still.
    for (const other of askedAt === undefined ? [] : state.neighbours.values()) {
      const waitedMs = now - (other.outstanding.get(run) ?? now)
      if (other !== neighbour && waitedMs > other.latencyMs) other.latencyMs = waitedMs
    }
    if (this.#requests.arrived(neighbour, run, now) && !state.isDone) this.#goOn(now)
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
    if (this.#hasUncovered() || this.#requests.size > 0) this.#goOn(now)
  }

  /** Picks soon, after a change that may concern any neighbour. */
  pickSoon(now: number): void {
    for (const neighbour of this.#state.neighbours.values()) neighbour.drySearches = 0
    this.#goOn(now)
  }

  #goOn(now: number): void {
    this.#state.timers.setSooner('pick', Math.max(now, this.#pickedAt + PICK_PAUSE_MS))
  }

  tick(now: number): void {
    this.#suppliers.tick()
    const { pace, limits, content } = this.#state
    // In a growing content, rare runs may be due to the source. The links then count as slow only if runs take long to arrive.
    const isPacedByLinks = content.isComplete && this.#state.options.isLive !== true
    pace.limit(isPacedByLinks ? Infinity : (this.#state.isMesh ? 2 * this.#suppliers.answerMs : this.#lateness.usualMs) / limits.minLateMs)
    if (this.#state.heldFrom === 0) return
    this.#requests.checkTimeouts(now)
    this.#lateness.look((run) => this.#isCovered(run, now), now)
    this.pick(now, true)
    if (this.#needsOrigin(now)) this.#host.reachOrigin(now)
  }

  /** Stripes without a parent, or with one that has let several runs come late. A mesh's stripe is late if the site's link is full. */
  lateStripes(): number[] {
    if (this.#state.isMesh) return this.#siteLink.isFull() ? [0] : []
    return this.#state.heldFrom < Infinity ? [] : this.#lateness.lateStripes()
  }

  // ---- picking ----

  /** Sends the requests that are due now. With `isTick` it also looks for those that are stuck. */
  pick(now: number, isTick = false): void {
    const state = this.#state
    this.#pickedAt = now
    if (state.isDone || state.heldFrom === 0 || state.options.isOrigin || state.neighbours.size === 0) return
    const orders: Map<Neighbour, number[]> = new Map()
    const ask = (run: number, neighbour: Neighbour | undefined): void => {
      // A run that is requested again has its place in the window already.
      if (neighbour === undefined || (!this.#requests.has(run) && !this.#suppliers.hasRoom(now))) return
      this.#requests.add(neighbour, run, now)
      appendTo(orders, neighbour, run)
    }
    for (const run of this.#wantedRuns()) ask(run, this.#bestHolder(run, now))
    if (state.isMesh && isTick) for (const run of this.#requests.slow(MIN_STUCK_MS, now)) ask(run, this.#secondHolder(run, false, now))
    if (this.#hasUncovered() && state.clearedTo > 0) this.#fillWindow(ask, now)
    const late = this.#lateness.runs.filter((run) => !this.#requests.has(run) && !state.hasRun(run))
    const lateRuns = this.#lateness.isTail() ? Infinity : Math.max(0, MAX_LATE_RUNS - this.#requests.size)
    for (const run of late.slice(0, lateRuns)) ask(run, this.#bestHolder(run, now))
    if (orders.size === 0) for (const run of this.#awaitedRuns(now)) ask(run, this.#secondHolder(run, true, now))
    for (const [neighbour, runs] of orders) this.#send(neighbour, runs, now)
  }

  /** Asks for uncovered runs while the window has room. */
  #fillWindow(ask: (run: number, neighbour: Neighbour) => void, now: number): void {
    const link = this.#siteLink
    for (let next = this.#nextSupplier(now); next !== undefined; next = this.#nextSupplier(now)) {
      const neighbour = next
      const isOpen = (run: number): boolean =>
        !this.#requests.has(run) &&
        !neighbour.outstanding.has(run) &&
        !this.#isCovered(run, now) &&
        (!neighbour.isOrigin || this.#mayAskOrigin(run, now))
      const costOf = (run: number): number =>
        !neighbour.isRemote ? 0 : neighbour.drySearches === 0 ? link.firstCopyCost(run, now) : link.furtherCopyCost(run, now)
      const run = chooseRun(this.#state, neighbour, isOpen, costOf)
      if (run === undefined) neighbour.drySearches++
      else ask(run, neighbour)
    }
  }

  /** The origin of a mesh is asked only if no other neighbour would bring a run about as soon. So is another site for a further copy. */
  #nextSupplier(now: number): Neighbour | undefined {
    const { isMesh } = this.#state
    if (!this.#suppliers.hasRoom(now)) return undefined
    const mayCross = isMesh && this.#siteLink.hasRoom(now)
    const isFit = ({ drySearches, isRemote, pausedUntil }: Neighbour): boolean =>
      isRemote ? mayCross && drySearches < 2 && pausedUntil <= now : drySearches === 0
    const isSpare = ({ drySearches, isOrigin }: Neighbour): boolean => isMesh && (isOrigin || drySearches > 0)
    const best = this.#suppliers.best((one) => !isSpare(one) && isFit(one), now)
    const spare = this.#suppliers.best((one) => isSpare(one) && isFit(one), now)
    if (spare === undefined) return best
    let otherMs = best?.answerMs(now) ?? Infinity
    // A complete neighbour is worth waiting for, although its window is full.
    for (const one of this.#state.neighbours.values())
      if (!one.isOrigin && !one.isRemote && one.snubbedUntil <= now && this.#state.isFull(one))
        otherMs = Math.min(otherMs, one.answerMs(now))
    return isMuchSlower(otherMs, spare.answerMs(now)) ? spare : best
  }

  /** Runs that a reader needs next, unless the trees are about to bring them. */
  #wantedRuns(): number[] {
    const { runChunks, content } = this.#state
    const runs: number[] = []
    for (let i = 0; i < this.#wanted.length; i += 2) {
      const end = Math.min(this.#wanted[i]! + this.#wanted[i + 1]!, content.knownChunks)
      for (let run = Math.floor(this.#wanted[i]! / runChunks); run * runChunks < end; run++) {
        if (!this.#state.hasRun(run) && !this.#requests.has(run) && (this.#state.isMesh || this.#lateness.isFarAhead(run))) runs.push(run)
      }
    }
    return runs
  }

  #hasUncovered(): boolean {
    if (this.#state.isMesh || this.#withheld.size > 0 || this.#state.parents.length === 0) return true
    for (let stripe = 0; stripe < this.#state.stripes; stripe++) if (this.#state.parentOf(stripe) === undefined) return true
    return false
  }

  #isCovered(run: number, now: number): boolean {
    const state = this.#state
    if (state.isMesh || state.parents.length === 0 || this.#withheld.has(run)) return false
    const stripe = state.stripeOf(run)
    if (state.parentOf(stripe) !== undefined) return true
    // The parent is being dialled or was just lost. There will be one in a moment.
    return state.isTrackerUp && state.parents[stripe] !== undefined && now - this.#lateness.changedAt(stripe) < PLAN_GRACE_MS
  }

  /** In a mesh the origin announces only the runs that it is willing to repeat. In trees it is the last resort. */
  #mayAskOrigin(run: number, now: number): boolean {
    const state = this.#state
    if (state.isMesh) return true
    const seenAt = state.availability.seenAt(run)
    if (state.availability.holders(run) > 0) {
      const mayBring = (one: Neighbour): boolean => !one.isOrigin && one.snubbedUntil <= now && state.hasAnnounced(one, run)
      return now - seenAt > state.limits.originHelpMs * state.pace.slowness || ![...state.neighbours.values()].some(mayBring)
    }
    const since = Math.max(seenAt, this.#lateness.changedAt(state.stripeOf(run)))
    return state.parents.length === 0 || this.#isCovered(run, now) || now - since > state.limits.originGraceMs * state.pace.patience
  }

  /** Whether to connect to the origin, because a run is due that no neighbour has. In a mesh that is usual while runs keep coming. */
  #needsOrigin(now: number): boolean {
    const { availability, isDone, isMesh, limits, neighbours, options, pace } = this.#state
    if (isDone || options.isOrigin) return false
    const wanted = this.#wantedRuns()
    if (wanted.some((run) => this.#isFarAhead(run))) return true
    if (isMesh && now - this.#arrivedAt < limits.originGraceMs * pace.patience) return false
    const due = [...this.#lateness.runs, ...wanted]
    if (this.#hasUncovered()) this.#state.eachMissing(limits.pickWindowRuns, (run) => this.#isCovered(run, now) || due.push(run))
    return (isMesh && neighbours.size === 0) || due.some((run) => availability.holders(run) === 0 && this.#mayAskOrigin(run, now))
  }

  /** Whether the origin of a mesh, which hands out its runs in order, is far from this one. */
  #isFarAhead(run: number): boolean {
    const { availability, isMesh } = this.#state
    return isMesh && availability.holders(run) === 0 && run > availability.seenRuns + AHEAD_RUNS
  }

  /** The neighbour that would bring the run soonest, among those that announced it and have room. In trees the origin comes last. */
  #bestHolder(run: number, now: number): Neighbour | undefined {
    const holds = (one: Neighbour): boolean =>
      !one.outstanding.has(run) && (this.#state.hasAnnounced(one, run) || (one.isOrigin && this.#isFarAhead(run)))
    const best = this.#suppliers.best((one) => (this.#state.isMesh || !one.isOrigin) && holds(one), now)
    return best ?? this.#suppliers.best((one) => holds(one) && this.#mayAskOrigin(run, now), now)
  }

  /** The slow requests that something waits for: all of them at the end, and else the one that a reader needs next. */
  #awaitedRuns(now: number): number[] {
    const { content, have, runChunks } = this.#state
    const isEnd = content.isComplete && Math.ceil((content.knownChunks - have.count) / runChunks) <= this.#requests.size + 4
    const next = this.#wanted.length === 0 ? -1 : Math.floor(have.nextClear(this.#wanted[0]!) / runChunks)
    return !isEnd && next < 0 ? [] : this.#requests.slow(SLOW_MS, now).filter((run) => isEnd || run === next)
  }

  /**
   * A neighbour that usually answers in much less time than the request has waited. While little arrives here, any idle one is worth a try,
   * because its last answers may have waited for a queue that is gone.
   */
  #secondHolder(run: number, isAwaited: boolean, now: number): Neighbour | undefined {
    const mostMs = (now - this.#requests.askedAt(run)) / (isAwaited ? 2 : 4)
    const isStarved = isAwaited && this.#suppliers.rate.at(now) < STARVED_SHARE * this.#suppliers.rate.peak
    const expectedMs = (one: Neighbour): number =>
      isStarved && one.outstanding.size === 0 ? one.delayMs + IDLE_ANSWER_MS : Math.max(one.latencyMs, one.answerMs(now))
    const mayCross = isAwaited || this.#siteLink.hasRoomToSpare(now)
    const isQuick = (one: Neighbour): boolean =>
      expectedMs(one) < mostMs && (this.#state.isMesh || !one.isOrigin) && (mayCross || !one.isRemote)
    return this.#suppliers.best((one) => isQuick(one) && !one.outstanding.has(run) && this.#state.hasAnnounced(one, run), now)
  }

  // ---- asking ----

  /** Tells a new parent not to send those runs of its stripes that are already requested. */
  cancelAsked(parent: Neighbour, mask: number): void {
    const state = this.#state
    const runs = [...this.#requests.runs()].filter((run) => (mask >>> state.stripeOf(run)) & 1)
    this.#withheld.cancel(parent, runs)
  }

  /** Requests runs from a neighbour, and cancels them at the parents that would push them. */
  #send(neighbour: Neighbour, runs: number[], now: number): void {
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
      // In a mesh, a peer mostly has a run because the origin has handed it out, and then the origin pushes it to nobody else.
      if (parent === undefined || this.#withheld.has(run) || (state.isMesh && !state.isFull(neighbour))) continue
      appendTo(covered, parent, run)
    }
    if (ranges.length > 0) state.send(neighbour.id, { type: 'request', ranges })
    if (neighbour.isRemote) this.#siteLink.claim(runs, now)
    for (const [parent, list] of covered) this.#withheld.cancel(parent, list)
  }
}
