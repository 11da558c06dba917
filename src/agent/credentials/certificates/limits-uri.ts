/**
 * Writes the limits of an access token or of a limited member into its certificate, and reads them. They are a URI among the subject
 * alternative names.
 *
 *     uri = "polycast:" kind "?" query        the selector `to` as it is, lists as JSON; percent-encoded, so that nothing can end the name
 */
import type { MemberLimits } from '../rights/member-limits.ts'
import { LIMITS_OF_ROLE } from './material.ts'
import type { Identity, Role, TokenLimits } from './material.ts'

type Kind = keyof typeof LIMITS_OF_ROLE
type Limits = TokenLimits & MemberLimits

/** Undefined for an owner without limits. */
export function limitsUri(owner: Omit<Identity, 'serial'>): string | undefined {
  if (owner.role === 'deliver' || owner.role === 'live') return uriOf(owner.role, owner)
  return owner.memberLimits && uriOf('limited', owner.memberLimits)
}

/** Reads `subjectAltName`. Returns undefined if limits are malformed, or missing in a role that has them: that must not mean unlimited. */
export function readLimits(role: Role, names: string): Pick<Identity, keyof TokenLimits | 'memberLimits'> | undefined {
  if (role === 'deliver' || role === 'live') return limitsIn(role, names)
  if (queryIn('limited', names) === undefined) return {}
  const memberLimits = limitsIn('limited', names)
  return memberLimits && { memberLimits }
}

function uriOf(kind: Kind, limits: Limits): string {
  const query = new URLSearchParams()
  for (const key of LIMITS_OF_ROLE[kind]) {
    const value = limits[key]
    if (value !== undefined) query.append(key, typeof value === 'string' ? value : JSON.stringify(value))
  }
  return `polycast:${kind}?${query.toString()}`
}

function queryIn(kind: Kind, names: string): URLSearchParams | undefined {
  const prefix = `URI:polycast:${kind}?`
  const uri = names.split(', ').find((one) => one.startsWith(prefix))
  return uri === undefined ? undefined : new URLSearchParams(uri.slice(prefix.length))
}

function limitsIn(kind: Kind, names: string): Limits | undefined {
  const query = queryIn(kind, names)
  if (query === undefined) return undefined
  const given = LIMITS_OF_ROLE[kind].filter((key) => query.has(key))
  try {
    return Object.fromEntries(given.map((key) => [key, key === 'to' ? query.get(key) : JSON.parse(query.get(key)!)])) as Limits
  } catch {
    return undefined // No seed has written this.
  }
}
