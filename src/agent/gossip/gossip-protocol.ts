/** The values that pass between the main thread and gossip's thread. The calls are the public methods of `GossipNode`. */
import type { QueryFilter } from '../../core/gossip/codec/serf-messages.ts'
import type { ProfileName } from '../../core/gossip/swim/profile.ts'
import type { ReachEntry } from '../../core/multicast/reach/reach-types.ts'
import type { DiscoverySettings } from '../multicast/discovery/discovery.ts'
import type { IncomingQuery, MemberEvent, GossipMember, StateChange, UserEventRecord } from './gossip.ts'

/** What the worker has to know from the start. */
export interface GossipWorkerOptions {
  readonly name: string
  readonly bind: string
  /** IP address that others reach this node at; undefined where it is to be found out, and followed. */
  readonly advertise: string | undefined
  /** Addresses of the configuration to join: they tell which network the members are on. */
  readonly join: readonly string[]
  readonly port: number
  readonly swarmPort: number
  readonly tags: Readonly<Record<string, string>>
  /** `serf` has the times of Serf's own agents in everything. */
  readonly profile: ProfileName
  readonly label: string
  readonly isCompressing: boolean
  /** Where the key ring is kept; undefined for plain gossip. */
  readonly keyFile: string | undefined
  /** Whether the node is in a secured cluster: then it tells its name to nobody without the keys. */
  readonly isSecured: boolean
  /** `understood`: nothing is encrypted yet, `sent`: what is not encrypted is taken still. */
  readonly encryption: 'required' | 'sent' | 'understood'
  /** Where it is noted who was there, for a start without any address to join; undefined for nowhere. */
  readonly snapshotFile: string | undefined
  /** Where the number of starts is kept. */
  readonly generationFile: string
  /** How long a failed member is tried to be reached, and one that left is remembered, ms. */
  readonly reconnectTimeoutMs: number
  readonly tombstoneTimeoutMs: number
  /** Where beacons of multicast are sent; undefined for no multicast. */
  readonly multicast: { readonly port: number; readonly ttl: number } | undefined
  /** Name of the cluster, for discovery and for beacons. */
  readonly cluster: string
  /** Undefined where nobody is looked for. */
  readonly discovery: DiscoverySettings | undefined
}

/** How an attempt to join an address ended. */
export interface JoinOutcome {
  readonly address: string
  /** Undefined where it worked; this node's own address counts as neither. */
  readonly error: string | undefined
  readonly isSelf: boolean
}

/** An event for all members. */
export interface OutgoingEvent {
  readonly name: string
  readonly payload: Uint8Array
  readonly canCoalesce: boolean
  readonly wantsReport: boolean
}

/** A query for the members that pass its filters. */
export interface OutgoingQuery {
  readonly name: string
  readonly payload: Uint8Array
  readonly filters: readonly QueryFilter[]
  readonly wantsAck: boolean
  readonly wantsOutcome?: boolean
  readonly relayFactor: number
  readonly timeoutMs: number | undefined
}

/** A member of before the start, and where it was. */
export interface FormerMember {
  readonly name: string
  readonly address: string
}

/** What the worker says when it is ready: its port, itself, and who its snapshot says was there. */
export interface GossipReady {
  readonly port: number
  readonly self: GossipMember
  readonly rejoin: readonly FormerMember[]
}

/** The object that the main thread serves to gossip's thread. */
export interface GossipOwner {
  receive(event: GossipWorkerEvent): void
}

export type GossipWorkerEvent =
  | { readonly type: 'member'; readonly event: MemberEvent }
  /** One that was there before the start is missing; it is no event. */
  | { readonly type: 'recalled'; readonly member: GossipMember }
  /** Of this node itself, without being an event: its incarnation, after it has contradicted somebody. */
  | { readonly type: 'self'; readonly self: GossipMember }
  /** Others reach this node at another address from now on, or at one at all. */
  | { readonly type: 'moved'; readonly address: string }
  | { readonly type: 'user-event'; readonly event: UserEventRecord }
  | { readonly type: 'query'; readonly query: IncomingQuery }
  | { readonly type: 'notice'; readonly bytes: Uint8Array }
  | { readonly type: 'state'; readonly change: StateChange }
  /** Who is reached by multicast, all of it, after each change. */
  | { readonly type: 'reach'; readonly entries: readonly ReachEntry[] }
  /** Another node has this node's name, and keeps it. */
  | { readonly type: 'conflict-lost'; readonly address: string; readonly reason: string }
  | { readonly type: 'log'; readonly level: 'debug' | 'info' | 'warn'; readonly message: string; readonly fields: Record<string, unknown> }
