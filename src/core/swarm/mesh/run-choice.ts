/**
 * Chooses the run to request from a neighbour: the rarest of a random sample of those that it has and this peer lacks.
 *
 * A run from another site has one gateway that fetches it, chosen by rendezvous hashing, so it crosses the site's link once. Other peers
 * take it from there only if that link turns out not to be the limit. docs/specs/02-swarm.md §5.
 */
import { hashUnits } from '../../lib/text-hash.ts'
import type { PlanMessage } from '../frames.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'

/** The sample ends with this many runs that may be requested, or after this many were looked at. */
const SAMPLE_RUNS = 8
const MAX_LOOKED_RUNS = 256
/** A remote neighbour counts as local if it answers about as quickly: within `NEAR_TIMES` their usual time, plus two quickest answers. */
const NEAR_TIMES = 1.25
/** A gateway has this many times the time of an answer to fetch its run, and at least `MIN_OVERDUE_MS`. */
const OVERDUE_TIMES = 4
const MIN_OVERDUE_MS = 1000
/** The traffic between zones costs money, so there a run is overdue only after this many times as long. */
const ZONED_TIMES = 4
/** A path is busy if its answers wait this long. It is tried again after `RETRY_TIMES` the time of an answer. */
const BUSY_MS = 100
const RETRY_TIMES = 10
/** A gateway loses its runs to the others if it has less than this share of their chunks, and `BEHIND_RUNS` fewer. */
const BEHIND_SHARE = 0.8
const BEHIND_RUNS = 16
/** The cost of an overdue run, above that of any other. */
const OVERDUE_COST = 1000

export class RunChoice {
  readonly #state: PeerState
  /** The ids of the other gateways of this site; undefined if this peer is no gateway. */
  #gateways: string[] | undefined
  /** The time that neighbours at this site take to answer, smoothed and at its quickest, ms. */
  #localMs = 0
  #quickestMs = 0
  #localAnswers = 0
  #isZoned = false

  constructor(state: PeerState) {
    this.#state = state
  }

  planned({ peers, mesh }: PlanMessage): void {
    this.#gateways = mesh?.isGateway === true ? mesh.gateways.flatMap((index) => peers[index]?.id ?? []) : undefined
    this.#isZoned = mesh?.isZoned === true
  }

  answered(neighbour: Neighbour, latencyMs: number): void {
    if (neighbour.isRemote) return
    this.#quickestMs = this.#localAnswers === 0 ? latencyMs : Math.min(this.#quickestMs, latencyMs)
    this.#localMs += (latencyMs - this.#localMs) / Math.min(8, ++this.#localAnswers)
  }

  /** The run to request from a neighbour, among those that `isOpen` allows; undefined if there is none. */
  choose(neighbour: Neighbour, isOpen: (run: number) => boolean, now: number): number | undefined {
    const { availability, have, limits, random, runChunks } = this.#state
    const { from, to } = this.#state.wantedSpan()
    const start = from + runChunks * random.below(Math.max(1, Math.min(limits.pickWindowRuns, Math.ceil((to - from) / runChunks))))
    const isFar = neighbour.isRemote && (this.#isZoned || neighbour.answerMs(now) > NEAR_TIMES * this.#localMs + 2 * this.#quickestMs)
    let best: number | undefined
    let bestCost = Infinity
    let sampled = 0
    let looked = 0
    for (let pass = 0; pass < 2; pass++) {
      const end = pass === 0 ? to : start
      for (let chunk = neighbour.announced.nextSetOutside(have, pass === 0 ? start : from); chunk < end;) {
        const run = Math.floor(chunk / runChunks)
        chunk = neighbour.announced.nextSetOutside(have, (run + 1) * runChunks)
        if (!isOpen(run) || !this.#state.hasAnnounced(neighbour, run)) continue
        const extra = isFar ? this.#farCost(neighbour, run, now) : 0
        const cost = extra + availability.holders(run) + random.float()
        if (cost < bestCost) {
          best = run
          bestCost = cost
        }
        if ((extra === 0 && ++sampled === SAMPLE_RUNS) || ++looked === MAX_LOOKED_RUNS) return best
      }
    }
    return best
  }

  /** 0 if the run should come from this neighbour at another site, and Infinity if it must not. */
  #farCost(neighbour: Neighbour, run: number, now: number): number {
    const { availability, neighbours } = this.#state
    const answerMs = neighbour.answerMs(now)
    const overdueMs = Math.max(MIN_OVERDUE_MS, OVERDUE_TIMES * answerMs) * (this.#isZoned ? ZONED_TIMES : 1)
    const isOwn = this.#isOwn(run)
    const isKnown = neighbour.outstanding.size > 0 || now - neighbour.receivedAt < RETRY_TIMES * neighbour.latencyMs
    if (!isOwn && ((isKnown && answerMs > neighbour.delayMs + BUSY_MS) || now - availability.seenAt(run) < overdueMs)) return Infinity
    for (const other of neighbours.values()) {
      if (!other.isRemote && !other.isOrigin && other.snubbedUntil <= now && this.#state.hasAnnounced(other, run)) return Infinity
    }
    return isOwn ? 0 : OVERDUE_COST
  }

  /** Whether this peer fetches the run for its site. */
  #isOwn(run: number): boolean {
    if (this.#gateways === undefined) return false
    const { have, neighbours, options, runChunks } = this.#state
    const own = hashUnits(options.id, run)
    const leastChunks = BEHIND_SHARE * have.count - BEHIND_RUNS * runChunks
    return !this.#gateways.some((id) => hashUnits(id, run) > own && (neighbours.get(id)?.announced.count ?? -Infinity) >= leastChunks)
  }
}
