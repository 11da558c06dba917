/** Reporting in trees: neighbours that make requests hear of new chunks early, and the tracker hears which peers hold up a tree. */
import { SETTLING_MS, THIN_SHARE } from '../judging/measures.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'
import type { Reporting } from '../strategy.ts'
import { FailingParents } from './failing-parents.ts'
import type { Lateness } from './lateness.ts'

/** A neighbour counts as asking for this long after its last request, ms. */
const ASKING_MS = 1000
/** A child is slow if, for this long, it has this many more fresh runs waiting than the child with the fewest. */
const SLOW_CHILD_RUNS = 6
export const SLOW_CHILD_MS = 150
/** The period over which a peer checks whether it keeps up with sending to its children, ms. */
const LOAD_PERIOD_MS = 500

export class TreeReporting implements Reporting {
  readonly #state: PeerState
  readonly #lateness: Lateness
  /** Undefined for a live content, whose stripes vary with its source. */
  readonly #failingParents: FailingParents | undefined
  #loadCheckedAt: number
  #isOverloaded = false
  /** Children reported as slow, and when. */
  readonly #reportedAt: Map<string, number> = new Map()

  constructor(state: PeerState, lateness: Lateness, now: number) {
    this.#state = state
    this.#lateness = lateness
    this.#failingParents = state.options.isLive !== true ? new FailingParents(state) : undefined
    this.#loadCheckedAt = now
  }

  /** The backlog of a slow child. With long frames, two of them may wait by chance. */
  get #slowRuns(): number {
    return SLOW_CHILD_RUNS + 2 * (this.#state.frameRuns - 1)
  }

  gained(_count: number, now: number): number {
    const { askedAt, limits, pace } = this.#state
    return now - askedAt < ASKING_MS ? now + limits.fastHaveIntervalMs * pace.slowness : Infinity
  }

  toTellEarly(untold: Neighbour[], _newestChunk: number, now: number): Neighbour[] {
    return untold.filter(({ askedAt }) => now - askedAt < ASKING_MS)
  }

  received(from: Neighbour, firstChunk: number, count: number, now: number): boolean {
    return this.#failingParents?.arrived(from, firstChunk, count, now) === true
  }

  queued(child: Neighbour, now: number): boolean {
    const { pace } = this.#state
    if (child.freshCount() < this.#slowRuns || now - child.freshSince < SLOW_CHILD_MS * pace.slowness) return false
    if (now - (this.#reportedAt.get(child.id) ?? -Infinity) < LOAD_PERIOD_MS * pace.slowness) return false
    this.#reportedAt.set(child.id, now)
    return true
  }

  parentsChanged(): void {
    this.#failingParents?.reset()
  }

  /**
   * A failing parent is reported as slow, and its stripe as late. Without the stripe, the tracker could take the name for that of a slow
   * child.
   */
  report(now: number): ReturnType<Reporting['report']> {
    const { isDone, isOutbound, heldFrom, neighbours, pace, parents } = this.#state
    const isFetching = !isDone && heldFrom === Infinity
    const silent = parents.flatMap((id = '') => ((neighbours.get(id)?.silentSince ?? Infinity) <= now ? id : []))
    // In an outbound site a slow dial is often due to a firewall. Elsewhere it is mostly due to a busy start.
    const isOverdue = (stripe: number): boolean => isOutbound && pace.hasArrivals && now - this.#lateness.changedAt(stripe) > SETTLING_MS
    const absent = parents.flatMap((id, stripe) => (id !== undefined && !neighbours.has(id) && isOverdue(stripe) ? id : []))
    const failing = [...(this.#failingParents?.take() ?? []).filter((id) => neighbours.has(id)), ...absent, ...silent]
    const late = isFetching ? this.#lateness.lateStripes() : []
    const lateStripes = [...parents.keys()].filter((stripe) => late.includes(stripe) || (isFetching && failing.includes(parents[stripe]!)))
    return { lateStripes, slowPeers: [...new Set([...(isFetching ? failing : silent), ...this.#slowPeers(now)])] }
  }

  /**
   * The peers to report as slow: children with a much longer backlog than the others, and this peer itself if it cannot keep up. An equal
   * backlog at all children means either a burst or an overload of this peer. Watching a whole period tells the two apart.
   */
  #slowPeers(now: number): string[] {
    let least = Infinity
    const children: Neighbour[] = []
    for (const neighbour of this.#state.neighbours.values()) {
      // The line of an outbound site says nothing about the trees.
      if (!neighbour.isChild || neighbour.isSupplied) continue
      // A child that has not cleared the waiting runs is not slow.
      if (neighbour.hasFresh() && neighbour.fresh[neighbour.freshHead]! >= neighbour.clearTo) continue
      children.push(neighbour)
      least = Math.min(least, neighbour.freshCount())
    }
    if (now - this.#loadCheckedAt > LOAD_PERIOD_MS * this.#state.pace.slowness) {
      const pilesUp = (child: Neighbour): boolean => child.freshCount() - child.freshWaitingBefore > (1 - THIN_SHARE) * child.freshPushed
      this.#isOverloaded = children.length > 1 && least >= this.#slowRuns && children.every(pilesUp)
      this.#loadCheckedAt = now
      for (const child of children) {
        child.freshWaitingBefore = child.freshCount()
        child.freshPushed = 0
      }
    }
    const base = children.length > 1 ? least : 0
    const slow = children.filter(
      (child) => child.freshCount() >= base + this.#slowRuns && now - child.freshSince >= SLOW_CHILD_MS * this.#state.pace.slowness,
    )
    const ids = slow.map((child) => child.id)
    return this.#isOverloaded && !this.#state.options.isOrigin ? [...ids, this.#state.options.id] : ids
  }
}
