/**
 * Serf's messages as values (docs/specs/04-gossip.md §7). They travel inside memberlist's user messages. The field names are Serf's, in
 * this project's casing. `serf-codec.ts` encodes them.
 *
 * All times are Lamport times. The cluster has three such counters: for members, for events and for queries.
 */

/** A member is about to leave, or is forced to. */
export interface LeaveIntent {
  readonly type: 'leave'
  readonly time: number
  readonly node: string
  /** Forget the member at once. */
  readonly isPrune: boolean
  /** Polycast's own addition: true if the member only stops, false if it retires. Serf neither sends nor passes it on. */
  readonly isStop?: boolean | undefined
}

export interface JoinIntent {
  readonly type: 'join'
  readonly time: number
  readonly node: string
}

export interface UserEvent {
  readonly type: 'user-event'
  readonly time: number
  readonly name: string
  readonly payload: Uint8Array
  /** Of several events with this name, only the last one needs to be handled. */
  readonly canCoalesce: boolean
  /** Polycast's own field, which Serf and older agents skip. A push/pull does not carry it. */
  readonly sender?: string | undefined
  /** Polycast's own field: the sender's signature in a secured cluster. This layer only carries it. */
  readonly proof?: Uint8Array | undefined
}

/** A query is for the members that match all its filters. */
export type QueryFilter =
  | { readonly type: 'nodes'; readonly nodes: readonly string[] }
  /** A regular expression (Go's) for the value of a tag. */
  | { readonly type: 'tag'; readonly tag: string; readonly expression: string }
  /** The bytes of a filter that this version does not know. It matches no member. */
  | { readonly type: 'unknown'; readonly bytes: Uint8Array }

/** Bits of a query's flags. */
export const QUERY_FLAGS = {
  /** In a query: an acknowledgement is wanted. In a response: this is an acknowledgement. */
  ack: 1,
  /** Receivers must not pass the query on. */
  noBroadcast: 2,
  /** Polycast's own. In a query: a member that gives no answer reports the outcome. In a response: this is an outcome, not an answer. */
  outcome: 0x1_0000,
  /** Polycast's own. In a query: replies are to be signed. In a response: the payload begins with a proof, as `lengthBytes`. */
  proof: 0x2_0000,
  /** Polycast's own. In a response: the proof and the payload travel in two responses, and this is one of them. */
  apart: 0x4_0000,
} as const

export interface Query {
  readonly type: 'query'
  readonly time: number
  readonly id: number
  /** Where responses go. */
  readonly address: Uint8Array
  readonly port: number
  readonly sourceNode: string
  readonly filters: readonly QueryFilter[]
  readonly flags: number
  /** The number of members through which each response is also relayed. */
  readonly relayFactor: number
  readonly timeoutNs: number
  readonly name: string
  readonly payload: Uint8Array
  /** As in an event. */
  readonly proof?: Uint8Array | undefined
}

export interface QueryResponse {
  readonly type: 'query-response'
  readonly time: number
  readonly id: number
  readonly from: string
  readonly flags: number
  readonly payload: Uint8Array
}

/** A member as it appears in the answer to a query for a name. */
export interface ConflictMember {
  readonly name: string
  readonly address: Uint8Array
  readonly port: number
  readonly tags: ReadonlyMap<string, string>
  /** 0 none, 1 alive, 2 leaving, 3 left, 4 failed. */
  readonly status: number
  /** The lowest, highest and current version of memberlist's protocol, then of Serf's. */
  readonly versions: readonly [number, number, number, number, number, number]
}

/** The payload of a response to the query for a name. `member` is undefined if the name is unknown. */
export interface ConflictResponse {
  readonly type: 'conflict-response'
  readonly member: ConflictMember | undefined
}

/** The payload of a query that changes keys. */
export interface KeyRequest {
  readonly type: 'key-request'
  readonly key: Uint8Array
}

/** The payload of the response to a `KeyRequest`. Keys are in base64. */
export interface KeyResponse {
  readonly type: 'key-response'
  readonly isOk: boolean
  readonly message: string
  readonly keys: readonly string[]
  readonly primaryKey: string
}

/** A message that the receiver should pass on to another member. */
export interface Relay {
  readonly type: 'relay'
  readonly address: Uint8Array
  readonly port: number
  /** The zone of an IPv6 address that needs one. */
  readonly zone: string
  readonly node: string
  /** A whole Serf message, as it will arrive. */
  readonly message: Uint8Array
}

/** The events that share one Lamport time. */
export interface EventsAt {
  readonly time: number
  readonly events: readonly Pick<UserEvent, 'name' | 'payload' | 'proof'>[]
}

/** The user state of a push/pull. */
export interface SerfState {
  readonly type: 'push-pull'
  readonly time: number
  /** The Lamport time of each member's last join or leave intent. */
  readonly statusTimes: ReadonlyMap<string, number>
  readonly leftMembers: readonly string[]
  readonly eventTime: number
  /** A ring buffer. An entry's index is its time modulo the ring's length. */
  readonly events: readonly (EventsAt | undefined)[]
  readonly queryTime: number
  /** Polycast's own addition to a join, which Serf skips. Membership drops failed members, so a newcomer would not hear of them. */
  readonly failedMembers: readonly FailedMember[] | undefined
  /** Like `failedMembers`, for the members that have stopped. */
  readonly stoppedMembers?: readonly FailedMember[] | undefined
  /** Polycast's own addition: the `leftMembers` that have retired. The others have stopped. Undefined if the sender cannot tell. */
  readonly retiredMembers?: readonly string[] | undefined
}

export interface FailedMember {
  readonly name: string
  readonly address: Uint8Array
  readonly port: number
  readonly tags: ReadonlyMap<string, string>
  /** The time since the member failed or stopped. */
  readonly downMs: number
}

export type SerfMessage =
  | LeaveIntent
  | JoinIntent
  | SerfState
  | UserEvent
  | Query
  | QueryResponse
  | ConflictResponse
  | KeyRequest
  | KeyResponse
  | Relay

/** A position in the space of round-trip times (Dabek et al., Vivaldi, SIGCOMM 2004), in seconds. */
export interface Coordinate {
  readonly vector: readonly number[]
  readonly height: number
  readonly error: number
  readonly adjustment: number
}
