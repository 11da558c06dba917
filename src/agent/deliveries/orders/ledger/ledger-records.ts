/** The records of a node's ledger, and its limits. */
import type { SourceModes } from '../../../../outputs/private-source.ts'
import type { z } from 'zod'
import type { Priority } from '../../../../core/lib/priority.ts'
import type { Lead } from '../../../../core/delivery/lead.ts'
import type { OrderTime } from '../../../../core/delivery/order-clock.ts'
import type { OrderChange } from '../../../../core/delivery/order.ts'
import type { Inbound, ReceiverEntry } from '../../../../core/delivery/receiver/receiver-ledger.ts'
import type { ErrorBody } from '../../../../system/errors.ts'
import type { TimeMark } from '../../../../system/time/steady-time.ts'
import type { KnownRecord } from '../../contents/known-contents.ts'
import type { RecordedSource } from '../../contents/source-name.ts'
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import type { GetResult, Receipt } from '../delivery-info.ts'
import type { OfferParams } from '../delivery-messages.ts'
import type { OrderedImage } from '../image-kind.ts'
import type { copiedOrder } from './order-fields.ts'

/** A delivery that was ordered on this node, or that it has inherited. */
export interface OrderRecord extends Omit<z.output<typeof copiedOrder>, 'lead' | 'ageMs'> {
  /** Absent if the order has no copies: it is a dry run, or a release without failover took it. */
  lead?: Lead
  /** The steady time (steady-time.ts) at which it was given. */
  givenAt: number
  /** The attempt whose ticket names an earlier coordinator as tracker. That coordinator is gone or has lost the content. */
  orphanedAttempt?: number
  /** Name to receipt; null as long as there is none. */
  members: Record<string, Receipt | null>
}

/** The fields of an order that depend on the first answer of its source. */
export type OpenedTerms = Pick<OrderRecord, 'name' | 'attributes' | 'hasCredentials' | 'placing' | 'signed' | 'replaces'>

/** The part of an order from which it is shown. */
export type ShownOrder = Omit<OrderRecord, 'ticket' | 'isTracker' | 'attempt' | 'givenAt'>

/** A delivery that this node receives. */
export type InboundRecord = Inbound<InboundTerms, Receipt>

/** The terms of a received order: what to fetch, and where and how to write it. `isTree` and `orderTime` are not recorded. */
export interface InboundTerms extends Omit<OfferParams, 'id' | 'lead' | 'attempt' | 'anewFrom' | 'order' | 'remainingMs' | 'retryOf'> {
  /** Set if the order is an image pull. */
  image?: OrderedImage
  /** The destination as it was resolved when the offer was taken. */
  path?: string
  isRanked?: true
  /** The signer may write only below these paths. Undefined allows all of this node's roots. */
  within?: readonly string[]
}

/** A get under way or ended. */
export interface GetRecord {
  id: string
  source: RecordedSource
  output?: string
  overwrite?: boolean
  digest?: string
  priority?: Priority
  isFresh: boolean
  mayBeStale?: boolean
  allow?: readonly string[]
  /** For a get with an output or with credentials. Version 0.6.0 leaves this out. */
  modes?: SourceModes
  /** Whether a client is waiting for the get, in which case a restart ends it. */
  isAttended: boolean
  createdAt: number
  ended?: { at: number; isCancelled: boolean; result?: GetResult; error?: ErrorBody }
}

/** One record of the log: the change it makes to the state. */
export type LedgerRecord =
  | KnownRecord
  | { t: 'unname'; url: string }
  | { t: 'order'; order: OrderRecord }
  | { t: 'order-ticket'; id: string; ticket: Ticket; isTracker: boolean; warnings?: readonly string[]; attempt: number; isAnew?: true }
  | { t: 'order-opened'; id: string; terms: OpenedTerms }
  | Exclude<OrderChange, { t: 'order-receipt' }>
  | { t: 'order-receipt'; id: string; receipt: Receipt }
  | { t: 'order-moved'; id: string }
  | ReceiverEntry<InboundTerms, Receipt>
  | { t: 'get'; get: GetRecord }
  | { t: 'get-ended'; id: string; at: number; isCancelled: boolean; result?: GetResult; error?: ErrorBody }
  | { t: 'time'; mark: TimeMark }
  | { t: 'order-time'; last: OrderTime }
  | { t: 'series'; id: string }

/** Limits on the history. Running work is always kept. */
export interface LedgerLimits {
  /** The limit for each of names, digests and paths. The oldest go first, and a lost name costs one fetch from the source. */
  names: number
  /** The limit for each of ended orders, ended inbound deliveries and ended gets. */
  ended: number
  /** How many destinations have their last order remembered. At a forgotten one, an older order that arrives late would be written. */
  written?: number
  /** The limit for the receipts of all ended deliveries together. Deliveries to thousands of machines are therefore forgotten sooner. */
  receipts?: number
}
