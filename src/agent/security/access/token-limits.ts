/** The rules that follow from the limits of an access token (docs/specs/14-access.md §2). */
import { hash } from 'node:crypto'
import { userInfo } from 'node:os'
import { patternProblem, streamProblem } from '../../../core/live/topic-names.ts'
import { fail } from '../../../system/errors.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { allowsLive, isNamedBy, LIVE_WORDS, type LiveAction } from '../../credentials/rights/member-limits.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { matches, parseSelector } from '../../cluster/membership/selector.ts'
import type { Placing } from '../../transfer/data-plane/output-request.ts'
import { LIMITS_OF_ROLE } from '../../credentials/certificates/material.ts'
import type { Identity, Role, TokenLimits } from '../../credentials/certificates/material.ts'

/** The set-uid and set-gid bits. */
const SET_ID = 0o6000

/** Whether a token may deliver only to some members or directories. Such a token also takes only some contents, and sets no owner. */
export function isLimited({ to, destinations }: TokenLimits): boolean {
  return to !== undefined || destinations !== undefined
}

/**
 * Returns 32 hex digits that identify a token's holder. Tokens with the same name and the same reach have the same holder, so a replacement
 * token keeps access to the contents of its predecessor.
 */
export function holderOf({ name, to, destinations, subscribe }: Identity): string {
  return hash('sha256', JSON.stringify([name, to, destinations?.toSorted(), subscribe?.toSorted()])).slice(0, 32)
}

/**
 * Whether a token may cancel, pause, resume or replace an order. `orderer` is the token that gave the order, if one did. The role admin may
 * steer every order, and any other token those of its own holder.
 */
export function maySteer(token: Identity, orderer: Identity | undefined): boolean {
  return token.role === 'admin' || (token.role === orderer?.role && holderOf(token) === holderOf(orderer))
}

/** Whether a token's limit on members allows deliveries to this one. */
export function mayReach({ to }: TokenLimits, member: Member): boolean {
  return to === undefined || matches(parseSelector(to), member)
}

/** The limits among the fields of an order for a token, or of an identity. */
export function limitsIn(fields: TokenLimits): TokenLimits {
  const keys = [...LIMITS_OF_ROLE.deliver, ...LIMITS_OF_ROLE.live]
  return Object.fromEntries(keys.flatMap((key) => (fields[key] === undefined ? [] : [[key, fields[key]]])))
}

/** Refuses limits that are malformed, or that a token of this role cannot have. Errors: bad-request, selector-invalid. */
export function checkLimitsOf(role: Role | 'limited', limits: TokenLimits): void {
  const refuse = (reason: string): PolycastError => fail('bad-request', { reason })
  const has = (keys: readonly (keyof TokenLimits)[]): boolean => keys.some((key) => limits[key] !== undefined)
  if (limits.to !== undefined) parseSelector(limits.to)
  if (role !== 'deliver' && has(LIMITS_OF_ROLE.deliver))
    throw refuse('only a token with the role deliver can be limited to members and destinations, or be allowed owners and contents')
  if (has(['owners', 'contents']) && !isLimited(limits))
    throw refuse('a token without --to and --dest may set every owner and take every content')
  if (role !== 'live' && role !== 'limited' && has(LIMITS_OF_ROLE.live))
    throw refuse('only a token with the role live can be limited to topics and streams, or one for limited members')
  if (role === 'live' && !has(LIMITS_OF_ROLE.live))
    throw refuse('a token with the role live needs --publish, --subscribe, --send-stream or --play-stream')
  const { publish = [], subscribe = [], sendStreams = [], playStreams = [], contents = [] } = limits
  const problems = [
    ...[...publish, ...subscribe].map((pattern) => [pattern, patternProblem(pattern)]),
    ...[...sendStreams, ...playStreams].map((pattern) => [
      pattern,
      pattern === '*' ? undefined : streamProblem(pattern.replace(/\*$/, '')),
    ]),
    ...contents.map((pattern) => [pattern, pattern.slice(0, -1).includes('*') ? '* can only be its last character' : undefined]),
  ]
  for (const [pattern, problem] of problems) if (problem !== undefined) throw refuse(`${JSON.stringify(pattern)} is no pattern: ${problem}`)
}

/** Whether a token was allowed the content that a name of the catalog stands for. */
export function mayTakeName({ contents = [] }: Identity, name: string): boolean {
  return contents.some((pattern) => isNamedBy(pattern.replace(/^name:/, ''), name))
}

/**
 * Says which of the ordered rights a limited token may not set, as the end of a sentence; undefined if it may set all. The agent's own user
 * and group are always allowed, because a file gets them without any order.
 */
export function forbiddenRights(identity: Identity, { mode = '0', owner, group }: Placing = {}): string | undefined {
  if (!isLimited(identity)) return undefined
  if ((Number.parseInt(mode, 8) & SET_ID) !== 0) return `may not set the set-uid or set-gid bit (--mode ${mode})`
  const isAllowed = (account: string | undefined, ownId: number | undefined): boolean =>
    account === undefined || identity.owners?.includes(account) === true || account === String(ownId) || account === ownUserName()
  if (!isAllowed(owner, process.getuid?.())) return `may not give files to the user ${owner}`
  return isAllowed(group, process.getgid?.()) ? undefined : `may not give files to the group ${group}`
}

/** Whether a caller's limits allow an action on a topic, a pattern of topics, or a stream. Only the role live has such limits. */
export function mayDo(identity: Identity | undefined, action: LiveAction, name: string): boolean {
  return identity?.role !== 'live' || allowsLive(identity, action, name)
}

/** Errors: token-limited, unless `mayDo`. */
export function mustBeAllowed(identity: Identity | undefined, action: LiveAction, name: string): void {
  if (identity === undefined || mayDo(identity, action, name)) return
  const { doing, flag } = LIVE_WORDS[action]
  const allowed = identity[action] === undefined ? '' : `, only ${identity[action].join(', ')}`
  const hint = `A seed makes a token that allows it: polycast token create --role live ${flag} PATTERN`
  throw fail('token-limited', { name: identity.name, limit: `may not ${doing} ${JSON.stringify(name.slice(0, 200))}${allowed}`, hint })
}

function ownUserName(): string | undefined {
  try {
    return userInfo().username
  } catch {
    return undefined // A container may run as a user id without an account.
  }
}
