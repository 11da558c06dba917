/** `polycast token ls`. */
import { limitFlags } from '../../agent/credentials/certificates/token-flags.ts'
import type { ListedToken } from '../../agent/credentials/certificates/token-log.ts'
import type { Context } from '../client/context.ts'
import { formatTable, formatTime } from '../terminal/formatting.ts'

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

function limitsText(token: ListedToken): string {
  return token.role === 'deliver' && token.limits === undefined ? 'unknown' : limitFlags(token).join(' ')
}
