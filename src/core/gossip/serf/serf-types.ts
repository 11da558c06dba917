/** The inputs, outputs, options and limits of a `SerfMachine`. */
import type { Keyring } from '../codec/keyring.ts'
import type { Endpoint, MemberRecord, ProtocolVersions, User } from '../codec/memberlist-messages.ts'
import type { Query, QueryFilter, QueryResponse, UserEvent } from '../codec/serf-messages.ts'
import type { SwimInput, SwimOptions, SwimOutput } from '../swim/swim-types.ts'
import type { Verdict } from '../swim/verdict.ts'
import type { SerfTimes } from './serf-profile.ts'

export type SerfStatus = 'alive' | 'leaving' | 'left' | 'failed'

/** A member as this one knows it. */
export interface SerfMember {
  readonly name: string
  readonly address: Uint8Array
  readonly port: number
  readonly tags: ReadonlyMap<string, string>
  readonly status: SerfStatus
  /** The member is still alive or leaving, but has failed to answer some member's probe. */
  readonly isSuspect: boolean
  /** The member is leaving or has left only until its next start, so it is still expected. */
  readonly isStopped: boolean
  readonly incarnation: number
  readonly versions: ProtocolVersions | undefined
  /** The Lamport time of the last intent that was applied. */
  readonly statusTime: number
  /** When the status last changed, ms. */
  readonly changedAt: number
  /** The last round trip of a probe to it, ms. */
  readonly lastRttMs: number | undefined
  /** Set if the member does not gossip, and a seed vouches for it (docs/specs/22-outbound.md). */
  readonly outbound?: OutboundPlace
}

/** How an outbound member is reached. The texts are empty until its first link. */
export interface OutboundPlace {
  /** The seed that has its standing link, or had the last one. */
  readonly seed: string
  /** The same for all members behind one router. */
  readonly site: string
  /** The address that its link comes from. */
  readonly seenAddress: string
  /** Its seed lets it only receive (docs/specs/22-outbound.md §7). */
  readonly isLimited?: true
  /** Grows with each start of its agent. */
  readonly start: number
}

/** Callbacks by which a node serves members that do not gossip. */
export interface OutboundHooks {
  /** The number of members that do not gossip. */
  count(): number
  /** Called for each query that is new to this node, whether or not its filters match. */
  queried(query: Query, now: number): void
  /** Called for a reply that belongs to none of this member's queries. Returns whether the reply was passed on. */
  responded(response: QueryResponse): boolean
}

/** Inputs from the network, as for the membership machine. */
export type TransportInput = Extract<
  SwimInput,
  { readonly type: 'packet' | 'send-failed' | 'stream-opened' | 'stream-answered' | 'stream-failed' }
>

export type SerfInput =
  | TransportInput
  /**
   * Join by a push/pull with these endpoints, optionally ignoring earlier events. If `node` is set, the join succeeds only if that member
   * answers there.
   */
  | {
      readonly type: 'join'
      readonly endpoints: readonly Endpoint[]
      readonly ignoreOldEvents: boolean
      readonly node?: string | undefined
    }
  /** Leave: announce the intent, then the leave itself. With `isStop` it is only until the next start. */
  | { readonly type: 'leave'; readonly isStop?: boolean }
  /** Replace all tags of this member. */
  | { readonly type: 'tags'; readonly tags: ReadonlyMap<string, string> }
  /** This member has a new endpoint. */
  | { readonly type: 'move'; readonly endpoint: Endpoint }
  /** Send an event to all members. */
  | {
      readonly type: 'event'
      readonly name: string
      readonly payload: Uint8Array
      readonly canCoalesce: boolean
      readonly sender?: string | undefined
      /** It does not count towards the limit of the event's size. */
      readonly proof?: Uint8Array | undefined
    }
  /** Send a query to all members that match the filters. `query` is the caller's own number for it. */
  | {
      readonly type: 'query'
      readonly query: number
      readonly name: string
      readonly payload: Uint8Array
      readonly filters: readonly QueryFilter[]
      readonly wantsAck: boolean
      /** Polycast members that give no answer report the outcome instead. */
      readonly wantsOutcome?: boolean
      readonly relayFactor: number
      readonly timeoutMs: number | undefined
      /** It does not count towards the limit of the query's size. */
      readonly proof?: Uint8Array | undefined
      /** Members that can sign their replies do so. */
      readonly wantsProofs?: boolean
    }
  /**
   * Answer an incoming query by its `request` number. With `isOutcome` the payload is an outcome, sent only if the asker wants outcomes.
   * The proof does not count towards the limit of the response's size.
   */
  | {
      readonly type: 'respond'
      readonly request: number
      readonly payload: Uint8Array
      readonly isOutcome?: boolean
      readonly proof?: Uint8Array | undefined
    }
  /** Acknowledge an incoming query that wants proofs; see `provesReplies`. */
  | { readonly type: 'acknowledge'; readonly request: number; readonly proof: Uint8Array }
  /** Retire a member that has failed or stopped. With `isPrune`, forget it at once. */
  | { readonly type: 'force-leave'; readonly node: string; readonly isPrune: boolean }
  /** An encoded event or query that came by a path other than gossip. */
  | { readonly type: 'spread'; readonly bytes: Uint8Array }
  /** A reply that came by a path other than gossip, for the member `to`, which may be this one. */
  | { readonly type: 'pass-response'; readonly to: string; readonly response: QueryResponse }
  /** Another member's Lamport clocks. With `ignoresOlder`, earlier events and queries are dropped from now on. */
  | { readonly type: 'witness'; readonly eventTime: number; readonly queryTime: number; readonly ignoresOlder: boolean }
  /** Send bytes to the layer above at another member: by packet if they fit, and otherwise on a stream. */
  | { readonly type: 'send-extension'; readonly to: string; readonly bytes: Uint8Array }

