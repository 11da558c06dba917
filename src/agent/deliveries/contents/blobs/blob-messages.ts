/**
 * The calls between nodes about blobs, which are named by the digest of their bytes (docs/specs/03-deliveries.md §10). They are validated
 * like all calls (content-messages.ts). None carries a credential: a node reads a registry with the credential of its own client.
 */
import { z } from 'zod'
import { bytes, errorBody, hex, nodeName, ticket } from '../../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

const digest = z.string().regex(/^(?:(?:sha256|blake3):[0-9a-f]{64}|sha512:[0-9a-f]{128})$/)

/** Older builds of a blob that are named in one question. */
export const MAX_OLDER = 16
/** The field `older` has at most this many. The others are in `more`. */
const MAX_FIRST_OLDER = 4

/** A coordinator answers `blob.ask` after this time at the latest, ms. */
export const ASK_WAIT_MS = 5_000
/** A node answers `blob.standing` after this time at the latest, ms. */
export const STATUS_WAIT_MS = 30_000

/** Stands for the length of a private blob where an answer must have one. A secured cluster takes lengths only from tickets and offers. */
export const UNTOLD_BYTES = 0

/** The ticket of a blob. That of a private one has a `lock` in place of its pass and header (locked-ticket.ts). */
export type BlobTicket = Inferred<typeof blobTicket>
const blobTicket = z.intersection(ticket, z.object({ lock: z.optional(z.base64().max(1024 * 1024)) }))

/** The place of a blob: the node that has it whole, or the node that reads it from its registry. */
export type BlobLocation = Inferred<typeof location>
const location = z.discriminatedUnion('at', [
  z.object({ at: z.literal('whole'), contentId: hex, totalBytes: bytes, holder: nodeName }),
  z.object({ at: z.literal('reader'), reader: nodeName }),
])

/** `blob.ask`: asks a coordinator where to get a blob. The coordinator makes one of the callers the reader. */
export type AskParams = Inferred<typeof askParams>
export const askParams = z.object({
  digest,
  /** The caller has a registry to read it from. */
  mayRead: z.boolean(),
  /** The swarm and provider of the last answer, from which the caller can no longer get the blob. */
  lost: z.optional(z.object({ swarmId: hex, giver: nodeName })),
  /** The caller was the reader, and failed. */
  failed: z.optional(errorBody),
  /** The caller was chosen as the reader, but learned that the blob is at this place. */
  instead: z.optional(location),
})

/** Sends a node to the provider of a blob, `giver` on the wire. It has the content id if that provider has the whole blob. */
export interface BlobOffer {
  readonly state: 'come'
  readonly ticket: BlobTicket
  readonly giver: string
  readonly contentId?: string
  readonly totalBytes?: number
}

/** `read`: the caller is the reader. `wait`: ask again. `none`: nobody has the blob. */
export type AskResult = Inferred<typeof askResult>
export const askResult = z.discriminatedUnion('state', [
  z.object({
    state: z.literal('come'),
    ticket: blobTicket,
    giver: nodeName,
    contentId: z.optional(hex),
    totalBytes: bytes.optional(),
  }),
  z.object({ state: z.literal('read'), gone: hex.optional() }),
  z.object({ state: z.literal('wait') }),
  z.object({ state: z.literal('none'), error: errorBody.optional() }),
])

/** `blob.begin`: tells the other coordinators that the caller is about to read a blob from its registry. They may know a better place. */
export type BeginParams = Inferred<typeof beginParams>
export const beginParams = z.object({
  digest,
  /** A content that had these bytes, and that nobody has any more. */
  gone: hex.optional(),
})

export type BeginResult = Inferred<typeof beginResult>
export const beginResult = z.object({ instead: z.optional(location) })

/**
 * `blob.standing`: asks a node for its state of a blob. It answers when the state differs from `known`, or after `waitMs`. Steps
 * from `wanted` on to `chosen` and `opening` do not count.
 */
export type StatusParams = Inferred<typeof statusParams>
export const statusParams = z.object({
  digest,
  known: z.enum(['none', 'wanted', 'chosen', 'opening', 'reading', 'whole', 'failed']),
  waitMs: z.number().min(0).max(60_000),
})

/**
 * A node's state of a blob.
 *  - `wanted`: a client of the node waits for it.
 *  - `chosen`: the node is the reader, and first asks the coordinators whether they know a better place.
 *  - `opening`: the registry is being asked.
 *  - `reading`: the bytes that have arrived can be fetched.
 *  - `whole`: the node has it. In a secured cluster the answer has a ticket, because no blob is given by its content id there.
 *  - `failed`: the reading failed a short while ago.
 */
export type BlobStatus = Inferred<typeof statusResult>
export const statusResult = z.discriminatedUnion('state', [
  z.object({ state: z.enum(['none', 'wanted', 'chosen', 'opening']) }),
  z.object({ state: z.literal('reading'), ticket: blobTicket, totalBytes: bytes.optional() }),
  z.object({ state: z.literal('whole'), contentId: hex, totalBytes: bytes, ticket: blobTicket.optional() }),
  z.object({ state: z.literal('failed'), error: errorBody }),
])

/** `blob.difference`: asks a node for the difference between a blob and one of the caller's older builds. */
export type DifferenceParams = Inferred<typeof differenceParams>
export const differenceParams = z.object({
  digest,
  /** Digests of older builds, the likeliest first. */
  older: z.array(digest).max(MAX_FIRST_OLDER),
  /** On the wire: the rest of `older`. */
  more: z.optional(z.array(digest).max(MAX_OLDER - MAX_FIRST_OLDER)),
  /** Hold the answer until the difference has begun, or turns out to be impossible. */
  mayWait: z.optional(z.boolean()),
  /** In a secured cluster: proofs that the caller has the keys of these blobs, by digest. */
  proofs: z.optional(z.record(digest, z.string().max(64))),
})

/** A question as it is sent. */
export function splitOlder({ older, ...params }: DifferenceParams): DifferenceParams {
  const more = older.slice(MAX_FIRST_OLDER)
  return { ...params, older: older.slice(0, MAX_FIRST_OLDER), ...(more.length > 0 ? { more } : {}) }
}

/** A received question, with all older builds in one list. */
export function joinOlder({ older, more = [], ...params }: DifferenceParams): DifferenceParams {
  return { ...params, older: [...older, ...more] }
}

/** `making`: the difference has no bytes yet. */
export type DifferenceResult = Inferred<typeof differenceResult>
export const differenceResult = z.discriminatedUnion('state', [
  z.object({ state: z.literal('come'), older: digest, ticket }),
  z.object({ state: z.enum(['making', 'none']) }),
])

// The calls.
export const BLOB_ASK = nodeCall('blob.ask', askParams, askResult)
export const BLOB_BEGIN = nodeCall('blob.begin', beginParams, beginResult)
export const BLOB_STANDING = nodeCall('blob.standing', statusParams, statusResult)
export const BLOB_DIFFERENCE = nodeCall('blob.difference', differenceParams, differenceResult)
