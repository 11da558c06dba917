/** The inputs, outputs and limits of the state machine (docs/specs/05-state.md). */
import type { Random } from '../../lib/random.ts'
import type { StateMessageType } from './state-messages.ts'

export type StateInput =
  /** A message from another node. The machine copies the parts that it keeps. */
  | { readonly type: 'message'; readonly from: string; readonly bytes: Uint8Array }
  /** A node that speaks this protocol can be reached. */
  | { readonly type: 'member-up'; readonly node: string }
  /** A node cannot be reached now. Its state is kept. */
  | { readonly type: 'member-down'; readonly node: string }
  /** A node is gone for good. Its state is dropped, and refused for a while from nodes that forget it later. */
  | { readonly type: 'member-forgotten'; readonly node: string }
  /** Set one of this node's keys. `check` tells beforehand whether that is allowed. */
  | { readonly type: 'set'; readonly key: string; readonly value: Uint8Array; readonly ttlMs: number | undefined }
  /** Remove one of this node's keys. */
  | { readonly type: 'remove'; readonly key: string }

export type StateOutput =
  /** Send bytes to a node. They may be lost, delayed, duplicated or reordered. */
  | { readonly type: 'send'; readonly to: string; readonly bytes: Uint8Array }
  /**
   * A key of some node, this one included, has a new value; undefined if it was removed. A key can also go without a removal by its owner:
   * it expired, its node was forgotten, or a walk did not find it again. The version is then one that was seen before.
   */
  | {
      readonly type: 'changed'
      readonly node: string
      readonly key: string
      readonly value: Uint8Array | undefined
      readonly version: number
      readonly generation: number
    }
  /** A node has sent a message that no honest node sends. */
  | { readonly type: 'refused'; readonly from: string; readonly reason: string }

/** Times and limits. docs/specs/05-state.md §6 explains their trade-offs. */
export interface StateSettings {
  /** The interval of rounds, in which this node compares its root hash with one other node's. */
  readonly roundIntervalMs: number
  /** The interval of rounds once nothing has changed for `calmAfterMs`, here or at the nodes that it compared with. */
  readonly calmRoundIntervalMs: number
  readonly calmAfterMs: number
  /** The least time between two pushes. */
  readonly pushIntervalMs: number
  /**
   * The least time between two pushes while members are joining and the only news is their first states. It applies in clusters of at least
   * `joinPushMinNodes`.
   */
  readonly joinPushIntervalMs: number
  readonly joinPushMinNodes: number
  /** How many nodes each push goes to. */
  readonly fanout: number
  /** The size limit for a message. A single larger value goes alone in a larger message. */
  readonly maxMessageBytes: number
  /** The most messages in one answer, or in one push. */
  readonly maxBurstMessages: number
  /** The longest wait for an answer before the request is repeated. */
  readonly answerTimeoutMs: number
  /** How often a request is repeated before the peer is left alone until a later round. */
  readonly maxRetries: number
  /** The most peers from which state is fetched at once. */
  readonly maxExchanges: number
  /** The most nodes whose state is queued for fetching from one peer. */
  readonly maxQueuedFetches: number
  /** The most nodes about which rumors run at once. */
  readonly maxRumors: number
  /** How long the tombstone of a removed key is kept. */
  readonly graceMs: number
  /** An expired key that its owner has not removed is dropped this long after its expiry. */
  readonly expirySlackMs: number
  /** How long the state of a forgotten node is refused. */
  readonly quarantineMs: number
  readonly maxQuarantined: number
  /** The most nodes whose state is held. */
  readonly maxNodes: number
  /** The limit for one node's keys and values, with 32 bytes added for each key. */
  readonly maxNodeBytes: number
  /** The same limit for all nodes together. */
  readonly maxTotalBytes: number
  /**
   * How far a generation may be ahead of this node's clock. The limit is larger than any clock's error, but small enough that a false
   * generation can still be refuted.
   */
  readonly maxGenerationAheadMs: number
}

export const DEFAULT_STATE_SETTINGS: StateSettings = {
  roundIntervalMs: 2500,
  calmRoundIntervalMs: 10_000,
  calmAfterMs: 15_000,
  pushIntervalMs: 100,
  joinPushIntervalMs: 1000,
  joinPushMinNodes: 16,
  fanout: 3,
  maxMessageBytes: 1200,
  maxBurstMessages: 8,
  answerTimeoutMs: 1000,
  maxRetries: 3,
  maxExchanges: 16,
  maxQueuedFetches: 4096,
  maxRumors: 1024,
  graceMs: 2 * 3_600_000,
  expirySlackMs: 10_000,
  quarantineMs: 3_600_000,
  maxQuarantined: 4096,
  maxNodes: 20_000,
  maxNodeBytes: 1 << 20,
  maxTotalBytes: 64 << 20,
  maxGenerationAheadMs: 1000 * 366 * 24 * 3_600_000,
}

export interface StateOptions {
  readonly node: string
  /** Grows with each start of this node. If the nodes have wall clocks, it is the time of the start in ms since 1970. */
  readonly generation: number
  readonly random: Random
  /** Milliseconds since 1970 at the start; without it, no generation is too far ahead. */
  readonly wallClockMs?: number | undefined
  /** The factor by which rounds, pushes and timeouts are stretched now, because of overload; 1 by default. */
  readonly slowdown?: () => number
  readonly settings?: Partial<StateSettings>
}

/** One key of a node, with its value and version. */
export interface StateValue {
  readonly key: string
  readonly value: Uint8Array
  readonly version: number
}

/** A key that one node writes for another. An undefined value removes it. */
export interface ForeignEntry {
  readonly key: string
  readonly value: Uint8Array | undefined
  readonly ttlMs: number | undefined
}

export interface SentCount {
  messages: number
  bytes: number
}

export interface StateStats {
  readonly nodes: number
  readonly keys: number
  readonly tombstones: number
  /** The bytes of all nodes, as `maxTotalBytes` counts them. */
  readonly bytesHeld: number
  readonly sent: Readonly<Record<StateMessageType, Readonly<SentCount>>>
  readonly refusedMessages: number
  /** Nodes refused at `maxNodes`, and deltas refused at `maxTotalBytes`. */
  readonly overflowedNodes: number
  readonly overflowedDeltas: number
  readonly droppedRumors: number
  readonly droppedFetches: number
  readonly droppedQuarantines: number
  readonly unansweredFetches: number
  /** How often other nodes held versions of this node's map that it never made. */
  readonly refutations: number
}
