/**
 * Keeps the priority `low` a little below the rate of an uplink that it has filled by itself (docs/specs/24-sharing.md §3).
 * Its own queue there would delay services, and each link would take it for the queue of foreign traffic.
 */

/** The limit is first below the highest rate so far, and then above it, in case the uplink can carry more. */
const PHASES = [
  { untilMs: 3000, gain: 0.9 },
  { untilMs: 4000, gain: 1.1 },
] as const

export class Headroom {
  /** The highest rate at which the node has sent. */
  peakBytesPerSec = 0
  #filledAt = -Infinity

  /** Takes the node's rate in a round, and whether most of its links have seen a queue. Returns the limit; Infinity for none. */
  measured(bytesPerSec: number, isQueued: boolean, now: number): number {
    const isNearPeak = bytesPerSec > PHASES[0].gain * this.peakBytesPerSec && bytesPerSec < PHASES[1].gain * this.peakBytesPerSec
    this.peakBytesPerSec = Math.max(this.peakBytesPerSec, bytesPerSec)
    if (isQueued && isNearPeak && now - this.#filledAt >= PHASES[1].untilMs) this.#filledAt = now
    const phase = PHASES.find(({ untilMs }) => now - this.#filledAt < untilMs)
    return phase === undefined ? Infinity : phase.gain * this.peakBytesPerSec
  }
}
