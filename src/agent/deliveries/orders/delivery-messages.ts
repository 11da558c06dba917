/**
 * The calls between nodes about deliveries, with their params and results (docs/specs/03-deliveries.md §2). They are validated like the
 * calls about contents.
 */
import { z } from 'zod'
import type { Ticket } from '../../transfer/data-plane/data-plane.ts'
import { bytes, errorBody, hex, nodeName, nothing, priority, ticket, time, tokenShown } from '../../cluster/calls/call-fields.ts'
import { receipt } from './receipt-fields.ts'
import type { ToldLead } from '../../../core/delivery/lead.ts'
import { MAX_LINE_CHARACTERS } from '../releases/output-lines.ts'
import { deliveryId, offeredTerms, orderSignature } from './order-schema.ts'
import { readingNeeds } from './order-needs.ts'
import { yielding } from './yielding-fields.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const path = z.string().max(4096)
export const MAX_LINES_A_CALL = 100

/** Every offer has a ticket. An undo and an image pull have this one, which nobody uses. */
export const NO_TICKET: Ticket = { swarmId: '0'.repeat(64), trackers: ['none'], name: '' }

export const toldLead: z.ZodType<ToldLead> = z.object({ origin: nodeName, term: z.int().min(1) })

/**
 * `content.limit`: sets the rate and the priority at which the called node sends a content, for `forMs`. A rate of 0 is no limit.
 */
export type LimitParams = Inferred<typeof limitParams>
const limitParams = z.object({
  /** Chosen by the caller. A call with the same id replaces the earlier limit. */
  id: z.string().min(1).max(64),
  swarmId: hex,
  bytesPerSec: bytes,
  priority: z.optional(priority),
  forMs: z.number().min(0).max(3_600_000),
})

/**
 * `delivery.offer`: orders the called node to receive a delivery. A repeated offer changes nothing and returns the state.
 * Agents of 0.6.0 also use the other `OFFER_CALLS`.
 */
export type OfferParams = Inferred<typeof offerParams>
const offerParams = offeredTerms.extend({
  lead: z.optional(toldLead),
  ticket,
  /** A higher attempt than before replaces the ticket and restarts a failed receiver. */
  attempt: z.number().int().min(0).max(1_000_000),
  /** Attempts below this one may have had another content. A receiver that has written such a content starts again. */
  anewFrom: z.optional(z.number().int().min(0).max(1_000_000)),
  /** Used where one of two orders has no rank. Orders of one sender are compared by series and number, and all others by age. */
  order: z.optional(z.object({ series: z.string().min(1).max(64), number: bytes, ageMs: time })),
  /** For an undo: the content to return to. */
  target: z.optional(z.object({ contentId: hex, isTree: z.boolean() })),
  /** The time of the coordinator's `OrderClock`. It is there only if the rank is from such a clock. */
  orderTime: z.optional(time),
  /** The order stays in force. */
  isStanding: z.optional(z.literal(true)),
  /** The standing order has served its first members. */
  isThrough: z.optional(z.literal(true)),
  /** The time of the member's failed receipt, if the order tries it again. */
  retryOf: z.optional(time),
  /** The time left for the delivery; absent for no limit. */
  remainingMs: z.optional(time),
  /** How often to report progress to the origin. 0 means never, because the tracker sees the progress. */
  progressMs: z.number().min(0).max(3_600_000),
  /** Set in a secured cluster. */
  signed: z.optional(orderSignature),
})

/** `delivery.notice`: a directory is being listed, and will be offered. It orders nothing. */
export type NoticeParams = Inferred<typeof noticeParams>
const noticeParams = z.object({ id: deliveryId, name: z.string().max(4096), dest: path })

/** A receiver's state in a delivery: the result of `delivery.offer` and `delivery.ask`. */
export type ReceiverStateResult = Inferred<typeof receiverStateResult>
const receiverStateResult = z.discriminatedUnion('state', [
  z.object({ state: z.literal('running'), tookOver: z.optional(deliveryId) }),
  z.object({ state: z.literal('unknown') }),
  z.object({ state: z.literal('ended'), receipt }),
])

/** `delivery.ask`: asks for the called node's state in a delivery. `delivery.confirm` takes the same params. */
const askParams = z.object({ id: deliveryId, lead: z.optional(toldLead) })

/** `delivery.confirm`: a receiver asks the origin whether an order still stands. */
export type ConfirmResult = Inferred<typeof confirmResult>
const confirmResult = z.discriminatedUnion('state', [
  z.object({ state: z.literal('standing'), ageMs: time, isFirst: z.optional(z.literal(true)) }),
  z.object({ state: z.literal('over'), error: errorBody }),
])

