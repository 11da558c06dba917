/** The fields that many calls between nodes share, as bounded schemas, and the check of a received value against a schema. */
import { z } from 'zod'
import { DIFFERENCE_MODES } from '../../../core/lib/difference-terms.ts'
import { PRIORITIES } from '../../../core/lib/priority.ts'
import { MAX_RULES_CHARACTERS } from '../../../outputs/source-choice.ts'
import { fail } from '../../../system/errors.ts'
import type { ErrorBody } from '../../../system/errors.ts'
import type { Ticket } from '../../transfer/data-plane/data-plane.ts'

/** zod would compile a function for each schema at its first use. That costs a first delivery more than it saves in a thousand calls. */
export const UNCOMPILED = { jitless: true } as const

export const bytes = z.number().int().min(0).max(Number.MAX_SAFE_INTEGER)
export const time = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
export const byteCount = bytes.describe('bytes')
export const milliseconds = time.describe('milliseconds')
/** Lines of a `.gitignore`. */
export const rules: z.ZodType<readonly string[]> = z.array(z.string().max(MAX_RULES_CHARACTERS)).max(MAX_RULES_CHARACTERS)
/** The id of a content, or a growing id. */
export const hex = z.string().regex(/^[0-9a-f]{64}$/)
export const priority = z.enum(PRIORITIES)
export const differenceMode = z.enum(DIFFERENCE_MODES)
export const nodeName = z.string().min(1).max(255)
export const nodeAddress = z.string().min(1).max(300)
/** The field by which a member asks on behalf of a token that its API was shown (security/access/token-proof.ts). */
export const tokenShown = { tokenProof: z.optional(z.string().max(16_384)) }

export interface TokenShown {
  readonly tokenProof?: string
}

/**
 * Keeps the bounds of a field out of the OpenAPI document. It is for shapes that both a call and an answer of the API have: a member's
 * message is checked against the bounds, but clients are not promised them.
 */
export function unlisted<Schema extends z.ZodType>(schema: Schema): Schema {
  return schema.meta({ minimum: undefined, minLength: undefined, maxLength: undefined, pattern: undefined })
}

const MAX_SENTENCE = 8192
/** A sentence or a paragraph for people. */
export const sentence = unlisted(z.string().max(MAX_SENTENCE))
const shortName = unlisted(z.string().max(64))

export const errorBody: z.ZodType<ErrorBody> = z.object({
  code: shortName.describe('the kind of failure, in kebab-case: stable, for programs'),
  message: sentence.describe('the failure and its cause, for people'),
  advice: sentence.describe('what to do about it'),
  exitCode: z.optional(z.int().describe('the exit code of the command line')),
  isRetryable: z.boolean().describe('whether the same call may succeed later without a change'),
  params: z.record(
    shortName,
    z.union([z.string(), z.number()]).refine((value) => String(value).length <= MAX_SENTENCE),
  ),
} satisfies Record<keyof ErrorBody, z.ZodType>)

/** The longest time that a ticket may make a receiver wait for multicast. */
const MAX_MULTICAST_WAIT_MS = 1_000

export const ticket: z.ZodType<Ticket> = z.object({
  swarmId: hex,
  trackers: z.array(nodeAddress).min(1).max(16),
  name: z.string().max(4096),
  header: z.optional(z.string().max(1024 * 1024)),
  diskBytes: z.optional(bytes),
  multicastWaitMs: z.optional(z.number().min(0).max(MAX_MULTICAST_WAIT_MS)),
  pass: z.optional(z.string().max(64)),
})

/** The result schema of calls that return nothing. */
export const nothing: z.ZodType<unknown> = z.unknown()

/** Validates a received value. Errors: bad-request, which names the first thing that is wrong. */
export function checked<T>(schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value, UNCOMPILED)
  if (result.success) return result.data
  const issue = result.error.issues[0]
  throw fail('bad-request', { reason: `${issue?.path.join('.') || 'the message'}: ${issue?.message ?? 'not understood'}` })
}
