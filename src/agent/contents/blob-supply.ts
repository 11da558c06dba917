/**
 * Blobs by the digest of their bytes, as container registries name them. Whoever needs one opens it here and reads it while it still
 * arrives: from this node's disk, from other members, or from the registry, which is read by one node for the whole cluster.
 */

/** The outcome of putting a blob together from an older build that is here. With all but `done` the blob, or its rest, comes as it is. */
export type RebuildOutcome = 'done' | 'slower' | 'no-difference' | 'overtaken' | 'stalled' | 'damaged' | 'busy' | 'failed'

/** A blob that somebody needs. */
export interface BlobOrder {
  /** `sha256:…`, or `sha512:…`. */
  readonly digest: string
  /** Bytes, where a manifest told. */
  readonly size?: number
  /** Blobs that may be older builds of it, the likeliest first: what is alike does not have to come again. */
  readonly older?: readonly string[]
  /** Told what came of each try with one of them. Of several orders for the same blob, one is told. */
  readonly onRebuild?: (outcome: RebuildOutcome) => void
  /**
   * Where this node may read it, with headers that never leave this node and are never written down. Left out: only the cluster is
   * asked.
   */
  readonly source?: { readonly url: string; readonly headers: Readonly<Record<string, string>> }
  /** In a secured cluster: its source gives it to everybody, so every member may have it from here. */
  readonly isPublic?: boolean
  /** In a secured cluster: gets its key (blob-key.ts), which a private blob is given for. Called only where it is needed. Errors: source-…, cancelled. */
  readonly key?: (signal: AbortSignal) => Promise<string>
}

/** A blob that is here, or on its way. */
export interface ArrivingBlob {
  /** Its content id; the growing id while it is not yet known whole. */
  readonly contentId: string
  readonly totalBytes: number | undefined
  /** Where its bytes come from. */
  readonly from: 'disk' | 'peers' | 'registry' | 'difference'
  /** Verified bytes in order, from an offset up to another one; waits for what is still to come, and tells the swarm what is wanted next. */
  read(from: number, to: number, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Settles when all of it is here and its digest was found right. */
  readonly whole: Promise<{ readonly contentId: string; readonly totalBytes: number }>
  /** Nobody here needs it any more; another reader of the same blob goes on. */
  release(): void
}

/** Brings blobs to this node. */
export interface BlobSupply {
  /** Resolves as soon as its first bytes can be read, or it is known that they will come. */
  open(order: BlobOrder, signal: AbortSignal): Promise<ArrivingBlob>
  /** Content id of a whole, proven blob on this node. */
  held(digest: string): Promise<string | undefined>
}
