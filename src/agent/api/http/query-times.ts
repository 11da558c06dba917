/** Reads the durations and times in the query of a request. */
import { fail } from '../../../system/errors.ts'
import { parseDuration } from '../../operations/config/units.ts'

const MAX_DURATION_MS = 100 * 365 * 86_400_000
/** A time that is at most this far in the future counts as now, because the client's clock may be ahead. */
const MAX_AHEAD_MS = 15 * 60_000

/** Milliseconds from a part of a query, such as `30s`. Errors: bad-request. */
export function durationOf(name: string, given: string): number {
  const ms = parseDuration(given)
  if (typeof ms === 'string') throw fail('bad-request', { reason: `${name}: ${ms}` })
  return Math.min(MAX_DURATION_MS, Math.ceil(ms))
}

/**
 * How long ago a part of a query is, ms. It is a duration, or a time as in RFC 3339. A time in the future is refused, unless the request
 * only resumes an earlier one. Errors: bad-request.
 */
export function agoOf(name: string, given: string, isResumed = false): number {
  const at = /^\d{4}-\d\d-\d\d/.test(given) ? Date.parse(given) : Number.NaN
  if (at > Date.now() + MAX_AHEAD_MS && !isResumed)
    throw fail('bad-request', { reason: `${name} is in the future; the agent's time is ${new Date().toISOString()}` })
  return Number.isNaN(at) ? durationOf(name, given) : Math.max(0, Date.now() - at)
}
