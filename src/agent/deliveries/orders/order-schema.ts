/**
 * The terms of an order, each declared once. A client's request (order-requests.ts), the coordinator's record (ledger/order-fields.ts) and
 * the offer to a receiver (delivery-messages.ts) take their fields from here, and add their own. The descriptions are those of the request.
 */
import { z } from 'zod'
import { isAmount } from '../../../core/lib/amount.ts'
import { differenceMode, hex, priority, rules, time } from '../../cluster/calls/call-fields.ts'
import { MAX_SELECTOR_CHARACTERS } from '../../cluster/membership/selector.ts'
import type { OrderSignature } from '../../security/access/signed-order.ts'
import type { FileAttributes, Placing } from '../../transfer/data-plane/output-request.ts'
import { steps } from './rolling/steps.ts'

export const deliveryId = z.string().min(1).max(128)

/** The fields of a placing that a client chooses. */
export const placingFields = {
  mode: z.optional(
    z
      .string()
      .regex(/^[0-7]{3,4}$/)
      .describe("permission bits in octal, such as 0640, instead of the source's"),
  ),
  owner: z.optional(z.string().min(1).max(256).describe('user name or number of the receiving machines')),
  group: z.optional(z.string().min(1).max(256).describe('group name or number of the receiving machines')),
  times: z.optional(z.boolean().describe('everything keeps the time of change that it has at the source')),
  delete: z.optional(z.boolean().describe('a directory loses everything that the source lacks, not only files of earlier deliveries')),
  replace: z.optional(z.boolean().describe('a directory is replaced whole, in one step')),
  maxDelete: z.optional(
    z.string().max(16).describe('a member that would remove more files than this number or share, such as 10%, changes nothing'),
  ),
}

export const placing: z.ZodType<Placing> = z.object({
  ...placingFields,
  maxDelete: z.optional(z.string().refine(isAmount)),
  spare: z.optional(rules),
  dryRun: z.optional(z.literal(true)),
  allow: z.optional(z.array(z.string().max(64)).max(256).readonly()),
  sourceId: z.optional(z.string().max(64)),
  typedName: z.optional(z.string().regex(/^[^/]{1,255}\/?$/)),
  hasSlash: z.optional(z.literal(true)),
  unshared: z.optional(z.array(z.string().max(4096)).max(256).readonly()),
  hasNoModes: z.optional(z.literal(true)),
  isPrivate: z.optional(z.literal(true)),
} satisfies Record<Exclude<keyof Placing, 'isUnprivileged'>, z.ZodType>)

export const fileAttributes: z.ZodType<FileAttributes> = z.object({
  mode: z.number().int().min(0).max(0o1777),
  modifiedAtMs: z.number().min(Number.MIN_SAFE_INTEGER).max(Number.MAX_SAFE_INTEGER),
  hasSeveralSources: z.optional(z.literal(true)),
})

/** In a secured cluster: the signer of an order, and the signed terms. */
export const orderSignature: z.ZodType<OrderSignature> = z.object({
  selector: z.string().max(64 * 1024),
  here: z.optional(z.boolean()),
  content: z.optional(hex),
  at: time,
  certificate: z.string().max(8192),
  signature: z.string().max(256),
  checksSignature: z.optional(z.string().max(256)),
  bridges: z.optional(z.array(z.string().max(8192)).max(8)),
})

export const orderTerms = z.object({
  id: deliveryId,
  /** The bound is that of a URL, whose last part may be the name. */
  name: z.string().max(8192).describe('the name of the content; by default its base name'),
  selector: z.string().max(MAX_SELECTOR_CHARACTERS).describe('all, or tags and names: role=web,zone=eu'),
  dest: z.string().max(4096).describe('path below a root that the receivers allow; the name of the content by default'),
  createDirectories: z.boolean().describe('create directories of the destination that are missing'),
  timeoutMs: time.describe('0 is no limit; by default the option delivery-timeout'),
  /** The limit on each machine's sending rate; absent for no limit. */
  rateBytesPerSec: z.optional(time.positive()),
  /** If absent, each machine's own option applies. The priority is not signed. */
  priority: z.optional(
    priority.describe('`low` yields to other traffic, `high` goes before other transfers; by default the option priority'),
  ),
  /** The receivers ask their peers for plain runs. */
  isUncompressed: z.optional(z.literal(true)),
  /** If absent, each receiver's own option applies. */
  differences: z.optional(
    differenceMode.describe(
      "an update travels as a difference where that saves time (auto), or bytes (always), or never; by default the agents' option",
    ),
  ),
  /** Whether the content is a directory tree, where that is known before its manifest. Only a tree may take the place of a directory. */
  isTree: z.optional(z.boolean()),
  /** The attributes of the source, if it is on the origin's machine, or if it is a content id whose source kept some users out. */
  attributes: z.optional(fileAttributes),
  /** Stands in for the placing's `isPrivate` if the order names a mode. It only goes into the note of source-rights.ts. */
  hasCredentials: z.optional(z.literal(true)),
  placing: z.optional(placing),
  steps: z.optional(steps),
  /**
   * Its position among all orders, and in the history of its destination. Dry runs and image pulls have none. A stored order may have none,
   * or one by a wall clock.
   */
  rank: z.optional(time),
})

/** The terms that a receiver gets as the coordinator has recorded them. */
export type OfferedTerms = z.output<typeof offeredTerms>
export const offeredTerms = orderTerms.omit({ selector: true, timeoutMs: true })
const OFFERED_FIELDS = offeredTerms.keyof().options

/** Picks the offered terms from a record. Parsing would do the same, but costs too much for each of thousands of offers. */
export function offeredTermsOf(order: OfferedTerms): OfferedTerms {
  return Object.fromEntries(OFFERED_FIELDS.map((field) => [field, order[field]])) as OfferedTerms
}
