/** Orders to change images, and their receipts. Clients import only the types. */
import { z } from 'zod'
import { MAX_SELECTOR_CHARACTERS } from '../../cluster/membership/selector.ts'
import { allow } from '../../deliveries/orders/order-requests.ts'
import { optional, text } from '../../schemas/api-fields.ts'
import { answer, request } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { errorBody } from '../../cluster/calls/call-fields.ts'

export const IMAGE_ACTIONS = ['remove', 'pin', 'unpin'] as const
export type ImageAction = (typeof IMAGE_ACTIONS)[number]
const action = z.enum(IMAGE_ACTIONS)

export type ImageChangeOrder = Inferred<typeof imageChangeOrder>
export const imageChangeOrder = request('ImageChangeOrder', 'An order to remove, pin or unpin an image.', {
  action,
  image: text.min(1).max(1024).describe('as docker takes it; a digest alone means all its tags'),
  selector: optional(text.min(1).max(MAX_SELECTOR_CHARACTERS).describe('all, or tags and names; by default this node alone')),
  force: optional(z.boolean().describe('remove it even if it is pinned')),
  allow: optional(allow),
})

export type ImageReceipt = Inferred<typeof imageReceipt>
const imageReceipt = answer('ImageReceipt', "A member's answer to an order to remove, pin or unpin an image.", {
  name: text,
  status: z.enum(['done', 'absent', 'failed', 'unreachable']).describe('absent: there was no such image to remove or unpin'),
  digests: z.array(text).describe('of the images that the name stood for there'),
  bytes: z.int().min(0).describe('freed, pinned or unpinned'),
  error: optional(errorBody),
})

export type ImageChange = Inferred<typeof imageChange>
export const imageChange = answer('ImageChange', 'The receipts for an order to remove, pin or unpin an image.', {
  action,
  image: text.describe('the full name'),
  members: z.array(imageReceipt),
  warnings: optional(z.array(text).describe('about standing orders that go on sending a removed image')),
})
