/**
 * One content on this disk: its manifest, its written chunks and its holders. The table of contents and the journal belong to the store,
 * which a content calls through `ContentHost`. Reading, output and durability are parts of their own.
 *
 * An unused complete content keeps only a few fields in memory, and reads its manifest again on demand. A partial content that was found at
 * the start is read on demand, or by the store in the background.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import type { Manifest } from '../../../core/content/manifest.ts'
import { assert } from '../../../core/lib/assert.ts'
import type { Bitfield } from '../../../core/lib/bitfield.ts'
import { toHex } from '../../../core/lib/bytes.ts'
import type { ContentInfo } from './content-info.ts'
import { fail, isPolycastError, withDamage, type PolycastError } from '../../../system/errors.ts'
import { errnoOf, fromErrno, rethrow, unlessNoSpace } from '../../../system/errno.ts'
import { ContentFiles } from './content-files.ts'
import type { ContentHost } from './content-host.ts'
import { ContentPages } from './content-pages.ts'
import type { ContentFollower, NewContent, StoredContent } from './contract.ts'
import type { Place } from './chunk-index.ts'
import { DataFile } from './disk/data-file.ts'
import { closeFile, hasOtherNames, openFile, shortenFile } from './disk/files.ts'
import { FreshChunks } from './disk/fresh-chunks.ts'
import { BLOCK_BYTES, blocksOf, diskBytes } from './space/garbage.ts'
import type { ImageUse } from './space/eviction-order.ts'
import type { ContentRecord, FileStamp, SentFrom } from './journal.ts'
import { Loans, type Lender } from './placed/loans.ts'
import { hasStage } from './placed/staged-files.ts'
import { withoutZeros, type Stretch } from '../../../system/files/holes.ts'
import type { ContentLabel } from './disk/manifest-file.ts'
import type { OutputOptions, Written } from './store-output.ts'
import type { ByteLocation, SharedWriting } from './disk/file-ranges.ts'
import { placedRanges, type Placement } from './placed/placement.ts'
import type { PresentChunks } from './placed/present-chunks.ts'
import { checkChunks, chunksOf } from './verification.ts'
import { ContentLocation } from './content-location.ts'
import { WriteQueue } from './disk/write-queue.ts'
import type { ContentCore } from './content-core.ts'
import { ContentOutput } from './content-output.ts'
import { ContentReader } from './content-reader.ts'
import { ContentSync, readStamp } from './content-sync.ts'

/** Bytes that a manifest takes on the disk: a fixed part, and a part per chunk. */
const MANIFEST_BYTES = 512
const CHUNK_RECORD_BYTES = 36

/** Bytes of disk that a content takes in the store, with its side files and its directory. */
export function storedBytes(dataBytes: number, chunkCount: number): number {
  return 2 * BLOCK_BYTES + blocksOf(MANIFEST_BYTES + CHUNK_RECORD_BYTES * chunkCount) + blocksOf(dataBytes)
}

