/**
 * Finds quick peers that wait for slow ones at the top of the trees.
 *
 * If the origin's children are equally slow, all peers move at their pace, and nobody falls behind. So the origin looks for a peer whose
 * links have no queue, and sends it a burst of padding. If that passes faster than all that the origin sends, both ends have room.
 * docs/specs/02-swarm.md §6.
 */
import type { ForestNode, StripeForest } from '../planning/stripe-forest.ts'
import type { OriginLoad, Probe } from '../planning/tracker-types.ts'
import { PERIODS, THIN_SHARE } from './measures.ts'

/** The origin's rate is that of the last period of at least this length, or its average over all periods if that is more. */
const PERIOD_MS = 400
/** A peer gets a burst if it answers an empty probe within this many times the quickest of such answers, plus 1 ms. */
const QUICK_TIMES = 2
/** A burst has the bytes that the origin sends in `BURST_MS` and `BURST_TRIPS` round trips. */
const BURST_MS = 20
const BURST_TRIPS = 3
const MAX_BURST_BYTES = 1_000_000
/** A shaper lets a few packets pass at once, so a shorter burst would find room on every thin line. */
const MIN_BURST_BYTES = 24_000
/** A peer has room if its burst passes at this many times the origin's rate. */
const ROOM_TIMES = 1.3
/**
 * On equal links, bursts only delay the content. So their budget is this share of the content's bytes at the start, and grows by half as
 * much again while the content is sent.
 */
const BUDGET_SHARE = 0.005
/** A round ends with a burst, or after this many empty probes. A pause of one period keeps a busy moment from spoiling all bursts. */
const ROUND_PROBES = 8

interface Burst {
  readonly to: string
  /** The round trip of the peer's empty probe. */
  readonly tripMs: number
  /** How many bursts to this peer have just been a little too slow. */
  readonly nearMisses: number
}

export class TreeProbes {
  readonly #forest: StripeForest
  /** The starts of the first period and of the current one, counted from when runs began to wait for the links. */
  #marks: { readonly at: number; readonly bytes: number }[] = []
  /** The origin's rate in bytes per ms; 0 until runs have waited for the links for two periods. */
  #rate = 0
  #budgetBytes = 0
  #spentBytes = 0
  /** The peers that are still to be probed, before all have their turn again. */
  #waiting: ForestNode[] = []
  /** The probe under way. A burst must be answered within `inTimeMs`, which is 0 for an empty probe. */
  #open: { readonly to: string; readonly at: number; readonly inTimeMs: number; readonly burst: Burst | undefined } | undefined
  /** The next burst. */
  #due: Burst | undefined
  #quickestMs = Infinity
  #emptyProbes = 0
  #nextAt = -Infinity

  constructor(forest: StripeForest) {
    this.#forest = forest
  }

  /** Whether runs have waited for the links for two periods. */
  get isHeldUp(): boolean {
    return this.#rate > 0
  }

  note({ isHeldUp, haveBytes, sentBytes, uplinkBytes, limitBytesPerSec = Infinity }: OriginLoad, now: number): void {
    this.#budgetBytes = BUDGET_SHARE * (haveBytes + Math.min(haveBytes, sentBytes) / 2)
    const marks = isHeldUp ? this.#marks : []
    if (now - (marks.at(-1)?.at ?? -Infinity) < PERIOD_MS) return
    const rate = marks.length < 2 ? 0 : Math.max(...marks.map(({ at, bytes }) => (uplinkBytes - bytes) / (now - at)))
    // Near its configured limit, the origin waits for that limit and not for its links. Bursts bypass the limit, so none are sent then.
    this.#rate = 1000 * ROOM_TIMES * rate < limitBytesPerSec ? rate : 0
    this.#marks = isHeldUp ? [...marks.slice(0, 1), { at: now, bytes: uplinkBytes }] : []
  }

  /** The trees have changed, so the origin's rate is measured anew, and a burst under way proves nothing. */
  restart(): void {
    this.#marks = []
    this.#rate = 0
  }

  /** The probe to send now, if any. */
  next(now: number): Probe | undefined {
    const rate = this.#rate
    if (this.#open !== undefined || now < this.#nextAt || rate === 0) return undefined
    const due = this.#due
    this.#due = undefined
    const wantedBytes = Math.min(MAX_BURST_BYTES, Math.ceil(rate * (BURST_MS + BURST_TRIPS * (due?.tripMs ?? 0))))
    const burstBytes = Math.max(MIN_BURST_BYTES, wantedBytes)
    // No single burst may use up the budget. A repeated burst is free, because the first has found capacity that the content does not use.
    const isFree = due !== undefined && due.nearMisses > 0
    const to = !isFree && this.#spentBytes + wantedBytes + burstBytes > this.#budgetBytes ? undefined : (due?.to ?? this.#nextPeer())
    if (to === undefined) return undefined
    const bytes = due === undefined ? 0 : burstBytes
    if (!isFree) this.#spentBytes += bytes
    this.#open = { to, at: now, inTimeMs: bytes / rate / ROOM_TIMES, burst: due }
    return { to, bytes }
  }

  /** Takes the answer to a probe, and returns whether it shows that the peer has room. */
  answered(id: string, canTakeMore: boolean, now: number): boolean {
    const open = this.#open
    if (open?.to !== id) return false
    const tookMs = now - open.at
    this.#open = undefined
    if (canTakeMore && open.inTimeMs === 0) {
      this.#quickestMs = Math.min(this.#quickestMs, tookMs)
      if (tookMs <= QUICK_TIMES * this.#quickestMs + 1) this.#due = { to: id, tripMs: tookMs, nearMisses: 0 }
    }
    // A burst is so short that one run in its way, or a wait for the CPU, makes it late. On a full link it gets at most about half the
    // origin's rate, so a burst that did better is repeated at once.
    const { burst } = open
    if (burst !== undefined && canTakeMore && burst.nearMisses < PERIODS && THIN_SHARE * tookMs < ROOM_TIMES * open.inTimeMs)
      this.#due = { ...burst, nearMisses: burst.nearMisses + 1 }
    else if (burst !== undefined || ++this.#emptyProbes % ROUND_PROBES === 0) this.#nextAt = now + PERIOD_MS
    return canTakeMore && this.isHeldUp && tookMs < open.inTimeMs
  }

  #nextPeer(): string | undefined {
    const { nodes, origin } = this.#forest
    if (this.#waiting.length === 0) this.#waiting = [...nodes.values()].filter((one) => !one.isComplete && !one.parents.includes(origin))
    return this.#waiting.pop()?.id
  }
}
