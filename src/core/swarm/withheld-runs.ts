/**
 * The missing runs that their parent will not push: it has withheld them, or this peer has cancelled them there.
 *
 * A neighbour remembers such chunks as long as it is connected, and names them only once. That may be before this peer has their manifest
 * entries, or under another plan or run size. So the chunks are kept with each neighbour (`leftOut`), and the runs are derived from those
 * of the present parents. A run that is overlooked here is requested only when it is late, after seconds.
 */
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import type { Ranges } from './ranges.ts'

export class WithheldRuns {
  readonly #state: PeerState
  readonly #runs: Set<number> = new Set()
  /** Runs were derived for the chunks below this. */
  #derivedTo = 0

  constructor(state: PeerState) {
    this.#state = state
  }

  get size(): number {
    return this.#runs.size
  }

  has(run: number): boolean {
    return this.#runs.has(run)
  }

  /** A run is here. */
  delete(run: number): void {
    this.#runs.delete(run)
  }

  /** Tells the parent of these runs not to push them. Runs requested from that parent are left out, because a cancel ends a request too. */
  cancel(parent: Neighbour, runs: readonly number[]): void {
    const fromOthers = runs.filter((run) => !parent.outstanding.has(run))
    for (const run of fromOthers) this.#runs.add(run)
    if (fromOthers.length > 0) this.#state.cancel(parent, fromOthers)
  }

  /** A neighbour says that it will not push these chunks. */
  add(neighbour: Neighbour, ranges: Ranges, now: number): void {
    neighbour.leaveOut(ranges)
    if (ranges.length > 0) this.#derive(Math.min(this.#derivedTo, ranges[0]!), now)
  }

  /** The manifest has more entries. */
  grew(now: number): void {
    this.#derive(this.#derivedTo, now)
  }

  /** Derives all runs again, because the parents, the run size or the wanted chunks have changed. */
  renew(now: number): void {
    this.#runs.clear()
    this.#derive(0, now)
  }

  #derive(fromChunk: number, now: number): void {
    const state = this.#state
    const { have, runChunks } = state
    this.#derivedTo = have.length
    for (let stripe = 0; stripe < state.parents.length; stripe++) {
      const leftOut = state.parentOf(stripe)?.leftOut
      if (leftOut === undefined) continue
      const end = Math.min(leftOut.length, have.length)
      for (let chunk = leftOut.nextSet(Math.max(fromChunk, state.wantedFrom)); chunk < end; chunk = leftOut.nextSet(chunk + 1)) {
        const run = Math.floor(chunk / runChunks)
        if (state.stripeOf(run) !== stripe || have.has(chunk)) continue
        this.#runs.add(run)
        state.availability.markSeen(run, now)
      }
    }
  }
}
