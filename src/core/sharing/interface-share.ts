/**
 * Decides how much of one direction of the machine's interface transfers may take beside foreign traffic (docs/specs/24-sharing.md §2).
 *
 * Transfers get the capacity less the foreign traffic, as in Windows' BITS, and less a margin. A service that was being squeezed grows into
 * the margin, and so pushes the limit down to the guaranteed share.
 *
 * Foreign traffic alone does not show that a link is full. The sign of that is a total that stays level while its parts change.
 */
import { Capacity, CAPACITY_MEMORY_MS, ROUNDS } from './capacity.ts'
import { MIN_BYTES_PER_SEC, NO_LIMITS, type Limits } from './priority-limits.ts'

/** The traffic of one direction during a round, without headers, bytes/s. Errors of measurement can make `foreign` negative. */
export interface Traffic {
  readonly own: number
  readonly foreign: number
}

/** The parts of the capacity that transfers keep against any traffic. One TCP connection beside another gets half. */
const GUARANTEED = { low: 0.1, normal: 0.5 } as const
/** Foreign traffic begins when it exceeds this share of all traffic in each of the recent rounds, and ends when it does in none. */
const NOTICED_SHARE = 0.03
/**
 * The total counts as level if it stays within `share` of the capacity for `rounds` rounds. A change of less than `stillShare` of the
 * capacity counts as no change.
 */
const LEVEL = { rounds: 4, share: 0.05, stillShare: 0.004 } as const
/** The margin is the smaller of these shares of the foreign traffic and of the room beside it. */
const MARGIN = { ofForeign: 0.5, ofRoom: 0.3 } as const
/**
 * A probe for more capacity lets `low` send at `gain` times the free room. It continues for as long as the total grows by more than the
 * share `found` of that room.
 */
const PROBE = { everyMs: 4000, rounds: 2, gain: 1.5, found: 0.1 } as const
/**
 * A trial limits all priorities. It lasts while foreign traffic gains from it, but that gain is measured afresh after `maxMs`.
 * Traffic that does not change at all may fill the link or not, and gets a trial only every `stillMs`.
 */
const TRIAL = { everyMs: 8000, stillMs: 32_000, rounds: 5, maxMs: 30_000, pauseMs: 1000 } as const
/** On an uplink that it has filled, `low` stays `share` below the peak. It then goes as far above it, to find more capacity. */
const HEADROOM = { share: 0.1, belowMs: 3000, totalMs: 4000 } as const
/** A full uplink keeps this share of the peak in each round. A rate that the CPU limits varies more. */
const STEADY_SHARE = 0.93

interface Trial {
  /** Foreign traffic above this rate has gained from the trial. */
  readonly gainedBytesPerSec: number
  readonly endAt: number
  /** The number of rounds that the trial may still last without a gain. */
  rounds: number
}

export class InterfaceShare {
  readonly capacity: Capacity = new Capacity()
  limits: Limits = NO_LIMITS
  /** The medians of the recent rounds. */
  traffic: Traffic = { own: 0, foreign: 0 }
  #rounds: Traffic[] = []
  #isShared = false
  #probeAt = 0
  #probeRounds = -Infinity
  /** When the link was last seen full, and when transfers were found to fill it by themselves. */
  #fullAt = -Infinity
  #filledAt = -Infinity
  /** The earliest start of the next trial on a full link, and on one whose traffic does not change. */
  #trialAt = { full: 0, still: 0 }
  #trial: Trial | undefined

  /** Whether none of the recent rounds had foreign traffic. */
  get isAlone(): boolean {
    return !this.#rounds.some(hasForeign)
  }

