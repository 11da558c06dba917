/** The durable state of a receiver: its deliveries, and the last writes to each destination. Replaying the recorded entries restores it. */
import { rankOf } from '../order.ts'
import { WrittenPlaces } from './written-places.ts'
import type { GivenOrder, WrittenRecord } from './written-places.ts'

/** The coordinator that a receiver follows. */
export interface Followed {
  name: string
  address: string
  term: number
}

/** A delivery that this node receives. All times are steady times of this node. */
export type Inbound<Terms, Receipt> = Terms & {
  id: string
  origin: { name: string; address: string }
  /** The coordinator, if there has been a failover. */
  driver?: Followed
  attempt: number
  /** The sender's number of the order. */
  order?: { series: string; number: number }
  /** When the order was given, if the sender told its age. */
  givenAt?: number
  receivedAt: number
  /** Undefined if there is no limit. */
  deadline?: number
  /** A standing order is tried again, after a failure or a loss. */
  isRetry?: true
  /** It was done once, so this try only restores the missing files. */
  isRepair?: true
  /** Its files are being put into place: a restart finishes that. */
  isPlacing?: true
  receipt?: Receipt
  /** The time of the receipt, if there is one. */
  endedAt?: number
  /** The coordinator knows the receipt. */
  isAcknowledged: boolean
}

export type ReceiverEntry<Terms, Receipt> =
  | { t: 'inbound'; inbound: Inbound<Terms, Receipt> }
  | { t: 'inbound-driver'; id: string; driver: Followed }
  | { t: 'inbound-placing'; id: string }
  | { t: 'inbound-receipt'; id: string; receipt: Receipt; endedAt: number; isCorrection?: true }
  | { t: 'inbound-acknowledged'; id: string }
  | { t: 'written'; written: WrittenRecord }

export class ReceiverLedger<Terms, Receipt> {
  readonly inbounds: Map<string, Inbound<Terms, Receipt>> = new Map()
  readonly written: WrittenPlaces = new WrittenPlaces()
  readonly #maxEnded: number
  readonly #maxWritten: number

  /** Beyond the limits, the oldest acknowledged deliveries and the oldest writes are forgotten. */
  constructor(maxEnded = 500, maxWritten = 10_000) {
    this.#maxEnded = maxEnded
    this.#maxWritten = maxWritten
  }

  apply(entry: ReceiverEntry<Terms, Receipt>): void {
    if (entry.t === 'inbound') return void this.inbounds.set(entry.inbound.id, { ...entry.inbound })
    if (entry.t === 'written') {
      this.written.set(JSON.stringify([entry.written.path, entry.written.from]), entry.written)
      return forgetOldest(this.written, this.#maxWritten, () => true)
    }
    const inbound = this.inbounds.get(entry.id)
    if (inbound === undefined) return
    switch (entry.t) {
      case 'inbound-driver':
        inbound.driver = entry.driver
        return
      case 'inbound-placing':
        inbound.isPlacing = true
        return
      case 'inbound-receipt':
        inbound.receipt = entry.receipt
        if (entry.isCorrection === true) inbound.isAcknowledged = false
        inbound.endedAt = entry.endedAt
        return
      case 'inbound-acknowledged':
        // The entry with the receipt was lost, as on a full disk. The order is over, and would count as running for good.
        if (inbound.receipt === undefined) return void this.inbounds.delete(entry.id)
        inbound.isAcknowledged = true
        return forgetOldest(this.inbounds, this.#maxEnded, ({ isAcknowledged }) => isAcknowledged)
    }
  }

  /** The state as the fewest entries that give it. */
  *entries(): Generator<ReceiverEntry<Terms, Receipt>> {
    for (const written of this.written.values()) yield { t: 'written', written }
    for (const inbound of this.inbounds.values()) yield { t: 'inbound', inbound }
  }
}

/** The coordinator of a delivery: its origin, until another node calls with a higher term. docs/specs/17-records.md §8. */
export function coordinatorOf({ driver, origin }: Pick<Inbound<unknown, unknown>, 'driver' | 'origin'>): Followed {
  return driver ?? { ...origin, term: 1 }
}

/** An order as it is compared with others. */
export function givenOrderOf(record: Inbound<Pick<GivenOrder, 'rank' | 'isRanked'>, unknown>): GivenOrder {
  const { id, origin, order, rank, receivedAt, givenAt = receivedAt } = record
  return { id, from: origin.name, ...order, rank, ...rankOf(record), givenAt, arrivedAt: receivedAt }
}

function forgetOldest<T>(map: Map<string, T>, limit: number, mayGo: (value: T) => boolean): void {
  if (map.size <= limit) return
  let excess = -limit
  for (const value of map.values()) if (mayGo(value)) excess++
  for (const [key, value] of map) {
    if (excess <= 0) return
    if (mayGo(value) && map.delete(key)) excess--
  }
}
