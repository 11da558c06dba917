/** The shapes of tokens, revocations and authorities in the HTTP API. All other code imports only the types. */
import { z } from 'zod'
import { LIMIT_FIELDS, memberLimits, services } from '../access/limits-schema.ts'
import { ROLES } from '../../credentials/certificates/material.ts'
import type { ListedToken } from '../../credentials/certificates/token-log.ts'
import { optional, text, time } from '../../schemas/api-fields.ts'
import { answer, request } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const name = text.regex(/^[A-Za-z0-9._-]{1,128}$/)
const role = z.enum(ROLES)
const tags = z.record(text, text)
const names = z.array(text)
/** The longest lifetime of a token. Longer access needs a new token, so that a forgotten one does not work for ever. */
const MAX_LIFETIME_MS = 366 * 86_400_000

export type TokenOrder = Inferred<typeof tokenOrder>
export const tokenOrder = request('TokenOrder', 'A token that is to be made.', {
  role: optional(role.describe('node and seed let machines in; admin, deliver, read and live are for the API')),
  name: optional(name.describe('the name of the machine or the user that holds it')),
  uses: optional(z.int().min(1).max(100_000).describe('how many machines it lets in; any number by default')),
  lifetimeMs: optional(z.int().min(1000).max(MAX_LIFETIME_MS).describe('milliseconds; a day by default')),
  group: optional(
    text
      .regex(/^[A-Za-z0-9._-]{0,128}$/)
      .describe(
        'its machines may take the names of machines of this group that have left or are dead; empty for the group of all tokens with the same tags',
      ),
  ),
  tags: optional(tags.describe('its machines get these tags, and cannot change them')),
  isLimited: optional(z.boolean().describe('its machines are limited members, which only receive')),
  resetsRights: optional(z.boolean().describe('with name: the machine keeps none of the limits and fixed tags that its name had')),
  services,
  ...LIMIT_FIELDS,
})

export type NewToken = Inferred<typeof newToken>
export const newToken = answer('NewToken', 'A token, which is shown this once.', {
  id: text,
  token: text,
  expiresAt: time,
  command: optional(text.describe('the line for a shell on a machine that is to be a member')),
  missing: optional(names.describe('the other seeds, where none of them could be told: until one is back, only this seed has the token')),
})

const listedToken: z.ZodType<ListedToken> = answer('Token', 'A token that a seed has made.', {
  id: text,
  role,
  name: optional(text),
  uses: optional(z.int()),
  group: optional(text),
  tags: optional(tags.describe('the tags that its machines cannot change')),
  memberLimits: optional(memberLimits.describe('set if its machines are limited members')),
  resetsRights: optional(z.boolean().describe('its machine keeps none of the limits and fixed tags that its name had')),
  authority: optional(text.describe('SHA-256 of the certificate of the authority that it depends on')),
  createdAt: time,
  expiresAt: time,
  serial: optional(text.describe('of the certificate in a token for orders')),
  limits: optional(z.object(LIMIT_FIELDS).describe('of a token for the API; left out if an earlier version has made it')),
  usedBy: names.describe('machines that have joined with it'),
  lastUsedAt: optional(time.describe('the last join or request; requests of the five minutes after it are not recorded')),
  lastUsedOn: optional(text.describe('the node that got that request')),
})

export type TokenList = Inferred<typeof tokenList>
export const tokenList = answer('TokenList', 'Tokens.', { tokens: z.array(listedToken) })

export const revokeOrder = request('RevokeOrder', 'The machine or user to shut out.', {
  name,
  force: optional(z.boolean().describe('accepts a name that no machine and no token has had')),
})

const lapsedOrders = optional(
  z
    .array(z.object({ id: text, name: text, selector: text, dest: text, lapse: text.describe('the reason') }))
    .describe('the standing orders that later members refuse now; left out if there are none'),
)

export type Revoked = Inferred<typeof revoked>
export const revoked = answer('Revoked', 'The result of a revocation.', {
  lapsedOrders,
  missing: names.describe('members that have not been told; they learn it from a seed when they are back'),
  serf: names.describe('agents of Serf among the members, which need the new key of gossip by hand'),
  isKnown: z.boolean().describe('false where nobody has had that name, and the revocation was forced'),
  removedTokens: optional(z.array(listedToken).describe('tokens that it has used or that were made for its name; they are removed')),
  validTokens: optional(z.array(listedToken).describe('tokens that are still valid; remove those that were stored on the machine')),
  wasSeed: z.boolean().describe('it has had the key of an authority, which is to be replaced'),
})

export const rotateOrder = request('RotateOrder', 'A change of the authority.', {
  forget: optional(z.boolean().describe('makes no new one, but ends the trust in all but the newest')),
})

export type Rotated = Inferred<typeof rotated>
export const rotated = answer('Rotated', 'The members that a change of the cluster has not reached.', {
  lapsedOrders,
  endedTokens: optional(z.array(listedToken).describe('with forget: the valid tokens that have ended with the earlier authorities')),
  missing: names.describe('members that have not been told; they learn it from a seed when they are back'),
})

export type RevokedList = Inferred<typeof revokedList>
export const revokedList = answer('RevokedList', 'The names that were revoked.', {
  revoked: z.array(
    z.object({
      name: text,
      /** Its last revocation. */
      revokedAt: time,
      isMemberAgain: z.boolean().describe('a machine has joined under that name since, and is alive'),
    }),
  ),
})
