/**
 * What a store and its contents are to those who use them; store.ts makes one.
 */
import type { Manifest } from '../../core/content/manifest.ts'
import type { HashFunction, VerifySignature } from '../../core/content/primitives.ts'
import type { Bitfield } from '../../core/lib/bitfield.ts'
import type { ContentInfo } from '../data-plane/data-plane.ts'
import type { OutputEvent } from '../../outputs/job.ts'
import type { SourceFile } from '../sources/source-file.ts'
import type { OutputOptions, Written } from './output.ts'
import type { PlacedSource } from './placement.ts'
import type { StoreLimits } from './room.ts'

/** How a store is opened. */
export interface StoreOptions {
  /** The data directory; made when it isn't there. */
  directory: string
  hash: HashFunction
  verify: VerifySignature
  /** How much contents may take; no limits unless given. */
  limits?: Partial<StoreLimits>
  /** Whether a delivery under way is of a content, by swarm id or content id: then it stays. */
  isNeeded?: (ids: readonly string[]) => boolean
  /** How long a partial content is kept that nobody uses; 7 days unless given. */
  partialMaxAgeMs?: number
  /** Milliseconds since 1970; for tests. */
  now?: () => number
  /** Must not throw: it is called in the middle of things. */
  onEvent?: (event: StoreEvent) => void
}

/** What is known of a content beside its manifest. */
export interface NewContent {
  readonly name: string
  /** Files of this machine that its bytes stay in. */
  readonly source?: PlacedSource | undefined
  /** Bytes of disk that it takes, where it has holes. */
  readonly diskBytes?: number | undefined
  /** It is here for container images, and for no delivery. */
  readonly isForImages?: boolean | undefined
}

/** Something that happened in a store by itself; for the log and the metrics. */
export type StoreEvent =
  | { type: 'evicted'; id: string; name: string; bytes: number } // to make room
  | { type: 'discarded'; id: string; reason: string } // found without anything to go by
  | { type: 'recovered'; id: string; goodChunks: number; droppedChunks: number } // found partial, and verified
  | { type: 'damaged'; id: string; badChunks: number } // chunks of a content that was complete are bad or unknown
  | { type: 'changed'; id: string; path: string; goneChunks: number } // by the machine: files that held a content
  | { type: 'journal-cut'; lostBytes: number } // the end of the journal was no good record
  | { type: 'lock-lost' } // another agent took the directory: nothing is written any more
  | ({ type: 'output' } & OutputEvent) // files of the machine that a delivery takes away, or leaves
  | { type: 'failed'; doing: string; error: unknown } // in the background; what it was about stays as it is

/** All contents of a node. Every method rejects with a PolycastError. */
export interface Store {
  readonly directory: string
  /** What is there; partial contents that were found at the start and not looked at yet show 0 bytes. */
  contents(): ContentInfo[]
  /** How many there are. */
  readonly count: number
  /** By content id, swarm id, or a prefix of at least 8 digits of one; throws `content-ambiguous`. A partial one may still be recovering. */
  find(idOrPrefix: string): StoredContent | undefined
  /** The content of that manifest: new, or the one that is there (perhaps under another swarm id), recovered. The bytes of a new one with a `source` stay there. */
  create(manifest: Manifest, info: NewContent): Promise<StoredContent>
  /** Removes a content; one that is pinned or in use only with `force`. */
  remove(id: string, options?: { force?: boolean }): Promise<void>
  pin(id: string): Promise<void>
  unpin(id: string): Promise<void>
  /** Whether layers of images are made from this one, which is kept longer then. No matter for a content that is not here for images. */
  setImageBase(id: string, isBase: boolean): Promise<void>
  /** Removes what is neither pinned, held nor among the ids `needed`, and what crashes left. */
  gc(needed?: readonly string[]): Promise<{ removed: number; bytes: number }>
  /** Reads all that is there of a content; bad chunks are dropped from `have`, so that they are fetched again. */
  verify(id: string): Promise<{ chunks: number; bad: number[] }>
  /** How much contents may take from now on; what is over a quota in bytes goes as far as nobody needs it. */
  setLimits(limits: StoreLimits): Promise<void>
  /** Bytes of disk that contents take, or will need: these count against the quota. */
  usedBytes(): number
  /** Of these, what contents of container images take. */
  imageBytes(): number
  /** The quota, also where it is a share of the disk; Infinity for none. */
  quotaBytes(): number
  /** Resolves once everything found at the start is verified and indexed. */
  settled(): Promise<void>
  /** Writes what is known, so that the next start has nothing to verify, and unlocks the directory. */
  close(): Promise<void>
}

