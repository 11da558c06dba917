/** The route of `polycast why`. */
import { z } from 'zod'
import { CAUSES, NETWORK_LIMIT_KINDS, SUBJECT_KINDS, type WhyReport } from '../../../operations/why/why-report.ts'
import { json, routesOf, ok } from '../route.ts'
import { answer } from '../../../base/named-objects.ts'

const networkLimit = z.object({
  kind: z.enum(NETWORK_LIMIT_KINDS),
  member: z.exactOptional(z.string().describe('the member that has the link; a `downlink` without one stands for those of all members')),
  members: z.exactOptional(z.array(z.string()).describe('with the kind `shared-link`: the members behind that link')),
  bytesPerSec: z.number().describe('the rate while it was full'),
})

const bound = z.object({
  limits: z.array(networkLimit).describe('one limit, or two if the evidence cannot tell which of them was reached'),
  leastMs: z.number().describe('the least time that the limit allows'),
  tookMs: z.number().describe('the time of the delivery, or of the member that was asked about'),
  ratio: z.number().describe('`tookMs` divided by `leastMs`'),
  sentence: z.string(),
})

const whyReport: z.ZodType<WhyReport> = answer(
  'WhyReport',
  'The cause that limited a delivery, with its evidence. docs/operating/troubleshooting.md#a-delivery-was-slow explains each cause.',
  {
    subject: z.object({
      kind: z.enum(SUBJECT_KINDS),
      name: z.string(),
      delivery: z.exactOptional(z.string().describe('the id of the delivery that was judged')),
    }),
    isRunning: z.boolean(),
    summary: z.string().describe('size, members and time, in words'),
    cause: z.enum(CAUSES),
    member: z.exactOptional(z.string().describe('the member at which the cause lies')),
    sender: z.exactOptional(z.string().describe('with the cause `path`: the other end, at which the cause may lie instead')),
    members: z.exactOptional(z.array(z.string()).describe('with the cause `shared-link`: the members behind that link')),
    sentence: z.string(),
    evidence: z.array(z.string()),
    figures: z.record(z.string(), z.number()).describe('the numbers of the evidence; their names depend on the cause'),
    advice: z.string(),
    bound: z.exactOptional(bound.describe('the limit of the network that bound the delivery; missing unless a link was shown to be full')),
    gaps: z
      .array(z.object({ member: z.string(), reason: z.enum(['outdated', 'silent', 'no-record']) }))
      .describe('members that gave no measurements'),
    notes: z.array(z.string()),
  },
)

const route = routesOf('deliveries')

/** The row for `/v1/why`. */
export const WHY_ROUTES = [
  route({
    method: 'GET',
    path: '/v1/why',
    operationId: 'explainSpeed',
    role: 'read',
    needsMembers: true,
    summary: 'The cause that limited a delivery, a member or an image, and what to change',
    description: 'It asks at most about 100 members for their measurements, and sends no test traffic.',
    query: z.strictObject({
      subject: z
        .string()
        .min(1)
        .max(1024)
        .optional()
        .describe("a delivery's id or name, a member or an image; by default the last delivery"),
      kind: z.enum(SUBJECT_KINDS).optional().describe('the kind of the subject, where its name fits several'),
    }),
    responses: { 200: json('The verdict.', whyReport) },
    errors: ['subject-not-found', 'member-unreachable'],
    handle: async ({ parts, query }) => ok(await parts.why.explain(query)),
  }),
]
