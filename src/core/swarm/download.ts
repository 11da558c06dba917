/**
 * Requests runs from a peer's neighbours: those that a reader needs, those that no parent pushes, and those that a parent pushes too late.
 *
 * The plan's strategy (`strategy.ts`) says which runs those are, and which neighbours may be asked. `suppliers.ts` keeps the windows, and
 * `run-choice.ts` chooses a run for each free place. The very last runs are requested twice.
 */
import { appendTo } from '../lib/multimaps.ts'
import type { PlanMessage } from './frames.ts'
import { appendRange, type Ranges } from './ranges.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import { Requests, type RequestsHost } from './requests.ts'
import { chooseRun } from './run-choice.ts'
import type { Fetching } from './strategy.ts'
import type { Suppliers } from './suppliers.ts'
import type { WithheldRuns } from './withheld-runs.ts'

/** The services that downloads need from the peer machine. */
export interface DownloadHost extends RequestsHost {
  /** Connects to the origin, because a run is missing that no neighbour has. */
  reachOrigin(now: number): void
}

/** A request may be repeated at another neighbour after this long if something waits for it, ms. */
const SLOW_MS = 150
/** Below this share of its peak rate, a peer expects idle neighbours to answer within `SLOW_MS`. */
const STARVED_SHARE = 0.3
/** The least time between two picks, ms. */
const PICK_PAUSE_MS = 5

export class Downloads {
  /** Runs that came by request. */
  pulledRuns = 0
  readonly #state: PeerState
  readonly #host: DownloadHost
  readonly #requests: Requests
  readonly #withheld: WithheldRuns
  readonly #suppliers: Suppliers
  /** Chunks that a reader on this node needs next. */
  #wanted: Ranges = []
  /** For each neighbour, the requested runs that were cancelled because a hold began. */
  readonly #takenBack: Map<string, number[]> = new Map()
  #pickedAt = -Infinity

  constructor(state: PeerState, host: DownloadHost, suppliers: Suppliers, withheld: WithheldRuns) {
    this.#state = state
    this.#host = host
    this.#withheld = withheld
    this.#suppliers = suppliers
    this.#requests = new Requests(state, host, withheld)
  }

