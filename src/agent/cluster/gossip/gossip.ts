/**
 * The interface of gossip for the rest of the agent. It covers membership, and all that members exchange without a central server: events,
 * queries, each node's state, keys and distances.
 *
 * The machines of `core/gossip` implement it. They run in their own worker, so that a busy main thread causes no false accusations.
 * `gossip-client.ts` connects this interface to that worker.
 */
import type { KeyObject, X509Certificate } from 'node:crypto'
import type { PolycastError } from '../../../system/errors.ts'
import type { Selector } from '../membership/selector.ts'
import type { TagsChange } from '../membership/member.ts'
import type { Membership } from '../membership/membership.ts'
import type { Coordinate, QueryFilter } from '../../../core/gossip/codec/serf-messages.ts'
import type { Verdict } from '../../../core/gossip/swim/verdict.ts'
import type { HandlerOutcome } from './events/handler-outcome.ts'
import type { QueryReply } from './events/roll-call.ts'
import type { GossipMember, KeyReport, MemberOutcome } from './gossip-schemas.ts'
import type { DoctorReport } from './examination/findings.ts'

/** A change of a member. */
export interface MemberEvent {
  readonly change: 'joined' | 'updated' | 'suspected' | 'cleared' | 'failed' | 'left' | 'leaving' | 'reaped'
  readonly member: GossipMember
  readonly verdict: Verdict | undefined
}

/** An event from some member. Each is delivered once. */
export interface UserEventRecord {
  readonly name: string
  readonly payload: Uint8Array
  /** Lamport time of events. */
  readonly time: number
  readonly canCoalesce: boolean
  /** Set if the event was sent only to some members. `time` then comes from the Lamport clock of queries. */
  readonly isAimed?: boolean
  /** Its sender, if that is known. In a secured cluster it is the member or the token that has signed it. */
  readonly sender?: string
}

/** An event that came without its payload, which could not be fetched. */
export interface LostEvent {
  readonly name: string
  readonly time: number
  /** The sender. */
  readonly from: string
  /** The size of its payload. */
  readonly bytes: number
  readonly error: PolycastError
}

/** A token that signs in the place of this node. */
export interface Signer {
  readonly certificate: X509Certificate
  readonly key: KeyObject
}

export interface EventOptions {
  /** If several events with this name come in quick succession, handlers need only the last. */
  readonly canCoalesce?: boolean
  /** Wait for the receipts of all nodes. */
  readonly wantsReport?: boolean
  /** Send it only to these members. There is then always a report of which ones got it. */
  readonly to?: Selector
  /** How long a report waits for handlers to end, ms; by default 10 minutes. */
  readonly reportMs?: number
  /** With true and `to`, members that are away get the event if they are back in time. With false, stopped ones are left out. */
  readonly requiresAll?: boolean
  /** In a secured cluster, the token that signs it. By default this node does. */
  readonly signer?: Signer
}

/** The report on which members have an event. Serf agents send no receipts and are not counted. */
export interface EventReport {
  readonly reached: number
  readonly of: number
  readonly missing: readonly string[]
  /** Lamport time of the event. */
  readonly time?: number
  /** The outcome at each member that it was meant for, including this node and members that are down. */
  readonly members?: readonly MemberOutcome[]
  /** The selected members that are stopped. */
  readonly stopped?: readonly string[]
}

export interface QueryOptions {
  readonly filters?: readonly QueryFilter[]
  /** Every member that the query is for acknowledges it. */
  readonly wantsAck?: boolean
  /** Polycast members that give no answer report the outcome instead. */
  readonly wantsOutcome?: boolean
  /** Answers are also relayed through this many other members. */
  readonly relayFactor?: number
  /** The default depends on the size of the cluster. */
  readonly timeoutMs?: number
  /** As for an event. */
  readonly signer?: Signer
}

/** A query that is meant for this node. */
export interface IncomingQuery {
  /** For `respond`. */
  readonly id: number
  readonly name: string
  readonly payload: Uint8Array
  /** In a secured cluster, the member or the token that has signed it. */
  readonly from: string
  /** Set if `from` is only what the query says, in a secured cluster. */
  readonly isUnproven?: boolean
  readonly time: number
  /** Answers after this come too late, ms since 1970. */
  readonly deadlineAt: number
  /** The asker wants an outcome if there is no answer. */
  readonly wantsOutcome?: boolean
  /** Set if listeners other than the event handlers also receive the query on this node, and may answer it. */
  readonly isFollowed?: boolean
}