/** `delivery.ready`: a receiver has the content of a rolling delivery, and asks whether it is its turn. `standing` says that it is. */
const readyParams = z.object({
  id: deliveryId,
  attempt: bytes,
  /** The receiver wants no turn before its window opens. */
  opensInMs: z.optional(
    z
      .number()
      .min(0)
      .max(366 * 86_400_000),
  ),
})

export type ReadyResult = Inferred<typeof readyResult>
const readyResult = z.union([confirmResult, z.object({ state: z.literal('waiting') })])

/** `delivery.receipt`: tells the origin how the delivery ended at a receiver. The answer acknowledges the receipt. */
export type ReceiptParams = Inferred<typeof receiptParams>
const receiptParams = z.object({
  id: deliveryId,
  /** The attempt that it belongs to. */
  attempt: z.number().int().min(0),
  receipt,
})

/** `delivery.progress`: tells the origin how far a receiver is. `hungDisk` is the mount point of a file system that it waits for. */
const progressParams = z.object({ id: deliveryId, haveBytes: bytes, hungDisk: z.optional(z.string().max(4096)) })

/** `delivery.output`: tells the coordinator the next lines of a hook that runs. */
const outputParams = z.object({ id: deliveryId, lines: z.array(z.string().max(MAX_LINE_CHARACTERS)).max(MAX_LINES_A_CALL) })

export const MAX_WAIT_LENGTH = 1000

/**
 * The result of `delivery.wait`. `waitsFor` completes the sentence "It waits for …", and is absent if the receiver makes progress.
 * `haveBytes` is given while the receiver fetches the content.
 */
export type WaitResult = Inferred<typeof waitResult>
const waitResult = z.object({
  waitsFor: z.optional(z.string().min(1).max(MAX_WAIT_LENGTH)),
  haveBytes: z.optional(z.number().min(0)),
})

/** `delivery.cancel`: the called node is to give a delivery up. */
export type CancelParams = Inferred<typeof cancelParams>
const cancelParams = z.object({ id: deliveryId, error: errorBody, lead: z.optional(toldLead) })

export type CancelResult = Inferred<typeof cancelResult>
export const cancelResult = z.object({
  /** The receiver's outcome, since the cancel may have come too late. */
  receipt: z.optional(receipt),
})

/** `release.in-use`: the folder that `current` leads to at a destination, and its content if the agent made it. */
export type ReleaseInUse = Inferred<typeof releaseInUse>
const releaseInUse = z.object({ path: z.optional(path), contentId: z.optional(hex) })

/** `orders.time`: both nodes tell the time of their `OrderClock`, if that runs. */
export type TimeParams = Inferred<typeof timeParams>
const timeParams = z.object({ time: z.optional(time) })

/** `content.yielding`: asks whether the called node holds a swarm back. Without one it asks about the blobs of images. */
export type YieldingParams = Inferred<typeof yieldingParams>
const yieldingParams = z.object({ swarmId: z.optional(hex) })

// The calls.
export const ORDERS_TIME = nodeCall('orders.time', timeParams, timeParams)
export const ORDERS_POLICY = nodeCall('orders.policy', nothing, z.object({ takesFromMembers: z.boolean() }))
export const RELEASE_IN_USE = nodeCall('release.in-use', z.object({ dest: path, ...tokenShown }), releaseInUse)
export const DELIVERY_NOTICE = nodeCall('delivery.notice', noticeParams, nothing)
export const DELIVERY_OFFER = nodeCall('delivery.offer', readingNeeds(offerParams), receiverStateResult)
export const DELIVERY_ASK = nodeCall('delivery.ask', askParams, receiverStateResult)
export const DELIVERY_CONFIRM = nodeCall('delivery.confirm', askParams, confirmResult)
export const DELIVERY_READY = nodeCall('delivery.ready', readyParams, readyResult)
export const DELIVERY_RECEIPT = nodeCall('delivery.receipt', receiptParams, nothing)
export const DELIVERY_PROGRESS = nodeCall('delivery.progress', progressParams, nothing)
export const DELIVERY_OUTPUT = nodeCall('delivery.output', outputParams, nothing)
export const DELIVERY_WAIT = nodeCall('delivery.wait', askParams, waitResult)
export const DELIVERY_CANCEL = nodeCall('delivery.cancel', cancelParams, cancelResult)
export const CONTENT_LIMIT = nodeCall('content.limit', limitParams, nothing)
export const CONTENT_YIELDING = nodeCall('content.yielding', yieldingParams, z.object({ yielding: z.optional(yielding) }))
