/** Chooses the run to request from a neighbour: the rarest of a random sample of those that it has and this peer lacks. */
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'

/** The sample ends once it has `SAMPLE_RUNS` runs that may be requested, or after `MAX_LOOKED_RUNS` runs were looked at. */
const SAMPLE_RUNS = 8
const MAX_LOOKED_RUNS = 256

/** Chooses among the runs that `isOpen` allows; undefined if there is none. `costOf` is added to a run's number of holders. */
export function chooseRun(
  state: PeerState,
  neighbour: Neighbour,
  isOpen: (run: number) => boolean,
  costOf: (run: number) => number,
): number | undefined {
  const { availability, have, limits, random, runChunks } = state
  const { from, to } = state.wantedSpan()
  const start = from + runChunks * random.below(Math.max(1, Math.min(limits.pickWindowRuns, Math.ceil((to - from) / runChunks))))
  let best: number | undefined
  let bestCost = Infinity
  let sampled = 0
  let looked = 0
  for (let pass = 0; pass < 2; pass++) {
    const end = pass === 0 ? to : start
    for (let chunk = neighbour.announced.nextSetOutside(have, pass === 0 ? start : from); chunk < end;) {
      const run = Math.floor(chunk / runChunks)
      chunk = neighbour.announced.nextSetOutside(have, (run + 1) * runChunks)
      if (!isOpen(run) || !state.hasAnnounced(neighbour, run)) continue
      const cost = costOf(run) + availability.holders(run) + random.float()
      if (cost < bestCost) {
        best = run
        bestCost = cost
      }
      if ((cost < Infinity && ++sampled === SAMPLE_RUNS) || ++looked === MAX_LOOKED_RUNS) return best
    }
  }
  return best
}
