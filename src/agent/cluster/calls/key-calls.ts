/** The calls by which seeds keep and tell the keys of publishers (docs/specs/16-chains.md §12). */
import { z } from 'zod'
import type { Inferred } from '../../schemas/inferred.ts'
import { nodeName, nothing } from './call-fields.ts'
import { nodeCall } from './node-call.ts'

/** A public key: SubjectPublicKeyInfo in base64. */
const key = z.string().max(200)

/** `key` is missing if the seeds have no record. It is empty if the machine itself has shown that its agent does not sign. */
export type KeyAnswer = Inferred<typeof keyAnswer>
const keyAnswer = z.object({ key: key.optional(), isMachine: z.boolean() })

/** A member tells a seed that it signs with this key. */
export const TRUST_SIGNS = nodeCall('trust.signs', z.object({ key: key.min(1) }), nothing)

/** Asks a seed for the key of a name, and whether a machine has ever had a certificate for that name. */
export const TRUST_KEY = nodeCall('trust.key', z.object({ name: nodeName }), keyAnswer)
