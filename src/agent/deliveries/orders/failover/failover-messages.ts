/** The calls by which any node shows and steers a delivery that another one drives (docs/specs/17-records.md §8). */
import { z } from 'zod'
import { bytes, errorBody, nodeName, nothing, sentence, time, tokenShown } from '../../../cluster/calls/call-fields.ts'
import { deliveryId, orderSignature } from '../order-schema.ts'
import type { ShownOrder } from '../ledger/ledger-records.ts'
import { shownOrder } from '../ledger/order-fields.ts'
import { deliveryMember } from '../receipt-fields.ts'
import { yieldingMembers } from '../yielding-fields.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** The fields that say on whose behalf a node asks (sight/viewers.ts). Version 0.6.0 ignores them. */
const asker = { ...tokenShown, isForOrder: z.optional(z.literal(true)) }

/** How new one node's copy of a delivery is. */
export type Listed = Inferred<typeof listed>
const listed = z.object({
  id: deliveryId,
  term: bytes,
  /** The node that drives it. */
  by: z.string().max(255),
  /** `orderStamp` is the stamp of the order's own record. `stamp` is the highest among all records of the subject. */
  orderStamp: bytes,
  stamp: bytes,
  isRunning: z.boolean(),
})

/** `deliveries.show`: returns as many of these deliveries as fit into an answer. The first one's members up to `after` are left out. */
export type ShowParams = Inferred<typeof showParams>
const showParams = z.object({ ids: z.array(deliveryId).max(1000), after: z.optional(nodeName), ...asker })

/** A delivery as one node knows it. */
export type Shown = Omit<Inferred<typeof shown>, 'order'> & { readonly order: Omit<ShownOrder, 'members'> }
const shown = z.object({
  order: shownOrder,
  /** Sorted by name. */
  members: z.array(deliveryMember),
  sentBytes: bytes,
  notice: z.optional(sentence),
  yielding: z.optional(yieldingMembers),
  validity: z.optional(z.object({ validUntil: z.optional(time), lapse: z.optional(sentence) })),
  /** Set if `members` lacks the receipts from which the state follows. */
  outcome: z.optional(
    z.object({
      state: z.enum(['running', 'paused', 'standing', 'done', 'partial', 'failed', 'cancelled']),
      error: z.optional(errorBody),
    }),
  ),
})

export interface ShowResult {
  /** One for each id that was looked at; null for an unknown one. */
  readonly shown: readonly (Shown | null)[]
  /** Whether the last delivery has more members than fit into this answer. */
  readonly isCut: boolean
}
const showResult: z.ZodType<ShowResult> = z.object({ shown: z.array(shown.nullable()), isCut: z.boolean() })

/** `delivery.command`: an operator's command to the coordinator. With `mayTakeOver` a replica first makes itself the coordinator. */
export type CommandParams = Inferred<typeof commandParams>
const commandParams = z.object({
  id: deliveryId,
  command: z.enum(['cancel', 'pause', 'resume', 'force']),
  mayTakeOver: z.boolean(),
  /** Set in a secured cluster. */
  signed: z.optional(orderSignature),
})

/** `node.api`: where the called node's HTTP API listens. The host is that of the member, so that no node can name another machine. */
export type ApiPlace = Inferred<typeof apiResult>
const apiResult = z.object({
  port: z.int().min(1).max(65_535),
  isTls: z.boolean(),
  /** `member` for the member's own address, or a loopback address that only its machine can reach. */
  host: z.string().max(64),
})

export type IndexParams = Inferred<typeof indexParams>
const indexParams = z.object({
  id: z.optional(deliveryId),
  /** Lists only the standing orders, and with `releases` also the running releases. Version 0.6.0 ignores it. */
  only: z.optional(z.enum(['standing', 'releases'])),
  ...asker,
})

const idParams = z.object({ id: deliveryId })

/** Whether the called node coordinates a delivery, or has done so to its end. */
export const DELIVERY_DRIVES = nodeCall(
  'delivery.drives',
  z.object({ id: deliveryId, isBelowFloor: z.optional(z.boolean()) }),
  z.object({ drives: z.boolean() }),
)
/**
 * The running and the last deliveries of which the called node has a copy, as far as the caller sees them. With `id` it is that one alone,
 * whoever asks: a member must learn that an id is taken, and which node obeys a command for it.
 */
export const DELIVERIES_INDEX = nodeCall('deliveries.index', indexParams, z.array(listed))
export const DELIVERIES_SHOW = nodeCall('deliveries.show', showParams, showResult)
export const DELIVERY_COMMAND = nodeCall('delivery.command', commandParams, nothing)
export const NODE_API = nodeCall('node.api', nothing, apiResult)
/** Locks an id at a replica, unless another node has the lock. */
export const DELIVERY_LOCK = nodeCall('delivery.lock', idParams, z.object({ isGranted: z.boolean() }))
export const DELIVERY_UNLOCK = nodeCall('delivery.unlock', idParams, nothing)
