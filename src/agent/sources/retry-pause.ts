/** The pause before a retry: reads the length that the source asks for, and waits. */
import type { IncomingHttpHeaders } from 'node:http'

/** Milliseconds that a Retry-After header asks for (RFC 9110 §10.2.3). It holds seconds, or a date by the server's clock. */
export function retryAfter(headers: IncomingHttpHeaders): number | undefined {
  const asked = headers['retry-after']
  if (asked === undefined) return undefined
  if (/^\d{1,9}$/.test(asked)) return Number(asked) * 1000
  const now = Date.parse(headers.date ?? '')
  const until = Date.parse(asked)
  return Number.isNaN(until) ? undefined : Math.max(0, until - (Number.isNaN(now) ? Date.now() : now))
}