/** A key of a node's state; the value is undefined once it is gone. */
export interface StateChange {
  readonly node: string
  readonly key: string
  readonly value: Uint8Array | undefined
  readonly generation: number
  readonly version: number
}

/** One node's access to the cluster's gossip. */
export interface Gossip extends Membership {
  /** All members with gossip's details, sorted by name. */
  gossipMembers(): GossipMember[]
  /** Calls back with each change of a member. Returns a function that unsubscribes. */
  onMemberEvent(listener: (event: MemberEvent) => void): () => void
  /** Changes this node's tags, for later starts too, and returns all of them. Rejects with `bad-request` if they are not allowed. */
  changeTags(change: TagsChange): Promise<Readonly<Record<string, string>>>
  /** Retires a failed or stopped member. With `isPrune` all members forget it at once, even if it is unknown here. Errors: seed-needed. */
  forget(name: string, options: { readonly isPrune: boolean }): Promise<void>
  /** On a seed: lists a limited member with new tags. */
  retag(name: string, tags: Readonly<Record<string, string>>): Promise<void>
  /** Why a member is not alive; undefined if it is alive or unknown. */
  explain(name: string): Promise<Verdict | undefined>

  /**
   * Sends an event to all members; a large payload goes by the swarm. Resolves once it is on its way, or with the report if one is wanted.
   * Rejects with `bad-request` if it is too large. Sharing a payload can also fail with `overloaded`, `no-space` or `quota-exceeded`.
   * Rejects with `order-refused` if the receivers would refuse its signer. If only some do, it resolves with a report that names them.
   */
  event(name: string, payload: Uint8Array, options?: EventOptions): Promise<EventReport | undefined>
  onEvent(listener: (event: UserEventRecord) => void): () => void
  /** Notes the outcome of an event at this node's handlers, for a sender that asks. */
  noteOutcome(event: UserEventRecord, outcome: Promise<HandlerOutcome>): void
  /** Calls back with each event whose payload could not be fetched, in place of the event. */
  onLostEvent(listener: (event: LostEvent) => void): () => void
  /** Asks all members that match the filters. Resolves at the timeout, or when `signal` aborts. Errors: as `event`. */
  query(
    name: string,
    payload: Uint8Array,
    options: QueryOptions,
    onReply: (reply: QueryReply) => void,
    signal?: AbortSignal,
  ): Promise<{ acks: number; responses: number }>
  /** Whether some replies to this node's queries have come, and wait for the check of their signatures. */
  readonly isCheckingReplies?: boolean
  onQuery(listener: (query: IncomingQuery) => void): () => void
  respond(id: number, payload: Uint8Array): Promise<void>
  /** Reports a query's outcome, if the asker wants it. The query can still be answered afterwards. */
  explainOutcome(id: number, outcome: HandlerOutcome): Promise<void>

  /** The version of Polycast that a member runs, if it has published one. */
  agentVersion(node: string): string | undefined
  /** The end of a member's certificate in ms since 1970, if it has published that. */
  certificateExpiresAt?(node: string): number | undefined
  /** A node's state by key; empty if nothing is known. */
  state(node: string): Promise<ReadonlyMap<string, Uint8Array>>
  /** Sets a key of this node's state, which expires after `ttlMs`. Rejects with `bad-request` beyond the limits. */
  setState(key: string, value: Uint8Array, ttlMs?: number): Promise<void>
  removeState(key: string): Promise<void>
  /** Calls back with each change of any node's state. Returns a function that unsubscribes. */
  onState(listener: (change: StateChange) => void): () => void

  /** Changes or lists the keys on all members. Rejects with `gossip-not-encrypted` if there are none. */
  keys(operation: 'install' | 'use' | 'remove' | 'list', key?: Uint8Array): Promise<KeyReport>
  /** A member's position in the space of round-trip times; this node's by default. */
  coordinate(name?: string): Promise<Coordinate | undefined>
  /** Examines a member or an address, or this node and its members, by asking them; takes some seconds. */
  doctor(target?: string): Promise<DoctorReport>
  /** Counters of the machines, by name. */
  gossipStats(): Promise<Record<string, number>>
}