/** A content in a store; held (`hold`) by whoever uses it for longer than a call, for the manifest of one that nobody holds is read again when it is asked for. */
export interface StoredContent {
  /** The swarm id in hex: what the content was created with. */
  readonly id: string
  readonly manifest: Manifest
  /** Chunks that are verified and written; as long as the manifest knows chunks. Not to be changed. */
  readonly have: Bitfield
  /** Whether the manifest is complete and all chunks are there; `finish` makes it last. */
  readonly isComplete: boolean
  /** The store's own file for the content's bytes; never to be written to. */
  readonly path: string
  /** The path of the machine where the bytes lie; undefined while the store has them. */
  readonly placedAt: string | undefined
  info(): ContentInfo
  /** Resolves once `have` holds all that was found on the disk; at once for a content made in this run. */
  recovered(): Promise<void>
  /** Saves what the manifest learned, at once or, where it may wait, together with what comes soon; rejects with `quota-exceeded` or `no-space`. */
  manifestGrew(mayWait?: boolean): Promise<void>
  /** Writes verified bytes of consecutive chunks; `parts` must stay unchanged until it resolves, with the chunks in `have`. */
  write(firstChunk: number, count: number, parts: readonly Uint8Array[]): Promise<void>
  /** The same before it returns; false where the disk, or room on it, has to be waited for: then nothing came of it. Throws what `write` rejects with. */
  writeNow(firstChunk: number, count: number, parts: readonly Uint8Array[]): boolean
  /** Notes verified consecutive chunks that were read from the content's source, and stay there. */
  refer(firstChunk: number, count: number, part: Uint8Array): Promise<void>
  /** The bytes of consecutive chunks, into `into` if it is given (of exactly that length); rejects with `content-incomplete`. */
  read(firstChunk: number, count: number, into?: Uint8Array): Promise<Uint8Array>
  /** Any bytes of the content whose chunks are there, with `isChecked` verified wherever they lie; chunks that are bad are dropped, and it rejects with `content-incomplete`. */
  readBytes(offset: number, length: number, isChecked?: boolean): Promise<Uint8Array>
  /** Takes chunks from `fromChunk` on that are missing from other contents on this disk, and from this one. */
  reuse(fromChunk: number): Promise<{ chunks: number; bytes: number }>
  /** Makes a complete content durable; until then a restart finds it partial. */
  finish(): Promise<void>
  /** Writes a complete content to a path outside of the store: aside, then renamed. */
  output(dest: string, options?: OutputOptions): Promise<Written>
  /**
   * Whether the files of a complete content are as they were finished; those that somebody wrote to are verified, and false means
   * that chunks are missing now.
   */
  checkUnchanged(): Promise<boolean>
  /** Brings what is left of bytes that lie in files of the machine into the store, so that the rest can be fetched. Rejects with `quota-exceeded` or `no-space`. */
  reclaim(): Promise<void>
  /** Says that its bytes were read from these files: once nobody uses the content, the store keeps no copy of what they still have. */
  leaveAt(path: string, files: readonly SourceFile[]): void
  /** Marks the content as used now, for the eviction of what was not used for longest. */
  touch(): void
  /** Keeps the content from being evicted until the returned function is called; `user` is named to who wants to remove it. Where `idle` says so, it may go all the same. */
  hold(user?: string, idle?: IdleHold): () => void
}

/** Tells of one who holds a content, and may have no use for it at times. */
export interface IdleHold {
  /** Whether the content may be evicted now. */
  isIdle(): boolean
  /** It was evicted. */
  end(): void
}
