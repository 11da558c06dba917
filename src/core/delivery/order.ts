/** An order as its coordinator keeps it on disk, and the changes that the coordinator makes to it. The agent's record has more fields. */
import type { Failure, MemberReceipt } from './receipt.ts'

export interface Order {
  id: string
  /** 0 means no limit. */
  timeoutMs: number
  /** The time of the order, by the wall clock. */
  createdAt: number
  /** The steady time at which the order was given. */
  givenAt: number
  /** Set until the source has answered. */
  opening?: object
  /** Raised with each new ticket, so that members can tell a new one from a repeated one. */
  attempt: number
  /** The first attempt after the source was read again. Earlier attempts may have had another content. */
  anewFrom?: number
  contentId?: string
  totalBytes?: number
  /** Set if the content only describes images. `expectedBytes` is then their size. */
  archive?: object
  expectedBytes?: number
  /** `undoes` is the id of the release that the order takes back. With `program` the order upgrades the agents themselves. */
  steps?: { readonly undoes?: string; readonly once?: string; readonly window?: string; readonly program?: { readonly trialMs: number } }
  /** For an undo: the id of the release that the members return to. Without it, each member goes back by its own history. */
  returnsTo?: string
  /** The order's position among all orders, and in the history of its destination. */
  rank?: number
  /** The rank is from an `OrderClock`. A stored order may have none, or one by a wall clock. */
  isRanked?: true
  rollout?: Rollout
  /** The order waits for every absent member, even one that is long gone, and excuses none. */
  requiresAll?: true
  /** Members that are off are left out, and are no failure. */
  skipsOff?: true
  /** The machines that were left out because they were off, at most `MAX_OFF`. A standing order owes them the content. */
  stopped?: string[]
  /** Set if the order also serves members that come later. `through` means that all initial members have a receipt. */
  standing?: 'beginning' | 'through'
  /** The order has inherited its standing, so its timeout applies only until it is through. */
  outlastsTimeout?: true
  /** The release had worked on the initial members of a standing order. */
  hasStoodWell?: true
  /** Each member's receipt by name, or null while the member has none. */
  members: Record<string, MemberReceipt | null>
  ended?: OrderEnd
  /** Members that were not told of the end, and so may still carry the order out. */
  untold?: string[]
}

/** The most machines that an order lists as off. Further ones are treated alike, but are not named. */
export const MAX_OFF = 1000

export interface OrderEnd {
  at: number
  isCancelled: boolean
  /** The bytes that the coordinator itself had sent by the end. */
  sentBytes: number
  error?: Failure
}

/** The batches of an order, and how far it has come. */
export interface Rollout {
  /** Sizes such as `1` and `10%`. The last one repeats. */
  readonly batches: readonly string[]
  /** A number or a share of all members. */
  readonly maxFailed: string
  /** The number of batches that have begun. */
  readonly begun: number
  /** The members of the last batch. */
  readonly turn: readonly string[]
  /** Failures that a person has accepted by resuming. */
  readonly accepted: number
  readonly pausedBy?: 'failures' | 'operator'
  /** Members that are off do not count as failed. */
  readonly skipsAbsent?: true
}

/** A change to an order, spelled as in the ledger on disk. */
export type OrderChange = { id: string } & (
  | { t: 'order-sealed'; contentId?: string; totalBytes: number }
  | { t: 'order-member'; member: string }
  | { t: 'order-receipt'; receipt: MemberReceipt }
  | { t: 'order-again'; member: string }
  | ({ t: 'order-ended'; untold?: string[] } & OrderEnd)
  | { t: 'order-told'; member: string }
  | { t: 'order-member-gone'; member: string; isOff?: true }
  | { t: 'order-rollout'; rollout: Rollout }
  | { t: 'order-through'; hasStoodWell?: true }
)

/** Applies a change in place. */
export function applyChange(order: Order, change: OrderChange): void {
  switch (change.t) {
    case 'order-sealed':
      // An image pull has a size, but no single content.
      if (change.contentId !== undefined) order.contentId = change.contentId
      order.totalBytes = change.totalBytes
      return
    case 'order-member':
      order.members[change.member] ??= null
      if (order.stopped?.includes(change.member) === true) order.stopped = order.stopped.filter((name) => name !== change.member)
      return
    case 'order-receipt':
      order.members[change.receipt.member] = change.receipt
      return
    case 'order-again':
      order.members[change.member] = null
      return
    case 'order-ended': {
      const { at, isCancelled, sentBytes, error, untold = [] } = change
      order.ended = { at, isCancelled, sentBytes, error }
      return setUntold(order, [...untold])
    }
    case 'order-told': {
      const { untold = [] } = order
      const index = untold.indexOf(change.member)
      return setUntold(order, index < 0 ? untold : untold.toSpliced(index, 1))
    }
    case 'order-member-gone':
      Reflect.deleteProperty(order.members, change.member)
      if (change.isOff === true) order.stopped = [...(order.stopped ?? []), change.member].slice(0, MAX_OFF)
      return
    case 'order-rollout':
      order.rollout = change.rollout
      return
    case 'order-through':
      order.standing = 'through'
      if (change.hasStoodWell === true) order.hasStoodWell = true
  }
}

/** Whether an order's timeout can still end it. */
export function hasTimeout({ timeoutMs, standing, outlastsTimeout }: Pick<Order, 'timeoutMs' | 'standing' | 'outlastsTimeout'>): boolean {
  return timeoutMs > 0 && !(outlastsTimeout === true && standing === 'through')
}

/** The rank of an order, if it is from an `OrderClock`. */
export function rankOf({ rank, isRanked }: Pick<Order, 'rank' | 'isRanked'> = {}): { rank: number; isRanked: true } | undefined {
  return rank !== undefined && isRanked === true ? { rank, isRanked } : undefined
}

function setUntold(order: Order, untold: string[]): void {
  if (untold.length === 0) delete order.untold
  else order.untold = untold
}

/** Whether a rollout gives turns to the members that are ready first, because it cannot expect all of them at the same time. */
export function takesReadyFirst({ rollout, steps }: Pick<Order, 'rollout' | 'steps'>): boolean {
  return rollout !== undefined && (rollout.skipsAbsent === true || steps?.window !== undefined)
}
