/** The call by which the owner of a prefix gets signatures from the node that has the keys. */
import { z } from 'zod'
import { hex } from '../../../cluster/calls/call-fields.ts'
import { MAX_SIGNED_KEYS, type Signatures } from '../../../transfer/sources/s3/signature.ts'
import type { SignParams } from './s3-settings.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'

const text = z.string().max(8192)
const signParams: z.ZodType<SignParams> = z.object({
  grant: text,
  keys: z.optional(z.array(text).max(MAX_SIGNED_KEYS)),
  token: z.optional(text),
  isRenewal: z.optional(z.boolean()),
})

/** Any other parameter is dropped: it could choose other bytes. */
const signResult: z.ZodType<Signatures> = z.object({
  query: z.object({
    'X-Amz-Algorithm': text,
    'X-Amz-Credential': text,
    'X-Amz-Date': text,
    'X-Amz-Expires': text,
    'X-Amz-Security-Token': z.optional(text),
    'X-Amz-SignedHeaders': text,
  }),
  signatures: z.array(hex).max(MAX_SIGNED_KEYS),
})

// The calls.
export const S3_SIGN = nodeCall('s3.sign', signParams, signResult)
