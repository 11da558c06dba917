/** The public interfaces of a store and its contents. store.ts implements them. */
import type { Manifest } from '../../../core/content/manifest.ts'
import type { HashFunction, VerifySignature } from '../../../core/content/primitives.ts'
import type { Bitfield } from '../../../core/lib/bitfield.ts'
import type { ContentInfo } from './content-info.ts'
import type { RunBatch } from '../../../outputs/disk/file-batches.ts'
import type { OutputEvent } from '../../../outputs/job.ts'
import type { SentFrom } from './journal.ts'
import type { OutputOptions, Written } from './store-output.ts'
import type { ByteLocation, SharedWriting } from './disk/file-ranges.ts'
import type { LooksAhead } from './placed/looks-ahead.ts'
import type { StageRoom } from './space/stage-room.ts'
import type { PlacedSource } from './placed/placed-source.ts'
import type { PresentChunks } from './placed/present-chunks.ts'
import type { DeliveredRecords } from '../../../outputs/delivered.ts'
import type { KeptVersions } from './versions/kept-versions.ts'
import type { ContentLocation } from './content-location.ts'

/** How a store is opened. */
export interface StoreOptions {
  /** The data directory; made when it isn't there. */
  directory: string
  /** The node's name, for the errors that name its disk. */
  member?: string
  /** The caller holds the directory's lock (`claimStore`), and keeps it when the store closes. */
  isClaimed?: boolean
  hash: HashFunction
  verify: VerifySignature
  /** How much contents may take; no limits unless given. */
  limits?: Partial<StoreLimits>
  /** Older contents are evicted beyond this number, and no new one is refused for it. The default follows the memory limit. */
  readonly maxContents?: number
  /** No content is removed for that number, or for being overwritten, until `trim` has named the needed ones. */
  readonly awaitsTrim?: boolean
  /** See `Store.setOtherBytes`. Default: 0. */
  readonly otherBytes?: number
  /** How long an unused partial content is kept. Default: 7 days. */
  partialMaxAgeMs?: number
  /** Runs batches of calls for many small files in another thread. Without this, they run in the store's own. */
  runBatch?: RunBatch
  /** Milliseconds since 1970; for tests. */
  now?: () => number
  /** Must not throw, because it is called in the middle of the store's operations. */
  onEvent?: (event: StoreEvent) => void
}

/** The facts about a new content that are not in its manifest. */
export interface NewContent {
  readonly name: string
  /** Files of this machine in which the content's bytes stay. */
  readonly source?: PlacedSource
  /**
   * The path that the content is read from for a delivery. The content is removed once a later version of that path was sent, unless it is
   * needed, pinned, or has come in another way too.
   */
  readonly sentFrom?: string
  /** Bytes of disk that the content takes, if it has holes. */
  readonly diskBytes?: number
  /** Whether the content is here only for container images, not for a delivery. */
  readonly isForImages?: boolean
  /** The path that the content will be written to. A directory leaves its unchanged chunks in the delivered files there. */
  readonly dest?: string
  /** Chunks of other files at that path, for `reuse`. */
  readonly present?: PresentChunks
}

/** Something that a store did or noticed by itself. Used for the log and the metrics. */
export type StoreEvent =
  | { type: 'evicted'; id: string; name: string; bytes: number } // to make room
  | { type: 'trimmed'; contents: number; limit: number } // the start found more contents than the memory allows
  | { type: 'discarded'; id: string; reason: string } // found without a usable manifest or data file
  | { type: 'recovered'; id: string; goodChunks: number; droppedChunks: number } // found partial, and verified
  | { type: 'damaged'; id: string; path: string; badChunks: number } // the disk has spoilt chunks in the store or in delivered files
  | { type: 'changed'; id: string; path: string; goneChunks: number } // somebody changed files of the machine that held a content
  | { type: 'journal-cut'; lostBytes: number } // the journal ended in an invalid record
  | { type: 'lock-lost' } // another agent took the directory: nothing is written any more
  | ({ type: 'output' } & OutputEvent) // a delivery removes or keeps files of the machine
  | { type: 'failed'; doing: string; error: unknown } // background work failed and left its subject unchanged

