/**
 * The inputs, outputs and options of the `Receiver`. It passes two payloads on without reading most of them: the `Terms` of an order, which
 * say what to fetch and where to put it, and the `Receipt`. The numbers `request`, `call`, `write` and `run` pair inputs with outputs.
 */
import type { Priority } from '../../lib/priority.ts'
import type { Random } from '../../lib/random.ts'
import type { MemberReceipt } from '../receipt.ts'
import type { NamingTerms } from '../source-names.ts'
import type { Inbound, ReceiverEntry, ReceiverLedger } from './receiver-ledger.ts'

/** The terms of an order that the protocol depends on. */
export interface OrderTerms extends NamingTerms {
  readonly name: string
  readonly dest: string
  /** The destination as the check has resolved it. */
  readonly path?: string
  /** As in `Order`. */
  readonly rank?: number
  readonly isRanked?: true
  /** The order stays in force, so the member checks after each start that it still has the content. */
  readonly isStanding?: true
  /** The standing order has served its first members. */
  readonly isThrough?: true
  readonly priority?: Priority
  readonly placing?: NamingTerms['placing'] & { readonly dryRun?: true }
  readonly steps?: {
    readonly isRelease?: true
    readonly isBatched?: true
    readonly hook?: string
    readonly check?: string
    readonly undoes?: string
    readonly window?: string
    readonly program?: { readonly trialMs: number }
  }
}

/** The fields of a receipt that the protocol depends on. */
export type OrderOutcome = Pick<MemberReceipt, 'status' | 'hook' | 'at' | 'contentId' | 'error'>

/** An error, by its code in the agent's table. */
export interface Failure {
  readonly code: string
  readonly params: Readonly<Record<string, string | number>>
}

/** A call from a coordinator. `lead` is left out by the origin in its first term. */
export interface CoordinatorCall {
  readonly request: number
  readonly id: string
  readonly from: { readonly name: string; readonly address: string; readonly hasSeedRole?: boolean }
  readonly lead?: { readonly origin: string; readonly term: number }
}

/** A coordinator's offer of an order (docs/specs/03-deliveries.md §2). */
export interface Offer<Terms> extends CoordinatorCall {
  readonly attempt: number
  readonly anewFrom?: number
  readonly order?: { readonly series: string; readonly number: number; readonly ageMs: number }
  readonly remainingMs?: number
  /** The time of a failed receipt. If the member still has that receipt, it carries the order out again. */
  readonly retryOf?: number
  readonly terms: Terms
}

/** The answer to an offer or an ask. */
export type ReceiverState<Receipt> = { state: 'running'; tookOver?: string } | { state: 'unknown' } | { state: 'ended'; receipt: Receipt }

/** A coordinator's answer to `confirm` or `ready`. With `isFirst` the member runs the hook `once`. */
export type Consent = { state: 'standing'; ageMs?: number; isFirst?: true } | { state: 'waiting' } | { state: 'over'; error: Failure }

/** The work on one order. Each kind of order implements these steps in its own way; a run does one at a time. */
export type Step =
  /** Checks the signer and the free space. If the order competes with others for its destination, the result has that `path`. */
  | { readonly name: 'prepare' }
  /** Fetches and stages. Its result has the `path` to change, if any, and the `contentId` if the order competes with others. */
  | { readonly name: 'fetch' }
  /** The last checks before the destination changes. It fails with content-incomplete if the content has gone, unless `isLastFetch`. */
  | { readonly name: 'verify'; readonly isLastFetch: boolean }
  /**
   * Prepares a release for its switch: makes links, repairs files and runs the hooks that precede the switch. For a plain delivery it
   * runs the hook `check`. A cancel does not interrupt this step, but prevents the switch.
   */
  | { readonly name: 'before'; readonly isFirst: boolean }
  /** Changes the destination, but not the `spared` paths inside. A release or an undo also runs its hook. The result has `isWritten`. */
  | { readonly name: 'place'; readonly spared: readonly string[] }
  /** Runs the hook of a plain delivery. */
  | { readonly name: 'hook' }
  /** Stops the step under way and waits for it, cleans up, and makes the `receipt`. It never fails. */
  | { readonly name: 'finish'; readonly failure: Failure | undefined }

/** The thing that a run waits for: a step, its window, its coordinator, a newer order, other writers, or the ledger. */
export type RunStage = Step['name'] | 'window' | 'turn' | 'confirmation' | 'behind' | 'queued' | 'committing' | 'ended'

export interface StepResult<Receipt> {
  readonly path?: string
  readonly contentId?: string
  readonly isWritten?: boolean
  /** From `fetch`: the place has the content already, so the order is done without a turn or a window. */
  readonly isInPlace?: boolean
  /** From `fetch` after a restart: the switch was taken back and has proved nothing, so the run starts over. */
  readonly isInconclusive?: boolean
  readonly receipt?: Receipt
}