  get #fetching(): Fetching {
    return this.#state.strategy.fetching
  }

  /** Runs asked for so far. */
  get requestedRuns(): number {
    return this.#requests.count
  }

  // ---- events ----

  /** Cancels all requests and forgets the late runs, for example because the run size is about to change. */
  reset(): void {
    this.#requests.reset()
    this.#fetching.reset()
    this.#takenBack.clear()
  }

  /** Some chunks are no longer wanted. All requests are cancelled, since those for the skipped chunks would count as unanswered. */
  skipped(now: number): void {
    this.reset()
    this.#withheld.renew(now)
  }

  /** A new plan has arrived. `last` are the parents of the previous one. */
  planned(plan: PlanMessage, last: readonly (string | undefined)[], now: number): void {
    const changed = this.#state.parents.map((parent, stripe) => parent !== last[stripe])
    this.#fetching.planned(plan, changed, now)
    this.#withheld.renew(now)
  }

  withheld(from: Neighbour, ranges: Ranges, now: number): void {
    if (this.#fetching.withheld(from, ranges, now)) this.pickSoon(now)
  }

  /** A neighbour said that it lacks a run that was requested from it. */
  refused(neighbour: Neighbour, run: number, now: number): void {
    this.#requests.refused(neighbour, run, now)
  }

  /** Leaves the runs that were requested from a silent neighbour to others. */
  withdrawFrom(neighbour: Neighbour): void {
    this.#requests.withdraw(neighbour, [...neighbour.outstanding.keys()])
  }

  neighbourGone(neighbour: Neighbour, now: number): void {
    this.#requests.neighbourGone(neighbour)
    this.#fetching.neighbourGone?.(neighbour, now)
  }

  /** Chunks came from a neighbour, new or not. */
  arrived(neighbour: Neighbour, firstChunk: number, count: number, now: number): void {
    const state = this.#state
    const firstRun = Math.floor(firstChunk / state.runChunks)
    const endRun = Math.ceil((firstChunk + count) / state.runChunks)
    this.#suppliers.rate.add(state.content.rangeBytes(firstChunk, count), now)
    this.#suppliers.arrivedAt = now
    neighbour.received(now)
    const whole: number[] = []
    for (let run = firstRun; run < endRun; run++) if (state.hasRun(run)) whole.push(run)
    if (whole.length > 0) state.pace.arrived(now, whole.length)
    for (const run of whole) this.#runArrived(neighbour, run, now)
  }

  #runArrived(neighbour: Neighbour, run: number, now: number): void {
    const state = this.#state
    if (this.#withheld.size > 0) this.#withheld.delete(run)
    const askedAt = neighbour.outstanding.get(run)
    const answer = askedAt === undefined ? undefined : this.#suppliers.answered(neighbour, now - askedAt, state.runBytes(run), now)
    if (answer !== undefined) this.pulledRuns++
    this.#fetching.arrived(neighbour, run, answer, now)
    // If the run was also requested from another neighbour, that neighbour's latency is at least as long as its request has waited.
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
    this.#fetching.released?.(now)
    for (const neighbour of this.#state.neighbours.values()) neighbour.owesSince = Infinity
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
    if (this.#state.neighbours.size > 0 && this.#fetching.hasUncovered()) this.pickSoon(now)
  }

  /** A neighbour announced something. */
  announced(now: number): void {
    if (this.#fetching.hasUncovered() || this.#requests.size > 0) this.#goOn(now)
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
    pace.limit(isPacedByLinks ? Infinity : this.#fetching.usualMs / limits.minLateMs)
    if (this.#state.heldFrom === 0) return
    this.#requests.checkTimeouts(now)
    this.#fetching.tick(now)
    this.pick(now, true)
    const { isDone, options } = this.#state
    if (!isDone && !options.isOrigin && this.#fetching.needsOrigin(this.#wantedRuns(now), now)) this.#host.reachOrigin(now)
  }

  // ---- picking ----

  /** Sends the requests that are due now. With `isTick` it also looks for those that are stuck. */
  pick(now: number, isTick = false): void {
    const state = this.#state
    this.#pickedAt = now
    if (state.isDone || state.heldFrom === 0 || state.options.isOrigin || state.neighbours.size === 0) return
    const fetching = this.#fetching
    const orders: Map<Neighbour, number[]> = new Map()
    const ask = (run: number, neighbour: Neighbour | undefined): void => {
      // A run that is requested again has its place in the window already.
      if (neighbour === undefined || (!this.#requests.has(run) && !this.#suppliers.hasRoom(now))) return
      this.#requests.add(neighbour, run, now)
      appendTo(orders, neighbour, run)
    }
    for (const run of this.#wantedRuns(now)) ask(run, fetching.bestHolder(run, now))
    if (isTick) for (const run of this.#requests.slow(fetching.stuckMs, now)) ask(run, this.#secondHolder(run, false, now))
    if (fetching.hasUncovered() && state.clearedTo > 0) this.#fillWindow(ask, now)
    for (const run of fetching.lateRuns?.(this.#requests) ?? []) ask(run, fetching.bestHolder(run, now))
    if (orders.size === 0) for (const run of this.#awaitedRuns(now)) ask(run, this.#secondHolder(run, true, now))
    for (const [neighbour, runs] of orders) this.#send(neighbour, runs, now)
  }

  /** Asks for uncovered runs while the window has room. */
  #fillWindow(ask: (run: number, neighbour: Neighbour) => void, now: number): void {
    const fetching = this.#fetching
    while (this.#suppliers.hasRoom(now)) {
      const neighbour = fetching.nextSupplier(now)
      if (neighbour === undefined) return
      const isOpen = (run: number): boolean =>
        !this.#requests.has(run) &&
        !neighbour.outstanding.has(run) &&
        !fetching.isCovered(run, now) &&
        (!neighbour.isOrigin || fetching.mayAskOrigin(run, now))
      const run = chooseRun(this.#state, neighbour, isOpen, (one) => fetching.costOf?.(neighbour, one, now) ?? 0)
      if (run === undefined) neighbour.drySearches++
      else ask(run, neighbour)
    }
  }

  /** Runs that a reader needs next, unless the trees are about to bring them. */
  #wantedRuns(now: number): number[] {
    const { runChunks, content, have } = this.#state
    const runs: number[] = []
    for (let i = 0; i < this.#wanted.length; i += 2) {
      const end = Math.min(this.#wanted[i]! + this.#wanted[i + 1]!, content.knownChunks)
      const nextRun = Math.floor(have.nextClear(this.#wanted[i]!) / runChunks)
      for (let run = nextRun; run * runChunks < end; run++) {
        if (!this.#state.hasRun(run) && !this.#requests.has(run) && !this.#fetching.isComing(run, nextRun, now)) runs.push(run)
      }
    }
    return runs
  }

  /**
   * The slow requests that hold something up. Near the end of the transfer that is all of them, and before that only the run that a reader
   * needs next.
   */
  #awaitedRuns(now: number): number[] {
    const { content, have, runChunks } = this.#state
    const isEnd = content.isComplete && Math.ceil((content.knownChunks - have.count) / runChunks) <= this.#requests.size + 4
    const next = this.#wanted.length === 0 ? -1 : Math.floor(have.nextClear(this.#wanted[0]!) / runChunks)
    return !isEnd && next < 0 ? [] : this.#requests.slow(this.#state.pace.stretch * SLOW_MS, now).filter((run) => isEnd || run === next)
  }

  /**
   * Chooses where to repeat a slow request: at a neighbour that usually answers in much less time than the request has waited. While little
   * arrives here, any idle neighbour is worth a try, because its last answers may have waited for a queue that is gone.
   */
  #secondHolder(run: number, isAwaited: boolean, now: number): Neighbour | undefined {
    const mostMs = (now - this.#requests.askedAt(run)) / (isAwaited ? 2 : 4)
    const isStarved = isAwaited && this.#suppliers.rate.at(now) < STARVED_SHARE * this.#suppliers.rate.peak
    const expectedMs = (one: Neighbour): number =>
      isStarved && one.outstanding.size === 0
        ? one.delayMs + this.#state.pace.stretch * SLOW_MS
        : Math.max(one.latencyMs, one.answerMs(now))
    const isQuick = (one: Neighbour): boolean => expectedMs(one) < mostMs && this.#fetching.mayRepeatAt(one, isAwaited, now)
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
      if (parent === undefined || this.#withheld.has(run) || !this.#fetching.mayComeTwice(neighbour)) continue
      appendTo(covered, parent, run)
    }
    if (ranges.length > 0) state.send(neighbour.id, { type: 'request', ranges })
    this.#fetching.requested?.(neighbour, runs, now)
    for (const [parent, list] of covered) this.#withheld.cancel(parent, list)
  }
}
