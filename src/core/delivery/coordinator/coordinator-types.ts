/** The options, inputs and outputs of the `Coordinator`. All times are the node's steady time, ms. */
import type { Random } from '../../lib/random.ts'
import type { Order, OrderChange } from '../order.ts'
import type { Failure, MemberReceipt, Shortfall } from '../receipt.ts'

export interface CoordinatorOptions {
  /** The ledger's own object. The driver applies each `record` output to it, and the supply changes its attempt and its content. */
  readonly order: Readonly<Order>
  /** True if the order was given to this process rather than resumed, so that no member has had an offer yet. */
  readonly isNew: boolean
  readonly selfName: string
  /** How long a member may be dead or unknown before its receipt says so, unless the order waits until its timeout. */
  readonly graceMs: number
  readonly members: MemberDirectory
  readonly supply: SupplyView
  readonly random: Pick<Random, 'float'>
  /** Gives an error its text. */
  readonly describe: (error: OwnError) => Failure
  /** Converts a steady time to the wall clock, for receipts. */
  readonly clockAt: (now: number) => number
}

/** The cluster as gossip sees it now. Each change is followed by the input `member`. */
export interface MemberDirectory {
  get(name: string): KnownMember | undefined
  /** The names of the live members. */
  live(): Iterable<string>
  /** Whether the order's selector matches a known member. */
  isSelected(name: string): boolean
  /** Whether the order was given for this very machine, so that it must have a receipt even if it retires. */
  isNamed(name: string): boolean
  /** How long a dead member has been gone, ms. It is 0 for a member that is waited for in any case, such as one that the selector names. */
  goneForMs(name: string): number
}

export interface KnownMember {
  readonly status: 'alive' | 'suspect' | 'dead' | 'left'
  /** The member has left, but only until its next start. */
  readonly isStopped?: boolean
  readonly isSeed?: boolean
  readonly address: string
  /** Set if the member cannot come back, and gives the reason. No order waits for the member then. */
  readonly loss?: Failure
  /** Set if the member will soon either join or get a `loss`. An order waits for that beyond the grace period. */
  readonly isAwaited?: true
}

/** The ticket that the receivers get. An order with nothing to fetch has a supply that is always open and never renewable. */
export interface SupplyView {
  /**
   * No offer is made while the supply is `opening`. If this node has lost the content, the state is a failure that says why, and receivers
   * are only asked for their state.
   */
  state(): 'opening' | 'open' | Failure
  /** Whether a receiver that stalled may be helped by another ticket. */
  isRenewable(): boolean
  trackerAddress(): string | undefined
  /** Bytes that this node has sent for the delivery. */
  sentBytes(): number
}

/** The errors that the coordinator raises itself, with the codes and params of the agent's table. */
export type OwnError =
  | { code: 'cancelled'; params: { reason: string } }
  | { code: 'internal'; params: { reason: string } }
  | { code: 'member-left'; params: { name: string; stopped?: string } }
  | { code: 'member-unreachable'; params: { address: string; reason: string } }
  | { code: 'delivery-timeout'; params: { timeoutMs: number; have: number; total: number | string; hint?: string } }
  | { code: 'delivery-partial'; params: Shortfall }
  | { code: 'undo-impossible'; params: { id: string; path: string; reason: string; hint: string } }

/** `Request` is the driver's handle for a call or a command. Each request gets exactly one `answer`. */
export type CoordinatorInput<Request> =
  /** This node is known to lead the order. An order that has ended begins its recalls. */
  | { type: 'start' }
  /** A member's status or tags have changed. */
  | { type: 'member'; name: string }
  /** The supply has been opened, has turned out to be lost, or has another ticket. */
  | { type: 'supply' }
  /** The member that provides the content is gone. */
  | { type: 'provider-lost' }
  /** The result of `renew`. */
  | { type: 'renewed'; error?: Failure }
  /**
   * The result of `call`, with the same `Call` object. A `cancel` results in `ended` if the member sent a receipt, and otherwise in
   * `unknown`.
   */
  | { type: 'called'; call: Call; result: CallResult }
  /** The result of `sync`, whether or not the disk has failed. */
  | { type: 'synced' }
  /** The result of `copy`, however many standbys have answered. */
  | { type: 'copied' }
  /** The result of `commit`. If the step could not be committed, `hindrance` says why. */
  | { type: 'committed'; hindrance?: string }
  /** The result of `end-replaced`. The notice names the orders that go on. */
  | { type: 'replaced-ended'; notice?: string }
  /** The tracker, or a receiver itself, reports how much these members have. */
  | { type: 'progress'; members: readonly { readonly name: string; readonly haveBytes: number }[] }
  /** A member that has taken the order tells the mount point of a file system that hangs, or that it answers again. */
  | { type: 'hung-disk'; member: string; point: string | undefined }
  /** Sets the sentence that is shown with the delivery. */
  | { type: 'notice'; notice: string }
  /** The inventory says that a machine is not expected any more. */
  | { type: 'retired'; name: string }
  /** Repeats the offer to a member without a receipt, even if it has taken the offer. */
  | { type: 'offer-again'; member: string }
  /** An operator cancels the delivery. The output `ended` follows once the end is on the disk and was copied. */
  | { type: 'cancel'; reason: string }
  /** The delivery cannot go on, for instance because its source has failed. */
  | { type: 'fail'; error: Failure }
  /** An operator pauses or resumes the batches. The request is answered once the change is committed, or its commit is held up. */
  | { type: 'pause' | 'resume'; request: Request }
  /** Another node leads the order. This has no effect on an order that has ended here. */
  | { type: 'step-down' }
  /** The node stops, or its ledger has dropped the order. Nothing is ended, and no more calls are made. */
  | { type: 'close' }
  | (ReceiverRequest & { request: Request })

