/** A rate for each priority, and its form in the call `swarm.pace`. */
import type { Priority } from '../lib/priority.ts'

/** Bytes/s; Infinity is no limit. */
export type Limits = Readonly<Record<Priority, number>>

export const NO_LIMITS: Limits = byPriority(() => Infinity)

/** The lowest limit that a node or a path can get, bytes/s. Traffic below this rate is ignored. */
export const MIN_BYTES_PER_SEC: number = 8 * 1024

export function byPriority<Value>(valueOf: (priority: Priority) => Value): Record<Priority, Value> {
  return { low: valueOf('low'), normal: valueOf('normal'), high: valueOf('high') }
}

/** Reads a peer's limits. Anything but a positive number means no limit, including the null that JSON writes for Infinity. */
export function readLimits(fields: Partial<Record<Priority, unknown>>): Limits {
  return byPriority((priority) => {
    const rate = fields[priority]
    return typeof rate === 'number' && rate > 0 ? Math.ceil(rate) : Infinity
  })
}
