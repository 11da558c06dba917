/**
 * Chooses the run to request from a neighbour: the rarest of a random sample of those that it has and this peer lacks.
 *
 * A slow neighbour is not asked for a run that a much quicker one has. That leaves thin uplinks and shared links to the runs that nobody
 * else can supply. A run from another site has one gateway that fetches it, chosen by rendezvous hashing, so it crosses the site's link
 * once. Other peers take it only when it is overdue and the link has room. docs/specs/02-swarm.md §5.
 */
import { hashUnits } from '../../lib/text-hash.ts'
import type { PlanMessage } from '../frames.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'

/** The sample ends with this many runs that may be requested, or after this many were looked at. */
const SAMPLE_RUNS = 8
const MAX_LOOKED_RUNS = 256
/** A neighbour is much quicker than another if it answers in less than this share of the time. */
const MUCH_QUICKER = 1 / 3
/** The origin is asked for a run only if its other holders take this many times as long. */
const ORIGIN_HANDICAP = 1.15
/** A gateway has this many times the usual time of an answer to fetch its run, and at least `MIN_OVERDUE_MS`. */
const OVERDUE_TIMES = 4
const MIN_OVERDUE_MS = 1000
/** The traffic between zones costs money, so there a run is overdue only after this many times as long. */
const ZONED_TIMES = 4
/** A path is busy if its answers wait this long. That is believed for `RETRY_TIMES` the time of an answer. */
const BUSY_MS = 100
const RETRY_TIMES = 10
/** The cost of an overdue run, above that of any other. */
const OVERDUE_COST = 1000

export class RunChoice {
  readonly #state: PeerState
  /** The ids of the other gateways of this site; undefined if this peer is no gateway. */
  #gateways: string[] | undefined
  /** The smoothed time that neighbours at this site take to answer, ms. */
  #localMs = 0
  #isZoned = false

  constructor(state: PeerState) {
    this.#state = state
  }

  planned({ peers, mesh }: PlanMessage): void {
    const local = peers.filter(({ isOrigin }, index) => !isOrigin && mesh?.remote.includes(index) === false)
    this.#gateways = mesh?.isGateway === true ? local.map(({ id }) => id) : undefined
    this.#isZoned = mesh?.isZoned === true
  }

  answered(neighbour: Neighbour, latencyMs: number): void {
    if (!neighbour.isRemote) this.#localMs += (latencyMs - this.#localMs) / 8
  }

  /** The run to request from a neighbour, among those that `isOpen` allows; undefined if there is none. */
  choose(neighbour: Neighbour, isOpen: (run: number) => boolean, now: number): number | undefined {
    const { availability, have, limits, random, runChunks } = this.#state
    const { from, to } = this.#state.wantedSpan()
    const start = from + runChunks * random.below(Math.max(1, Math.min(limits.pickWindowRuns, Math.ceil((to - from) / runChunks))))
    let best: number | undefined
    let bestCost = Infinity
    let sampled = 0
    let looked = 0
    for (const [first, end] of [
      [start, to],
      [from, start],
    ] as const) {
      for (let chunk = neighbour.announced.nextSetOutside(have, first); chunk < end;) {
        const run = Math.floor(chunk / runChunks)
        const extra = isOpen(run) && this.#state.hasAnnounced(neighbour, run) ? this.#extraCost(neighbour, run, now) : Infinity
        const cost = extra + availability.holders(run) + random.float()
        if (cost < bestCost) [best, bestCost] = [run, cost]
        if ((extra === 0 && ++sampled === SAMPLE_RUNS) || ++looked === MAX_LOOKED_RUNS) return best
        chunk = neighbour.announced.nextSetOutside(have, (run + 1) * runChunks)
      }
    }
    return best
  }

  /** 0 if the run should come from this neighbour, and Infinity if it should not. */
  #extraCost(neighbour: Neighbour, run: number, now: number): number {
    const { availability, neighbours } = this.#state
    const answerMs = neighbour.answerMs(now)
    let isAtSite = false
    for (const other of neighbours.values()) {
      if (other === neighbour || other.isOrigin || other.snubbedUntil > now || !this.#state.hasAnnounced(other, run)) continue
      const isNearer = neighbour.isRemote && !other.isRemote
      isAtSite ||= isNearer
      if (
        other.receivedAt > -Infinity &&
        other.answerMs(now) < (neighbour.isOrigin ? ORIGIN_HANDICAP : isNearer ? 1 : MUCH_QUICKER) * answerMs
      )
        return Infinity
    }
    if (!neighbour.isRemote || (!isAtSite && this.#isOwn(run))) return 0
    // A busy link to the site must not carry a run twice, unless the uplinks inside the site are busier still.
    const isLinkBusy = answerMs > neighbour.delayMs + BUSY_MS && now - neighbour.receivedAt < RETRY_TIMES * answerMs
    if (isLinkBusy && (this.#isZoned || (!isAtSite && answerMs > this.#localMs))) return Infinity
    const overdueMs = Math.max(MIN_OVERDUE_MS, OVERDUE_TIMES * answerMs) * (this.#isZoned ? ZONED_TIMES : 1)
    return now - availability.seenAt(run) > overdueMs ? OVERDUE_COST : Infinity
  }

  /** Whether this peer fetches the run for its site. */
  #isOwn(run: number): boolean {
    if (this.#gateways === undefined) return false
    const own = hashUnits(this.#state.options.id, run)
    return !this.#gateways.some((id) => hashUnits(id, run) > own && this.#state.neighbours.has(id))
  }
}
