/**
 * Records for each sender's address when its last readable packet came, and when its last unreadable bytes did. Only `doctor` uses this.
 * Source addresses can be forged, so the table is bounded and evicts the address that has been silent longest.
 */
import { unreadableCause, type UnreadableCause } from '../../../../core/gossip/codec/unreadable.ts'
import { remember } from '../../../../core/lib/remember.ts'

/** The most addresses that are remembered. */
const MAX_SENDERS = 4096

/** The record of one address. Times are in ms of the node's clock. */
export interface SenderRecord {
  readonly packets: number
  readonly heardAt: number | undefined
  readonly unreadable: { readonly count: number; readonly at: number; readonly cause: UnreadableCause; readonly reason: string } | undefined
}

/** The address from which a sender's ping came, although the ping named another one. */
export interface Translation {
  readonly address: string
  readonly at: number
}

const NOTHING: SenderRecord = { packets: 0, heardAt: undefined, unreadable: undefined }

export class SenderTable {
  readonly #limit: number
  /** Ordered by when each was last heard. */
  readonly #senders: Map<string, SenderRecord> = new Map()
  /** By the address that a sender claims as its own. */
  readonly #translations: Map<string, Translation> = new Map()

  constructor(limit: number = MAX_SENDERS) {
    this.#limit = limit
  }

  get(address: string): SenderRecord {
    return this.#senders.get(address) ?? NOTHING
  }

  heard(address: string, now: number): void {
    const before = this.get(address)
    this.#put(address, { ...before, packets: before.packets + 1, heardAt: now })
  }

  translated(claimed: string, address: string, now: number): void {
    remember(this.#translations, claimed, { address, at: now }, this.#limit)
  }

  translationOf(claimed: string): Translation | undefined {
    return this.#translations.get(claimed)
  }

  unreadable(address: string, reason: string, now: number): void {
    const before = this.get(address)
    const count = (before.unreadable?.count ?? 0) + 1
    this.#put(address, { ...before, unreadable: { count, at: now, cause: unreadableCause(reason), reason } })
  }

  /** The senders of unreadable bytes since `time`, the latest first. */
  unreadableSince(time: number): (readonly [string, NonNullable<SenderRecord['unreadable']>])[] {
    return [...this.#senders]
      .flatMap(([address, { unreadable }]) => (unreadable !== undefined && unreadable.at >= time ? [[address, unreadable] as const] : []))
      .toReversed()
  }

  #put(address: string, record: SenderRecord): void {
    remember(this.#senders, address, record, this.#limit)
  }
}
