/**
 * Writes the limits of an access token into its certificate, and reads them. They are a URI among the subject alternative names.
 *
 *     uri = "polycast:" role "?" query        the selector `to` as it is, lists as JSON; percent-encoded, so that nothing can end the name
 */
import { LIMITS_OF_ROLE } from './material.ts'
import type { Role, TokenLimits } from './material.ts'

/** Undefined for a role without limits. */
export function limitsUri(role: Role, limits: TokenLimits): string | undefined {
  if (role !== 'deliver' && role !== 'live') return undefined
  const query = new URLSearchParams()
  for (const key of LIMITS_OF_ROLE[role]) {
    const value = limits[key]
    if (value !== undefined) query.append(key, typeof value === 'string' ? value : JSON.stringify(value))
  }
  return `polycast:${role}?${query.toString()}`
}

/** Reads `subjectAltName`. Returns undefined if the role has limits and they are missing or malformed: that must not mean unlimited. */
export function readLimits(role: Role, names: string): TokenLimits | undefined {
  if (role !== 'deliver' && role !== 'live') return {}
  const prefix = `URI:polycast:${role}?`
  const uri = names.split(', ').find((one) => one.startsWith(prefix))
  if (uri === undefined) return undefined
  const query = new URLSearchParams(uri.slice(prefix.length))
  const given = LIMITS_OF_ROLE[role].filter((key) => query.has(key))
  try {
    return Object.fromEntries(given.map((key) => [key, key === 'to' ? query.get(key) : JSON.parse(query.get(key)!)])) as TokenLimits
  } catch {
    return undefined // No seed has written this.
  }
}
