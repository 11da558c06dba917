/**
 * The rules of the address for players and browsers (the option play-bind).
 * It asks for no token, and shows only the topics and streams that the configuration opens.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { covers } from '../../../core/live/topic-names.ts'
import { fail } from '../../../system/errors.ts'

/** Patterns of topics and streams, and origins of pages; `*` is any origin. */
export interface PlayRules {
  readonly topics: readonly string[]
  readonly streams: readonly string[]
  readonly origins: readonly string[]
}

/**
 * Lets pages of the open origins read the answer, and refuses all others. For WebSockets, browsers leave this check to the server.
 * Errors: not-open.
 */
export function admitOrigin({ origins }: PlayRules, { headers: { origin } }: IncomingMessage, response: ServerResponse): void {
  response.setHeader('vary', 'origin')
  if (origin === undefined) return
  if (!origins.includes('*') && !origins.includes(origin))
    throw fail('not-open', { what: `pages of ${origin.slice(0, 200)}`, option: 'play-origins' })
  response.setHeader('access-control-allow-origin', origin)
  response.setHeader('access-control-allow-headers', 'last-event-id, range')
}

/** Without rules, as at the API's own address, everything is open. */
export function isOpen(rules: PlayRules | undefined, kind: 'topics' | 'streams', name: string): boolean {
  return rules?.[kind].some((pattern) => covers(pattern, name)) ?? true
}

/** Errors: not-open. */
export function requireOpen(rules: PlayRules | undefined, kind: 'topics' | 'streams', name: string): void {
  if (!isOpen(rules, kind, name)) throw fail('not-open', { what: JSON.stringify(name.slice(0, 200)), option: `play-${kind}` })
}