/** The unchecked proof that came with a reply. `serial` is that of its query, from `serialOf`. */
export interface ReplyProof {
  readonly serial: string
  readonly bytes: Uint8Array
}

export type MemberChange = 'joined' | 'updated' | 'suspected' | 'cleared' | 'failed' | 'left' | 'leaving' | 'reaped'

export type SerfOutput =
  | Extract<
      SwimOutput,
      {
        readonly type:
          | 'send'
          | 'open-stream'
          | 'close-stream'
          | 'answer'
          | 'refuse'
          | 'refuted'
          | 'packets-lost'
          | 'held-up'
          | 'exchanged'
          | 'departed'
      }
    >
  /** Open a stream, write the message and close the stream. There is no answer. A failure comes back as `send-failed`. */
  | { readonly type: 'send-stream'; readonly to: Endpoint; readonly node: string | undefined; readonly message: User }
  /** A member, possibly this one, has changed. The verdict says why it is thought to be gone. */
  | { readonly type: 'member'; readonly change: MemberChange; readonly member: SerfMember; readonly verdict: Verdict | undefined }
  /**
   * A member is listed or changed without an event. Either it failed or stopped without this run seeing it, or it had stopped and is now
   * retired.
   */
  | { readonly type: 'recalled'; readonly member: SerfMember }
  /** An event, including this member's own. Each is delivered once, and with `isRepeat` again if it comes with a new proof. */
  | { readonly type: 'event'; readonly event: UserEvent; readonly isRepeat?: true }
  /** A query for this member, to be answered before `deadlineAt`. */
  | {
      readonly type: 'query'
      readonly request: number
      readonly query: Query
      readonly deadlineAt: number
      /** Set for an internal query whose replies are to be signed. The caller only signs and sends them. */
      readonly internal?: { readonly answer: Uint8Array | undefined }
    }
  /** A member got the query. */
  | { readonly type: 'query-ack'; readonly query: number; readonly from: string; readonly proof?: ReplyProof }
  /** A member answered it. */
  | {
      readonly type: 'query-response'
      readonly query: number
      readonly from: string
      readonly payload: Uint8Array
      readonly proof?: ReplyProof
    }
  /** A member reports the outcome of the query there. */
  | {
      readonly type: 'query-outcome'
      readonly query: number
      readonly from: string
      readonly payload: Uint8Array
      readonly proof?: ReplyProof
    }
  /** The query's time is over. */
  | { readonly type: 'query-done'; readonly query: number; readonly acks: number; readonly responses: number }
  /** A query has changed the key ring. The caller should store it. */
  | { readonly type: 'key-change'; readonly operation: 'install' | 'use' | 'remove'; readonly key: Uint8Array }
  /** This member's own event or query, encoded, to be spread by a path other than gossip. */
  | { readonly type: 'spread'; readonly bytes: Uint8Array }
  /** Bytes that the layer above at another member sent by `send-extension`. */
  | { readonly type: 'extension'; readonly from: string; readonly bytes: Uint8Array }
  /** Two nodes claim one name: the known member, and another at a different address. */
  | { readonly type: 'conflict'; readonly member: MemberRecord; readonly other: MemberRecord }
  /** Most members know another node by this member's name, but it no longer answers. This member stays until they learn that. */
  | { readonly type: 'name-kept'; readonly reason: string }
  /** Most members know another node by this member's name. This member must stop. */
  | { readonly type: 'conflict-lost'; readonly reason: string }
  /** A line for the snapshot, without the line break. */
  | { readonly type: 'snapshot'; readonly line: string }
  /** An input was not carried out. `query` is set if it was a query. */
  | { readonly type: 'rejected'; readonly input: SerfInput['type']; readonly reason: string; readonly query: number | undefined }

