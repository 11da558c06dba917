/** The limits of an access token and of a limited member as zod fields, for the API and for the seeds' records. */
import { z } from 'zod'
import { SERVICES, type MemberLimits } from '../../credentials/rights/member-limits.ts'
import type { TokenLimits } from '../../credentials/certificates/material.ts'

const text = z.string().min(1).max(1024)
const list = (description: string) => z.optional(z.array(text).min(1).max(16).describe(description))

export const LIMIT_FIELDS = {
  to: z.optional(text.describe('for the role deliver: only to members of this selector')),
  destinations: list('for the role deliver: only below these directories'),
  owners: list('with to or destinations: the users and groups that it may give files to'),
  contents: list('with to or destinations: names of the catalog that it may deliver; a * at the end stands for any text'),
  publish: list('for the role live, or a limited member: patterns of the topics that it may publish on'),
  subscribe: list('for the role live, or a limited member: patterns of the topics that it may read'),
  sendStreams: list('for the role live, or a limited member: the streams that it may send; a * at the end stands for any text'),
  playStreams: list('for the role live, or a limited member: the streams that it may play; a * at the end stands for any text'),
} satisfies Record<keyof TokenLimits, z.ZodType>

export const services = z.optional(
  z.array(z.enum(SERVICES)).min(1).max(16).describe("for a limited member: seeds ask registries (images) or the cache's upstreams for it"),
)

const { publish, subscribe, sendStreams, playStreams } = LIMIT_FIELDS
export const memberLimits: z.ZodType<MemberLimits> = z.object({ services, publish, subscribe, sendStreams, playStreams })
