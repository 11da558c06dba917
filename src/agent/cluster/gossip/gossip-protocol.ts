/** The values that pass between the main thread and gossip's thread. The calls are the public methods of `GossipNode`. */
import type { LogEntry } from '../../monitoring/coded-log.ts'
import type { ProfileName } from '../../../core/gossip/swim/profile.ts'
import type { ReachEntry } from '../../../core/multicast/reach/reach-types.ts'
import type { DiscoverySettings } from '../../transfer/multicast/discovery/discovery.ts'
import type { IncomingQuery, MemberEvent, StateChange, UserEventRecord } from './gossip.ts'
import type { Query } from '../../../core/gossip/codec/serf-messages.ts'
import type { ReplyProof } from '../../../core/gossip/serf/serf-types.ts'
import type { GossipInput } from '../../../core/gossip/gossip-machine.ts'
import type { GossipMember } from './gossip-schemas.ts'
import type { StandingOutput } from '../../../core/gossip/outbound/outbound-types.ts'

/** The settings that the worker needs at its start. */
export interface GossipWorkerOptions {
  readonly name: string
  readonly bind: string
  /** The IP address at which others reach this node. If undefined, it is detected and followed. */
  readonly advertise: string | undefined
  /** The configured addresses to join. They show which network the members are on. */
  readonly join: readonly string[]
  readonly port: number
  readonly swarmPort: number
  readonly tags: Readonly<Record<string, string>>
  /** The profile `serf` has all the times of Serf's own agents. */
  readonly profile: ProfileName
  readonly label: string
  readonly isCompressing: boolean
  /** Where the key ring is kept; undefined for plain gossip. */
  readonly keyFile: string | undefined
  /** Whether the node is in a secured cluster. It then reveals its name only to nodes that have the keys. */
  readonly isSecured: boolean
  /** The node talks only with programs of its own user and of root. */
  readonly isForOwnUser?: boolean
  /** `understood`: outgoing gossip is not encrypted yet. `sent`: it is, but plain gossip is still accepted. */
  readonly encryption: 'required' | 'sent' | 'understood'
  /** The file that records the members, for a start without an address to join; undefined for none. */
  readonly snapshotFile: string | undefined
  /** The file that holds the generation of the last start; undefined for a node that starts only once. */
  readonly generationFile: string | undefined
  /** How long a failed member is retried, and how long one that left is remembered. */
  readonly reconnectTimeoutMs: number
  readonly tombstoneTimeoutMs: number
  /** The port and TTL of the multicast beacons; undefined for no multicast. */
  readonly multicast: { readonly port: number; readonly ttl: number } | undefined
  /** Name of the cluster, for discovery and for beacons. */
  readonly cluster: string
  /** Undefined if discovery is off. */
  readonly discovery: DiscoverySettings | undefined
  /** This node does not gossip, and has a standing link to a seed instead. */
  readonly isOutbound?: boolean
  readonly isLimited?: boolean
  /** The node does not listen, because all its gossip travels on standing links. */
  readonly isPortClosed?: boolean
  /** The most outbound members that this node takes as a seed. */
  readonly maxStandingLinks?: number
  /** A retired node looks for no cluster until it is told to join. A `closed` one does not answer other nodes either. */
  readonly retirement?: 'closed' | 'passive'
}

/** How an attempt to join an address ended. */
export interface JoinOutcome {
  readonly address: string
  /** Undefined on success. This node's own address counts as neither success nor failure. */
  readonly error: string | undefined
  readonly isSelf: boolean
  /** Set if the member that answered has a different address from the one that was dialled, as happens behind a load balancer. */
  readonly isForwarded?: true
}

/** An event for all members. */
export type OutgoingEvent = Omit<Extract<GossipInput, { type: 'event' }>, 'type' | 'event'>

/** A query for the members that pass its filters. */
export type OutgoingQuery = Omit<Extract<GossipInput, { type: 'query' }>, 'type' | 'query'>

/** An event as it has come. `isRepeat` is set if it has come before, with another proof or without one. */
export type ArrivedEvent = UserEventRecord & { readonly proof?: Uint8Array; readonly isRepeat?: true }

/** A query as it has come. `replyTo` is the address that its answers go to. It has a `serial` if its replies are to be signed. */
export interface ArrivedQuery extends IncomingQuery, Pick<Query, 'filters' | 'proof'> {
  readonly replyTo: string
  readonly serial?: string
  /** Set for one of Serf's own queries. The worker has made its answer, which only needs a signature. */
  readonly internal?: { readonly answer: Uint8Array | undefined }
}

/** A reply as it has come. The payload of an acknowledgement is empty, and that of an outcome is still encoded. */
export interface ArrivedReply {
  readonly type: 'ack' | 'response' | 'outcome'
  readonly from: string
  readonly payload: Uint8Array
  readonly proof?: ReplyProof
}

/** A member of the previous run, with its address. */
export interface FormerMember {
  readonly name: string
  readonly address: string
}

/** The worker's message when it is ready: its port, its own member, and the members in its snapshot. */
export interface GossipReady {
  readonly port: number
  readonly self: GossipMember
  readonly rejoin: readonly FormerMember[]
  /** The DNS names that commands have told earlier runs to join. */
  readonly given: readonly string[]
}

/** The object that the main thread serves to gossip's thread. */
export interface GossipOwner {
  receive(events: readonly GossipWorkerEvent[]): void
}

export type GossipWorkerEvent =
  | { readonly type: 'member'; readonly event: MemberEvent }
  /** A member is listed as failed or stopped, or a stopped one is retired. This is not a member event. */
  | { readonly type: 'recalled'; readonly member: GossipMember }
  /** This node's own entry has changed without a member event: it has a new incarnation after a refutation. */
  | { readonly type: 'self'; readonly self: GossipMember }
  /** This node has a new advertised address, or its first. */
  | { readonly type: 'moved'; readonly address: string }
  /** This node was retired, and is a member again. */
  | { readonly type: 'returned' }
  | { readonly type: 'user-event'; readonly event: ArrivedEvent }
  | { readonly type: 'query'; readonly query: ArrivedQuery }
  | { readonly type: 'notice'; readonly bytes: Uint8Array }
  | { readonly type: 'state'; readonly change: StateChange }
  /** The whole table of multicast reach, after each change. */
  | { readonly type: 'reach'; readonly entries: readonly ReachEntry[] }
  /** Another node has this node's name, and keeps it. */
  | { readonly type: 'conflict-lost'; readonly address: string }
  | StandingOutput
  | { readonly type: 'log'; readonly entry: LogEntry }
