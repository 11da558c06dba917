/** A registry's answer to a query, reduced to the fields that nodes pass on (docs/specs/12-images.md §1). */
import { z } from 'zod'
import { isDigest } from '../reference.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** A manifest that is longer in base64 is not shared, because a call may have only 1 MiB. */
export const MAX_SHARED_CHARACTERS: number = 1000 * 1024

const text = z.string().max(4096)
const digest = z.string().refine(isDigest)
const bytes = z.int().min(0)

export type RegistryResponse = Inferred<typeof registryResponse> & {
  /** With status 0: TLS or the proxy failed, so the registry itself may be well. Such a response is not passed to other nodes. */
  readonly isOwnFault?: boolean
}
export const registryResponse = z.object({
  /** The HTTP status. 0 means that the registry did not answer, and `reason` says why. */
  status: z.int().min(0).max(599),
  digest: z.optional(digest),
  mediaType: z.optional(text),
  size: bytes.optional(),
  /** The registry's header WWW-Authenticate. */
  challenge: z.optional(z.string().max(16 * 1024)),
  retryAfter: text.optional(),
  reason: text.optional(),
  manifest: z.optional(z.base64().max(MAX_SHARED_CHARACTERS)),
  /** If the registry did not answer: the last known target of the tag, and its age in ms. */
  last: z.optional(z.object({ digest, mediaType: text, size: bytes, ageMs: z.number().min(0) })),
})
