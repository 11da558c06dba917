/** The fields of a recorded order. The schemas check the copies that come from other nodes, and give the ledger's record its type. */
import { z } from 'zod'
import type { Lead } from '../../../../core/delivery/lead.ts'
import type { Rollout } from '../../../../core/delivery/order.ts'
import { isAmount } from '../../../../core/lib/amount.ts'
import { bytes, errorBody, hex, nodeName, rules, ticket, time } from '../../../cluster/calls/call-fields.ts'
import { kindOf } from '../../../transfer/sources/kinds/source-kinds.ts'
import type { RecordedSource } from '../../contents/source-name.ts'
import { orderedImage } from '../image-kind.ts'
import { deliveryId, orderSignature, orderTerms } from '../order-schema.ts'

const optional = z.optional
const text = z.string().max(64 * 1024)
const yes = optional(z.literal(true))
const amount = z.string().refine(isAmount)

export const rollout: z.ZodType<Rollout> = z.object({
  batches: z.array(amount).min(1),
  maxFailed: amount,
  begun: bytes,
  turn: z.array(nodeName),
  accepted: bytes,
  pausedBy: optional(z.enum(['failures', 'operator'])),
  skipsAbsent: yes,
})

const lead: z.ZodType<Lead> = z.object({
  origin: nodeName,
  series: z.string().min(1).max(64),
  number: bytes,
  driver: nodeName,
  term: z.int().min(1),
  voters: z.array(nodeName).min(1).max(16),
  isInEtcd: yes,
})

const texts: z.ZodType<readonly string[]> = z.array(text)
const hub = z.object({ endpoint: optional(text), include: optional(texts), exclude: optional(texts) })

const source: z.ZodType<RecordedSource> = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('path'), path: text }),
  z
    .object({ kind: z.literal('url'), url: text, hasHeaders: z.boolean(), key: optional(text), hub: optional(hub) })
    // An S3 source depends on the store and keys of the node that took the order, and a standby must not use its own instead. So the copy
    // is marked as a source that needs headers.
    .transform((source) => (kindOf(source.url).usesAgentKeys ? { ...source, hasHeaders: true } : source)),
  z.object({ kind: z.literal('id'), id: text }),
])

/** The part of an order that every member may see. Parsing drops the rest. */
export const shownOrder = orderTerms.extend({
  source,
  /** The time of the order, by the wall clock. */
  createdAt: time,
  /** The parts of the source that were left out, with the reasons. */
  warnings: optional(texts),
  /** The name of the token that gave the order. Absent if the node's operator did. */
  orderedBy: optional(text),
  /** The node that matches the selector but is not a receiver: the order, or the release that it undoes, was given there and says so. */
  leftOut: optional(nodeName),
  /** The root or the hook that it lacks, if that is the reason. */
  leftOutBecause: optional(text),
  /** See `Order`. */
  stopped: optional(z.array(nodeName)),
  requiresAll: yes,
  skipsOff: yes,
  /** For a standing order: some of the selector's terms that no machine had at the time of the order. */
  unmatched: optional(texts),
  contentId: optional(hex),
  totalBytes: optional(bytes),
  /** The file's size at the time of the order. It is shown until the file has been read. For images it is their size. */
  expectedBytes: optional(bytes),
  lead,
  /** For an undo: the id of the release that the members return to. Without it, each member goes back by its own history. */
  returnsTo: optional(deliveryId),
  /** The rank is from an `OrderClock`. A stored order may have none, or one by a wall clock. */
  isRanked: yes,
  /** The order has inherited its standing, so its timeout applies only until it is through. */
  outlastsTimeout: yes,
  /** The release had worked on the initial members of a standing order. */
  hasStoodWell: yes,
  /** Set if the order is an image pull. */
  image: optional(orderedImage),
  /** For a delivery of images: the source and the new name as they were ordered. `source` is the content that describes the images. */
  archive: optional(z.object({ source: text, name: optional(text), pick: optional(text), warnings: optional(texts) })),
  rollout: optional(rollout),
  /** Set if the order also serves members that come later. `through` means that all initial members have a receipt. */
  standing: optional(z.enum(['beginning', 'through'])),
  /** `sentBytes` counts the bytes that this node itself had sent by the end. */
  ended: optional(z.object({ at: time, isCancelled: z.boolean(), sentBytes: bytes, error: optional(errorBody) })),
})

/** An order without its members, as its standbys keep it. */
export const copiedOrder = shownOrder.extend({
  /** The time since the order was given, when the copy was written. */
  ageMs: time,
  /** Absent if all of the source is delivered as it is. */
  choice: optional(
    z.object({ rules: optional(rules), sources: optional(texts), copiesLinks: yes, secretsIn: optional(text), allowsEmpty: yes }),
  ),
  /** Set until the source has answered. Meanwhile there is no ticket, and the name is a guess unless the order `isNamed`. */
  opening: optional(z.object({ isFresh: z.boolean(), mayBeStale: z.boolean(), isNamed: z.boolean() })),
  ticket,
  /** Whether the ticket names this node as its tracker. */
  isTracker: z.boolean(),
  /** Raised with each new ticket, so that members can tell a new one from a repeated one. */
  attempt: bytes,
  /** The first attempt after the source was read again. Earlier attempts may have had another content. */
  anewFrom: optional(bytes),
  /** This node is a receiver, too. */
  here: optional(z.boolean()),
  /** The content that the order names by its id, where this node had it. */
  namedContent: optional(hex),
  /** A member that is no seed has named the content. So it is taken only from nodes that would give it to that member. */
  broughtBy: optional(nodeName),
  /** The signature of a client that gave the order with its own token. Otherwise this node signs anew for each receiver. */
  signed: optional(orderSignature),
  /** Members that were not told of the end, and so may still carry the order out. */
  untold: optional(z.array(nodeName)),
  /** The older standing orders that this one replaces. They serve latecomers until this one is through, and end then. */
  replaces: optional(z.array(deliveryId)),
})
