/**
 * Finds the parent that holds up a peer, by comparing the peer's stripes over a period. docs/specs/02-swarm.md §5.
 *
 * A failing machine starves one stripe of its whole subtree, and only its own children should name it. A parent further down passes on
 * all that it has of the stripe, and still gains the other stripe. So a parent is to blame if it keeps runs back, or
 * gains little itself. A slow line or a slow downlink here slows both stripes alike, and blames nobody.
 */
import { PERIOD_RUNS, PERIODS, STARVED_SHARE, THIN_SHARE } from '../judging/measures.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'

/** A period lasts at least this long, and until one stripe has brought `PERIOD_RUNS`. */
const PERIOD_MS = 700

/** A stripe in the current period. */
interface Tally {
  /** The chunks that its parent has sent. */
  chunks: number
  /** The number of periods in a row in which its parent has kept it thin. */
  thinPeriods: number
  /** At the start of the period: the number of chunks that the parent had announced, and the last run among them that was due here. */
  readonly announced: number
  readonly owedRun: number | undefined
}

export class FailingParents {
  readonly #state: PeerState
  /** Empty until the first chunks arrive under a plan. */
  #tallies: Tally[] = []
  #startedAt = 0
  /** The rate of the best stripe in the last period, chunks per ms; 0 in the first period. */
  #rate = 0
  #failing: string[] = []

  constructor(state: PeerState) {
    this.#state = state
  }

  /** The parents have changed, and begin with a clean record. */
  reset(): void {
    this.#tallies = []
    this.#failing = []
  }

  /** The parents that have failed in a period since the last call. */
  take(): string[] {
    return this.#failing.splice(0)
  }

  /** Chunks came from a neighbour. Returns whether a period has ended in which a parent failed. */
  arrived(from: Neighbour, firstChunk: number, count: number, now: number): boolean {
    const { parents, runChunks } = this.#state
    const stripe = this.#state.stripeOf(Math.floor(firstChunk / runChunks))
    if (parents[stripe] !== from.id) return false
    if (this.#tallies.length === 0) this.#begin(now)
    const chunks = (this.#tallies[stripe]!.chunks += count)
    const ms = now - this.#startedAt
    if (ms < PERIOD_MS) return false
    if (chunks >= PERIOD_RUNS * runChunks) {
      // The other stripes are compared with the best one, so the period ends with a run of the best stripe.
      if (this.#tallies.some((other) => other.chunks > chunks) && ms < 2 * PERIOD_MS) return false
      this.#failing = parents.flatMap((id, other) => (id !== undefined && id !== from.id && this.#fails(other, chunks) ? id : []))
      this.#tallies[stripe]!.thinPeriods = 0
      this.#rate = chunks / ms
    } else if (this.#rate * ms >= PERIOD_RUNS * runChunks && this.#isLast(stripe)) {
      // The other stripe is finished, so this one is compared with the last rate that it had.
      this.#failing = chunks < STARVED_SHARE * this.#rate * ms && this.#isKeptBack(stripe) ? [from.id] : []
    } else if (this.#rate === 0 && this.#isLast(stripe)) {
      // The other stripe of a small content has ended within the first period, which therefore goes on.
      const bestChunks = Math.max(...this.#tallies.map((tally) => tally.chunks))
      this.#failing = chunks < THIN_SHARE * bestChunks && from.announced.count < bestChunks ? [from.id] : []
      return this.#failing.length > 0
    } else return false
    this.#begin(now)
    return this.#failing.length > 0
  }

  #begin(now: number): void {
    const state = this.#state
    this.#startedAt = now
    this.#tallies = state.parents.map((_, stripe) => {
      const parent = state.parentOf(stripe)
      const owedRun = parent && this.#missingRuns(stripe).findLast((run) => state.hasAnnounced(parent, run))
      return { chunks: 0, thinPeriods: this.#tallies[stripe]?.thinPeriods ?? 0, announced: parent?.announced.count ?? 0, owedRun }
    })
  }

  /** Ends a stripe's period, and returns whether its parent has failed. */
  #fails(stripe: number, bestChunks: number): boolean {
    const tally = this.#tallies[stripe]!
    const isThin = tally.chunks < THIN_SHARE * bestChunks && this.#isParentsFault(stripe, bestChunks)
    tally.thinPeriods = isThin ? tally.thinPeriods + 1 : 0
    return isThin && (tally.chunks < STARVED_SHARE * bestChunks || tally.thinPeriods > PERIODS)
  }

  #isParentsFault(stripe: number, bestChunks: number): boolean {
    const state = this.#state
    const { chunks, announced } = this.#tallies[stripe]!
    if (this.#missingRuns(stripe).length === 0) return false
    const parent = state.parentOf(stripe)
    if (parent === undefined) return false
    if (this.#isKeptBack(stripe)) return true
    const { count } = parent.announced
    // A parent without any chunk may still wait for the manifest.
    if (count === 0 && this.#rate === 0) return false
    // The parent of a quiet peer is probably quiet too, and then its announcements are old.
    if (state.isQuiet) return false
    // A slow parent gains hardly more of the other stripe than of this one.
    return count < state.have.count && count - announced < 2 * chunks + STARVED_SHARE * bestChunks
  }

  #isKeptBack(stripe: number): boolean {
    const { owedRun } = this.#tallies[stripe]!
    return owedRun !== undefined && !this.#state.hasRun(owedRun)
  }

  #isLast(stripe: number): boolean {
    return this.#state.parents.every((_, other) => other === stripe || this.#missingRuns(other).length === 0)
  }

  #missingRuns(stripe: number): number[] {
    const state = this.#state
    const runs: number[] = []
    state.eachMissing(state.limits.pickWindowRuns, (run) => state.stripeOf(run) === stripe && runs.push(run))
    return runs
  }
}