/** The calls from receivers. The connection identifies the member. */
export type ReceiverRequest =
  /** `delivery.confirm`: does the order stand? */
  | { type: 'confirm'; member: string }
  /** `delivery.ready`: the member has the content. Is it its turn? With `opensInMs` it wants no turn before its window opens. */
  | { type: 'ready'; member: string; attempt: number; opensInMs?: number }
  /** `delivery.receipt`. */
  | { type: 'receipt'; member: string; attempt: number; receipt: MemberReceipt }

export type CoordinatorOutput<Request> =
  /** Apply a change to the order at once, and append it to the ledger. */
  | { type: 'record'; change: OrderChange }
  /** Make the ledger durable, then pass `synced`. */
  | { type: 'sync' }
  /** Write the order to its standbys now, then pass `copied`. */
  | { type: 'copy' }
  /** Make the ledger durable and have the voters accept the order's rollout, then pass `committed`. */
  | { type: 'commit' }
  /** Call a member, then pass `called`. */
  | { type: 'call'; call: Call }
  | { type: 'answer'; request: Request; answer: Answer }
  /** A receiver follows another coordinator: find out who leads the order. */
  | { type: 'doubt' }
  /** Open the supply of a resumed order again, then pass `supply`. */
  | { type: 'reopen' }
  /** Find another ticket for receivers that have stalled, then pass `renewed`. */
  | { type: 'renew' }
  /** Find another ticket if the tracker of this one is gone, and pass `supply` if there is one. */
  | { type: 'rescue' }
  /** A standing order has served a member, so its renewals are counted anew. */
  | { type: 'served' }
  /** Cancel the standing orders that this one replaces, then pass `replaced-ended`. */
  | { type: 'end-replaced' }
  /** For followers: these members have changed. The rollout or the notice may have, too. */
  | { type: 'progress'; members: readonly MemberProgress[] }
  /** For followers: a member's receipt has been recorded. */
  | { type: 'receipt'; receipt: MemberReceipt }
  /**
   * For followers: the delivery has not ended, but there is nothing to wait for. Either it is a standing order, or failures have paused it.
   */
  | { type: 'at-rest' }
  /** For the log. `stalled`: a member has stalled and nobody else has the content. `held-up`: a step of the rollout has to wait. */
  | { type: 'stalled'; member: string; reason: string }
  | { type: 'held-up'; reason: string }
  /** The delivery no longer runs here, and needs no supply. */
  | { type: 'halted' }
  /** The delivery has ended, and its outcome is in the ledger. Recalls may go on. */
  | { type: 'ended' }
  /** The machine has no more work. It still answers requests. */
  | { type: 'finished' }

/** A call to a member. `offer` stands for every call that makes an offer, `ask` is `delivery.ask`, and `cancel` is `delivery.cancel`. */
export type Call = { readonly member: string } &
  /** `retryOf` is the time of the member's failed receipt. A member that still has that receipt carries the order out again. */
  ({ readonly method: 'offer' | 'ask'; readonly retryOf?: number } | { readonly method: 'cancel'; readonly error: Failure })

export type CallResult =
  /** `tookOver` names the older rollout that the member has given up for this one. */
  | { state: 'running'; tookOver?: string }
  | { state: 'unknown' }
  | { state: 'ended'; receipt: MemberReceipt }
  | { state: 'failed'; error: Failure }

export type Answer =
  /** The answers to `confirm` and `ready`, as they are sent on the wire. */
  | { state: 'standing'; ageMs: number; isFirst?: true }
  | { state: 'over'; error: Failure }
  | { state: 'waiting' }
  /** The answer to `receipt`, `pause` and `resume`. A receipt is acknowledged only once the ledger is durable. */
  | { state: 'recorded' }
  /**
   * `not-a-member`: the order is not for the caller. `not-back-yet`: a standing order has forgotten the caller, and includes it again once
   * gossip tells of it. `not-leading`: the caller is to wait for the coordinator. `no-batches`: there is nothing to pause.
   */
  | { state: 'refused'; reason: 'not-a-member' | 'not-back-yet' | 'not-leading' | 'no-batches' }

/**
 * `waiting`: not reached yet. `receiving`: it took the order. `ended`: it has a receipt. A rolling delivery also has `ready` (it has the
 * content and waits for its turn) and `switching` (it is its turn).
 */
export type MemberState = 'waiting' | 'receiving' | 'ready' | 'switching' | 'ended'

export interface MemberProgress {
  readonly name: string
  readonly state: MemberState
  readonly haveBytes: number
  /** Set while the member is ready and waits for its window: the time at which that opens, by this node's wall clock. */
  readonly windowAt?: number
  /** The mount point of its destination's file system, while that hangs. A change of it is no change of progress. */
  readonly hungDisk?: string
}
