/** One release or undo in the history of a destination, and the verdict on it. docs/specs/18-releases.md §3. */
import { allowedFailures } from '../coordinator/batches.ts'
import type { Order } from '../order.ts'
import { isAbsent } from '../receipt.ts'

/** `halted`: it was cancelled, ran out of time or was taken over before all members had their turn. */
export type Verdict = 'running' | 'good' | 'failed' | 'halted'

export interface ReleaseEntry {
  /** The id of the delivery. */
  readonly id: string
  /** The position in the history. */
  readonly rank: number
  readonly selector: string
  /** Undefined until the source has been read. For an undo, the content that it returns to. */
  readonly contentId?: string
  /** For an undo: the delivery that it takes back. */
  readonly undoes?: string
  readonly verdict: Verdict
  /** Every member has it. */
  readonly isComplete: boolean
  /** It serves members that come later. */
  readonly isStanding: boolean
}

type Judged = Pick<Order, 'members' | 'rollout' | 'standing' | 'ended' | 'hasStoodWell'>

const HALTS: ReadonlySet<string | undefined> = new Set(['cancelled', 'delivery-timeout', 'delivery-superseded'])

export function entryOf(order: Judged & Pick<Order, 'id' | 'rank' | 'createdAt' | 'contentId' | 'steps'>, selector: string): ReleaseEntry {
  const { id, rank = order.createdAt, contentId, steps, members, standing, ended } = order
  const isComplete = Object.values(members).every((receipt) => receipt?.status === 'done')
  const isStanding = standing === 'through' && ended === undefined
  return { id, rank, selector, contentId, undoes: steps?.undoes, verdict: verdictOf(order), isComplete, isStanding }
}

function verdictOf(order: Judged): Verdict {
  const { members, standing, ended, hasStoodWell } = order
  // Machines come and go under a standing order. The failure of a latecomer does not spoil a release that has worked.
  if (standing === 'through') return hasStoodWell === true || hasWorked(order) ? 'good' : 'failed'
  if (ended === undefined) return 'running'
  const receipts = Object.values(members)
  if (receipts.some((receipt) => HALTS.has(receipt?.error?.code))) return 'halted'
  return hasWorked(order) ? 'good' : 'failed'
}

/**
 * Whether a release works on its members. A large cluster always has a machine that is down or has a full disk, which says nothing about
 * the release. So absent members do not count, nor those that a newer order has taken. Failures other than those of hooks count only if
 * they are half of all.
 */
export function hasWorked({ members, rollout }: Pick<Order, 'members' | 'rollout'>): boolean {
  const present = Object.values(members).filter(
    (receipt) => receipt !== null && !isAbsent(receipt) && receipt.error?.code !== 'delivery-superseded',
  )
  const done = present.filter((receipt) => receipt?.status === 'done').length
  const hookFailures = present.filter((receipt) => receipt?.error?.code === 'hook-failed').length
  return 2 * done > present.length && hookFailures <= (rollout === undefined ? 0 : allowedFailures(rollout, Object.keys(members).length))
}
