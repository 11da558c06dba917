/** The record that holds a token's terms (docs/specs/17-records.md §7). */
import { z } from 'zod'
import { ROLES } from '../../credentials/certificates/material.ts'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import { valueOf } from '../../cluster/records/record.ts'
import type { Subject } from '../../cluster/records/record.ts'
import type { Change } from '../../cluster/records/records.ts'
import { LIMIT_FIELDS, memberLimits } from '../access/limits-schema.ts'

const madeToken: z.ZodType<MadeToken> = z.object({
  id: z.string(),
  role: z.enum(ROLES),
  name: z.optional(z.string()),
  uses: z.optional(z.number()),
  group: z.optional(z.string()),
  tags: z.optional(z.record(z.string(), z.string())),
  memberLimits: z.optional(memberLimits),
  resetsRights: z.optional(z.boolean()),
  authority: z.optional(z.string()),
  createdAt: z.number(),
  expiresAt: z.number(),
  serial: z.optional(z.string()),
  limits: z.optional(z.object(LIMIT_FIELDS)),
})

const MADE = 'made'
/** The record key for a group's token. */
const MADE_FOR_GROUP = 'made-for-group'
/** The record key for a token of limited members, for the same reason. */
const MADE_LIMITED = 'made-limited'

export function tokenRecord(made: MadeToken): Change {
  return { key: made.memberLimits !== undefined ? MADE_LIMITED : made.group === undefined ? MADE : MADE_FOR_GROUP, value: made }
}

export function tokenOf(records: Subject): MadeToken | undefined {
  return madeToken.safeParse(valueOf(records.get(MADE) ?? records.get(MADE_FOR_GROUP) ?? records.get(MADE_LIMITED))).data
}
