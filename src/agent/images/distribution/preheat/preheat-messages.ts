/** The messages between nodes about orders that bring images to their stores (docs/specs/12-images.md §5). */
import { z } from 'zod'
import { errorBody, hex, nothing, priority } from '../../../cluster/calls/call-fields.ts'
import { cancelResult, toldLead } from '../../../deliveries/orders/delivery-messages.ts'
import { orderSignature } from '../../../deliveries/orders/order-schema.ts'
import { receipt } from '../../../deliveries/orders/receipt-fields.ts'
import { MAX_SHARED_CHARACTERS } from '../registry/registry-response.ts'
import { isDigest, isRepositoryName, isTag, registryHost } from '../reference.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** The most missing digests in one message. A node asks for only a few at once. */
export const MAX_LACKS = 64

const id = z.string().min(1).max(128)
const digest = z.string().refine(isDigest)
const text = z.string().max(4096)
const bytes = z.int().min(0)
const milliseconds = z.number().min(0).max(Number.MAX_SAFE_INTEGER)

/** `images.bring`: the offer of a pull. A repeat asks for the progress. */
export type BringParams = Inferred<typeof bringParams>
const bringParams = z.object({
  id,
  repository: z.object({ host: z.string().refine((host) => registryHost(host) === host), name: z.string().refine(isRepositoryName) }),
  tag: z.optional(z.string().refine(isTag)),
  digest,
  mediaType: text,
  size: bytes,
  isPublic: z.boolean(),
  ageMs: milliseconds,
  platforms: z.array(z.string().min(1).max(200)).max(64),
  progressMs: milliseconds,
  /** The manifests that the coordinator has read, for nodes that lack them. */
  manifests: z.array(z.object({ digest, mediaType: text, base64: z.base64().max(MAX_SHARED_CHARACTERS) })).max(MAX_LACKS),
  /** The id of the route by which the origin has resolved the image. A coordinator that sends it reads the parts that members lack. */
  route: z.optional(z.string().max(64)),
  /** In a secured cluster: the keys of the private blobs that members have lacked, by digest. */
  keys: z.optional(z.record(digest, hex)),
  /** The blobs that members have lacked, and that exist only within their manifests. */
  inline: z.optional(z.array(digest)),
  /** The coordinator has a login, and so supplies the parts of a public image too. */
  hasLogin: z.optional(z.boolean()),
  /** For a private image: lets members recognise the order's login while the registry is down. */
  login: z.optional(z.object({ hash: z.string().regex(/^[0-9a-f]{64}$/), ageMs: milliseconds })),
  lead: z.optional(toldLead),
  attempt: z.optional(bytes),
  remainingMs: z.optional(milliseconds),
  priority: z.optional(priority),
  signed: z.optional(orderSignature),
})

/** The parts of an image that a coordinator gives to its receivers. */
export type OfferedMetadata = Pick<BringParams, 'route' | 'manifests' | 'keys' | 'inline' | 'hasLogin' | 'login'>

/** A node's progress with such an order: the answer to `images.bring`, and the content of `images.standing`. */
export type Standing = Inferred<typeof standing>
const standing = z.object({
  haveBytes: bytes,
  totalBytes: bytes,
  /** The digests of private manifests and blobs that the node could not get from any member. */
  lacks: z.array(digest).max(MAX_LACKS),
  /** Set once the node's part has ended. */
  receipt: z.optional(receipt),
})

/** `images.standing`: a receiver's progress, or its receipt for an attempt. */
export type StandingParams = Inferred<typeof standingParams>
const standingParams = z.object({ id, attempt: z.optional(bytes), standing })

/** `images.leave`: the cancel of a pull. */
export type LeaveParams = Inferred<typeof leaveParams>
const leaveParams = z.object({ id, error: z.optional(errorBody), lead: z.optional(toldLead) })

// The calls.
export const IMAGES_BRING = nodeCall('images.bring', bringParams, standing)
export const IMAGES_STANDING = nodeCall('images.standing', standingParams, nothing)
export const IMAGES_LEAVE = nodeCall('images.leave', leaveParams, cancelResult)
