/** Lets the contents of a higher priority go first. It measures each priority's traffic, and keeps the limits of the lower ones. */
import { PRIORITIES, type Priority, type Yielding } from '../../../../core/lib/priority.ts'
import { Capacity } from '../../../../core/sharing/capacity.ts'
import { Leftover } from '../../../../core/sharing/leftover.ts'
import { byPriority } from '../../../../core/sharing/priority-limits.ts'
import type { Direction } from '../../../../core/sharing/sharing-machine.ts'
import { RateLimit } from './rate-limit.ts'

const DIRECTIONS = ['up', 'down'] as const

/** The parts of a session that `Precedence` uses. `Session` documents them. */
export interface RankedSession {
  readonly priority: Priority | undefined
  wireBytes(direction: Direction): number
  isPending(direction: Direction): boolean
}

/** One priority in one direction. */
interface Flow {
  readonly leftover: Leftover
  readonly limit: RateLimit
  /** The bytes of this period, and the rate of the last. */
  bytes: number
  bytesPerSec: number
}

export class Precedence {
  readonly #now: () => number
  /** These count only transfers. The interface's capacity includes foreign traffic, and is unknown on a system without counters. */
  readonly #capacities: Record<Direction, Capacity> = { up: new Capacity(), down: new Capacity() }
  readonly #flows: Record<Direction, Record<Priority, Flow>>
  readonly #counted: Record<Direction, WeakMap<RankedSession, number>> = { up: new WeakMap(), down: new WeakMap() }
  #tickedAt: number

  constructor(now: () => number) {
    const flows = (capacity: Capacity): Record<Priority, Flow> =>
      byPriority(() => ({ leftover: new Leftover(capacity), limit: new RateLimit(0, now), bytes: 0, bytesPerSec: 0 }))
    this.#flows = { up: flows(this.#capacities.up), down: flows(this.#capacities.down) }
    this.#now = now
    this.#tickedAt = now()
  }

  /** The limit for all contents of a priority together. */
  limit(direction: Direction, priority: Priority): RateLimit {
    return this.#flows[direction][priority].limit
  }

  /** The limit of a priority. It is Infinity if there is none, and for topics and streams, which have no priority. */
  limitBytesPerSec(direction: Direction, priority: Priority | undefined): number {
    return priority === undefined ? Infinity : this.limit(direction, priority).bytesPerSec
  }

  /** The rate of a priority in the last period. */
  usedBytesPerSec(direction: Direction, priority: Priority): number {
    return this.#flows[direction][priority].bytesPerSec
  }

  /**
   * Tells whether a session yields to higher priorities.
   * It does while its priority uses half of its limit, or while the higher priorities take more than that limit.
   */
  yielding({ priority }: RankedSession): Yielding | undefined {
    if (priority === undefined) return undefined
    const rates = DIRECTIONS.flatMap((direction) => {
      const { limit, leftover, bytesPerSec } = this.#flows[direction][priority]
      return limit.bytesPerSec <= Math.max(2 * bytesPerSec, leftover.higherBytesPerSec) ? [leftover.higherBytesPerSec] : []
    })
    return rates.length === 0 ? undefined : { to: 'priority', bytesPerSec: Math.round(Math.max(...rates)) }
  }

  /** Makes room for a transfer that is about to use up to this rate. */
  expect(direction: Direction, priority: Priority, bytesPerSec: number): void {
    for (const lower of PRIORITIES.slice(0, PRIORITIES.indexOf(priority))) {
      const { leftover, limit } = this.#flows[direction][lower]
      leftover.expect(bytesPerSec)
      limit.adjust(leftover.bytesPerSec)
    }
  }

  /** Counts bytes from a source, which no session counts. */
  downloaded(priority: Priority, bytes: number): void {
    this.#flows.down[priority].bytes += bytes
  }

  /** Ends a period, and sets the limits for the next. `configured` has the node's own rates, bytes/s. */
  tick(sessions: readonly RankedSession[], configured: Readonly<Record<Direction, number>>): void {
    const periodMs = Math.max(1, this.#now() - this.#tickedAt)
    this.#tickedAt += periodMs
    const perSec = (bytes: number): number => (1000 * bytes) / periodMs
    for (const direction of DIRECTIONS) {
      const flows = this.#flows[direction]
      for (const session of sessions) this.#count(direction, session)
      const allBytes = PRIORITIES.reduce((sum, priority) => sum + flows[priority].bytes, 0)
      this.#capacities[direction].measured(perSec(allBytes), this.#tickedAt, { maxBytesPerSec: configured[direction] })
      let higherBytes = 0
      for (const priority of PRIORITIES.toReversed()) {
        const flow = flows[priority]
        flow.leftover.measured({ higher: perSec(higherBytes), lower: perSec(allBytes - higherBytes) }, periodMs, Date.now())
        flow.limit.adjust(flow.leftover.bytesPerSec)
        higherBytes += flow.bytes
        flow.bytesPerSec = perSec(flow.bytes)
        flow.bytes = 0
      }
    }
    this.release(sessions)
  }

  /** Lifts the limit of a priority once no transfer of a higher priority is left. */
  release(sessions: readonly RankedSession[]): void {
    for (const direction of DIRECTIONS) {
      for (const priority of PRIORITIES.toReversed()) {
        const { leftover, limit } = this.#flows[direction][priority]
        leftover.release()
        limit.adjust(Infinity)
        if (sessions.some((session) => session.priority === priority && session.isPending(direction))) break
      }
    }
  }

  #count(direction: Direction, session: RankedSession): void {
    if (session.priority === undefined) return
    const bytes = session.wireBytes(direction)
    this.#flows[direction][session.priority].bytes += Math.max(0, bytes - (this.#counted[direction].get(session) ?? 0))
    this.#counted[direction].set(session, bytes)
  }
}