  /** Takes a round's traffic, and sets the limits. Nodes whose clocks agree begin their probes and repeated trials together. */
  measured(round: Traffic, now: number): void {
    this.#rounds = [...this.#rounds, round].slice(-LEVEL.rounds)
    const rounds = this.#rounds.slice(-ROUNDS)
    this.traffic = { own: median(rounds.map(({ own }) => own)), foreign: Math.max(0, median(rounds.map(({ foreign }) => foreign))) }
    // During a trial, the margin keeps the traffic below the capacity. Old totals are kept then, so that the capacity is not forgotten.
    this.capacity.measured(round.own + round.foreign, now, { isHeld: this.#trial !== undefined })
    if (!this.#noticeForeign(rounds, now)) return

    const { bytesPerSec: capacity, earlierBytesPerSec: earlier } = this.capacity
    // A service that pauses for a moment keeps its share.
    const room = Math.max(0, capacity - Math.max(...rounds.map(({ foreign }) => foreign)))
    const margin = Math.min(MARGIN.ofForeign * (capacity - room), MARGIN.ofRoom * room)
    // Data in the sockets' buffers goes out whatever the limit is, so an excess is taken off until they have drained.
    const excess = Math.max(0, round.own - (room - margin))
    const limit = (share: number): number => Math.max(MIN_BYTES_PER_SEC, share * capacity, room - margin - 2 * excess)
    // A probe is too short to raise the capacity, unless it is continued.
    const isProbing = this.#probe(median(rounds.map(({ own, foreign }) => own + foreign)) - earlier > PROBE.found * room, now)
    const sign = this.#signOf(capacity)
    const hasGrown = capacity > (1 + LEVEL.share) * earlier
    if (hasGrown) this.#fullAt = -Infinity
    if (sign === 'full') this.#fullAt = now
    if (this.#trial !== undefined) this.#continueTrial(this.#trial, hasGrown, now)
    else if (sign !== undefined && now >= this.#trialAt[sign]) this.#beginTrial(now)
    const isFull = this.#trial !== undefined || now - this.#fullAt < CAPACITY_MEMORY_MS
    const normal = this.#trial === undefined ? Infinity : limit(GUARANTEED.normal)
    this.limits = { low: isFull ? Math.max(limit(GUARANTEED.low), isProbing ? PROBE.gain * room : 0) : Infinity, normal, high: normal }
  }

  /**
   * Returns the limit for `low` on an uplink that it has filled by itself (§3); Infinity for none. Its own queue there would delay
   * services, and each link would take it for the queue of foreign traffic. `isQueued` says that most links have seen a queue.
   */
  keepHeadroom(isQueued: boolean, now: number): number {
    const { peakBytesPerSec } = this.capacity
    const rates = this.#rounds.slice(-ROUNDS).map(({ own }) => own)
    const isFilled = isQueued && rates.length === ROUNDS && Math.min(...rates) > STEADY_SHARE * Math.max(peakBytesPerSec, ...rates)
    if (isFilled && now - this.#filledAt >= HEADROOM.totalMs) this.#filledAt = now
    if (now - this.#filledAt >= HEADROOM.totalMs) return Infinity
    return (now - this.#filledAt < HEADROOM.belowMs ? 1 - HEADROOM.share : 1 + HEADROOM.share) * peakBytesPerSec
  }

  /** Returns whether there is foreign traffic, and lifts the limits if not. */
  #noticeForeign(rounds: readonly Traffic[], now: number): boolean {
    const shared = rounds.filter(hasForeign).length
    this.#isShared = this.#isShared ? shared > 0 : shared === ROUNDS
    if (this.#isShared) return true
    this.limits = NO_LIMITS
    this.#trial = undefined
    this.#trialAt = { full: now, still: now }
    this.#probeRounds = -Infinity
    this.#probeAt = now + PROBE.everyMs
    return false
  }

  /** Returns whether the next round is part of a probe. */
  #probe(hasFoundMore: boolean, now: number): boolean {
    if ((hasFoundMore && this.#probeRounds >= -1) || now >= this.#probeAt) {
      this.#probeRounds = PROBE.rounds
      this.#probeAt = nextMultiple(now + PROBE.everyMs / 2, PROBE.everyMs)
    }
    return this.#probeRounds-- > 0
  }

  /**
   * Judges a level total: `full` if own and foreign traffic have displaced each other, and `still` if nothing has changed. Returns
   * undefined in any other case.
   */
  #signOf(capacity: number): 'full' | 'still' | undefined {
    const totals = this.#rounds.map(({ own, foreign }) => own + foreign)
    if (totals.length < LEVEL.rounds || Math.min(...totals) < (1 - LEVEL.share) * capacity) return undefined
    const still = LEVEL.stillShare * capacity
    if (spread(this.#rounds.map(({ foreign }) => foreign)) > 2 * spread(totals) + still) return 'full'
    return spread(totals) < still ? 'still' : undefined
  }

  /** Begins a trial. Foreign traffic counts as gaining from it if it takes at least half of the rate that the trial frees at first. */
  #beginTrial(now: number): void {
    const { own, foreign } = this.traffic
    const freed = Math.min(MARGIN.ofForeign * foreign, own > foreign ? (own - foreign) / 2 : MARGIN.ofRoom * own)
    this.#trial = { gainedBytesPerSec: foreign + freed / 2, endAt: now + TRIAL.maxMs, rounds: TRIAL.rounds }
  }

  #continueTrial(trial: Trial, hasTotalGrown: boolean, now: number): void {
    if (this.#rounds.slice(-ROUNDS).every(({ foreign }) => foreign > trial.gainedBytesPerSec)) trial.rounds = TRIAL.rounds
    // A round above the limit counts half. The buffers may still be draining, but the excess may also be traffic that no limit reaches.
    else trial.rounds -= this.traffic.own > (1 + LEVEL.share) * this.limits.normal ? 0.5 : 1
    if (trial.rounds > 0 && now < trial.endAt && !hasTotalGrown) return
    this.#trial = undefined
    // The next trial has to begin with the foreign traffic squeezed, or it would see no gain.
    const at = now + TRIAL.pauseMs
    this.#trialAt = {
      full: trial.rounds > 0 ? at : nextMultiple(at, TRIAL.everyMs),
      still: now >= trial.endAt ? at : nextMultiple(at, TRIAL.stillMs),
    }
  }
}

function hasForeign({ own, foreign }: Traffic): boolean {
  return foreign > MIN_BYTES_PER_SEC + NOTICED_SHARE * (own + foreign)
}

function spread(values: readonly number[]): number {
  return Math.max(...values) - Math.min(...values)
}

export function nextMultiple(time: number, periodMs: number): number {
  return (Math.floor(time / periodMs) + 1) * periodMs
}

/** The median. With an even number of values, it is the lower of the middle two. */
function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[(values.length - 1) >> 1]!
}
