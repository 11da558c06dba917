/**
 * The time of a node's deliveries: monotonic milliseconds. An order of three minutes has three minutes, whatever happens to the machine's
 * clock. The time continues across a restart of the process, so the difference of two values is always the real time between them.
 *
 * It starts at the clock's time, which the oldest ledgers hold in its place. From then on it follows the machine's uptime. A mark
 * in the ledger records its last value. After a restart within the same boot, the uptime tells how long the process was away. After a
 * reboot only the clock can tell. If the clock stood still or went back while the machine was off, the gap is unknown.
 */
import { readFileSync } from 'node:fs'
import type { Clock } from './clock.ts'

/** How long a machine has been up. */
export interface Uptime {
  /** The id of this boot; empty if the system has none. */
  readonly boot: string
  /** Milliseconds since the boot. */
  now(): number
}

/** The steady time at one moment, with the clock and the uptime of that moment. */
export interface TimeMark {
  readonly boot: string
  readonly uptimeMs: number
  readonly clockMs: number
  readonly steadyMs: number
  /** Earlier times may be longer ago than they seem. */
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
  /** Earlier times are from before a shutdown of unknown length, so they may be longer ago than they seem. */
  readonly reliableFromMs: number

  /** Continues from the last mark, or starts anew without one. */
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

  /** The mark from which the next process continues. */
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

  /** Converts a steady time to the clock as it is set now, for display. */
  clockAt(steadyMs: number): number {
    return this.#clock.now() + steadyMs - this.now()
  }

  /** Calls back once when a steady time is reached, however far away it is. The returned function cancels. */
  wakeAt(steadyMs: number, callback: () => void): () => void {
    let cancel = (): void => undefined
    const wait = (): void => {
      cancel = this.#clock.schedule(Math.max(0, steadyMs - this.now()), () => {
        // A timer may fire early: by a fraction of a millisecond, or because the delay exceeds the system's maximum.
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
  // If the system names its boots, this is a new one, so at least the uptime has passed.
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
