/** Checks the use of a topic or a stream against the caller's token, and against the limits of this node. */
import { allowsLive, beyondLimits, LIVE_WORDS, type LiveAction } from '../../credentials/rights/member-limits.ts'
import { mustBeAllowed } from '../../security/access/token-limits.ts'
import type { RouteRequest } from './route.ts'

/** Errors: token-limited, member-limited. */
export function requireLive({ parts, caller }: Pick<RouteRequest, 'parts' | 'caller'>, action: LiveAction, name: string): void {
  mustBeAllowed(caller.signer?.identity, action, name)
  if (parts.limits === undefined || allowsLive(parts.limits, action, name)) return
  const { doing, flag } = LIVE_WORDS[action]
  throw beyondLimits(parts.gossip.self.name, `${doing} ${JSON.stringify(name.slice(0, 200))}`, `${flag} PATTERN`)
}
