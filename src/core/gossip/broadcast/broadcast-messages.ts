/**
 * The messages of the broadcast trees as values; as bytes they are in `broadcast-codec.ts`. docs/specs/06-broadcast.md §2.
 */

/** Identifies an event by the id of its origin's life (64 bits, as a string of four UTF-16 units) and a sequence number from 1. */
export interface EventId {
  readonly origin: string
  readonly sequence: number
}

/** The reason for a neighbour request: the sender has too few, has none at all, or the receiver is its successor on the ring. */
export type Wish = 'more' | 'lonely' | 'ring'

/** The events of one origin that a node has seen: all up to `upTo`, and the ranges [first, count] above that. */
export interface OriginDigest {
  readonly origin: string
  readonly upTo: number
  readonly ahead: readonly (readonly [first: number, count: number])[]
}

export interface Gossip extends EventId {
  readonly type: 'gossip'
  readonly hops: number
  /** A resent or requested copy. It says nothing about the tree. */
  readonly isRepair: boolean
  /** Whether the origin has sent the event by multicast. It is also set in the multicast copy itself. */
  readonly isMulticast: boolean
  /** How long the receiver may gather receipts before it answers; undefined if no report is wanted. */
  readonly reportMs: number | undefined
  readonly originNode: string
  readonly payload: Uint8Array
}

export interface Pulse {
  readonly type: 'pulse'
  readonly root: string
  readonly sequence: number
  readonly hops: number
  /** Whether the receiver is the sender's parent. */
  readonly isParent: boolean
}

export interface Digest {
  readonly type: 'digest'
  /** Whether the sender has just joined, and wants no earlier events. */
  readonly isNew: boolean
  readonly origins: readonly OriginDigest[]
}

export interface Summary {
  readonly type: 'summary'
  readonly hash: number
  readonly isNew: boolean
  readonly isReply: boolean
}

export interface Ihave {
  readonly type: 'ihave'
  /** Whether the sender waits for a confirmation that the receiver has these events. */
  readonly isAgain: boolean
  /** Whether multicast should already have brought these events to the receiver. */
  readonly isOverdue: boolean
  readonly ids: readonly EventId[]
}

export interface Graft {
  readonly type: 'graft'
  /** Whether the link becomes part of the tree. */
  readonly isLink: boolean
  readonly ids: readonly EventId[]
}

/** Receipts: the hashes of the names of the nodes that have an event. */
export interface Receipts extends EventId {
  readonly type: 'receipts'
  /** Numbers the receipt messages of one sender for this event. */
  readonly part: number
  /** Whether this sender expects to send no more. */
  readonly isLast: boolean
  /** Ascending. */
  readonly hashes: readonly number[]
}

export type BroadcastMessage =
  | { readonly type: 'neighbour'; readonly wish: Wish }
  | { readonly type: 'accept' }
  | { readonly type: 'refuse' }
  | { readonly type: 'disconnect' }
  | Pulse
  | Gossip
  | Ihave
  | Graft
  | { readonly type: 'prune' }
  | Summary
  | Digest
  | Receipts
  | ({ readonly type: 'receipts-ack'; readonly part: number } & EventId)
  /** The origin asks a member directly, because it has no receipt from it. */
  | ({ readonly type: 'ask' } & EventId)

export type BroadcastMessageType = BroadcastMessage['type']
