/**
 * The messages of node state, as values; `state-codec.ts` has them as bytes (docs/specs/05-state.md §4).
 */

/** How far one node's state is known. */
export interface NodeDigest {
  readonly node: string
  readonly generation: number
  /** Everything up to here is known. */
  readonly version: number
  /** Tombstones up to this version have been dropped. */
  readonly collectedTo: number
}

export interface StateEntry {
  readonly key: string
  readonly version: number
  /** Undefined: removed. */
  readonly value: Uint8Array | undefined
  /** The remaining time to live. */
  readonly ttlMs: number | undefined
}

/** All entries of a node's map with versions above `from` and up to `to`, in the order of their versions. */
export interface DeltaSection {
  readonly node: string
  readonly generation: number
  readonly from: number
  readonly to: number
  readonly collectedTo: number
  /** Whether the sender knows no later version and misses no earlier one. */
  readonly isLast: boolean
  readonly entries: readonly StateEntry[]
}

/** The hashes of the sixteen parts of a range; undefined for a part without nodes. */
export interface RangeHashes {
  /** How many hexadecimal digits of the position name the range: 0 to 2. */
  readonly depth: number
  readonly prefix: number
  readonly children: readonly (RangeHash | undefined)[]
}

export interface RangeHash {
  readonly high: number
  readonly low: number
}

/** The nodes whose positions lie from `first` to `last`, both included. */
export interface DigestInterval {
  readonly first: number
  readonly last: number
  readonly digests: readonly NodeDigest[]
}

export type StateMessage =
  /** The hash of all digests. A receiver with the same hash does not answer. */
  | { readonly type: 'root'; readonly hash: RangeHash }
  /** The hashes of the parts of ranges that differ. */
  | { readonly type: 'ranges'; readonly ranges: readonly RangeHashes[] }
  /** The digests of all nodes in some intervals. An answer lists only the nodes of which its sender knows more. */
  | { readonly type: 'digests'; readonly isAnswer: boolean; readonly intervals: readonly DigestInterval[] }
  /** Requests the versions after these digests. */
  | { readonly type: 'want'; readonly sequence: number; readonly digests: readonly NodeDigest[] }
  /** The answer to `want`: a piece. */
  | { readonly type: 'delta'; readonly sequence: number; readonly sections: readonly DeltaSection[] }
  /** News that is pushed at once: changes, or only their digests. */
  | { readonly type: 'news'; readonly digests: readonly NodeDigest[]; readonly sections: readonly DeltaSection[] }

export type StateMessageType = StateMessage['type']
