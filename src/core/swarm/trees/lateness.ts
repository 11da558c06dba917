/**
 * Detects runs that a parent should push but that are late, and the stripes whose parents are to blame.
 *
 * A run is late when other peers announced it longer ago than a run normally takes by plan (the smoothed lag plus four deviations, as in
 * RFC 6298 §2). In addition the parent must lack the run, or have stalled, or the stream must be over.
 *
 * A run that no neighbour announces can also be forgotten: the parent believes that it is here or comes from elsewhere, and its other
 * holders are gone. So a run that the parent could have sent for seconds counts as late in two more cases. Either the parent sent later
 * runs of the stripe seconds ago, or it has sent none for longer than usual.
 *
 * `tree-fetching.ts` acts on late runs, and handles the runs that have no parent.
 */
import { PERIOD_RUNS, TAIL_RUNS } from '../judging/measures.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'

const MAX_LATE_MS = 5000
/** A parent has stalled if it has a missing run but sends nothing of the stripe for this long, ms. */
const STALL_MS = 1500
/** A parent has forgotten its runs when its stripe is quiet for this many usual gaps, or for `maxQuietMs` if that is less. */
const QUIET_GAPS = 8
/** The plan brings this many runs of a stripe sooner than a request could. */
const COMING_RUNS = 8
/** The shortest time between two searches for late runs, ms. */
const LOOK_PAUSE_MS = 200

/** A snapshot of progress. */
interface Mark {
  readonly at: number
  /** By stripe: the highest run that had come by plan. */
  readonly fronts: readonly number[]
  /** Parents were free to send the chunks below this index. */
  readonly clearedTo: number
}

export class Lateness {
  readonly #state: PeerState
  /** The covered runs that were late at the last search, in random order, and their count per stripe. */
  #runs: number[] = []
  #counts: number[] = []
  readonly #startedAt: number
  #lookedAt = -Infinity
  /** The smoothed lag from the first announcement of a run to its arrival by plan, ms, and its mean deviation. */
  #lagMs = 100
  #lagDeviationMs = 75
  /** For each stripe: when a run last came by plan, and when its parent last changed or left. */
  #arrivedAt: number[] = []
  #changedAt: number[] = []
  /** The smoothed time between two runs of a stripe, ms. */
  #gapMs = 600
  /** The highest run that has come by plan, and the highest of each stripe. */
  #front = -1
  #fronts: number[] = []
  /** The latest snapshot and the one before it. */
  #mark: Mark
  #lastMark: Mark

  constructor(state: PeerState, now: number) {
    this.#state = state
    this.#startedAt = now
    this.#mark = { at: now, fronts: [], clearedTo: 0 }
    this.#lastMark = this.#mark
  }

  /** The late runs, as of the last search. */
  get runs(): readonly number[] {
    return this.#runs
  }

  /** When a stripe's parent last changed or left, ms; 0 for never. */
  changedAt(stripe: number): number {
    return this.#changedAt[stripe] ?? 0
  }

  /** Forgets all state about runs, for example because the run size is about to change. */
  reset(): void {
    this.#runs = []
    this.#front = -1
    this.#forgetFronts()
  }

  /** A new plan has arrived. `changed` says which stripes have a new parent. */
  planned(changed: readonly boolean[], now: number): void {
    if (this.#arrivedAt.length !== changed.length) {
      this.#arrivedAt = new Array<number>(changed.length).fill(now)
      this.#changedAt = new Array<number>(changed.length).fill(now)
      this.#forgetFronts()
    }
    changed.forEach((isChanged, stripe) => {
      if (!isChanged) return
      this.#arrivedAt[stripe] = now
      this.#changedAt[stripe] = now
    })
  }

