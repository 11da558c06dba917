/** An order to bring an image to the stores of members, as the HTTP API has it. All other code imports only its type. */
import { z } from 'zod'
import { MAX_SELECTOR_CHARACTERS } from '../../../cluster/membership/selector.ts'
import { allow, orderId } from '../../../deliveries/orders/order-requests.ts'
import { orderTerms } from '../../../deliveries/orders/order-schema.ts'
import { optional, text } from '../../../schemas/api-fields.ts'
import { request } from '../../../schemas/named-objects.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

export type PullOrder = Inferred<typeof pullOrder>
export const pullOrder = request('PullOrder', 'An order to bring an image to the stores of members.', {
  image: text.min(1).max(1024).describe('as docker takes it: nginx:1.27, ghcr.io/team/app@sha256:…'),
  selector: text
    .min(1)
    .max(MAX_SELECTOR_CHARACTERS)
    .describe('all, or tags and names: role=web,zone=eu; this node is included if it matches'),
  platforms: optional(
    z
      .array(z.string().regex(/^[\w.-]{1,64}(?:\/[\w.-]{1,64}){0,2}$/))
      .min(1)
      .max(64)
      .describe("linux/arm64, or all for every one and the attestations; by default each member's own"),
  ),
  timeoutMs: optional(z.int().min(0).max(Number.MAX_SAFE_INTEGER).describe('0, the default, is no limit')),
  priority: orderTerms.shape.priority,
  login: optional(
    z
      .strictObject({
        user: text.min(1).max(4096).describe('<token> if the password is an identity token, <registrytoken> if it is a bearer token'),
        password: text.max(65_536),
      })
      .describe('for a private image: shown to its registry by this node, never given to another node, and never written down or logged'),
  ),
  allow: optional(allow),
  id: optional(orderId),
})