/** A content in the store's table. */
export class Content implements StoredContent, ContentCore {
  readonly id: string
  readonly directory: string
  readonly path: string
  /** Replaced by a new `DataFile` when the bytes move. */
  data: DataFile
  name: string
  mediaType = ''
  contentId: string | undefined
  totalBytes: number | undefined
  chunkCount = 0
  createdAt: number
  usedAt: number
  isPinned = false
  image: ImageUse | undefined
  sent: SentFrom | undefined
  /** Set once the content has left the store's table. */
  isRemoved = false
  /** The bytes that the content counts against the store's quota. */
  reservedBytes = 0
  /** Bytes of disk that the content takes in the store, measured when it became complete. */
  takenBytes: number | undefined
  #placedAt: string | undefined
  #stamp: FileStamp | undefined
  /** The most bytes of disk that the content takes, according to its sender. Less than its length if it has holes. */
  diskBytes: number = Infinity
  /** See `NewContent`. `dest` and `present` are cleared when the content is complete. */
  dest: string | undefined
  present: PresentChunks | undefined
  /** How many of its chunks the chunk index knew when it was last added. */
  indexedChunks = 0
  selfCheck: Promise<void> | undefined
  readonly fresh: FreshChunks
  readonly location: ContentLocation
  readonly loans: Loans = new Loans(() => this.manifest)
  readonly pages: ContentPages = new ContentPages(this)
  readonly #host: ContentHost<Content>
  readonly #writes: WriteQueue
  readonly #reader: ContentReader = new ContentReader(this)
  readonly #sync: ContentSync<Content>
  readonly #output: ContentOutput<Content>
  readonly #holders: Set<{ readonly user: string; readonly follower: ContentFollower | undefined }> = new Set()
  /** Undefined while the content is unloaded. */
  #files: ContentFiles | undefined
  /** The content's former placements. Their open files may still be read until the last holder is gone. */
  readonly #left: Placement[] = []
  /** Whether unwritten ranges of the data file are sure to be holes. True if this process made the file and found no bad chunk in it. */
  #hasHoles = false
  /** Whether the data file is a hard link to a file of the machine. Then reads are verified, and a copy replaces it before any write. */
  isShared = false
  #parting: Promise<void> | undefined
  /** Whether the journal called it complete at the start. */
  wasComplete = false
  /** See `ContentInfo.damage`. */
  #damage: string | undefined

