/** The shapes of images, as zod schemas; see schemas.ts for how they are held to their types. */
import { z } from 'zod'
import { IMAGE_ACTIONS } from '../../../images/distribution/image-info.ts'
import type { ImageChange, ImageChangeOrder, ImageReceipt } from '../../../images/distribution/image-info.ts'
import type { DeliveryInfo } from '../../../deliveries/orders/delivery-info.ts'
import type { PullOrder } from '../../../images/distribution/preheat/preheat-info.ts'
import type { NotedRequest, NotedRequests } from '../../../../core/lib/mirror-requests.ts'
import { deliveryInfo, errorBody } from './schemas.ts'
import { orderId } from '../../../deliveries/orders/order-requests.ts'
import { answer, request } from '../../../base/named-objects.ts'

const text = z.string()
const bytes = z.int().min(0)
const optional = z.exactOptional

export const pullOrder: z.ZodType<PullOrder> = request('PullOrder', 'An order to bring an image to the stores of members.', {
  image: text.min(1).max(1024).describe('as docker takes it: nginx:1.27, ghcr.io/team/app@sha256:…'),
  selector: text.min(1).max(65_536).describe('all, or tags and names: role=web,zone=eu; this node is included if it matches'),
  platforms: optional(
    z
      .array(z.string().regex(/^[\w.-]{1,64}(?:\/[\w.-]{1,64}){0,2}$/))
      .min(1)
      .max(64)
      .describe("linux/arm64, or all for every one and the attestations; by default each member's own"),
  ),
  timeoutMs: optional(z.int().min(0).max(Number.MAX_SAFE_INTEGER).describe('0, the default, is no limit')),
  login: optional(
    z
      .strictObject({
        user: text.min(1).max(4096).describe('<token> if the password is an identity token, <registrytoken> if it is a bearer token'),
        password: text.max(65_536),
      })
      .describe('for a private image: shown to its registry by this node, never given to another node, and never written down or logged'),
  ),
  id: optional(orderId),
})

export const pullList: z.ZodType<{ pulls: DeliveryInfo[] }> = answer(
  'ImagePullList',
  'The orders to bring images to members that were given to this node.',
  { pulls: z.array(deliveryInfo) },
)

const notedRequest: z.ZodType<NotedRequest> = answer('MirrorRequest', 'A request to the mirror of images.', {
  port: z.int().describe("the mirror's port at which it arrived"),
  method: text,
  target: text.describe('the path with its query'),
  client: text.describe('the header User-Agent'),
  engine: optional(text.describe('the header polycast-engine')),
  status: optional(z.int().describe('missing while the answer is under way, and if it was cut short')),
})

export const notedRequests: z.ZodType<NotedRequests> = answer('MirrorRequests', 'Recent requests to the mirror, the oldest first.', {
  next: z.int().describe('the number that the next request gets'),
  isComplete: z.boolean().describe('false if some of the wanted requests are forgotten'),
  requests: z.array(notedRequest),
})

const action = z.enum(IMAGE_ACTIONS)

export const imageChangeOrder: z.ZodType<ImageChangeOrder> = request('ImageChangeOrder', 'An order to remove, pin or unpin an image.', {
  action,
  image: text.min(1).max(1024).describe('as docker takes it; a digest alone means all its tags'),
  selector: optional(text.min(1).max(65_536).describe('all, or tags and names; by default this node alone')),
  force: optional(z.boolean().describe('remove it even if it is pinned')),
})

const imageReceipt: z.ZodType<ImageReceipt> = answer('ImageReceipt', "A member's answer to an order to remove, pin or unpin an image.", {
  name: text,
  status: z.enum(['done', 'absent', 'failed', 'unreachable']).describe('absent: there was no such image to remove or unpin'),
  digests: z.array(text).describe('of the images that the name stood for there'),
  bytes: bytes.describe('freed, pinned or unpinned'),
  error: optional(errorBody),
})

export const imageChange: z.ZodType<ImageChange> = answer('ImageChange', 'The receipts for an order to remove, pin or unpin an image.', {
  action,
  image: text.describe('the full name'),
  members: z.array(imageReceipt),
})
