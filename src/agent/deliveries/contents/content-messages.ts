/**
 * The calls between nodes about contents: their names, params and results (docs/specs/03-deliveries.md §2).
 *
 * All of this comes from other nodes, so it is bounded and validated before use: params on arrival, results on return. Unknown keys are
 * dropped, so that a later version may add some.
 */
import { z } from 'zod'
import { bytes, hex, nodeName, rules, ticket, time } from '../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { sourceRights } from './source-rights.ts'

const idText = z.string().regex(/^[0-9a-f]{8,64}$/)

/** Members that one call asks an owner to pass over. */
export const MAX_AVOIDED = 16

/** `content.open`: lets the caller fetch a content. An owner that lacks a URL's content starts to read it. An unknown id gives null. */
export type OpenParams = Inferred<typeof openParams>
const openParams = z.object({
  url: z.optional(z.string().max(8192)),
  headers: z.optional(z.record(z.string().max(256), z.string().max(16 * 1024))),
  /** Read the whole source, even if it says that nothing has changed. */
  fresh: z.optional(z.boolean()),
  /** The key of the source, if it cannot be derived from the URL. */
  key: z.string().max(8192).optional(),
  /** Accept the last known content if the source cannot be reached. */
  staleIfError: z.optional(z.boolean()),
  /** See `Freshness`. An owner before 0.7.0 ignores it. */
  isForDelivery: z.optional(z.boolean()),
  /** The age of the order, ms. Any answer that the source gave since then serves it. */
  ageMs: z.optional(time),
  /** Members that have failed to give the URL's content to the caller. */
  avoid: z.optional(z.array(nodeName).max(MAX_AVOIDED)),
  /** Asks for a prefix's rules, which the caller passes on to the receivers. */
  takesRules: z.optional(z.boolean()),
  /** The signature of the order's token over the URL. See `MemberReads`. */
  signed: z.optional(z.unknown()),
  id: z.optional(idText),
  /** A seed asks for the id as the owner of a URL whose source has named this content, or as the standby of its delivery. */
  isForSource: z.optional(z.boolean()),
  /** A seed asks with the rights of this member alone. Version 0.6.0 ignores it. */
  forMember: z.optional(nodeName),
})

export type OpenResult = NonNullable<Inferred<typeof openResult>>
const openResult = z.nullable(
  z.object({
    ticket,
    /** Known once the source was read to its end. */
    contentId: z.optional(hex),
    totalBytes: z.optional(bytes),
    /** The owner asked the source of the URL. */
    isCurrent: z.optional(z.boolean()),
    /** The content is not for every member: the caller must not give it to others by its id. */
    isPrivate: z.optional(z.boolean()),
    /** For an id: who could read the content at its source. An agent of 0.6.0 does not tell. */
    rights: z.optional(sourceRights),
    /** The member that issued the ticket, if the owner of the URL does not have the content itself. */
    holder: z.optional(nodeName),
    /** Warnings for the user, one sentence each. */
    warnings: z.optional(z.array(z.string().max(20_000)).max(128)),
    /** For the paths that a prefix itself leaves out. */
    rules: z.optional(rules),
  }),
)

const sealedParams = z.object({ swarmId: hex })

/** `content.sealed`: waits a while for the end of a publication. Raises the publication's error if it failed. */
export type SealedResult = Inferred<typeof sealedResult>
const sealedResult = z.discriminatedUnion('state', [
  z.object({ state: z.enum(['running', 'unknown']) }),
  z.object({ state: z.literal('sealed'), contentId: hex, totalBytes: bytes }),
])

// The calls.
export const CONTENT_OPEN = nodeCall('content.open', openParams, openResult)
export const CONTENT_SEALED = nodeCall('content.sealed', sealedParams, sealedResult)
