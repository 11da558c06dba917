/** `polycast token`, `revoke` and `ca`: admit machines to a secured cluster, shut them out, and replace the authority. */
import type { ListedToken } from '../../agent/credentials/certificates/token-log.ts'
import { joinLine, seedsIn } from '../../agent/credentials/certificates/join-line.ts'
import { commandFor } from '../../agent/credentials/certificates/token-flags.ts'
import type { Context } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { tagsOf } from '../arguments/tag-pairs.ts'
import { failure } from '../client/failure.ts'
import { RENEWAL } from '../deliveries/delivery-view.ts'
import { formatTime, printable } from '../terminal/formatting.ts'
import type { Rotated, TokenOrder } from '../../agent/security/trust/trust-api.ts'

/** The exit code when some members could not be told of the change. */
const SOME_MISSING = 3
/** The longest `--ttl`. The API refuses longer lifetimes too, but its message does not name the flag. */
const MAX_TTL_DAYS = 366
/** A token holds its selector, and has to fit into a header of HTTP. */
const MAX_LIMIT_CHARACTERS = 1024
const API_TOKENS: Readonly<Record<string, string>> = {
  admin: 'Token with all rights',
  deliver: 'Token for deliveries',
  read: 'Read-only token',
  live: 'Token for topics and streams',
}

/** The flags of `token create`. */
export interface TokenOptions {
  readonly role?: string
  readonly name?: string
  readonly uses?: string
  readonly group?: string | true
  readonly tag?: string[]
  readonly limited?: boolean
  readonly resetRights?: boolean
  readonly allow?: string[]
  readonly ttl?: string
  readonly to?: string
  readonly dest?: string[]
  readonly owner?: string[]
  readonly content?: string[]
  readonly publish?: string[]
  readonly subscribe?: string[]
  readonly sendStream?: string[]
  readonly playStream?: string[]
}

/** Runs `token create`. A terminal gets the line for a new machine. A pipe or a file gets the token alone. */
export async function createToken(context: Context, options: TokenOptions): Promise<void> {
  const { name, uses, ttl, to, dest, publish, subscribe, sendStream: sendStreams, playStream: playStreams } = options
  const isLive = options.limited !== true && (publish ?? subscribe ?? sendStreams ?? playStreams) !== undefined
  const { role = isLive ? 'live' : undefined } = options
  const services = options.allow?.flatMap((list) => list.toLowerCase().split(','))
  if (services?.some((service) => service !== 'images' && service !== 'cache') === true)
    throw await failure('usage', { reason: '--allow takes images or cache.' })
  const lifetimeMs = await milliseconds('--ttl', ttl)
  if (lifetimeMs !== undefined && (lifetimeMs < 1000 || lifetimeMs > MAX_TTL_DAYS * 86_400_000))
    throw await failure('usage', { reason: `--ttl can be at least 1s and at most ${MAX_TTL_DAYS}d.` })
  if (uses !== undefined && !/^[1-9]\d{0,5}$/.test(uses))
    throw await failure('usage', { reason: `--uses ${uses} is not a positive whole number.` })
  if (to !== undefined && to.length > MAX_LIMIT_CHARACTERS)
    throw await failure('usage', { reason: '--to is too long for a token. Give these machines a tag, and limit the token to that tag.' })
  const body = {
    role: role as TokenOrder['role'],
    name,
    uses: uses === undefined ? undefined : Number(uses),
    group: options.group === true ? '' : options.group,
    tags: options.tag && (await tagsOf('--tag', options.tag)),
    isLimited: options.limited,
    resetsRights: options.resetRights,
    services: services as TokenOrder['services'],
    lifetimeMs,
    to,
    destinations: dest,
    owners: options.owner,
    contents: options.content,
    ...{ publish, subscribe, sendStreams, playStreams },
  }
  const made = await context.api.json('POST /v1/tokens', { body })
  if (context.isJson) return context.printJson(made)
  if (made.missing !== undefined)
    context.note(`only this seed has the token, until one of these is back: ${made.missing.map(printable).join(', ')}\n`)
  const until = `until ${formatTime(made.expiresAt)}`
  const seeds = seedsIn(made.command ?? '')
  const line = seeds && joinLine(seeds, made.token, `${process.env['SUDO_USER'] === undefined ? '' : 'sudo '}polycast up --join`)
  if (line === undefined) context.note(`${API_TOKENS[role ?? ''] ?? 'Token'}, valid ${until}. Set it as POLYCAST_TOKEN:\n`)
  else context.note(`Run this on the new machine, ${until}:\n${process.stdout.isTTY ? '' : `  ${line}\n`}`)
  context.print(`${process.stdout.isTTY ? (line ?? made.token) : made.token}\n`)
}