export type ReceiverInput<Terms, Receipt> =
  /** Resumes the deliveries that the ledger has as unfinished. */
  | { readonly type: 'start' }
  /** `delivery.offer`, answered with a `ReceiverState`. */
  | ({ readonly type: 'offer' } & Offer<Terms>)
  /** `delivery.ask`, answered with a `ReceiverState`. */
  | ({ readonly type: 'ask' } & CoordinatorCall)
  /** `delivery.cancel`, answered with the receipt if there is one. */
  | ({ readonly type: 'cancel'; readonly error: Failure } & CoordinatorCall)
  /** The result of `check`: the terms to record, or the reason to refuse the offer. */
  | { readonly type: 'checked'; readonly request: number; readonly result: { terms: Terms } | { failure: Failure } }
  /** The result of `call`. When the coordinator acknowledges a receipt, neither `consent` nor `failure` is set. */
  | { readonly type: 'answered'; readonly call: number; readonly consent?: Consent; readonly failure?: Failure }
  /** The result of `record`. */
  | { readonly type: 'recorded'; readonly write: number; readonly failure?: Failure }
  /** The result of `audit`: the receipt that replaces `done` if files are missing. */
  | { readonly type: 'audited'; readonly id: string; readonly loss?: Receipt }
  /** The results of `step`. */
  | { readonly type: 'step-done'; readonly run: number; readonly step: Step['name']; readonly result: StepResult<Receipt> }
  | { readonly type: 'step-failed'; readonly run: number; readonly step: Step['name']; readonly failure: Failure }
  /** Some member has come (back) to life, so waiting calls are tried at once. */
  | { readonly type: 'member-alive' }
  /** This node's tags may have changed. */
  | { readonly type: 'retagged' }
  /** The agent is about to restart. Runs that are switching go on, and no other begins to. */
  | { readonly type: 'hold' }
  /** The agent stops. Runs that are changing their destination finish, and the others resume at the next start. */
  | { readonly type: 'close' }

/** A call to the coordinator. It ends with an answer or a failure, at the latest after the driver's timeout. */
export type ReceiverCall<Receipt> =
  | { readonly method: 'confirm'; readonly params: { id: string } }
  | { readonly method: 'ready'; readonly params: { id: string; attempt: number; opensInMs?: number } }
  | { readonly method: 'receipt'; readonly params: { id: string; attempt: number; receipt: Receipt } }

export type ReceiverOutput<Terms, Receipt> =
  /** Answers an offer, an ask or a cancel. */
  | { readonly type: 'answer'; readonly request: number; readonly result: ReceiverState<Receipt> | { receipt?: Receipt } }
  | { readonly type: 'refuse'; readonly request: number; readonly failure: Failure }
  /** Checks the signer and the destination of an offer. */
  | { readonly type: 'check'; readonly offer: Offer<Terms>; readonly origin: string }
  | ({ readonly type: 'call'; readonly call: number; readonly to: { name: string; address: string } } & ReceiverCall<Receipt>)
  /** Appends an entry, which the ledger in memory has already, to the log. With `isSynced` it must also survive a power loss. */
  | {
      readonly type: 'record'
      readonly write: number
      readonly id: string
      readonly entry: ReceiverEntry<Terms, Receipt>
      readonly isSynced: boolean
    }
  /** Checks that the files of a standing order are still there. With `failure` they are known not to be, and only the receipt is needed. */
  | { readonly type: 'audit'; readonly record: Inbound<Terms, Receipt>; readonly failure?: Failure }
  /** A run begins. It ends with the step `finish`, or with `drop`. */
  | { readonly type: 'begin'; readonly run: number; readonly record: Inbound<Terms, Receipt>; readonly isResumed: boolean }
  | { readonly type: 'step'; readonly run: number; readonly step: Step }
  /** Stops a run without a receipt, and keeps the bytes that it has fetched or staged. */
  | { readonly type: 'drop'; readonly run: number }
  /** For the log: a run waits because its coordinator does not answer. */
  | { readonly type: 'unconfirmed'; readonly record: Inbound<Terms, Receipt>; readonly failure: Failure }

export interface WindowState {
  /** Undefined while the window is open. */
  readonly opensAt: number | undefined
  /** The state holds until then. */
  readonly validUntil: number
}

export interface ReceiverOptions<Terms, Receipt> {
  /** The state that results from the recorded entries. From now on only the machine changes it. */
  readonly ledger: ReceiverLedger<Terms, Receipt>
  readonly random: Random
  /** The most deliveries that are received at once. Further offers are refused as `overloaded`, and the coordinator repeats them. */
  readonly maxInbound: number
  /** In a secured cluster only a seed may speak for another node. */
  readonly isSecured: boolean
  /** Times before this one are unreliable, because a shutdown of unknown length has happened since. */
  readonly reliableFromMs: number
  /** Whether an order's selector matches this node now. True if that is not known. */
  readonly isSelected: (record: Inbound<Terms, Receipt>) => boolean
  /** The state of an order's window at one of the machine's times. */
  readonly windowAt: (window: string, now: number) => WindowState
  /** Formats one of the machine's times for an error message. */
  readonly formatTime: (timeMs: number) => string
}