  neighbourGone(neighbour: Neighbour, now: number): void {
    this.#state.parents.forEach((parent, stripe) => {
      if (parent === neighbour.id) this.#changedAt[stripe] = now
    })
  }

  /** A hold has ended. The parents were told to send nothing during it, so they start with a clean record. */
  released(now: number): void {
    this.#runs = []
    this.#counts = []
    this.#arrivedAt.fill(now)
    this.#changedAt.fill(now)
    this.#forgetFronts()
  }

  cameByPlan(run: number, now: number): void {
    const stripe = this.#state.stripeOf(run)
    this.#gapMs += (now - (this.#arrivedAt[stripe] ?? now) - this.#gapMs) / 8
    this.#arrivedAt[stripe] = now
    this.#fronts[stripe] = Math.max(run, this.#fronts[stripe] ?? -1)
    if (run > this.#front) this.#front = run
    const seenAt = this.#state.availability.seenAt(run)
    if (seenAt === 0) return
    const lag = now - seenAt
    this.#lagDeviationMs += (Math.abs(lag - this.#lagMs) - this.#lagDeviationMs) / 8
    this.#lagMs += (lag - this.#lagMs) / 8
  }

  /** The usual upper bound for the lag from the first announcement of a run to its arrival by plan, ms. */
  get usualMs(): number {
    return this.#lagMs + 4 * this.#lagDeviationMs
  }

  /** Whether the plan will bring many other runs of the stripe before this one. */
  isFarAhead(run: number): boolean {
    const state = this.#state
    const firstMissing = Math.floor(state.wantedSpan().from / state.runChunks)
    return run > Math.max(firstMissing - 1, this.#fronts[state.stripeOf(run)] ?? -1) + (COMING_RUNS + state.strideRuns - 1) * state.stripes
  }

  /** Whether the stream is near its end, where nothing flows any more. */
  isTail(): boolean {
    const { content, runChunks } = this.#state
    return content.isComplete && ((this.#front + TAIL_RUNS) * runChunks >= content.knownChunks || this.#isLeftBehind())
  }

  /** Whether a neighbour that is not a parent has finished, and so has an uplink to spare. */
  #isLeftBehind(): boolean {
    const state = this.#state
    for (const one of state.neighbours.values()) if (!one.isOrigin && one.mask === 0 && state.isFull(one)) return true
    return false
  }

  /**
   * The time after which a run counts as late. A peer that is left behind waits less: only `minLateMs` if it lacks much, and otherwise at
   * most a quarter of the time that the transfer has taken.
   */
  #lateMs(now: number): number {
    const { content, have, isCrowded, limits, pace, runChunks } = this.#state
    if (isCrowded) return MAX_LATE_MS
    const lateMs = Math.min(MAX_LATE_MS * pace.slowness, Math.max(limits.minLateMs * pace.slowness, this.usualMs))
    if (!this.#isLeftBehind()) return lateMs
    const lacksMuch = content.knownChunks - have.count > PERIOD_RUNS * runChunks
    return Math.max(limits.minLateMs, lacksMuch ? 0 : Math.min(lateMs, (now - this.#startedAt) / 4))
  }

  /** Stripes without a parent, or with one that has let several runs come late. */
  lateStripes(): number[] {
    const late: number[] = []
    this.#state.parents.forEach((parent, stripe) => {
      if (parent === undefined || (this.#counts[stripe] ?? 0) >= 3) late.push(stripe)
    })
    return late
  }

  /** Searches for late runs, unless the last search was a moment ago. */
  look(isCovered: (run: number) => boolean, now: number): void {
    const state = this.#state
    if (now - this.#lookedAt < LOOK_PAUSE_MS) return
    this.#lookedAt = now
    const { slowness } = state.pace
    if (now - this.#mark.at >= state.limits.markMs * slowness) {
      this.#lastMark = this.#mark
      this.#mark = { at: now, fronts: [...this.#fronts], clearedTo: state.clearedTo }
    }
    this.#runs = []
    this.#counts = new Array<number>(state.stripes).fill(0)
    if (state.isDone || state.parents.length === 0) return
    const lateMs = this.#lateMs(now)
    const isTail = this.isTail()
    state.eachMissing(state.limits.pickWindowRuns, (run) => {
      const seenAt = state.availability.seenAt(run)
      if (seenAt === 0) {
        // No peer is known to have the run, so the trees are not to blame and the tracker need not hear of it.
        if (this.#isForgotten(run, now) && isCovered(run)) this.#runs.push(run)
        return
      }
      if (now - seenAt <= lateMs || !isCovered(run)) return
      const stripe = state.stripeOf(run)
      const parent = state.parentOf(stripe)
      const isPending = parent !== undefined && state.hasAnnounced(parent, run)
      const isStill = now - Math.max(seenAt, this.#arrivedAt[stripe] ?? 0) > STALL_MS * slowness
      // While the stream flows, a run that the parent has will come later, or at the end. A growing content may have no end, so there a
      // forgotten run counts as late.
      if (isPending && !isStill && !isTail && (state.content.isComplete || !this.#isForgotten(run, now))) return
      this.#runs.push(run)
      if (!isPending || isStill) this.#counts[stripe]!++
    })
    state.random.shuffle(this.#runs)
  }

  /** Whether the parent could have sent a run for seconds and apparently never will. This works without any announcement of the run. */
  #isForgotten(run: number, now: number): boolean {
    const state = this.#state
    const stripe = state.stripeOf(run)
    const { fronts, clearedTo } = this.#lastMark
    const slowness = state.pace.patience
    if (run * state.runChunks + state.runLength(run) > clearedTo || now - this.changedAt(stripe) <= state.limits.forgottenMs * slowness)
      return false
    if (run < (fronts[stripe] ?? -1)) return true
    const quietMs = Math.min(state.limits.maxQuietMs * slowness, Math.max(state.limits.forgottenMs * slowness, QUIET_GAPS * this.#gapMs))
    return now - (this.#arrivedAt[stripe] ?? 0) > quietMs
  }

  #forgetFronts(): void {
    this.#fronts = []
    this.#mark = { ...this.#mark, fronts: [] }
    this.#lastMark = { ...this.#lastMark, fronts: [] }
  }
}
