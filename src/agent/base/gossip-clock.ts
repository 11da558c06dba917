/**
 * The time that gossip goes by: never backwards, and on while the host sleeps.
 *
 * The monotonic clock stands still while a machine is suspended, so that a laptop that wakes up would think that no time has passed; the
 * wall clock goes on, but is set at times, after a boot by half a century. So where the wall clock gains on the monotonic one at a stroke, the
 * machine's uptime, which counts sleep, says how much of it was sleep. That is added: the machine sees that it was away, and doubts itself before others.
 */
import { uptime } from 'node:os'

const MIN_GAIN_MS = 1000
/** Jumps that are remembered. */
const MAX_JUMPS = 16

/** That the wall clock went otherwise than the monotonic one. */
export interface ClockJump {
  /** By this clock. */
  readonly at: number
  /** Ahead, or back where it is negative. */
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

  /** Each in ms; `uptimeMs` counts sleep. */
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

  /** Milliseconds since some time before. */
  now(): number {
    const monotonic = this.#monotonic()
    const wall = this.#wall()
    const gained = wall - this.#lastWall - (monotonic - this.#lastMonotonic)
    if (gained > MIN_GAIN_MS) {
      const sleptMs = this.#uptime() - monotonic - this.#awakeMs
      // Some systems tell whole seconds.
      if (sleptMs > this.#offsetMs + MIN_GAIN_MS) this.#offsetMs = sleptMs
    }
    if (Math.abs(gained) > MIN_GAIN_MS) {
      this.#jumps = [...this.#jumps.slice(1 - MAX_JUMPS), { at: monotonic + this.#offsetMs, byMs: gained }]
    }
    this.#lastMonotonic = monotonic
    this.#lastWall = wall
    return monotonic + this.#offsetMs
  }

  /** The last times that the wall clock was set, or the host slept, for `doctor`. */
  get jumps(): readonly ClockJump[] {
    return this.#jumps
  }

  /** Milliseconds since 1970 of a time of this clock. */
  toWall(time: number): number {
    return this.#wall() - (this.now() - time)
  }
}
