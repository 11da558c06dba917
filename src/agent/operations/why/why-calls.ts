/** `why.facts`, the call by which one node asks another for its measurements. It changes nothing. */
import { z } from 'zod'
import { hex, nodeName } from '../../cluster/calls/call-fields.ts'
import { CHOICE_REASONS } from '../../../core/multicast/choice/way-choice.ts'
import { LANE_OBSTACLES, MAX_OUTPACED, RATE_LIMIT_KINDS, type TransferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import { deliveryId } from '../../deliveries/orders/delivery-messages.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { Inferred } from '../../base/inferred.ts'

/** Transfers in one answer, and swarms in one question. */
export const MAX_TOLD_TRANSFERS = 16

/** Selects the transfers of a delivery, of an image's blobs, and of these swarms. */
export type FactsQuestion = Inferred<typeof factsQuestion>
const factsQuestion = z.object({
  delivery: z.exactOptional(deliveryId),
  image: z.exactOptional(z.string().min(1).max(1024)),
  swarms: z.exactOptional(z.array(hex).max(MAX_TOLD_TRANSFERS)),
})

const amount = z.number().min(0).max(Number.MAX_SAFE_INTEGER)

const lanes = z.object({
  threads: amount,
  cores: amount,
  times: z.array(z.object({ runMs: amount, queuedMs: amount })).max(256),
  obstacles: z.array(z.object({ peer: nodeName, reason: z.enum(LANE_OBSTACLES) })).max(256),
})

const source = z.object({
  bytes: amount,
  readMs: amount,
  openMs: amount,
  waitMs: amount,
  heldMs: z.exactOptional(amount),
  digestMs: z.exactOptional(amount),
  isOneStream: z.exactOptional(z.boolean()),
  isWithoutRanges: z.exactOptional(z.boolean()),
  connectionLimit: z.exactOptional(amount),
})

const tcp = z.object({
  packets: amount,
  resentPackets: amount,
  busyMs: amount,
  minRttMs: amount,
  rttMs: amount,
  sendBufferMs: z.exactOptional(amount),
  receiveWindowMs: z.exactOptional(amount),
})

const choice = z.object({
  way: z.enum(['swarm', 'multicast']),
  reason: z.enum(CHOICE_REASONS),
  swarmBytesPerSec: z.exactOptional(amount),
  originBytesPerSec: z.exactOptional(amount),
  sessionBytesPerSec: z.exactOptional(amount),
})

/** Unknown fields are dropped, so a newer agent may add some. */
const transfer: z.ZodType<TransferFacts> = z.object({
  swarmId: hex,
  contentId: hex,
  isForImages: z.boolean(),
  origin: z.string().max(255),
  zone: z.string().max(512),
  begunAt: amount,
  activeMs: amount,
  receivingMs: amount,
  pausedMs: amount,
  frozenMs: z.exactOptional(amount),
  isWhole: z.boolean(),
  receivedBytes: amount,
  multicastBytes: amount,
  reusedBytes: amount,
  sentBytes: amount,
  diskMs: amount,
  placingMs: amount,
  cpu: z.object({ runMs: amount, queuedMs: amount, throttledMs: amount }),
  lanes: z.exactOptional(lanes),
  limits: z
    .array(z.object({ kind: z.enum(RATE_LIMIT_KINDS), bytesPerSec: amount, ms: amount, isChanged: z.exactOptional(z.boolean()) }))
    .max(RATE_LIMIT_KINDS.length),
  source: z.exactOptional(source),
  multicast: z.exactOptional(
    z.object({ packets: amount, repairPackets: amount, outpaced: z.exactOptional(z.array(nodeName).max(MAX_OUTPACED)) }),
  ),
  choice: z.exactOptional(choice),
  links: z
    .array(
      z.object({
        peer: nodeName,
        receivedBytes: amount,
        sentBytes: amount,
        busyMs: amount,
        tcp: z.exactOptional(tcp),
      }),
    )
    .max(256),
})

export type FactsAnswer = Inferred<typeof factsAnswer>
export const factsAnswer = z.object({
  transfers: z.array(transfer).max(MAX_TOLD_TRANSFERS),
  /** See `Witness`. */
  prefixBits: z.exactOptional(z.int().min(0).max(128)),
  interfaceBytesPerSec: z.exactOptional(amount),
})

// The calls.
export const WHY_FACTS = nodeCall('why.facts', factsQuestion, factsAnswer)
