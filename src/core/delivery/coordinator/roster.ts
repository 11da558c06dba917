/** The members of a running delivery. Each change also updates the counts, so that no decision has to look at all members. */
import { isAbsent, isDeclined } from '../receipt.ts'
import type { MemberReceipt } from '../receipt.ts'
import type { MemberProgress, MemberState } from './coordinator-types.ts'

/** One member of a running delivery. Its readonly fields change through `Roster.update`. */
export interface Recipient {
  readonly name: string
  readonly state: MemberState
  readonly haveBytes: number
  readonly receipt: MemberReceipt | undefined
  readonly isLive: boolean
  /** As in `MemberProgress`. */
  readonly windowAt?: number
  /** It has been told that it is its turn. Only rollouts that take ready members first note this. */
  readonly hasBegun?: boolean
  /** It may be carrying the order out: an offer was sent to it, and it has not reported the end. */
  mayRun: boolean
  /** The reason why the last call did not reach the member; undefined if it did. */
  unreachedFor?: string
  /** As in `MemberProgress`. */
  hungDisk?: string
  /** The time of the failed receipt that a standing order is trying to replace. */
  retryOf?: number
}

/**
 * `deferred`: it waits for its window. `silent`: it has no receipt, and is dead or unknown. `absent`: its receipt says that it was not
 * there. `declined`: it takes no upgrades, or has a newer order, which says nothing about this content.
 */
export type RecipientStatus = 'fetching' | 'deferred' | 'ready' | 'silent' | 'done' | 'failed' | 'absent' | 'declined'

export class Roster {
  readonly counts: Record<RecipientStatus, number> = {
    fetching: 0,
    deferred: 0,
    ready: 0,
    silent: 0,
    done: 0,
    failed: 0,
    absent: 0,
    declined: 0,
  }
  /** The members without a receipt. */
  readonly open: Set<Recipient> = new Set()
  readonly #recipients = new Map<string, Recipient>()
  readonly #changed = new Set<Recipient>()
  #lackingCount = 0
  #unreachedCount = 0
  #onStatus: (name: string) => void = () => undefined

  get size(): number {
    return this.#recipients.size
  }

  /** Whether a member still waits for the content. */
  get isContentAwaited(): boolean {
    return this.#lackingCount > 0
  }

  /** Whether every live member has taken the offer, or has a receipt. */
  get haveAllAnswered(): boolean {
    return this.#unreachedCount === 0
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0
  }

  get(name: string): Recipient | undefined {
    return this.#recipients.get(name)
  }

  all(): Recipient[] {
    return [...this.#recipients.values()]
  }

  statusOf(name: string): RecipientStatus | undefined {
    const recipient = this.#recipients.get(name)
    return recipient && statusOf(recipient)
  }

  /** Tells one listener of each member that comes, goes or changes its status. */
  onStatus(listener: (name: string) => void): void {
    this.#onStatus = listener
  }

  add(name: string, isLive: boolean, receipt?: MemberReceipt): Recipient {
    const haveBytes = receipt?.status === 'done' ? receipt.totalBytes : 0
    const recipient: Recipient = { name, state: receipt === undefined ? 'waiting' : 'ended', haveBytes, receipt, isLive, mayRun: false }
    this.#recipients.set(name, recipient)
    this.#count(recipient, 1)
    if (receipt === undefined) this.open.add(recipient)
    this.#changed.add(recipient)
    this.#onStatus(name)
    return recipient
  }

  update(recipient: Recipient, change: Partial<Pick<Recipient, 'state' | 'haveBytes' | 'isLive' | 'windowAt' | 'hasBegun'>>): void {
    const { state, haveBytes, windowAt } = recipient
    this.#apply(recipient, change)
    if (recipient.state !== state || recipient.haveBytes !== haveBytes || recipient.windowAt !== windowAt) this.#changed.add(recipient)
  }

  /** Gives a member its receipt. Followers learn of that by the receipt, so it is no change of progress. */
  end(recipient: Recipient, receipt: MemberReceipt): void {
    this.open.delete(recipient)
    this.#apply(recipient, { receipt, state: 'ended', haveBytes: receipt.status === 'done' ? receipt.totalBytes : recipient.haveBytes })
  }

  /** Takes a member's receipt away. */
  reopen(recipient: Recipient): void {
    this.open.add(recipient)
    this.#apply(recipient, { receipt: undefined, state: 'waiting', windowAt: undefined, hasBegun: false })
    this.#changed.add(recipient)
  }

  remove(recipient: Recipient): void {
    this.#count(recipient, -1)
    this.#recipients.delete(recipient.name)
    this.open.delete(recipient)
    this.#changed.delete(recipient)
    this.#onStatus(recipient.name)
  }

  /** The members whose progress has changed since the last call. */
  takeChanges(): MemberProgress[] {
    const changes = [...this.#changed].map(({ name, state, haveBytes, windowAt }) => ({
      name,
      state,
      haveBytes,
      windowAt,
    }))
    this.#changed.clear()
    return changes
  }

  #apply(recipient: Recipient, change: Partial<Recipient>): void {
    const before = statusOf(recipient)
    this.#count(recipient, -1)
    Object.assign(recipient, change)
    this.#count(recipient, 1)
    if (statusOf(recipient) !== before) this.#onStatus(recipient.name)
  }

  #count(recipient: Recipient, by: 1 | -1): void {
    this.counts[statusOf(recipient)] += by
    if (recipient.state === 'waiting' || recipient.state === 'receiving') this.#lackingCount += by
    if (recipient.state === 'waiting' && recipient.isLive) this.#unreachedCount += by
  }
}

function statusOf({ receipt, isLive, state, windowAt, hasBegun }: Recipient): RecipientStatus {
  if (receipt !== undefined && isDeclined(receipt)) return 'declined'
  if (receipt !== undefined) return receipt.status === 'done' ? 'done' : isAbsent(receipt) ? 'absent' : 'failed'
  // A member that falls silent while it switches may be restarting, or may be broken. Either way its batch is not over.
  if (hasBegun === true) return 'ready'
  if (!isLive) return 'silent'
  if (windowAt !== undefined) return 'deferred'
  return state === 'ready' || state === 'switching' ? 'ready' : 'fetching'
}
