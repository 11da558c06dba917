/**
 * Keeps the priority `low` a little below the rate of an uplink that it has filled by itself (docs/specs/24-sharing.md §3).
 * Its own queue there would delay services, and each link would take it for the queue of foreign traffic.
 */

/**
 * After the uplink was found full, the limit is first set below the highest rate so far. It is then set above that rate, in case the uplink
 * can carry more.
 */
const PHASES = [
  { untilMs: 3000, gain: 0.9 },
  { untilMs: 4000, gain: 1.1 },
] as const
/** A full uplink keeps this share of the highest rate in each round. A rate that the CPU limits varies more. */
const STEADY_SHARE = 0.93

export class Headroom {
  /** The highest rate that the node has kept up for some rounds. */
  peakBytesPerSec = 0
  /** The rates of the last rounds. */
  #rates: readonly number[] = [0, 0, 0]
  #filledAt = -Infinity

  /** Takes the node's rate in a round, and whether most of its links have seen a queue. Returns the limit; Infinity for none. */
  measured(bytesPerSec: number, isQueued: boolean, now: number): number {
    this.#rates = [...this.#rates.slice(1), bytesPerSec]
    const least = Math.min(...this.#rates)
    this.peakBytesPerSec = Math.max(this.peakBytesPerSec, least)
    const isFull = isQueued && least > STEADY_SHARE * Math.max(this.peakBytesPerSec, ...this.#rates)
    if (isFull && now - this.#filledAt >= PHASES[1].untilMs) this.#filledAt = now
    const phase = PHASES.find(({ untilMs }) => now - this.#filledAt < untilMs)
    return phase === undefined ? Infinity : phase.gain * this.peakBytesPerSec
  }
}
