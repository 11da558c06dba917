/** Times and rates on the command line. */
import { failure } from '../client/failure.ts'

/** A time that was read from another machine's clock may be this far ahead. A time in the wrong zone is further. */
const MAX_AHEAD_MS = 15 * 60_000

/** Milliseconds from `90s`, `5m`, `1h`; a bare number is seconds. Errors: usage, with the name of the flag. */
export function milliseconds(flag: string, text: string): Promise<number>
export function milliseconds(flag: string, text: string | undefined): Promise<number | undefined>
export async function milliseconds(flag: string, text: string | undefined): Promise<number | undefined> {
  if (text === undefined) return undefined
  const { parseDuration } = await import('../../agent/operations/config/units.ts')
  const ms = parseDuration(text)
  if (typeof ms === 'number') return ms
  throw await failure('usage', { reason: `${flag} ${text}: ${ms}.` })
}

/** Bytes per second from `20mbit`, `5MB/s` or any other form of the option upload-rate. 0 is no limit. Errors: usage, naming the flag. */
export async function bytesPerSecond(flag: string, text: string): Promise<number> {
  const { parseRate } = await import('../../agent/operations/config/units.ts')
  const rate = parseRate(text)
  if (typeof rate === 'number') return rate
  throw await failure('usage', { reason: `${flag} ${text}: ${rate}.` })
}

/**
 * Converts a time, or a duration before now, to the API's form. A time without a zone is local, and one in the future is refused.
 * Errors: usage, naming the flag.
 */
export async function timeOrAgo(flag: string, text: string): Promise<string> {
  const at = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text.length === 10 ? `${text}T00:00` : text) : Number.NaN
  if (at > Date.now() + MAX_AHEAD_MS) {
    const times = `it is ${new Date(at).toISOString()}, and now is ${new Date().toISOString()}`
    throw await failure('usage', {
      reason: `${flag} ${text} is in the future: ${times}. A time without a zone is local; end it with Z for UTC.`,
    })
  }
  return Number.isNaN(at) ? `${await milliseconds(flag, text)}ms` : new Date(at).toISOString()
}
