/**
 * Decides how much of one direction of the machine's interface transfers may take beside foreign traffic (docs/specs/24-sharing.md §2).
 *
 * The capacity is the highest recent sum of own and foreign traffic, because an interface does not know the shaper behind it. Transfers
 * get the capacity less the foreign traffic, as in Windows' BITS, and less a margin. A service that was being squeezed grows into the
 * margin, and so pushes the limit down to the guaranteed share.
 */
import { MIN_BYTES_PER_SEC, NO_LIMITS, type Limits } from './priority-limits.ts'

/** The traffic of one direction during a round, without headers, bytes/s. Errors of measurement can make `foreign` negative. */
export interface Traffic {
  readonly own: number
  readonly foreign: number
}

/** The parts of the capacity that transfers keep against any traffic. One TCP connection beside another gets half. */
const GUARANTEED = { low: 0.1, normal: 0.5 } as const
/** The number of recent rounds that are judged together. A single one may be far off, if the process had to wait for the CPU. */
const ROUNDS = 3
/** Foreign traffic begins when it exceeds this share of all traffic in each of those rounds, and ends when it does in none. */
const NOTICED_SHARE = 0.03
const CAPACITY_MEMORY_MS = 10_000
/** The interface may be full if its traffic is within this share of the earlier capacity. */
const FULL_WITHIN = 0.1
/** The margin is the smaller of these shares of the foreign traffic and of the room beside it. */
const MARGIN = { ofForeign: 0.5, ofRoom: 0.3 } as const
/** A probe for more capacity offers `low` a multiple of the room. It goes on for as long as it finds more. */
const PROBE = { everyMs: 4000, rounds: 2, gain: 1.5 } as const
/** A trial limits `normal` and `high`. It lasts while foreign traffic gains from it, but that gain is measured afresh after `maxMs`. */
const TRIAL = { everyMs: 8000, rounds: 5, maxMs: 30_000, pauseMs: 1000 } as const

export class InterfaceShare {
  limits: Limits = NO_LIMITS
  /** The medians of the recent rounds. */
  traffic: Traffic = { own: 0, foreign: 0 }
  #rounds: Traffic[] = []
  #totals: { readonly bytesPerSec: number; readonly at: number }[] = []
  #isShared = false
  #probeAt = 0
  #probeRounds = -Infinity
  #trialAt = 0
  /** Foreign traffic above `gainedBytesPerSec` has gained from the trial. */
  #trial: { readonly gainedBytesPerSec: number; readonly endAt: number; rounds: number } | undefined

  /** Takes a round's traffic, and sets the limits. Nodes whose clocks agree begin their probes and repeated trials together. */
  measured(round: Traffic, now: number): void {
    const rounds = (this.#rounds = [...this.#rounds, round].slice(-ROUNDS))
    this.traffic = { own: median(rounds.map(({ own }) => own)), foreign: Math.max(0, median(rounds.map(({ foreign }) => foreign))) }
    const total = median(rounds.map(({ own, foreign }) => own + foreign))
    // A trial's margin keeps the traffic below the capacity, which would be forgotten.
    if (this.#trial === undefined) this.#totals = this.#totals.filter(({ at }) => now - at < CAPACITY_MEMORY_MS)
    const earlier = Math.max(0, ...this.#totals.map(({ bytesPerSec }) => bytesPerSec))
    this.#totals.push({ bytesPerSec: total, at: now })
    if (!this.#noticeForeign(now)) return

    const capacity = Math.max(earlier, total)
    // A service that pauses for a moment keeps its share.
    const room = Math.max(0, capacity - Math.max(...rounds.map(({ foreign }) => foreign)))
    const margin = Math.min(MARGIN.ofForeign * (capacity - room), MARGIN.ofRoom * room)
    // Data in the sockets' buffers goes out whatever the limit is, so an excess is taken off until they have drained.
    const excess = Math.max(0, round.own - (room - margin))
    const limit = (share: number): number => Math.max(MIN_BYTES_PER_SEC, share * capacity, room - margin - 2 * excess)
    const isProbing = this.#probe(total - earlier > FULL_WITHIN * room, now)
    this.#try(total / earlier, now)
    const normal = this.#trial === undefined ? Infinity : limit(GUARANTEED.normal)
    this.limits = { low: Math.max(limit(GUARANTEED.low), isProbing ? PROBE.gain * room : 0), normal, high: normal }
  }

  /** Returns whether there is foreign traffic, and lifts the limits if not. */
  #noticeForeign(now: number): boolean {
    const shared = this.#rounds.filter(({ own, foreign }) => foreign > MIN_BYTES_PER_SEC + NOTICED_SHARE * (own + foreign)).length
    this.#isShared = this.#isShared ? shared > 0 : shared === ROUNDS
    if (this.#isShared) return true
    this.limits = NO_LIMITS
    this.#trial = undefined
    this.#trialAt = now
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

  /** Begins, extends or ends a trial. `load` is the traffic as a share of the earlier capacity. */
  #try(load: number, now: number): void {
    const { own, foreign } = this.traffic
    const trial = this.#trial
    if (trial === undefined) {
      if (now < this.#trialAt || Math.abs(load - 1) > FULL_WITHIN || own <= foreign) return
      this.#trial = {
        gainedBytesPerSec: foreign + Math.min(MARGIN.ofForeign * foreign, (own - foreign) / 2) / 2,
        endAt: now + TRIAL.maxMs,
        rounds: TRIAL.rounds,
      }
      return
    }
    if (this.#rounds.every((round) => round.foreign > trial.gainedBytesPerSec)) trial.rounds = TRIAL.rounds
    else if (own < (1 + FULL_WITHIN) * this.limits.normal) trial.rounds--
    if (trial.rounds > 0 && now < trial.endAt && load < 1 + FULL_WITHIN) return
    this.#trial = undefined
    // The next trial has to begin with the foreign traffic squeezed, or it would see no gain.
    this.#trialAt = trial.rounds > 0 ? now + TRIAL.pauseMs : nextMultiple(now + TRIAL.pauseMs, TRIAL.everyMs)
  }
}

function nextMultiple(time: number, periodMs: number): number {
  return (Math.floor(time / periodMs) + 1) * periodMs
}

/** Of two values, the lower one. */
function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[(values.length - 1) >> 1]!
}
