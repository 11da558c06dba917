/**
 * Blobs by the digest of their bytes, as container registries name them. A client opens a blob here and reads it while it still arrives.
 * The bytes come from this node's disk, from other members, or from the registry, which one node reads for the whole cluster.
 */
import type { Priority } from '../../../../core/lib/priority.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import type { Validator } from '../../../transfer/sources/source.ts'
import type { SourceTls } from '../../../transfer/sources/source-tls.ts'

/** The outcome of rebuilding a blob from an older build. With any outcome but `done`, the rest of the blob comes as plain bytes. */
export type RebuildOutcome = 'done' | 'slower' | 'no-difference' | 'overtaken' | 'stalled' | 'damaged' | 'busy' | 'failed'

/** The request that reads a blob from a registry. */
export interface BlobPlace {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly tls?: SourceTls
  /** See `UrlSource`. */
  readonly memberSources?: string
}

export interface BlobSource extends BlobPlace {
  /**
   * Finds the real place, if that takes requests. It is called only when the blob is to be read here. `broken` is the error with which the
   * last reading broke off, perhaps because its token had expired. Errors: source-….
   */
  readonly locate?: (broken?: PolycastError) => Promise<BlobPlace>
}

/** The terms of an order that brings a blob before any client needs it. */
export interface Preload {
  /** Defaults to this node's option. */
  readonly priority?: Priority
  /** The holder of a limited token, who may learn nothing of other people's blobs. */
  readonly owner?: string
}

/** A request for a blob. */
export interface BlobOrder {
  /** `sha256:…`, or `sha512:…`. With `version` it is only a name, made by `versionName`. */
  readonly digest: string
  /** The blob is this version of its source, and has no known digest. Reading any other version fails with `source-changed`. */
  readonly version?: Validator
  /** Whether the blob is a file of the cache for models and packages, rather than a blob of a registry. */
  readonly isForCache?: boolean
  /** Set for a preload. If it is not set, a client is waiting for the blob, which then takes priority over preloads. */
  readonly preload?: Preload
  /** The length in bytes, if a manifest gave it. */
  readonly size?: number
  /** Blobs that may be older builds of it, the likeliest first. Parts that they share with it need not be transferred. */
  readonly older?: readonly string[]
  /** Called with the outcome of each rebuild. If several orders want the same blob, only one is called. */
  readonly onRebuild?: (outcome: RebuildOutcome) => void
  /**
   * The place where this node may read the blob. The headers never leave this node and are never written to disk. Without a source, only
   * the cluster is asked.
   */
  readonly source?: BlobSource
  /** In a secured cluster: the source gives the blob to everybody, so every member may have it from here. */
  readonly isPublic?: boolean
  /** In a secured cluster: gets the key (blob-key.ts) that opens a private blob. Called only when needed. Errors: source-…, cancelled. */
  readonly key?: (signal: AbortSignal) => Promise<string>
}

/** A blob that is here, or on its way. */
export interface ArrivingBlob {
  /** Its content id; the growing id while it is not yet known whole. */
  readonly contentId: string
  readonly totalBytes: number | undefined
  /** The origin of its bytes. */
  readonly from: 'disk' | 'peers' | 'registry' | 'difference'
  /** Once it has come from other nodes: the bytes of the blob and of its difference that they have sent. */
  readonly receivedBytes?: number
  /** The bytes come from a copy that is whole, so its digest was verified before any of them is given. */
  readonly isVerified?: boolean
  /** Yields verified bytes in order, from one offset up to another. Waits for missing bytes, and tells the swarm which are wanted next. */
  read(from: number, to: number, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Resolves when the whole blob is here and its digest is verified. */
  readonly whole: Promise<{ readonly contentId: string; readonly totalBytes: number }>
  /** Ends this reader's use of the blob. Other readers of the same blob go on. */
  release(): void
}

/** A blob in a temporary file of this machine. The caller has verified its digest. */
export interface LocalBlob {
  readonly digest: string
  readonly path: string
  /** See blob-key.ts. */
  readonly key: string
}

/** Brings blobs to this node. */
export interface BlobSupply {
  /** Resolves as soon as the first bytes can be read, or are known to be coming. */
  open(order: BlobOrder, signal: AbortSignal): Promise<ArrivingBlob>
  /** The content id of a blob that is whole and verified on this node. */
  held(digest: string): Promise<string | undefined>
  /** Copies a blob into the store, where other members find it. It is not evicted until the signal aborts. Errors: no-space, cancelled. */
  put(blob: LocalBlob, signal: AbortSignal): Promise<void>
}
