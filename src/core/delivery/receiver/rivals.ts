/**
 * Keeps the rollouts to one destination apart, without any agreement between their coordinators. docs/specs/18-releases.md §2.
 *
 * A member that takes the offer of a rollout gives up the older ones, and refuses their offers from then on. It does not take the offer
 * while it is switching for one of them. A coordinator begins its first batch only when all live members have taken its offer. So by then
 * no older rollout switches on any of them, or ever will. Two orders without batches are no rivals: the last one wins at each member.
 * Nor is a rollout given up for one that has only some of its sources.
 *
 * A member that has nothing yet must not wait for a rollout, which may be paused for days. It takes the release that stands meanwhile.
 */
import { covers, placesOf } from '../source-names.ts'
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
    older: rivals.filter((other) => !newer.includes(other) && displaces(record, other) && !fillsGap(other, record, writeOrder)),
    newer: newer.filter((other) => displaces(other, record) && !fillsGap(record, other, writeOrder)),
  }
}

function fillsGap(older: Rival, newer: Rival, writeOrder: WriteOrder): boolean {
  const { id, isThrough, path } = older
  if (isThrough !== true || path === undefined || newer.steps?.undoes === id) return false
  return placesOf(older, path).some((place) => !writeOrder.isWritten(place))
}

function isLater(one: Rival, other: Rival, writeOrder: WriteOrder): boolean {
  return one.steps?.undoes === other.id || writeOrder.isNewer(givenOrderOf(one), givenOrderOf(other))
}

function displaces(newer: Rival, older: Rival): boolean {
  // Records of earlier versions have no resolved path.
  if (newer.path === undefined || older.path === undefined) return newer.dest === older.dest && newer.name === older.name
  return covers({ ...newer, path: newer.path }, { ...older, path: older.path })
}

function areRivals(a: Rival, b: Rival): boolean {
  const isExclusive = [a, b].some(({ steps }) => steps?.isBatched === true || steps?.undoes !== undefined)
  return a.id !== b.id && isRollout(b) && isExclusive
}

function isRollout({ steps, placing }: Rival): boolean {
  return placing?.dryRun !== true && (steps?.isRelease === true || steps?.isBatched === true)
}
