/** A release or an undo as the history of its destination keeps it: enough to judge it, to show it, and to deliver it again. */
import { posix } from 'node:path'
import { z } from 'zod'
import { unlessEmpty } from '../../../../core/lib/json/optional-fields.ts'
import { MAX_SELECTOR_CHARACTERS } from '../../../cluster/membership/selector.ts'
import { entryOf } from '../../../../core/delivery/destination/release-entry.ts'
import { bytes, hex, nodeName, time } from '../../../cluster/calls/call-fields.ts'
import { identityIn } from '../../../security/access/signed-order.ts'
import { holderOf } from '../../../security/access/token-limits.ts'
import { deliveryId, orderTerms } from '../order-schema.ts'
import type { OrderRecord, ShownOrder } from '../ledger/ledger-records.ts'
import { wantedPath } from '../receiving/wanted-path.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** The entries of one destination, oldest first. */
export type History = readonly ArchivedRelease[]

const optional = z.optional
const text = z.string().max(64 * 1024)
const selector = z.string().max(MAX_SELECTOR_CHARACTERS)

/** The fields of an order that an undo repeats. */
type Settings = z.output<typeof settings>
const settings = orderTerms
  .pick({ name: true, createDirectories: true, isTree: true, attributes: true, placing: true, steps: true, isUncompressed: true })
  .extend({ totalBytes: optional(bytes), leftOut: optional(nodeName) })

export type ArchivedRelease = Inferred<typeof archivedRelease>
export const archivedRelease = z.object({
  ...{ id: deliveryId, rank: time, selector, contentId: hex.optional(), undoes: deliveryId.optional() },
  ...{ verdict: z.enum(['running', 'good', 'failed', 'halted']), isComplete: z.boolean(), isStanding: z.boolean() },
  ...{
    /** The destination, with the content's name appended where the order left that out. */
    dest: text,
    createdAt: time,
    origin: nodeName.optional(),
    hasEnded: z.boolean(),
    doneCount: bytes,
  },
  orderedBy: optional(text),
  /** The result of `holderOf` for the token that signed the order. A replicated entry may have only the token's name. */
  holder: optional(text),
  /** See `copiedOrder`. */
  broughtBy: optional(nodeName),
  batches: z.object({ batch: text, maxFailed: text }).optional(),
  settings,
})

export function isRelease({ steps, placing }: Pick<OrderRecord, 'steps' | 'placing'>): boolean {
  return steps?.isRelease === true && placing?.dryRun !== true
}

/** The destination of an order in its shortest form. */
export function destOf(order: Pick<OrderRecord, 'dest' | 'name'>): string {
  return posix.normalize(wantedPath(order))
}

export function archivedOf(order: ShownOrder): ArchivedRelease {
  const { selector, createdAt, lead, ended, members, rollout } = order
  const token = order.orderedBy === undefined ? undefined : identityIn(order.signed)
  return {
    ...entryOf(order, selector),
    ...{ dest: destOf(order), createdAt, origin: lead?.origin, hasEnded: ended !== undefined },
    orderedBy: order.orderedBy,
    holder: token && holderOf(token),
    broughtBy: order.broughtBy,
    doneCount: Object.values(members).filter((receipt) => receipt?.status === 'done').length,
    batches: rollout && { batch: rollout.batches.join(), maxFailed: rollout.maxFailed },
    settings: settingsOf(order),
  }
}

/** The more advanced of two accounts of one delivery. */
export function laterOf(a: ArchivedRelease, b: ArchivedRelease): ArchivedRelease {
  const stageOf = ({ hasEnded, isStanding, contentId }: ArchivedRelease): number =>
    hasEnded ? 3 : isStanding ? 2 : contentId === undefined ? 0 : 1
  return (stageOf(a) - stageOf(b) || a.doneCount - b.doneCount) > 0 ? a : b
}

function settingsOf(order: ShownOrder): Settings {
  const { name, createDirectories, isTree, attributes, placing, steps, totalBytes, leftOut, isUncompressed } = order
  // `spare` is dropped: the source's rules only protect existing files from removal, and a new release folder has no files yet.
  const { spare: _spare, sourceId: _sourceId, ...kept } = placing ?? {}
  return { name, createDirectories, isTree, attributes, steps, placing: unlessEmpty(kept), totalBytes, leftOut, isUncompressed }
}
