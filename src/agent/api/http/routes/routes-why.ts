/** The route of `polycast why`. */
import { z } from 'zod'
import { SUBJECT_KINDS, whyReport } from '../../../operations/why/why-report.ts'
import { json, routesOf, ok } from '../route.ts'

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
    handle: async ({ parts, query, caller }) => ok(await parts.why.explain(query, caller.signer)),
  }),
]