/** All contents of a node. Every method rejects with a PolycastError. */
export interface Store {
  readonly directory: string
  /** Lists all contents. A partial one that was found at the start shows 0 bytes until it has been verified. */
  contents(): ContentInfo[]
  /** The number of contents. */
  readonly count: number
  /**
   * Finds a content by content id, swarm id, or a prefix of at least 8 digits. Throws `content-ambiguous`.
   * A partial content may still be recovering.
   */
  find(idOrPrefix: string): StoredContent | undefined
  /**
   * Creates the content of a manifest, or returns the existing one (perhaps under another swarm id) once it is recovered.
   * The bytes of a new content with a `source` stay in that source.
   */
  create(manifest: Manifest, info: NewContent): Promise<StoredContent>
  /**
   * Whether the files at a path are worth reading for a content of `wantedBytes`. They are if the store does not have the content that was
   * last written there, or has so little of it that the rest would not fit on the disk. False if nothing is at the path.
   */
  hasUnknownFiles(path: string, wantedBytes: number): Promise<boolean>
  /** Looks at the files that were last written to a path, for an order that is about to come. Resolves with their number. */
  lookAhead(path: string, orderId: string): Promise<number>
  /** The records of the files that outputs have written. */
  readonly delivered: Pick<DeliveredRecords, 'open'>
  /** See `LastVersions.likest`. */
  likestVersion(path: string, below: string | undefined): StoredContent | undefined
  readonly keptVersions: Pick<KeptVersions, 'find' | 'keep'>
  readonly looksAhead: Pick<LooksAhead, 'claim'>
  readonly stageRoom: Pick<StageRoom, 'admit' | 'giveWay'>
  /**
   * Keeps the content of a swarm id or content id until the returned function is called, also one that is not here yet. It is not
   * evicted, collected, replaced or merged with a twin meanwhile. `remove` still takes it, since an operator asks for that.
   */
  need(id: string): () => void
  /**
   * Frees the unused file lists of complete contents. The newest content's lists stay in memory, as do lists of up to `maxFiles` in all.
   */
  freeLists(maxFiles: number): void
  /** Removes a content. One that is pinned or in use needs `force`. */
  remove(id: string, options?: { force?: boolean }): Promise<void>
  pin(id: string): Promise<void>
  unpin(id: string): Promise<void>
  /**
   * Marks a content as a base from which image layers are made, so it is kept longer. Has no effect on contents that are not for images.
   */
  setImageBase(id: string, isBase: boolean): Promise<void>
  /** Removes the leftovers of crashes, the kept versions, and all contents that are not pinned, in use or listed in `needed`. */
  gc(needed?: readonly string[]): Promise<{ removed: number; bytes: number }>
  /**
   * Removes in the background the contents that the start found beyond `maxContents`, and the replaced versions that were still in use at
   * the last close. `needed` are the ids of open orders. Those call `need` only while they run, so the agent calls this after its start and
   * before its stop. Their contents count as used now, and are no longer removed for being overwritten.
   */
  trim(needed: readonly string[]): void
  /** Reads and verifies all present chunks of a content. Bad ones are dropped from `have`, so that they are fetched again. */
  verify(id: string): Promise<{ chunks: number; bad: number[] }>
  /** Sets new limits. If contents exceed a quota in bytes, those that nobody needs are evicted. */
  setLimits(limits: StoreLimits): Promise<void>
  /** Bytes of disk that contents take, or will need: these count against the quota. */
  usedBytes(): number
  /** The part of `usedBytes` that `setOtherBytes` has set. */
  otherBytes(): number
  /**
   * Counts files outside the store against the quota, with this size in all. With `isReserving`, growth is treated as that of a content:
   * it evicts others, or rejects with `quota-exceeded`.
   */
  setOtherBytes(bytes: number, isReserving: boolean): Promise<void>
  /** The part of `usedBytes` that contents of container images take. */
  imageBytes(): number
  /** The quota in bytes, even if it was given as a share of the disk. Infinity for none. */
  quotaBytes(): number
  /** Rejects with `quota-exceeded` if a new content of this length would be refused now. Nothing is evicted. */
  checkQuota(totalBytes: number): Promise<void>
  /**
   * Rejects with `no-space` if files of unknown length beside the store must not grow by `moreBytes`, to `totalBytes`. As for a content,
   * that is so if less than `keepFree` would be left, and less than they take. Nothing is evicted.
   */
  checkGrowth(totalBytes: number, moreBytes: number): Promise<void>
  /** Whether contents of images would be evicted if the disk got full. */
  canEvictImages(): boolean
  /** Whether work is running that no caller waits for, such as the checks after the start. */
  readonly isBusy: boolean
  /** Resolves once everything found at the start is verified and indexed. */
  settled(): Promise<void>
  /** Saves all state, so that the next start has nothing to verify, and unlocks the directory unless it is claimed. */
  close(): Promise<void>
}

/**
 * A content in a store. Call `hold` to use it for longer than one call: without a holder, its manifest is read from disk again on demand.
 */
