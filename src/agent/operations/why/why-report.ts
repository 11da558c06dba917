/** The answer of `polycast why`, as the HTTP API has it. All other code imports only the types. */
import { z } from 'zod'
import { optional, text } from '../../schemas/api-fields.ts'
import { answer } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'

export const CAUSES = [
  'source',
  'uplink',
  'link',
  'path',
  'shared-link',
  'disk',
  'cpu',
  'loss',
  'feedback',
  'zone',
  'buffers',
  'rate-limit',
  'yielding',
  'hook',
  'batches',
  'failure',
  'nothing',
  'unknown',
] as const

/** The terms of the least time: the origin's uplink, the sum of all uplinks, a member's downlink, and a link that members share. */
export const NETWORK_LIMIT_KINDS = ['origin-uplink', 'uplinks', 'downlink', 'shared-link'] as const

export const SUBJECT_KINDS = ['delivery', 'member', 'image'] as const

export interface WhyQuestion {
  /** A delivery's id or name, a member or an image; by default the last delivery. */
  readonly subject?: string
  /** Needed only where a name fits several kinds. */
  readonly kind?: (typeof SUBJECT_KINDS)[number] | undefined
}

export type NetworkLimit = Inferred<typeof networkLimit>
const networkLimit = z.object({
  kind: z.enum(NETWORK_LIMIT_KINDS),
  member: optional(text.describe('the member that has the link; a `downlink` without one stands for those of all members')),
  members: optional(z.array(text).describe('with the kind `shared-link`: the members behind that link')),
  bytesPerSec: z.number().describe('the rate while it was full'),
})

/** The limit of the network that bound a delivery, and how near the delivery came to it. */
export type Bound = Inferred<typeof bound>
const bound = z.object({
  limits: z.array(networkLimit).describe('one limit, or two if the evidence cannot tell which of them was reached'),
  leastMs: z.number().describe('the least time that the limit allows'),
  tookMs: z.number().describe('the time of the delivery, or of the member that was asked about'),
  ratio: z.number().describe('`tookMs` divided by `leastMs`'),
  sentence: text,
})

export type WhyReport = Inferred<typeof whyReport>
export const whyReport = answer(
  'WhyReport',
  'The cause that limited a delivery, with its evidence. docs/operating/troubleshooting.md#a-delivery-was-slow explains each cause.',
  {
    subject: z.object({
      kind: z.enum(SUBJECT_KINDS),
      name: text,
      delivery: optional(text.describe('the id of the delivery that was judged')),
    }),
    isRunning: z.boolean(),
    summary: text.describe('size, members and time, in words'),
    cause: z.enum(CAUSES),
    member: optional(text.describe('the member at which the cause lies')),
    sender: optional(text.describe('with the cause `path`: the other end, at which the cause may lie instead')),
    members: optional(z.array(text).describe('with the cause `shared-link`: the members behind that link')),
    sentence: text,
    evidence: z.array(text),
    /** Each name ends in its unit. */
    figures: z.record(text, z.number()).describe('the numbers of the evidence; their names depend on the cause'),
    advice: text,
    bound: optional(bound.describe('the limit of the network that bound the delivery; missing unless a link was shown to be full')),
    gaps: z.array(z.object({ member: text, reason: z.enum(['silent', 'no-record']) })).describe('members that gave no measurements'),
    /** Sentences on failures, on the choice between swarm and multicast, and on the limits of the evidence. */
    notes: z.array(text),
  },
)

export type Verdict = Pick<WhyReport, 'cause' | 'member' | 'sender' | 'members' | 'sentence' | 'evidence' | 'figures' | 'advice'>

/** The measurements of a verdict. */
export type Facts = Pick<Verdict, 'evidence' | 'figures'>

/** The subject of a report. An image that engines have pulled has no `delivery`. */
export type Subject = WhyReport['subject']

/**
 * A member that gave no measurements. `silent` means that it did not answer, and
 * `no-record` that it has none for this subject.
 */
export type Gap = WhyReport['gaps'][number]