/** The options of the membership machine, less those that this layer fills in, plus its own. */
export interface SerfOptions extends Omit<SwimOptions, 'meta' | 'layer' | 'isPeer'> {
  readonly tags: ReadonlyMap<string, string>
  /** The encryption keys, which queries can change. Undefined if the cluster does not encrypt. */
  readonly keyring: Keyring | undefined
  /** Only the caller changes the keys. A query that asks for a change succeeds only if the ring shows it already. */
  readonly areKeysManaged?: boolean
  /** The caller signs replies, so it acknowledges the queries that want proofs. */
  readonly provesReplies?: boolean
  /** The lines of the snapshot of an earlier run. */
  readonly snapshot?: readonly string[]
  /** Whether a snapshot that ends with a leave is still used. */
  readonly rejoinsAfterLeave?: boolean
  /** Milliseconds since 1970 at the start. Without it, the times at which members went missing are neither written nor read. */
  readonly wallClockMs?: number | undefined
  /** Whether a member also understands Polycast's extensions, such as the trees. By default none does. */
  readonly isPolycast?: (member: SerfMember) => boolean
  readonly outboundHooks?: OutboundHooks
  readonly times?: Partial<SerfTimes>
  readonly serfLimits?: Partial<SerfLimits>
}

export interface SerfLimits {
  /** The limit for name plus payload of an event that goes by gossip. Serf's own agents never send more than 9 KiB. */
  readonly maxEventBytes: number
  /** The same limit if all members use the trees. */
  readonly maxSpreadEventBytes: number
  /** The limit for a query, and for a response, with all their fields. */
  readonly maxQueryBytes: number
  /** The number of Lamport times for which events and queries are remembered for deduplication; at most 8192. */
  readonly eventBuffer: number
  /** The most events, or queries, with one Lamport time; at most 1024. Further ones are dropped. */
  readonly maxEventsAtOnce: number
  /** The most bytes of remembered events. The oldest are evicted, and are dropped as stale if they come again. */
  readonly maxEventBufferBytes: number
  /** The most unknown members whose intents are kept. The oldest is evicted. */
  readonly maxIntents: number
  /** The most messages in each gossip queue. The most often sent one is dropped. */
  readonly maxQueued: number
  /** The most open queries of this member. Further ones are rejected. */
  readonly maxOpenQueries: number
  /** The most incoming queries that wait for an answer. The oldest is dropped. */
  readonly maxOpenRequests: number
  /** The most simultaneous attempts to reach failed members. */
  readonly maxReconnects: number
}

/** The largest event, name plus payload, that Serf's own agents accept. */
export const SERF_EVENT_CAP_BYTES: number = 9 * 1024

export const DEFAULT_SERF_LIMITS: SerfLimits = {
  maxEventBytes: 512,
  maxSpreadEventBytes: 65_535,
  maxQueryBytes: 1024,
  eventBuffer: 512,
  maxEventsAtOnce: 64,
  maxEventBufferBytes: 4 * 1024 * 1024,
  maxIntents: 4096,
  maxQueued: 4096,
  maxOpenQueries: 1024,
  maxOpenRequests: 1024,
  maxReconnects: 8,
}

/** The figures of `serf info`, and counters of dropped messages. */
export interface SerfStats {
  readonly members: number
  readonly failed: number
  readonly left: number
  readonly memberTime: number
  readonly eventTime: number
  readonly queryTime: number
  readonly intentQueue: number
  readonly eventQueue: number
  readonly queryQueue: number
  /** Messages dropped from those queues because they were full. */
  readonly droppedIntents: number
  readonly droppedEvents: number
  readonly droppedQueries: number
  /** Messages of this layer that were unreadable, or that no honest member sends. */
  readonly refusedMessages: number
  /** Events and queries that were too old to tell whether they had been seen. */
  readonly staleMessages: number
  /** Duplicate responses of a member, and responses to no open query. */
  readonly strayResponses: number
  /** Incoming queries that were dropped before they were answered. */
  readonly droppedRequests: number
  readonly healthScore: number
  readonly isEncrypted: boolean
  readonly coordinateResets: number
  readonly failedReconnects: number
}
