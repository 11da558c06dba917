/** `why.facts`, the call by which one node asks another for its measurements. It changes nothing. */
import { z } from 'zod'
import { hex, tokenShown } from '../../cluster/calls/call-fields.ts'
import { transferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import { deliveryId } from '../../deliveries/orders/order-schema.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { Inferred } from '../../schemas/inferred.ts'

/** Transfers in one answer, and swarms in one question. */
export const MAX_TOLD_TRANSFERS = 16

/** Selects the transfers of a delivery, of an image's blobs, and of these swarms. */
export type FactsQuestion = Inferred<typeof factsQuestion>
const factsQuestion = z.object({
  delivery: z.optional(deliveryId),
  image: z.optional(z.string().min(1).max(1024)),
  swarms: z.optional(z.array(hex).max(MAX_TOLD_TRANSFERS)),
  ...tokenShown,
})

export type FactsAnswer = Inferred<typeof factsAnswer>
export const factsAnswer = z.object({
  transfers: z.array(transferFacts).max(MAX_TOLD_TRANSFERS),
  /** See `Witness`. */
  prefixBits: z.optional(z.int().min(0).max(128)),
  interfaceBytesPerSec: z.optional(z.number().min(0).max(Number.MAX_SAFE_INTEGER)),
})

// The calls.
export const WHY_FACTS = nodeCall('why.facts', factsQuestion, factsAnswer)
