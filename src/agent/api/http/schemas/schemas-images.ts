/** The shapes of the routes that list image pulls and the mirror's requests. */
import { z } from 'zod'
import type { NotedRequest, NotedRequests } from '../../../../core/lib/mirror/mirror-requests.ts'
import { deliveryInfo } from './schemas.ts'
import { answer } from '../../../schemas/named-objects.ts'
import { optional, text } from '../../../schemas/api-fields.ts'

export const pullList = answer('ImagePullList', 'The orders to bring images to members that were given to this node.', {
  pulls: z.array(deliveryInfo),
})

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