/** Runs `token rm`. */
export async function removeTokens(context: Context, ids: readonly string[]): Promise<number> {
  const missing = new Set<string>()
  let lapsedOrders: Rotated['lapsedOrders']
  for (const id of ids) {
    const told = await context.api.json('DELETE /v1/tokens/{id}', { path: { id } })
    for (const member of told.missing) missing.add(member)
    lapsedOrders = told.lapsedOrders
    if (!context.isJson) context.print(`Token ${printable(id)} is revoked\n`)
  }
  if (context.isJson) context.printJson({ missing: [...missing], lapsedOrders })
  tellLapses(context, lapsedOrders)
  return tellMissing(context, [...missing])
}

/** Runs `revoke`. */
export async function revoke(context: Context, name: string, options: { readonly force?: boolean }): Promise<number> {
  const result = await context.api.json('POST /v1/revocations', { body: { name, force: options.force } })
  context.report(result, () => `${printable(name)} is shut out\n`)
  if (!result.isKnown)
    context.note(`no member called ${printable(name)} was ever seen here; only a token that is made from now on admits one\n`)
  for (const token of result.removedTokens ?? []) {
    const { id, usedBy } = token
    const another = printable(commandFor(token))
    context.note(`token ${printable(id)} is removed, because ${printable(name)} may know it; make another with: ${another}\n`)
    const others = usedBy.filter((one) => one !== name).map(printable)
    if (others.length > 0) context.note(`these have joined with it too, and are not revoked by this: ${others.join(', ')}\n`)
  }
  const { validTokens = [] } = result
  if (validTokens.length > 0)
    context.note(
      `these tokens are still valid; if one was stored on ${printable(name)}, end it with: polycast token rm ID\n${tokenLines(validTokens)}`,
    )
  if (result.wasSeed)
    context.note(
      `${printable(name)} has had the authority's key, and can admit any machine until you replace the authority:\n` +
        '  polycast ca rotate\n  polycast ca rotate --forget\n',
    )
  for (const member of result.serf)
    context.note(`${printable(member)} is a Serf agent: give it the new gossip key by hand, which polycast keys list --reveal shows\n`)
  tellLapses(context, result.lapsedOrders)
  return tellMissing(context, result.missing)
}

/** Runs `ca rotate`. */
export async function rotateAuthority(context: Context, options: { readonly forget?: boolean }): Promise<number> {
  const isForgetting = options.forget === true
  const result = await context.api.json('POST /v1/authorities', { body: { forget: options.forget } })
  if (context.isJson) context.printJson(result)
  else if (isForgetting) context.print('the earlier authorities are no longer trusted\n')
  else
    context.print(
      'the cluster has a new authority; its members renew their certificates automatically\n' +
        'the earlier one and its tokens are trusted until: polycast ca rotate --forget\n',
    )
  const { endedTokens = [] } = result
  const remade = endedTokens.map((token) => `${tokenLines([token])}    ${printable(commandFor(token))}\n`)
  if (remade.length > 0) context.note(`these tokens have ended with them; the command below each makes a new one\n${remade.join('')}`)
  tellLapses(context, result.lapsedOrders)
  return tellMissing(context, result.missing)
}

function tokenLines(tokens: readonly ListedToken[]): string {
  const lines = tokens.map(({ id, role, name, group }) =>
    [id, role, name ?? (group === undefined ? '' : `group ${group}`)].join(' ').trim(),
  )
  return lines.map((line) => `  ${printable(line)}\n`).join('')
}

function tellLapses(context: Context, orders: Rotated['lapsedOrders'] = []): void {
  if (orders.length === 0) return
  const lines = orders.map(
    ({ id, name, selector, dest, lapse }) => `${id}: ${name} --to ${selector}${dest && ` --dest ${dest}`} (${lapse})`,
  )
  const list = lines.map((line) => `  ${printable(line)}\n`).join('')
  context.note(
    `members that join later no longer get these standing orders:\n${list}${RENEWAL}; to end one: polycast deliveries cancel ID\n`,
  )
}

function tellMissing(context: Context, missing: readonly string[]): number {
  if (missing.length === 0) return 0
  context.note(`not told yet: ${missing.map(printable).join(', ')}; they learn it from a seed when they are back\n`)
  return SOME_MISSING
}
