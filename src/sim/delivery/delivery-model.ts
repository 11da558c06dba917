/** The orders of the simulation, and the calls that its nodes answer. */
import type { Answer, ReceiverRequest } from '../../core/delivery/coordinator/coordinator-types.ts'
import type { Lead } from '../../core/delivery/lead.ts'
import type { Job, Result } from '../../core/delivery/leadership/leadership-types.ts'
import type { Order } from '../../core/delivery/order.ts'
import type { Failure, MemberReceipt } from '../../core/delivery/receipt.ts'
import type { Offer, OrderTerms, ReceiverState } from '../../core/delivery/receiver/receiver-types.ts'
import type { Ballot } from '../../core/lib/ballot.ts'
import type { Life, Refusal, Reply } from './delivery-cluster.ts'

/** An order goes to `DEST`, and an upgrade to `PROGRAM`. */
export interface SimOrder extends Order {
  steps?: NonNullable<OrderTerms['steps']>
  lead?: Lead
  /** The standing orders that this one ends once it stands. */
  replaces?: readonly string[]
  /** The operator has chosen the target of this undo. */
  isChosen?: boolean
  /** The tag that its members have. Without one it is for all members. */
  tag?: string
}

export interface SimTerms extends OrderTerms {
  /** An undo without a known target has none. */
  readonly contentId?: string
}

/** A call from a coordinator to a receiver. */
export type MemberCall = Omit<Offer<SimTerms>, 'request' | 'from'> & {
  readonly method: 'offer' | 'ask' | 'cancel'
  readonly from: string
}

export type MemberAnswer = ReceiverState<MemberReceipt> | { receipt?: MemberReceipt }

/** One version of one record of an order. The value is JSON, and empty for a record that was removed. */
export interface SimRecord extends Ballot {
  readonly key: string
  readonly value: string
  readonly stamp: number
  readonly isPinned: boolean
}

export interface ToldTime {
  readonly time?: number
}

export interface SimAgent {
  readonly ranking: { exchange(told: ToldTime): ToldTime }
  readonly receiving: { serve(call: MemberCall, reply: (reply: Reply<MemberAnswer>) => void): void }
  readonly sending: {
    serve(id: string, request: ReceiverRequest, reply: (reply: Reply<Answer>) => void): void
    job(id: string, job: Job, then: (result: Result<SimOrder>) => void): void
  }
  readonly replicas: {
    recordsOf(id: string): SimRecord[]
    ballot(id: string): Ballot
    take(id: string, records: readonly SimRecord[], then: () => void): void
  }
}

export type SimLife = Life<SimAgent>

export const DEST = '/srv/app'
const PROGRAM = '/var/lib/polycast/program'
/** How long a member may be dead or unknown, as in the agent by default. */
export const GRACE_MS = 30_000

/** An order that names no content has its id as its content. */
export function contentOf({ id, contentId = id }: SimOrder): string {
  return contentId
}

export function placeOf({ steps }: Pick<SimOrder, 'steps'>): string {
  return steps?.program === undefined ? DEST : PROGRAM
}

/** Whether an order is an undo in which each member goes back by its own history. */
export function goesBackAlone({ steps, returnsTo }: SimOrder): boolean {
  return steps?.undoes !== undefined && returnsTo === undefined
}

export function isSeed(name: string): boolean {
  return name.startsWith('seed')
}

/** Whether a host is one of the members that get orders. */
export function isSelected(name: string): boolean {
  return name.startsWith('web')
}

/** Errors that the agent's table marks as worth another try. */
const RETRYABLE = new Set(['member-unreachable', 'overloaded', 'shutting-down', 'transfer-stalled'])

export function failureOf({ code, params }: Refusal): Failure {
  return { code, params: { ...params }, message: code, advice: '', isRetryable: RETRYABLE.has(code) }
}
