/** `polycast token ls`. */
import type { TokenLimits } from '../../agent/base/certificates/material.ts'
import type { ListedToken } from '../../agent/base/certificates/token-log.ts'
import type { Context } from '../client/context.ts'
import { formatTable, formatTime } from '../terminal/formatting.ts'

/** The flags of `token create`, by the limits that they set. */
const FLAGS: Readonly<Record<keyof TokenLimits, string>> = {
  to: '--to',
  destinations: '--dest',
  owners: '--owner',
  contents: '--content',
  publish: '--publish',
  subscribe: '--subscribe',
  sendStreams: '--send-stream',
  playStreams: '--play-stream',
}

/** Runs `token ls`. */
export async function listTokens(context: Context): Promise<void> {
  const list = await context.api.json('GET /v1/tokens')
  context.report(list, () => tokenTable(list.tokens, Date.now()))
}

export function tokenTable(tokens: readonly ListedToken[], now: number): string {
  const rows = tokens.map((token) => {
    const { id, role, name = '', uses, usedBy, expiresAt, serial } = token
    const isUsedUp = uses !== undefined && usedBy.length >= uses
    const until = isUsedUp ? 'used up' : expiresAt < now ? 'expired' : formatTime(expiresAt)
    const used = serial === undefined ? `${usedBy.length}${uses === undefined ? '' : ` of ${uses}`}` : '-'
    return [id, role, name, used, until, lastUseText(token), limitsText(token)]
  })
  return formatTable(['ID', 'ROLE', 'NAME', '>USED', 'UNTIL', 'LAST USE', 'LIMITS'], rows)
}

/** An API token without recorded limits comes from a version that did not record uses either. */
function lastUseText({ lastUsedAt, lastUsedOn, serial, limits, usedBy }: ListedToken): string {
  if (lastUsedAt !== undefined) return `${formatTime(lastUsedAt)}${lastUsedOn === undefined ? '' : ` on ${lastUsedOn}`}`
  return usedBy.length > 0 || (serial !== undefined && limits === undefined) ? 'unknown' : 'never'
}

function limitsText({ role, limits, group, tags = {}, memberLimits }: ListedToken): string {
  if (role === 'deliver' && limits === undefined) return 'unknown'
  const given: TokenLimits = limits ?? memberLimits ?? {}
  const keys = Object.keys(FLAGS) as (keyof TokenLimits)[]
  return [
    ...(memberLimits === undefined ? [] : ['--limited', ...(memberLimits.services ?? []).map((service) => `--allow ${service}`)]),
    ...(group === undefined ? [] : [group.includes('=') ? '--group' : `--group ${group}`]),
    ...Object.entries(tags).map(([key, value]) => `--tag ${key}=${value}`),
    ...keys.flatMap((key) => [given[key] ?? []].flat().map((value) => `${FLAGS[key]} ${value}`)),
  ].join(' ')
}