export interface StoredContent {
  /** The swarm id in hex: the id that the content was created with. */
  readonly id: string
  readonly manifest: Manifest
  /** The chunks that are verified and written. Its length is the manifest's number of known chunks. Callers must not change it. */
  readonly have: Bitfield
  /** Whether the manifest is complete and all chunks are there; `finish` makes that durable. */
  readonly isComplete: boolean
  /** The store's own file for the content's bytes; never to be written to. */
  readonly path: string
  /** The path of the machine where the bytes lie; undefined while the store has them. */
  readonly placedAt: string | undefined
  /** Set if it goes when its source is overwritten and sent again. */
  readonly sent: SentFrom | undefined
  /** Whether its bytes lie in many small files of the machine. */
  readonly isInSmallFiles: boolean
  /** See `NewContent`. */
  readonly present: PresentChunks | undefined
  info(): ContentInfo
  /** Resolves once `have` holds all that was found on the disk; at once for a content made in this run. */
  recovered(): Promise<void>
  /**
   * Saves the manifest's new entries. With `mayWait` they are batched with those that follow. Rejects with `quota-exceeded` or `no-space`.
   */
  manifestGrew(mayWait?: boolean): Promise<void>
  /** Writes verified bytes of consecutive chunks; `parts` must stay unchanged until it resolves, with the chunks in `have`. */
  write(firstChunk: number, count: number, parts: readonly Uint8Array[]): Promise<void>
  /**
   * Like `write`, but synchronous. Returns false, and has no effect, if it would have to wait for the disk or for room on it.
   * Throws the same errors as `write`.
   */
  writeNow(firstChunk: number, count: number, parts: readonly Uint8Array[]): boolean
  /** Writes the encoded tree that a directory's content begins with. It stays in the store when the files' bytes do not. */
  writeTree(tree: Uint8Array): Promise<void>
  /**
   * Lets other threads write verified chunks to the data file. `onRecall` asks them to stop, because the content is complete or its bytes
   * are about to move. Resolves with undefined if the bytes do not go to the store's own file, or are all there.
   */
  shareWriting(onRecall: () => void): Promise<SharedWriting | undefined>
  /** Records verified consecutive chunks that another thread has written, or has found in the content's source. */
  noteWritten(firstChunk: number, count: number): void
  /** The files that a range of present bytes lies in, for another thread to read. Undefined if some are borrowed from other contents. */
  locate(offset: number, bytes: number): ByteLocation | undefined
  /** The bytes of consecutive chunks, into `into` if it is given (of exactly that length). They are verified as by `readBytes`. */
  read(firstChunk: number, count: number, into?: Uint8Array): Promise<Uint8Array>
  /**
   * Reads any byte range whose chunks are present. They are verified unless they have just arrived, and with `isChecked` even then.
   * Bad chunks are dropped, and the call rejects with `content-incomplete`. The result lies in `spare` if that is long enough, which for
   * a verified read means for all of its chunks.
   */
  readBytes(offset: number, length: number, isChecked?: boolean, spare?: Uint8Array): Promise<Uint8Array>
  /** Verifies a chunk that a peer has called wrong, if it is here. A bad one is dropped, as by a read. Resolves with whether it was. */
  doubt(chunk: number): Promise<boolean>
  /** Set while all chunks are being verified because some were bad. Never rejects. */
  readonly selfCheck: Promise<void> | undefined
  /** Fills missing chunks from `fromChunk` on with equal chunks on this disk, from other contents or from this one. */
  reuse(fromChunk: number): Promise<{ chunks: number; bytes: number }>
  /** Makes the written chunks of a live content durable. Its recovery checks all chunks, so the list of them is not synced. */
  sync(): Promise<void>
  /** Makes a complete content durable; until then a restart finds it partial. */
  finish(): Promise<void>
  /** See `StoreOperations.stageEarly`. */
  stageEarly(dest: string, options: OutputOptions, signal: AbortSignal): Promise<void>
  /** Writes a complete content to a path outside of the store: aside, then renamed. */
  output(dest: string, options?: OutputOptions): Promise<Written>
  /** See `StoreOperations.offerCopy`. */
  offerCopy(key: string): Promise<string | undefined>
  /** See `StoreOperations.endOffer`. */
  endOffer(key: string, takenTo: string | undefined): Promise<void>
  /**
   * Checks that the files of a complete content are unchanged since `finish`, and verifies those that somebody wrote to.
   * False means that chunks are missing now.
   */
  checkUnchanged(): Promise<boolean>
  /** Moves the bytes between the store and files of the machine. */
  readonly location: Pick<ContentLocation, 'hasOrigin' | 'reclaim' | 'readyForFetch' | 'leaveAt' | 'kept' | 'keepAside' | 'keepAllAside'>
  /** Gives a partial content the destination of a further fetch. */
  setDestination(destination: Pick<NewContent, 'dest' | 'present'>): void
  /** Marks the content as used now. Eviction takes the least recently used contents first. */
  touch(): void
  /**
   * Protects the content from eviction until the returned function is called. A refused removal names `user`.
   * A `follower` is told of each change, and protects the content only while it uses it.
   */
  hold(user?: string, follower?: ContentFollower): () => void
}

/** A holder that has state of its own about a content, which others may fill, damage or remove meanwhile. */
export interface ContentFollower {
  /** Whether the content may be evicted or collected now. */
  isIdle(): boolean
  /** Whether something on this node waits for the content, so that `remove` needs `force`. */
  isWaiting(): boolean
  /** The manifest has grown, or the content has become complete. The call may come in the middle of the follower's own change. */
  grew(): void
  /** These chunks have left `have`. */
  lost(chunks: readonly number[]): void
  removed(): void
}

/** How much disk contents may take. A value above 1 is in bytes, a value up to 1 is a share of the disk, and 0 means no limit. */
export interface StoreLimits {
  readonly quota: number
  /** Contents are evicted to keep this much of the disk free. A share never comes to more than `MAX_KEPT_FREE`. */
  readonly keepFree: number
  /** The quota for contents of container images (image-room.ts). Default: none. */
  readonly images?: number
}
