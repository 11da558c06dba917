/** The records of a node's ledger, and its limits. */
import type { Lead } from '../../../../core/delivery/lead.ts'
import type { OrderTime } from '../../../../core/delivery/order-clock.ts'
import type { Rollout } from '../../../../core/delivery/order.ts'
import type { Inbound, ReceiverEntry } from '../../../../core/delivery/receiver/receiver-ledger.ts'
import type { ErrorBody } from '../../../base/errors.ts'
import type { SourceChoice } from '../../../base/source-choice.ts'
import type { TimeMark } from '../../../base/time/steady-time.ts'
import type { OrderSignature } from '../../../security/access/signed-order.ts'
import type { KnownRecord } from '../../contents/known-contents.ts'
import type { RecordedSource } from '../../contents/source-name.ts'
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import type { FileAttributes, Placing } from '../../../transfer/data-plane/output-request.ts'
import type { GetResult, Receipt } from '../delivery-info.ts'
import type { OrderedImage } from '../image-kind.ts'
import type { Steps } from '../rolling/steps.ts'

/** A delivery that was ordered on this node, or that it has inherited. */
export interface OrderRecord {
  id: string
  source: RecordedSource
  name: string
  selector: string
  dest: string
  createDirectories: boolean
  /** Whether the content is a directory tree, where that is known before its manifest. */
  isTree?: boolean
  /** The attributes of the source, if it is on this machine. */
  attributes?: FileAttributes
  placing?: Placing
  /** Absent if all of the source is delivered as it is. */
  choice?: SourceChoice
  /** Set if the order is an image pull. */
  image?: OrderedImage
  /** 0 is no limit. */
  timeoutMs: number
  /** The limit on each machine's sending rate; undefined for no limit. */
  rateBytesPerSec?: number
  /** The time of the order, by the wall clock. */
  createdAt: number
  /** The steady time (steady-time.ts) at which it was given; earlier versions left it out. */
  givenAt?: number
  /** Set until the source has answered. Meanwhile there is no ticket, and the name is a guess unless the order `isNamed`. */
  opening?: { isFresh: boolean; mayBeStale: boolean; isNamed: boolean }
  ticket: Ticket
  /** Whether the ticket names this node as its tracker. */
  isTracker: boolean
  /** Raised with each new ticket, so that members can tell a new one from a repeated one. */
  attempt: number
  /** The first attempt after the source was read again. Earlier attempts may have had another content. */
  anewFrom?: number
  /** The parts of the source that were left out, with the reasons. */
  warnings?: readonly string[]
  /** This node is a receiver, too. */
  here?: boolean
  /** The node that matches the selector but is not a receiver, because the order, or the release that it undoes, was given there. */
  leftOut?: string
  /** Some of the members that match the selector, but had left the cluster at the time of the order. */
  departed?: string[]
  /** The same for revoked machines, which are not in `departed`. */
  revoked?: string[]
  /** The content that the order names by its id, where this node had it. */
  namedContent?: string
  /** The name of the token that gave the order. Absent if the node's operator did. */
  orderedBy?: string
  /** The signature of a client that gave the order with its own token. Otherwise this node signs anew for each receiver. */
  signed?: OrderSignature
  contentId?: string
  totalBytes?: number
  /** The file's size at the time of the order. It is shown until the file has been read. */
  expectedBytes?: number
  /** Absent if the order has no copies: version 0.1 took it, or another order had its id. */
  lead?: Lead
  /** The attempt whose ticket names an earlier coordinator as tracker. That coordinator is gone or has lost the content. */
  orphanedAttempt?: number
  steps?: Steps
  /** For an undo: the id of the release that the members return to. Without it, each member goes back by its own history. */
  returnsTo?: string
  /** Its position among all orders, and in the history of its destination. Dry runs and image pulls have none. */
  rank?: number
  /** The rank is from an `OrderClock`. Older agents rank only releases, and by their wall clocks. */
  isRanked?: true
  /** The paths that the release before this one had shared, and that this one does not. */
  unshared?: readonly string[]
  /** The release had worked on the initial members of a standing order. */
  hasStoodWell?: true
  rollout?: Rollout
  /** Set if the order also serves members that come later. `through` means that all initial members have a receipt. */
  standing?: 'beginning' | 'through'
  /** Older standing orders. They serve latecomers until this one is through, and end then. */
  replaces?: string[]
  /** Name to receipt; null as long as there is none. */
  members: Record<string, Receipt | null>
  /** `sentBytes` counts the bytes that this node itself had sent by the end. */
  ended?: { at: number; isCancelled: boolean; sentBytes: number; error?: ErrorBody }
  /** Members that were not told of the end, and so may still carry the order out. */
  untold?: string[]
}

/** The fields of an order that depend on the first answer of its source. */
export type OpenedTerms = Pick<OrderRecord, 'name' | 'placing' | 'signed' | 'replaces'>

/** The part of an order from which it is shown. */
export type ShownOrder = Omit<OrderRecord, 'ticket' | 'isTracker' | 'attempt'>

/** A delivery that this node receives. */
export type InboundRecord = Inbound<InboundTerms, Receipt>

/** The terms of a received order: what to fetch, and where and how to write it. */
export interface InboundTerms {
  /** Set if the order is an image pull. */
  image?: OrderedImage
  steps?: Steps
  ticket: Ticket
  name: string
  dest: string
  createDirectories: boolean
  /** The destination as it was resolved when the offer was taken. */
  path?: string
  target?: { contentId: string; isTree: boolean }
  rank?: number
  isRanked?: true
  isStanding?: true
  /** These two are only for the check of the offer; they are not recorded. */
  isTree?: boolean
  orderTime?: number
  attributes?: FileAttributes
  placing?: Placing
  /** The limit on the rate at which this node relays the content; undefined for no limit. */
  rateBytesPerSec?: number
  progressMs: number
  /** In a secured cluster. */
  signed?: OrderSignature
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
  isFresh: boolean
  mayBeStale?: boolean
  /** A client waits for it, and a restart ends it; earlier versions left it out. */
  isAttended?: boolean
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
  | { t: 'order-sealed'; id: string; contentId?: string; totalBytes: number }
  | { t: 'order-member'; id: string; member: string }
  | { t: 'order-receipt'; id: string; receipt: Receipt }
  | { t: 'order-again'; id: string; member: string }
  | { t: 'order-ended'; id: string; at: number; isCancelled: boolean; sentBytes: number; error?: ErrorBody; untold?: string[] }
  | { t: 'order-told'; id: string; member: string }
  | { t: 'order-member-gone'; id: string; member: string }
  | { t: 'order-rollout'; id: string; rollout: Rollout }
  | { t: 'order-through'; id: string; hasStoodWell?: true }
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
  /** Destinations whose last order is remembered. At a forgotten destination, an older order that arrives late would be written. */
  written?: number
  /** The limit for the receipts of all ended deliveries together. Deliveries to thousands of machines are therefore forgotten sooner. */
  receipts?: number
}
