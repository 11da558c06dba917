/**
 * Keeps the rollouts to one destination apart, without any agreement between their coordinators. docs/specs/18-releases.md §2.
 *
 * A member that takes the offer of a rollout gives up the older ones, and refuses their offers from then on. It does not take the offer
 * while it is switching for one of them. A coordinator begins its first batch only when all live members have taken its offer. So by then
 * no older rollout switches on any of them, or ever will. Two orders without batches are no rivals: the last one wins at each member.
 *
 * A member that has nothing yet must not wait for a rollout, which may be paused for days. It takes the release that stands meanwhile.
 */
import { givenOrderOf } from './receiver-ledger.ts'
import type { Inbound } from './receiver-ledger.ts'
import type { OrderTerms } from './receiver-types.ts'
import type { WriteOrder } from './write-order.ts'

type Rival = Inbound<OrderTerms, unknown>

/** Divides the rivals of an order into those given before it and those given after it. */
export function rivalsOf<Other extends Rival>(
  record: Rival,
  others: Iterable<Other>,
  writeOrder: WriteOrder,
): { older: Other[]; newer: Other[] } {
  const rivals = isRollout(record) ? [...others].filter((other) => areRivals(record, other)) : []
  const newer = rivals.filter((other) => other.id !== record.steps?.undoes && isLater(other, record, writeOrder))
  return {
    older: rivals.filter((other) => !newer.includes(other) && !fillsGap(other, record, writeOrder)),
    newer: newer.filter((other) => !fillsGap(record, other, writeOrder)),
  }
}

function fillsGap({ id, isThrough, path }: Rival, newer: Rival, writeOrder: WriteOrder): boolean {
  return isThrough === true && path !== undefined && newer.steps?.undoes !== id && !writeOrder.isWritten(path)
}

function isLater(one: Rival, other: Rival, writeOrder: WriteOrder): boolean {
  return one.steps?.undoes === other.id || writeOrder.isNewer(givenOrderOf(one), givenOrderOf(other))
}

function areRivals(a: Rival, b: Rival): boolean {
  // Records of earlier versions have no resolved path.
  const isSamePlace = a.path !== undefined && b.path !== undefined ? a.path === b.path : a.dest === b.dest && a.name === b.name
  const isExclusive = [a, b].some(({ steps }) => steps?.isBatched === true || steps?.undoes !== undefined)
  return a.id !== b.id && isSamePlace && isRollout(b) && isExclusive
}

function isRollout({ steps, placing }: Rival): boolean {
  return placing?.dryRun !== true && (steps?.isRelease === true || steps?.isBatched === true)
}
