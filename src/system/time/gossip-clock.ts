/**
 * Gossip's clock. It never runs backwards, and it keeps running while the host sleeps.
 *
 * The monotonic clock stops during a suspend, so a laptop that wakes up would think that no time had passed. The wall clock keeps running,
 * but is sometimes set, after a boot even by half a century.
 *
 * So when the wall clock suddenly gains on the monotonic one, the uptime, which includes sleep, tells how much of the gain was sleep. That
 * part is added. The machine then sees that it was away, and doubts itself before it accuses others.
 */
import { uptime } from 'node:os'

const MIN_GAIN_MS = 1000
/** The most jumps that are remembered. */
const MAX_JUMPS = 16

/** A jump of the wall clock against the monotonic one. */
export interface ClockJump {
  /** The time of the jump, by this clock. */
  readonly at: number
  /** Positive for a jump ahead, negative for one back. */
  readonly byMs: number
}

export class GossipClock {
  readonly #monotonic: () => number
  readonly #wall: () => number
  readonly #uptime: () => number
  /** Uptime minus the monotonic clock, before there was any sleep. */
  readonly #awakeMs: number
  #offsetMs = 0
  #lastMonotonic: number
  #lastWall: number
  #jumps: ClockJump[] = []

  /** All three clocks give ms. `uptimeMs` includes sleep. */
  constructor(
    monotonic: () => number = () => performance.now(),
    wall: () => number = () => Date.now(),
    uptimeMs: () => number = () => uptime() * 1000,
  ) {
    this.#monotonic = monotonic
    this.#wall = wall
    this.#lastMonotonic = monotonic()
    this.#lastWall = wall()
    this.#uptime = uptimeMs
    this.#awakeMs = uptimeMs() - this.#lastMonotonic
  }

  /** Milliseconds since an arbitrary start. */
  now(): number {
    const monotonic = this.#monotonic()
    const wall = this.#wall()
    const gained = wall - this.#lastWall - (monotonic - this.#lastMonotonic)
    if (gained > MIN_GAIN_MS) {
      const sleptMs = this.#uptime() - monotonic - this.#awakeMs
      // Some systems give the uptime in whole seconds only.
      if (sleptMs > this.#offsetMs + MIN_GAIN_MS) this.#offsetMs = sleptMs
    }
    if (Math.abs(gained) > MIN_GAIN_MS) {
      this.#jumps = [...this.#jumps.slice(1 - MAX_JUMPS), { at: monotonic + this.#offsetMs, byMs: gained }]
    }
    this.#lastMonotonic = monotonic
    this.#lastWall = wall
    return monotonic + this.#offsetMs
  }

  /** The last jumps, from setting the wall clock or from sleep, for `doctor`. */
  get jumps(): readonly ClockJump[] {
    return this.#jumps
  }

  /** Converts a time of this clock to ms since 1970. */
  toWall(time: number): number {
    return this.#wall() - (this.now() - time)
  }
}
