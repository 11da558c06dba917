/**
 * The time of a node's deliveries: milliseconds that only pass. Nobody sets it, so that an order of three minutes has three minutes
 * whatever becomes of the machine's clock. It counts on over a restart of the process; where two of its times come from, their difference
 * is how long it really was.
 *
 * It begins as the clock's time, for a catalog that was written before there was such a time has the clock's. From then on it follows
 * the machine's uptime. A mark in the catalog says where it was: after a restart within the same boot the uptime tells how long the
 * process was away; after a reboot only the clock can tell, and a clock that stood still or went back while the machine was off tells nothing.
 */
import { readFileSync } from 'node:fs'
import type { Clock } from '../clock.ts'

/** How long a machine has been up. */
export interface Uptime {
  /** Which boot it was; empty where the system does not say. */
  readonly boot: string
  /** Milliseconds of that boot. */
  now(): number
}

/** Where the steady time was at a moment. */
export interface TimeMark {
  readonly boot: string
  readonly uptimeMs: number
  readonly clockMs: number
  readonly steadyMs: number
  /** Before this, times are not known to be as long ago as they say. */
  readonly reliableFromMs: number
}

/** A clock that moves on by less than this while the machine boots has stood still, ms. */
const STILL_MS = 1_000

/** The machine's own uptime. */
export const systemUptime: Uptime = {
  boot: readBoot(),
  now: () => Number(process.hrtime.bigint() / 1_000_000n),
}

/** The time of one node. */
export class SteadyTime {
  readonly #clock: Clock
  readonly #uptime: Uptime
  readonly #beganMs: number
  /** Times before this one are of a boot after which nobody knows how long the machine was off: they may be longer ago than they say. */
  readonly reliableFromMs: number

  /** Goes on from the last mark; begins anew without one. */
  constructor(clock: Clock, uptime: Uptime, mark?: TimeMark) {
    this.#clock = clock
    this.#uptime = uptime
    const { steadyMs, isKnown } = resume(clock.now(), uptime, mark)
    this.#beganMs = steadyMs - uptime.now()
    this.reliableFromMs = isKnown ? (mark?.reliableFromMs ?? 0) : steadyMs
  }

  now(): number {
    return this.#beganMs + this.#uptime.now()
  }

  /** What the next process needs in order to go on. */
  mark(): TimeMark {
    const { boot } = this.#uptime
    return {
      boot,
      uptimeMs: this.#uptime.now(),
      clockMs: this.#clock.now(),
      steadyMs: this.now(),
      reliableFromMs: this.reliableFromMs,
    }
  }

  /** What the clock, as it is set now, shows at a steady time: for people. */
  clockAt(steadyMs: number): number {
    return this.#clock.now() + steadyMs - this.now()
  }

  /** Calls back once when a steady time has come, however far it is; the function returned prevents it. */
  wakeAt(steadyMs: number, callback: () => void): () => void {
    let cancel = (): void => undefined
    const wait = (): void => {
      cancel = this.#clock.schedule(Math.max(0, steadyMs - this.now()), () => {
        // Timers end early where they would be longer than the system's longest, and by a fraction of a millisecond.
        if (this.now() < steadyMs) wait()
        else callback()
      })
    }
    wait()
    return () => {
      cancel()
    }
  }
}

function resume(clockMs: number, uptime: Uptime, mark: TimeMark | undefined): { steadyMs: number; isKnown: boolean } {
  if (mark === undefined) return { steadyMs: clockMs, isKnown: true }
  const upMs = uptime.now()
  const isSameBoot = uptime.boot !== '' && uptime.boot === mark.boot && upMs >= mark.uptimeMs
  if (isSameBoot) return { steadyMs: mark.steadyMs + upMs - mark.uptimeMs, isKnown: true }
  // The machine has been up for so long at least, where it says which boot this is.
  const leastMs = uptime.boot === '' ? 0 : upMs
  const byClockMs = clockMs - mark.clockMs
  return { steadyMs: mark.steadyMs + Math.max(leastMs, byClockMs), isKnown: byClockMs > leastMs + STILL_MS }
}

function readBoot(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  } catch {
    return '' // not Linux
  }
}