  private constructor(directory: string, id: string, label: ContentLabel, host: ContentHost<Content>) {
    this.id = id
    this.directory = directory
    this.path = join(directory, 'data')
    this.data = new DataFile(this.path, host.files)
    this.fresh = new FreshChunks(this.path, () => host.now())
    this.name = label.name
    this.createdAt = label.createdAt
    this.usedAt = label.createdAt
    this.#host = host
    this.#sync = new ContentSync<Content>(this, host)
    this.#output = new ContentOutput<Content>(this, host, this.#sync)
    this.location = new ContentLocation(this, {
      runBatch: host.runBatch,
      looksAhead: host.looksAhead,
      reserve: () => host.reserve(this),
      keeping: host,
      doubt: async (stamps, damaged) => {
        await host.delivered.doubt(stamps).catch((error: unknown) => host.report({ type: 'failed', doing: 'list damaged files', error }))
        // A sender's own files may be written through mmap, which can keep their stamps.
        for (const [path, { length }] of this.sent === undefined ? damaged : [])
          host.report({ type: 'damaged', id: this.contentId ?? this.id, path, badChunks: length })
      },
    })
    this.#writes = new WriteQueue(
      (buffers, position) => this.data.write(buffers, position),
      (buffers, position) => this.data.writeNow(buffers, position),
    )
  }

  /** Creates a new content. `open` makes its files. With a `source`, its bytes stay in that source. */
  static begin(directory: string, manifest: Manifest, info: NewContent, host: ContentHost<Content>): Content {
    const { name, source, diskBytes = Infinity, isForImages, dest, present } = info
    const content = new Content(directory, toHex(manifest.swarmId), { name, createdAt: host.now() }, host)
    content.diskBytes = diskBytes
    content.dest = dest
    content.present = present
    if (isForImages === true) content.image = 'layer'
    content.#files = ContentFiles.begin(directory, manifest, content.#onUnsaved)
    if (source !== undefined) {
      content.#files.placements = [source.placement]
      content.placedAt = source.path
    }
    content.#sync.noteNew()
    content.takeFields(manifest)
    return content
  }

  /** Restores a content from its journal record. `cleanStamp` is given if its side file can be trusted without reading the data. */
  static found(directory: string, record: ContentRecord, cleanStamp: FileStamp | undefined, host: ContentHost<Content>): Content {
    const content = new Content(directory, record.id, record, host)
    content.mediaType = record.mediaType
    content.contentId = record.contentId
    content.totalBytes = record.totalBytes
    content.chunkCount = record.chunkCount
    content.usedAt = record.usedAt
    content.isPinned = record.isPinned
    content.image = record.image
    content.sent = record.sent
    content.placedAt = record.placedAt
    content.stamp = record.complete
    content.takenBytes = record.takenBytes
    content.#sync.cleanStamp = cleanStamp === undefined || hasStage(content) ? undefined : cleanStamp
    return content
  }

  /** Restores a content that the journal does not know from its own files. */
  static adopted(directory: string, id: string, host: ContentHost<Content>): Content {
    const content = new Content(directory, id, { name: '', createdAt: host.now() }, host)
    content.load()
    return content
  }

  get manifest(): Manifest {
    return this.load().manifest
  }

  /** The path of the machine that holds the bytes; undefined while the data file does. */
  get placedAt(): string | undefined {
    return this.#placedAt
  }

  set placedAt(path: string | undefined) {
    this.#placedAt = path
    this.#host.changed(this)
  }

  get isInSmallFiles(): boolean {
    return this.load().placements[0]?.hasSmallFiles === true
  }

  /** Set while the content is complete and durable. */
  get stamp(): FileStamp | undefined {
    return this.#stamp
  }

  set stamp(stamp: FileStamp | undefined) {
    this.#stamp = stamp
    if (stamp !== undefined) this.#damage = undefined
    this.#host.changed(this)
  }

  /** Whether nobody needs the content, so that it may be evicted or collected. */
  get mayGo(): boolean {
    if (this.isPinned) return false
    for (const { follower } of this.#holders) if (follower?.isIdle() !== true) return false
    return !this.#host.isNeeded(this)
  }

  /** A copy of the list of followers, because a follower may release its hold when it is told of a change. */
  get followers(): ContentFollower[] {
    return [...this.#holders].flatMap(({ follower }) => follower ?? [])
  }

  get laterVersions(): number | undefined {
    return this.#host.versionOf(this)?.laterVersions
  }

  get have(): Bitfield {
    return this.load().have
  }

  get isComplete(): boolean {
    return this.stamp !== undefined || this.load().isComplete
  }

  get isHeld(): boolean {
    return this.#holders.size > 0
  }

  get isLoaded(): boolean {
    return this.#files !== undefined
  }

  /** The names of the holders that refuse a removal by request. */
  get users(): string[] {
    return [...this.#holders].filter(({ follower }) => follower?.isWaiting() !== false).map(({ user }) => user)
  }

  /** Bytes of chunks that are there; 0 for a partial content that was not looked at yet. */
  get haveBytes(): number {
    return this.stamp === undefined ? (this.#files?.haveBytes ?? 0) : (this.totalBytes ?? 0)
  }

  info(): ContentInfo {
    return {
      id: this.contentId ?? this.id,
      state: this.stamp !== undefined || (this.isLoaded && this.isComplete) ? 'complete' : 'partial',
      name: this.name,
      mediaType: this.mediaType,
      totalBytes: this.totalBytes,
      haveBytes: this.haveBytes,
      chunkCount: this.chunkCount,
      pinned: this.isPinned,
      createdAt: this.createdAt,
      usedAt: this.usedAt,
      path: this.placedAt ?? this.path,
      ...this.#kept(),
      isForImages: this.image && true,
      damage: this.#damage,
    }
  }

  #kept(): Pick<ContentInfo, 'kept' | 'keptAt'> {
    if (this.isPinned) return { kept: 'pinned' }
    if (!this.mayGo) return { kept: 'in-use' }
    const version = this.#host.versionOf(this)
    if (version === undefined) return {}
    return { kept: version.laterVersions === 0 ? 'last-version' : 'former-version', keptAt: version.path }
  }

  /** Bytes of disk that it is known to need in the store: its own files and their directory, without files of the machine. */
  wantedBytes(): number {
    if (this.stamp !== undefined && this.takenBytes !== undefined) return this.takenBytes
    return storedBytes(this.dataBytes, this.chunkCount)
  }

  /** Bytes of content that its data file has or will have. */
  get dataBytes(): number {
    if (this.placedAt !== undefined) return 0
    return this.stamp !== undefined ? (this.totalBytes ?? 0) : Math.max(this.totalBytes ?? 0, this.#files?.manifest.knownBytes ?? 0)
  }

  /** Its record for the journal. */
  toRecord(): ContentRecord {
    const { id, contentId, name, mediaType, totalBytes, chunkCount, createdAt, usedAt, isPinned, placedAt, image, sent } = this
    const complete = this.loans.isEmpty ? this.stamp : undefined
    const takenBytes = complete && this.takenBytes
    const facts = { id, contentId, name, mediaType, totalBytes, chunkCount, createdAt, usedAt, isPinned, placedAt }
    return { ...facts, complete, takenBytes, image, sent }
  }

  /** Makes the content's files in its directory, which is empty. Rejects with errno errors. */
  async open(): Promise<void> {
    const { manifestFile } = this.load()
    await closeFile(await openFile(this.path, 'wx'))
    if (this.placedAt === undefined) {
      await fs.promises.truncate(this.path, this.totalBytes ?? 0) // holes: no disk used, and the size is right
      // Holes need a known length. A file that grows with its writes would be too short if the content ended in unwritten zeros.
      this.#hasHoles = this.totalBytes !== undefined
    }
    await manifestFile.create(this)
  }

  /** Reads manifest and side files unless they are in memory. Throws `content-damaged` if the manifest is unreadable. */
  load(): ContentFiles {
    this.#files ??= this.#read()
    return this.#files
  }

  /** Frees the in-memory state of a complete content that nobody holds. It is read again on demand. */
  unload(): void {
    if (this.stamp !== undefined && !this.isHeld && !this.#sync.isFinishing) {
      this.#files = undefined
      this.fresh.end()
    }
  }

  recovered(): Promise<void> {
    return this.#sync.recovered()
  }

  async manifestGrew(mayWait?: boolean): Promise<void> {
    this.checkUsable()
    if (this.stamp !== undefined) return
    const { manifest, manifestFile } = this.load()
    this.takeFields(manifest)
    for (const follower of this.followers) follower.grew()
    await this.#host.reserve(this)
    await manifestFile.save(mayWait)
  }

  async write(firstChunk: number, count: number, parts: readonly Uint8Array[]): Promise<void> {
    if (this.writeNow(firstChunk, count, parts)) return
    if (this.placedAt !== undefined) await this.location.reclaim()
    if (this.isShared) await this.#part()
    if (this.wantedBytes() > this.reservedBytes) await this.#host.reserve(this)
    const stretches = this.#stretchesOf(firstChunk, count, parts)
    await Promise.all(stretches.map((stretch) => this.#writes.write(stretch.position, stretch.bytes, stretch.parts))).catch(
      this.onDiskError,
    )
    this.#wrote(firstChunk, count)
  }

  writeNow(firstChunk: number, count: number, parts: readonly Uint8Array[]): boolean {
    this.checkUsable()
    if (this.load().have.hasRange(firstChunk, count)) return true
    if (this.placedAt !== undefined || this.isShared || this.wantedBytes() > this.reservedBytes) return false
    if (this.#output.early?.source.window?.take(firstChunk, count, parts) === true) {
      this.#add(firstChunk, count)
      return true
    }
    const stretches = this.#stretchesOf(firstChunk, count, parts)
    if (stretches.length > 1) return false
    try {
      for (const stretch of stretches) if (!this.#writes.writeNow(stretch.position, stretch.parts)) return false
    } catch (error) {
      this.onDiskError(error)
    }
    this.#wrote(firstChunk, count)
    return true
  }

  /** The stretches of consecutive chunks that must be written. Zeros stay holes, because disk images are mostly holes. */
  #stretchesOf(firstChunk: number, count: number, parts: readonly Uint8Array[]): readonly Stretch[] {
    const { manifest } = this.load()
    assert(count > 0 && firstChunk + count <= manifest.knownChunks, 'chunks that the manifest knows')
    const position = manifest.chunkOffset(firstChunk)
    const bytes = manifest.rangeBytes(firstChunk, count)
    let given = 0
    for (const part of parts) given += part.length
    assert(given === bytes, 'parts as long together as their chunks')
    const mayHaveHoles = this.#hasHoles && position + bytes <= (this.totalBytes ?? 0)
    return mayHaveHoles ? withoutZeros(parts, position) : [{ position, bytes, parts }]
  }

  #wrote(firstChunk: number, count: number): void {
    this.pages.wrote(this.manifest.chunkOffset(firstChunk), this.manifest.rangeBytes(firstChunk, count))
    this.#add(firstChunk, count)
  }

  #add(firstChunk: number, count: number): void {
    const files = this.load()
    files.add(firstChunk, count)
    this.fresh.add(firstChunk, count)
    files.haveFile.note(firstChunk, count, files.manifest.rangeBytes(firstChunk, count))
    this.#output.early?.source.arrived()
  }

  /** Records verified consecutive chunks that stay in the delivered files of other contents. */
  borrow(firstChunk: number, places: readonly Place<Lender>[]): void {
    for (const [i, place] of places.entries()) this.loans.add(firstChunk + i, place)
    this.load().add(firstChunk, places.length)
    // They are verified again on their way into the data file.
    this.fresh.add(firstChunk, places.length)
    this.#output.early?.source.arrived()
  }

  async writeTree(tree: Uint8Array): Promise<void> {
    this.checkUsable()
    await this.data.write([tree], 0).catch(this.onDiskError)
  }

  async shareWriting(onRecall: () => void): Promise<SharedWriting | undefined> {
    this.checkUsable()
    await this.#host.reserve(this)
    const { data } = this
    const shared = await data.share(onRecall).catch(this.onDiskError)
    if (data === this.data && this.placedAt === undefined && !this.isShared && !this.isComplete)
      return { file: { fd: shared.fd, path: this.path, hasHoles: this.#hasHoles }, release: shared.release }
    shared.release()
    return undefined
  }

  noteWritten(firstChunk: number, count: number): void {
    this.checkUsable()
    if (!this.have.hasRange(firstChunk, count)) this.#wrote(firstChunk, count)
  }

  locate(offset: number, bytes: number): ByteLocation | undefined {
    const chunks = chunksOf(this.manifest, offset, bytes)
    const [placement] = this.load().placements
    if (this.loans.has(...chunks) || placement?.isForLanes === false) return undefined
    this.pages.used(offset, bytes)
    const mustVerify = placement !== undefined || this.isShared || !this.fresh.has(...chunks)
    return { ranges: placedRanges(this.path, placement, offset, bytes), mustVerify }
  }

  /** With `isCallerVerifying`, the bytes in the data file are returned as they are. */
  read(firstChunk: number, count: number, into?: Uint8Array, isCallerVerifying?: boolean): Promise<Uint8Array> {
    return this.#reader.read(firstChunk, count, into, isCallerVerifying)
  }

  requireGood(offset: number, length: number): Promise<void> {
    return this.#reader.requireGood(offset, length)
  }

  async doubt(chunk: number): Promise<boolean> {
    if (!this.have.has(chunk)) return false
    this.fresh.end()
    await this.read(chunk, 1).catch((error: unknown) => {
      if (!isPolycastError(error, 'content-incomplete')) throw error
    })
    return !this.have.has(chunk)
  }

  readBytes(offset: number, length: number, isChecked?: boolean, spare?: Uint8Array): Promise<Uint8Array> {
    return this.#reader.readBytes(offset, length, isChecked, spare)
  }

  setDestination({ dest, present }: Pick<NewContent, 'dest' | 'present'>): void {
    this.dest = dest
    this.present = present
  }

  reuse(fromChunk: number): Promise<{ chunks: number; bytes: number }> {
    return this.#host.reuse(this, fromChunk)
  }

  finish(): Promise<void> {
    return this.#sync.finish()
  }

  stageEarly(dest: string, options: OutputOptions, signal: AbortSignal): Promise<void> {
    return this.#output.stageEarly(dest, options, signal)
  }

  output(dest: string, options: OutputOptions = {}): Promise<Written> {
    return this.#output.write(dest, options)
  }

  offerCopy(key: string): Promise<string | undefined> {
    return this.#output.offerCopy(key)
  }

  endOffer(key: string, takenTo: string | undefined): Promise<void> {
    return this.#output.endOffer(key, takenTo)
  }

  checkUnchanged(): Promise<boolean> {
    return this.#output.checkUnchanged()
  }

  get isHandingOver(): boolean {
    return this.#output.isHandingOver
  }

  touch(): void {
    this.usedAt = Math.max(this.usedAt, this.#host.now())
    this.#host.touched(this)
  }

  hold(user = 'a transfer', follower?: ContentFollower): () => void {
    const holder = { user, follower }
    if (!this.isHeld) this.pages.retry()
    this.#holders.add(holder)
    return () => {
      if (!this.#holders.delete(holder) || this.#holders.size > 0) return
      this.#reader.forget()
      if (this.stamp === undefined) this.fresh.end()
      this.#closePlacedFiles()
      if (this.location.hasOrigin) this.#host.unused(this)
      this.#host.released(this)
    }
  }

  /** Reads all chunks that are there and drops those that are bad; returns how many were read, and the bad ones. */
  async verify(only?: readonly (readonly [first: number, count: number])[]): Promise<{ chunks: number; bad: number[] }> {
    this.checkUsable()
    await this.recovered()
    const ranges = only ?? this.have.ranges()
    const bad: number[] = []
    const chunks = ranges.reduce((sum, [, count]) => sum + count, 0)
    await this.#writes.idle()
    await this.#restoreFile()
    const { data } = this
    await this.check(ranges, (chunk, isGood) => isGood || bad.push(chunk))
    this.checkUsable()
    // The bytes have moved during the check.
    if (bad.length > 0 && this.data !== data) return this.verify(only)
    if (bad.some((chunk) => this.have.has(chunk))) await this.drop(bad.filter((chunk) => this.have.has(chunk)))
    return { chunks, bad }
  }

  /** Drops the chunks that a read has found bad. If the store's disk is at fault, all others are verified, so that one fetch brings all. */
  async dropBad(bad: readonly number[]): Promise<void> {
    const present = bad.filter((chunk) => this.have.has(chunk))
    if (present.length === 0) return
    const dropping = this.drop(present)
    if (this.#damage !== undefined) this.checkItself()
    await dropping
  }

  /** Verifies all chunks in the background, unless that is going on. */
  checkItself(): void {
    if (this.selfCheck !== undefined) return
    const check = this.verify().finally(this.hold('a verification'))
    const unlessGone = (error: unknown): void => {
      if (!this.isRemoved && !this.#host.isClosing()) throw error
    }
    this.#host.inBackground(`verify ${this.id}`, check.catch(unlessGone))
    this.selfCheck = Promise.allSettled([check]).then(() => (this.selfCheck = undefined))
  }

  /** Replaces a data file that is gone by an empty one. A content whose whole directory is gone is discarded. */
  async #restoreFile(): Promise<void> {
    const isGone = async (path: string): Promise<boolean> => (await fs.promises.access(path).catch(errnoOf)) === 'ENOENT'
    // An output may be giving the file away.
    if (!(await isGone(this.path)) || this.isHandingOver) return
    if (await isGone(this.directory)) this.#host.discard(this, 'its directory is gone')
    this.checkUsable()
    await openFile(this.path, 'a').then(closeFile).catch(rethrow('data-dir', this.path))
    await this.#reopen()
  }

  /** See `checkChunks`. It ends early if the content is removed or the store closes. */
  check(ranges: Parameters<typeof checkChunks>[2], onChecked: (chunk: number, isGood: boolean) => void): Promise<boolean> {
    return checkChunks(this.manifest, this.location.sources(), ranges, onChecked, () => this.isRemoved || this.#host.isClosing())
  }

  async drop(bad: readonly number[], at: string | undefined = this.#pathOf(bad)): Promise<void> {
    const files = this.load()
    this.fresh.end()
    for (const chunk of bad) {
      files.drop(chunk)
      this.loans.remove(chunk)
    }
    this.isShared = hasOtherNames(this.path)
    this.#hasHoles = false
    // The bad bytes may have been staged.
    this.#output.early?.stage.stop()
    // Other threads must stop writing, because they would still assume that the ranges with the bad bytes are holes.
    void this.data.recall()
    // The journal comes first. After a crash in between, the content is partial, so all its claims are verified.
    this.stamp = undefined
    this.reportBad(bad.length, at)
    for (const follower of this.followers) follower.lost(bad)
    await this.#host.record(this, true)
    await files.haveFile.replace(files.have)
  }

  /** The path of the machine that holds chunks. Undefined if one of them lies in the data file. */
  #pathOf(chunks: readonly number[]): string | undefined {
    const { manifest, loans } = this
    const isOwn = (chunk: number): boolean =>
      !loans.has(chunk, 1) && (this.placedAt === undefined || manifest.chunkOffset(chunk + 1) <= manifest.treeBytes)
    return chunks.some(isOwn) ? undefined : (this.placedAt ?? loans.placeOf(chunks[0] ?? 0)?.owner.placedAt ?? this.dest)
  }

  /**
   * Records that the bytes lie in `placements` from now on, or in the data file again if there are none.
   * `change` adjusts the data file to that while nobody reads it.
   */
  async relocate(placements: readonly Placement[], at: string | undefined, change: () => Promise<void>): Promise<void> {
    if (this.isHeld) this.#left.push(...this.load().placements.filter((placement) => !placements.includes(placement)))
    this.load().placements = placements
    await this.#reopen()
    await change()
    this.isShared = false
    if (placements.length > 0) this.loans.clear()
    this.placedAt = at
    this.takenBytes = diskBytes(this.directory)
    if (this.stamp !== undefined) this.stamp = await readStamp(this.path).catch(rethrow('data-dir', this.path))
    this.#host.relocated(this)
    if (placements.length === 0) await this.keep().catch(unlessNoSpace)
    // A full disk is tolerated here. Without this record, the next start finds the bytes as it does after a crash.
    await this.#host.record(this, placements.length === 0).catch(unlessNoSpace)
  }

  /** See `ContentSync.keep`. */
  keep(): Promise<void> {
    return this.#sync.keep().catch(this.onDiskError)
  }

  sync(): Promise<void> {
    return this.#sync.syncWritten().catch(this.onDiskError)
  }

  /** See `ContentSync.settle`. */
  async settle(): Promise<FileStamp | undefined> {
    await this.#output.early?.source.window?.saveRing()
    return this.#sync.settle(this.#writes)
  }

  /** Ends all work on its files: nothing below its directory is touched afterwards. */
  async detach(): Promise<void> {
    this.isRemoved = true
    this.#output.early?.stage.stop()
    await this.#writes.idle()
    await this.pages.stop()
    await this.#files?.haveFile.shut()
    await this.#files?.manifestFile.shut()
    await this.data.shut()
    this.#closePlacedFiles()
  }

  #closePlacedFiles(): void {
    this.location.dropKept()
    for (const placement of [...this.#left.splice(0), ...(this.#files?.placements ?? [])]) placement.letGo()
  }

  /**
   * Waits for all writes to end. A write after the sync would change the stamp, and a write after an output would go to a delivered file.
   */
  async writesEnded(): Promise<void> {
    await this.data.recall()
    await this.#writes.idle()
  }

  /** Closes the data file once nobody uses it, so that another file may take its name. */
  #reopen(): Promise<void> {
    const before = this.data
    this.data = new DataFile(this.path, this.#host.files)
    return before.shut()
  }

  /** Replaces a hard-linked data file by a copy of the store's own. */
  #part(): Promise<void> {
    this.#parting ??= (async () => {
      await this.#reopen()
      await shortenFile(this.path, this.totalBytes ?? (await readStamp(this.path)).bytes)
      this.isShared = false
    })()
      .catch(rethrow('data-dir', this.path))
      .finally(() => (this.#parting = undefined))
    return this.#parting
  }

  /** Reads manifest and side files from the disk. */
  #read(): ContentFiles {
    this.isShared = hasOtherNames(this.path)
    const wasComplete = this.stamp !== undefined
    const trust = wasComplete ? 'all' : this.#sync.cleanStamp === undefined ? 'verify' : 'claims'
    let found: ReturnType<typeof ContentFiles.read>
    try {
      found = ContentFiles.read(this.directory, this.id, trust, this.#host.checks, this.#onUnsaved)
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path: this.directory })
    }
    if (found === undefined) throw this.damage('its manifest cannot be read')
    const { files, label } = found
    if (this.name === '' && label !== undefined) this.name = label.name
    if (wasComplete && this.placedAt !== undefined && files.placements.length === 0) {
      // The placements are lost, so the place of the bytes is unknown.
      this.stamp = undefined
      this.placedAt = undefined
      return this.#read()
    }
    // A crash may have come after the bytes left the store, and before the journal recorded that.
    this.placedAt ??= files.placements[0]?.files.pathAt(0)
    if (!wasComplete) {
      this.takeFields(files.manifest)
    } else if (files.manifest.isComplete) {
      this.#host.loaded(this)
    } else {
      this.stamp = undefined
      this.reportBad(this.chunkCount - files.manifest.knownChunks, this.placedAt)
    }
    if (files.manifest.isGrowing && this.contentId !== undefined) this.#host.unsealed(this)
    return files
  }

  /** Updates the fields for the table and the journal from the manifest. */
  takeFields(manifest: Manifest): void {
    const root = manifest.root()
    this.mediaType = manifest.mediaType
    this.totalBytes = manifest.expectedBytes
    this.chunkCount = root?.chunkCount ?? manifest.knownChunks
    const id = manifest.contentId()
    if (id === undefined || this.contentId !== undefined) return
    this.contentId = toHex(id)
    this.#host.sealed(this)
  }

  /** Reports chunks as gone from a path of the machine, or without one as damaged in the store. */
  reportBad(chunks: number, path: string | undefined): void {
    const id = this.contentId ?? this.id
    if (path !== undefined) return this.#host.report({ type: 'changed', id, path, goneChunks: chunks })
    this.#damage = `The copy in ${this.directory} on the disk of ${this.#host.member} is damaged.`
    this.#host.report({ type: 'damaged', id, path: this.directory, badChunks: chunks })
  }

  readonly #onUnsaved = (error: unknown): void =>
    this.#host.report({ type: 'failed', doing: `save which chunks of ${this.id} are written`, error })

  /** Throws the error of a failed call on the data file, unless the content's removal or the store's end has caused it. */
  readonly onDiskError = (error: unknown): never => {
    this.checkUsable()
    if (errnoOf(error) !== 'ENOENT') throw fromErrno(error, { doing: 'data-dir', path: this.path })
    this.checkItself()
    throw this.damage(`a file in ${this.directory} is gone`)
  }

  checkUsable(): void {
    this.#host.checkUsable()
    if (this.isRemoved) throw fail('content-not-found', { id: this.contentId ?? this.id, where: 'here' })
  }

  incomplete(): PolycastError {
    const params = { id: this.contentId ?? this.id, have: this.haveBytes, total: this.totalBytes ?? 'an unknown number of' }
    return withDamage(fail('content-incomplete', params), this.#damage)
  }

  damage(reason: string): PolycastError {
    return withDamage(fail('content-damaged', { id: this.contentId ?? this.id, reason }), this.#damage)
  }
}
