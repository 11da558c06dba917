/**
 * The store holds a node's contents in one data directory. It creates, finds and evicts them, and keeps them through crashes.
 * It knows nothing of the network or of deliveries: the data plane calls it. One thread of one process uses it and holds the directory's
 * lock.
 *
 * The store owns its contents, whoever fetches, publishes or uploads them. It alone decides whether one may go (`Content.mayGo`), and it
 * tells the followers of a content about every change.
 *
 *   DIR/lock, DIR/reserve          lock.ts
 *   DIR/journal                    journal.ts: which contents are complete or pinned, and when they were used
 *   DIR/contents/ID/data           the bytes: a plain file, with holes while it is partial
 *   DIR/contents/ID/manifest       manifest-file.ts
 *   DIR/contents/ID/have           have-file.ts
 *   DIR/contents/ID/places         places-file.ts: files of the machine that have the bytes; then `data` has none of them
 *   DIR/contents/.trash-XXXXXXXX   being removed
 *   DIR/placed/                    the files that deliveries have written on this machine: src/outputs/delivered.ts
 *   DIR/kept-versions/             versions that were sent over slow links: versions/kept-versions.ts
 *   DIR/sent/                      the last versions of directories that were sent: data-plane/publishing/sent-index.ts
 *
 * ID is the swarm id in hex. A directory belongs to the store when its name has that form. Others are left alone.
 *
 * A restart trusts nothing that it finds. A manifest is checked by hash and signature. A content counts as complete when the journal says
 * so and its data file has the recorded length and modification time. The journal says so only after the data file was synced.
 * Every other content is partial. Each chunk that `have` claims is verified by hash, unless the store was closed cleanly and the file's
 * stamp has not changed since. If the journal is lost, the contents are found again in this way. A content without a readable manifest is
 * removed.
 */
import * as fs from 'node:fs'
import { join, resolve } from 'node:path'
import type { Manifest } from '../../../core/content/manifest.ts'
import { averageChunkBytes } from '../../../core/content/chunk-size.ts'
import { toHex } from '../../../core/lib/bytes.ts'
import type { ArrivingSource, EarlyStage } from '../../../outputs/early-stage.ts'
import type { OutputHost } from '../../../outputs/job.ts'
import type { OutputSource } from '../../../outputs/output-source.ts'
import type { ContentInfo } from './content-info.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { errnoOf, fromErrno, rethrow } from '../../../system/errno.ts'
import { Asides } from './asides.ts'
import { ContentIndex } from './content-index.ts'
import { ContentNeeds } from './content-needs.ts'
import { ContentTable } from './content-table.ts'
import type { NewContent, Store, StoredContent, StoreEvent, StoreOptions, StoreLimits } from './contract.ts'
import { OpenFiles } from './disk/data-file.ts'
import { randomName } from './disk/files.ts'
import { findContents, findLate, type FoundContents } from './find-contents.ts'
import { maxContents, PATHS_SHARE, Surplus } from './space/content-limit.ts'
import { EvictionOrder } from './space/eviction-order.ts'
import { diskSpace, isDiskTight } from './space/free-space.ts'
import { collectOrphans, removeUnfinished } from './space/garbage.ts'
import type { Handover } from './placed/handover.ts'
import { LooksAhead } from './placed/looks-ahead.ts'
import { FREE_SHARE, ImageRoom } from './space/image-room.ts'
import {
  openJournal,
  readJournal,
  type Journal,
  type ContentRecord,
  type FileStamp,
  type JournalRecord,
  type JournalState,
} from './journal.ts'
import { LastVersions } from './space/last-versions.ts'
import { lockDirectory, type DirectoryLock } from './lock.ts'
import type { ManifestChecks } from './disk/manifest-file.ts'
import { DeliveredRecords } from '../../../outputs/delivered.ts'
import { MIN_BATCH_ENTRIES, runBatchHere, type RunBatch } from '../../../outputs/disk/file-batches.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { beginEarlyStage, matchesManifest, writeOutput, type OutputOptions, type Written } from './store-output.ts'
import { rangeIdsOf } from './range-id.ts'
import { Room } from './space/room.ts'
import { SentVersions } from './space/sent-versions.ts'
import { forgetStage, hasStage, recoverStage } from './placed/staged-files.ts'
import { StageRoom } from './space/stage-room.ts'
import type { ContentHost } from './content-host.ts'
import { contentsDirectoryOf, versionsDirectoryOf } from './store-claim.ts'
import { isAgentState } from './disk/data-files.ts'
import { KeptVersions } from './versions/kept-versions.ts'
import { Content, storedBytes } from './stored-content.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

export type { Store, StoredContent, StoreEvent, StoreOptions } from './contract.ts'

const DEFAULT_PARTIAL_MAX_AGE_MS = 7 * 24 * 3600 * 1000
const MAX_LOADED_CONTENTS = 32
/** How many loaded contents are considered for unloading when another one is loaded. */
const MAX_LOOKS = 4
const USE_RECORD_MS = 10 * 60 * 1000

/** Locks the data directory and opens the store in it; rejects with `data-dir-locked` or `data-dir-unusable`. */
export async function openStore(options: StoreOptions): Promise<Store> {
  const directory = resolve(options.directory)
  const contentsDirectory = contentsDirectoryOf(directory)
  let lock: DirectoryLock | undefined
  try {
    await fs.promises.mkdir(directory, { recursive: true, mode: 0o755 })
    const opened: { store?: StoreOnDisk } = {}
    if (options.isClaimed !== true) lock = await lockDirectory(directory, () => opened.store?.lockLost())
    await fs.promises.mkdir(contentsDirectory, { recursive: true, mode: 0o700 })
    const state = readJournal(join(directory, 'journal'))
    const store = new StoreOnDisk(options, directory, lock, state)
    opened.store = store
    await store.open(state)
    return store
  } catch (error) {
    lock?.release()
    throw fromErrno(error, { doing: 'data-dir', path: directory })
  }
}

class StoreOnDisk implements Store, ContentHost<Content> {
  readonly directory: string
  readonly member: string
  readonly checks: ManifestChecks
  readonly files: OpenFiles = new OpenFiles()
  readonly now: () => number
  readonly runBatch: RunBatch
  readonly looksAhead: LooksAhead
  readonly stageRoom: StageRoom = new StageRoom(
    () => this.#room.promisedBytes,
    (bytes) => this.#fitVersions(bytes),
  )
  readonly keptVersions: KeptVersions
  readonly report: (event: StoreEvent) => void
  leftoversCleared: Promise<void> = Promise.resolve()
  readonly #contentsDirectory: string
  readonly #lock: DirectoryLock | undefined
  /** Set once the contents have been found. */
  #journal!: Journal
  readonly #asides: Asides
  readonly delivered: DeliveredRecords
  readonly #index: ContentIndex = new ContentIndex()
  readonly #table: ContentTable = new ContentTable()
  readonly #order: EvictionOrder<Content> = new EvictionOrder()
  readonly #versions: LastVersions
  readonly #sent: SentVersions = new SentVersions()
  readonly #maxContents: number
  readonly #surplus: Surplus = new Surplus()
  /** The contents that `trim` was told to keep. */
  readonly #spared: WeakSet<Content> = new WeakSet()
  readonly #needs: ContentNeeds = new ContentNeeds()
  readonly #room: Room
  readonly #imageRoom: ImageRoom<Content>
  /** The contents that could not be read. Their files are left alone, and their journal records are kept. */
  readonly #unreadable: Map<string, ContentRecord | undefined> = new Map()
  readonly #creating: Map<string, Promise<Content>> = new Map()
  readonly #removing: Map<string, Promise<void>> = new Map()
  /** Complete contents whose manifest is in memory, the least recently used first. */
  readonly #loaded: Set<Content> = new Set()
  readonly #usesRecordedAt: WeakMap<Content, number> = new WeakMap()
  #realDirectory: string | undefined
  #awaitsTrim: boolean
  #isClosed = false
  #isLockLost = false
  #background: Promise<void> = Promise.resolve()
  /** The number of running jobs that no caller waits for. */
  #backgroundJobs = 0
  #closing: Promise<void> | undefined

  constructor(options: StoreOptions, directory: string, lock: DirectoryLock | undefined, found: JournalState) {
    this.directory = directory
    this.member = options.member ?? 'this node'
    this.checks = { hash: options.hash, verify: options.verify }
    this.now = options.now ?? Date.now
    this.runBatch = options.runBatch ?? runBatchHere
    this.looksAhead = new LooksAhead(this.runBatch)
    this.#contentsDirectory = contentsDirectoryOf(directory)
    this.report = options.onEvent ?? ((): void => undefined)
    this.#lock = lock
    this.#maxContents = options.maxContents ?? maxContents()
    this.#awaitsTrim = options.awaitsTrim === true
    this.#versions = new LastVersions(found.versions, Math.ceil(PATHS_SHARE * this.#maxContents))
    const eviction = {
      order: this.#order,
      expiredBefore: () => this.now() - (options.partialMaxAgeMs ?? DEFAULT_PARTIAL_MAX_AGE_MS),
      evict: (content: Content) => this.#evict(content),
    }
    this.#room = new Room({
      ...eviction,
      directory: this.#contentsDirectory,
      limits: { quota: 0, keepFree: 0, ...options.limits },
      maxContents: () => (this.#awaitsTrim ? Infinity : this.#maxContents),
      otherBytes: options.otherBytes ?? 0,
      partial: () => this.#table.partial(),
      dropStagesFor: (bytes) => this.stageRoom.giveWay(bytes),
      earlierVersions: ({ name, dest }) =>
        [...this.#table.values()]
          .filter((other) => other.name === name)
          .concat(dest === undefined ? [] : this.#lastAt(dest))
          .filter(({ placedAt }) => placedAt !== undefined),
    })
    this.#imageRoom = new ImageRoom(
      {
        ...eviction,
        contents: () => this.#table.values(),
        disk: async () => {
          await this.stageRoom.giveWay(FREE_SHARE * (await diskSpace(this.#contentsDirectory)).sizeBytes)
          return diskSpace(this.#contentsDirectory)
        },
        failed: (error) => this.report({ type: 'failed', doing: 'make room among contents of images', error }),
      },
      options.limits?.images ?? 0,
    )
    this.keptVersions = new KeptVersions(versionsDirectoryOf(directory), options.hash, () =>
      this.#room.roomForVersions(this.keptVersions.bytes, 0),
    )
    this.delivered = new DeliveredRecords(join(directory, 'placed'))
    this.#asides = new Asides(found.asides, (record, isDurable) => this.#journal.append(record, isDurable))
  }

  async open(state: JournalState): Promise<void> {
    const { lostBytes, validBytes, clean, contents } = state
    if (lostBytes > 0) this.report({ type: 'journal-cut', lostBytes })
    await Promise.all([this.#room.look(), this.keptVersions.open()])
    const found = await findContents(this.#contentsDirectory, state, this, (ids) =>
      this.#surplus.takeFrom(ids, contents, this.#versions, this.#maxContents),
    )
    for (const content of found.contents) this.#addFound(content)
    for (const { id, reason } of found.discarded) this.report({ type: 'discarded', id, reason })
    for (const { id, error } of found.failures) {
      this.#unreadable.set(id, contents.get(id))
      this.report({ type: 'failed', doing: `look at ${id}`, error })
    }
    await removeUnfinished(this.directory, ['journal'])
    const isExact =
      clean?.size === 0 &&
      found.contents.length === contents.size &&
      found.contents.every(({ id, stamp }) => contents.has(id) && stamp !== undefined)
    this.#journal = await openJournal(join(this.directory, 'journal'), validBytes, () => this.#snapshot(), isExact)
    this.leftoversCleared = this.#clearLeftovers(found)
    this.#background = this.#settle(found)
    this.inBackground('check the contents found at the start', this.settled())
  }

  contents(): ContentInfo[] {
    return [...this.#table.values()].map((content) => content.info())
  }

  get count(): number {
    return this.#table.size
  }

  find(idOrPrefix: string): Content | undefined {
    this.#takeFromSurplus(idOrPrefix)
    const content = this.#table.find(idOrPrefix)
    const contentId = content?.contentId
    const readable = content && this.#readable(content)
    // Reading the manifest may have shown that its seal is lost.
    return contentId !== undefined && content?.contentId === undefined ? this.find(idOrPrefix) : readable
  }

  async create(manifest: Manifest, info: NewContent): Promise<StoredContent> {
    // Nobody holds a new content yet. Its eviction would close the files of its source, which the caller is about to read.
    const endNeed = this.#needs.add(toHex(manifest.swarmId))
    try {
      return await this.#findOrCreate(manifest, info)
    } finally {
      endNeed()
    }
  }

  async #findOrCreate(manifest: Manifest, info: NewContent): Promise<StoredContent> {
    this.checkUsable()
    const id = toHex(manifest.swarmId)
    const contentId = manifest.contentId()
    const existing = this.find(id) ?? (contentId === undefined ? undefined : this.find(toHex(contentId)))
    if (existing === undefined && !this.#creating.has(id))
      this.#creating.set(
        id,
        this.#create(id, manifest, info).finally(() => this.#creating.delete(id)),
      )
    const content = existing ?? (await this.#creating.get(id)!)
    await content.recovered()
    if (!content.isRemoved && (existing !== undefined || content.manifest !== manifest)) {
      content.load().absorb(manifest)
      await content.manifestGrew()
      content.touch()
      if (content.sent !== undefined && !content.isRemoved) {
        this.#sent.move(content, info.sentFrom)
        this.inBackground('record a source', this.record(content, false))
      }
    }
    // A command may have removed the content meanwhile.
    return content.isRemoved ? this.#findOrCreate(manifest, info) : content
  }

  async hasUnknownFiles(path: string, wantedBytes: number): Promise<boolean> {
    const [last] = this.#lastAt(path)
    if (last !== undefined) {
      const lackingBytes = wantedBytes - (await this.#room.look()).freeBytes
      if (lackingBytes <= 0 || lackingBytes <= ((await this.#readable(last)?.location.unchangedBytes()) ?? 0)) return false
    }
    return (await pooled.lstat(nativePath(path)).catch(() => undefined)) !== undefined
  }

  async lookAhead(path: string, orderId: string): Promise<number> {
    const last = this.#lastAt(path).find(({ placedAt }) => placedAt === path)
    const files = last && this.#readable(last)?.load().placements[0]?.files
    if (files !== undefined && files.count >= MIN_BATCH_ENTRIES) await this.looksAhead.begin(orderId, files)
    return files?.count ?? 0
  }

  likestVersion(path: string, below: string | undefined): Content | undefined {
    const id = this.#versions.likest(path, below)
    return id === undefined ? undefined : this.find(id)
  }

  need(id: string): () => void {
    this.#takeFromSurplus(id)
    const end = this.#needs.add(id)
    for (const content of this.#table.ofEitherId(id)) content.fresh.ordered()
    return () => {
      end()
      for (const content of this.#table.ofEitherId(id)) {
        if (!this.isNeeded(content)) content.location.dropKept()
        if (!this.isNeeded(content) && content.stamp !== undefined) content.fresh.served()
        this.released(content)
      }
    }
  }

  async remove(id: string, options: { force?: boolean } = {}): Promise<void> {
    this.checkUsable()
    const content = this.#get(id)
    if (options.force !== true) {
      if (content.isPinned) throw fail('content-pinned', { id })
      const users = new Set(content.users)
      if (users.size > 0) throw fail('content-in-use', { id, user: [...users].join(', ') })
    }
    await this.#remove(content)
  }

  pin(id: string): Promise<void> {
    return this.#setPinned(id, true)
  }

  unpin(id: string): Promise<void> {
    return this.#setPinned(id, false)
  }

  async setImageBase(id: string, isBase: boolean): Promise<void> {
    this.checkUsable()
    const content = this.#get(id)
    const image = isBase ? 'base' : 'layer'
    if (content.image === undefined || content.image === image) return
    content.image = image
    this.changed(content)
    await this.record(content, false)
  }

  async setLimits(limits: StoreLimits): Promise<void> {
    this.checkUsable()
    await this.#room.setLimits(limits)
    await this.#fitVersions(0)
    await this.#imageRoom.setQuota(limits.images ?? 0)
  }

  async gc(needed: readonly string[] = []): Promise<{ removed: number; bytes: number }> {
    this.checkUsable()
    let removed = 0
    let bytes = this.keptVersions.bytes
    await this.keptVersions.fit(0)
    await this.#removeSurplus(needed)
    for (const content of [...this.#table.values()]) {
      if (!content.mayGo || needed.includes(content.id) || needed.includes(content.contentId ?? '')) continue
      bytes += content.reservedBytes
      await this.#remove(content)
      removed++
    }
    await Promise.allSettled(this.#removing.values()) // Their trash would count as orphans.
    const isKnown = (id: string): boolean => [this.#table, this.#unreadable, this.#creating, this.#removing].some((known) => known.has(id))
    const orphans = await collectOrphans(this.#contentsDirectory, isKnown).catch(rethrow('data-dir', this.#contentsDirectory))
    await this.leftoversCleared
    await this.#asides.clear()
    return { removed: removed + orphans.removed, bytes: bytes + orphans.bytes }
  }

  trim(needed: readonly string[]): void {
    this.checkUsable()
    this.inBackground('remove the contents beyond the limit', this.#removeSurplus(needed))
    this.#awaitsTrim = false
    for (const content of needed.flatMap((id) => this.#table.ofEitherId(id))) {
      this.#spared.add(content)
      content.touch()
    }
    for (const content of [...this.#table.values()]) if (!this.#spared.has(content)) this.#removeIfReplaced(content)
  }

  async verify(id: string): Promise<{ chunks: number; bad: number[] }> {
    this.checkUsable()
    const content = this.#get(id)
    const release = content.hold('a verification')
    try {
      const { chunks, bad } = await content.verify()
      const damaged = await content.location.verifyEach(() => this.#isClosed || content.isRemoved)
      return { chunks, bad: [...new Set([...bad, ...damaged])] }
    } finally {
      release()
    }
  }

  usedBytes(): number {
    return this.#room.usedBytes + this.keptVersions.bytes
  }

  otherBytes(): number {
    return this.#room.otherBytes
  }

  async setOtherBytes(bytes: number, isReserving: boolean): Promise<void> {
    this.checkUsable()
    await this.#room.setOtherBytes(bytes, isReserving)
    await this.#fitVersions(0)
  }

  imageBytes(): number {
    return this.#imageRoom.usedBytes
  }

  quotaBytes(): number {
    return this.#room.quotaBytes
  }

  checkGrowth(totalBytes: number, moreBytes: number): Promise<void> {
    return this.#room.checkGrowth(totalBytes, moreBytes)
  }

  async checkQuota(totalBytes: number): Promise<void> {
    this.#room.checkQuota(storedBytes(totalBytes, Math.ceil(totalBytes / averageChunkBytes(totalBytes))))
  }

  canEvictImages(): boolean {
    return this.#imageRoom.canEvict
  }

  get isBusy(): boolean {
    return this.#backgroundJobs + this.#creating.size + this.#removing.size > 0
  }

  async settled(): Promise<void> {
    await this.#background
    await this.#index.built
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  lockLost(): void {
    this.#isLockLost = true
    this.report({ type: 'lock-lost' })
    // Even queued writes must not happen: the files belong to another agent now.
    for (const content of this.#table.values()) this.inBackground(`leave ${content.id}`, content.detach())
  }

  // ContentHost.

  checkUsable(): void {
    if (this.#isClosed) throw fail('shutting-down', {})
    if (this.#isLockLost)
      throw fail('data-dir-unusable', { path: this.directory, reason: 'another agent took it over while this one was stopped' })
  }

  isClosing(): boolean {
    return this.#isClosed
  }

  reserve(content: Content): Promise<void> {
    return this.#room.reserve(content)
  }

  record(content: Content, isDurable: boolean): Promise<void> {
    if (content.isRemoved) return Promise.resolve()
    return this.#journal.append({ t: 'content', ...content.toRecord() }, isDurable)
  }

  sealed(content: Content): void {
    if (content.isRemoved || !this.#table.has(content.id)) return // not in the table yet; it will be added with its content id
    this.changed(content)
    this.inBackground('record the content id', this.record(content, false))
  }

  unsealed(content: Content): void {
    this.#table.forgetContentId(content)
    this.changed(content)
  }

  loaded(content: Content): void {
    if (content.isRemoved) return
    this.#loaded.delete(content)
    this.#loaded.add(content)
    // Thousands may be held at a time, so only a few are looked at. Held ones move to the end.
    for (let looks = 0; looks < MAX_LOOKS && this.#loaded.size > MAX_LOADED_CONTENTS; looks++) {
      const [oldest] = this.#loaded
      if (oldest === undefined || oldest === content) return
      this.#loaded.delete(oldest)
      if (oldest.isHeld) this.#loaded.add(oldest)
      else oldest.unload()
    }
  }

  freeLists(maxFiles: number): void {
    let files = 0
    for (const content of [...this.#loaded].reverse()) {
      const listed = content.isLoaded && content.stamp !== undefined && !content.isHandingOver ? content.location.listedFiles : 0
      if (listed > 0 && files > 0 && files + listed > maxFiles)
        this.inBackground(`save the list of ${content.id}`, content.location.freeLists())
      else files += listed
    }
  }

  changed(content: Content): void {
    if (!this.#table.has(content.id) || content.isRemoved) return
    this.#table.update(content)
    this.#order.put(content)
  }

  isNeeded(content: Content): boolean {
    return this.#needs.has(content)
  }

  versionOf(content: Content): ReturnType<LastVersions['of']> {
    return content.contentId === undefined ? undefined : this.#versions.of(content.contentId)
  }

  touched(content: Content): void {
    this.changed(content)
    if (content.usedAt - (this.#usesRecordedAt.get(content) ?? 0) < USE_RECORD_MS || this.#isClosed) return
    this.#usesRecordedAt.set(content, content.usedAt)
    this.inBackground('record a use', this.record(content, false))
  }

  completed(content: Content): void {
    this.loaded(content)
    this.#room.recount(content)
    this.#index.update(content)
    if (content.placedAt !== undefined) this.liesAt(content, content.placedAt)
    if (content.isPinned) this.inBackground(`copy the pinned ${content.id}`, content.location.reclaim())
    for (const other of this.#table.ofContentId(content.contentId).filter((one) => one !== content)) {
      // A source that was read again has given a new content, which takes the place of a damaged one.
      if (other.isPinned && other.info().damage !== undefined) this.inBackground(`pin ${content.id}`, this.#movePin(other, content))
      this.released(other)
    }
  }

  relocated(content: Content): void {
    this.#room.recount(content)
    if (content.placedAt !== undefined) this.liesAt(content, content.placedAt)
  }

  unused(content: Content): void {
    if (!this.#isClosed) this.inBackground(`leave ${content.id} where it came from`, content.location.leave())
  }

  /**
   * Called when nobody holds a content any more. Removes it if it has been replaced, or if it is partial and larger than the quota.
   * A source that was published twice gives two growing contents. Once both are complete and unused, only one is kept.
   */
  released(content: Content): void {
    if (this.#isClosed || content.isHeld || content.isRemoved) return
    if (content.sent !== undefined)
      for (const other of this.#sent.of(content.sent.path)) if (other !== content) this.#removeIfReplaced(other)
    const isHopeless = content.stamp === undefined && content.mayGo && this.#room.canNeverHold(content)
    const isHealed = content.mayGo && content.info().damage !== undefined && this.#table.twins(content).length > 0
    if (isHopeless || isHealed || this.#isReplaced(content)) return this.inBackground(`forget ${content.id}`, this.#remove(content))
    if (content.stamp === undefined) return
    const [twin] = this.#table.twins(content)
    // When two twins are merged, the twin that stays must not depend on borrowed chunks.
    const [gone, kept] = twin === undefined || twin.loans.isEmpty ? [content, twin] : [twin, content]
    if (kept?.loans.isEmpty !== true || this.isNeeded(gone)) return
    this.inBackground(`keep one of ${gone.id} and ${kept.id}`, this.#merge(gone, kept))
  }

  async reuse(content: Content, fromChunk: number): Promise<{ chunks: number; bytes: number }> {
    this.checkUsable()
    const release = content.hold('a transfer')
    try {
      const partial = [...this.#table.partial()].filter((other) => other.isLoaded)
      const { knownBytes } = content.manifest
      const reused = await this.#index.reuse(content, fromChunk, partial, () => this.#isClosed || content.isRemoved)
      if (!this.#isClosed && !content.isRemoved) await this.#room.checkRest(content, knownBytes)
      return reused
    } finally {
      release()
    }
  }

  /** Copies the content at a path back into the store if an open order needs it. Without room it is lost with its files. */
  async saveNeeded(successor: Content, path: string): Promise<void> {
    for (const old of this.#table.ofContentId(this.#versions.at(path)[0] ?? '')) {
      if (old.contentId === successor.contentId) continue
      const isEndangered = old.placedAt === path && old.stamp !== undefined && this.isNeeded(old) && this.#readable(old) !== undefined
      // A copy into the store that is already running, as for a pin, still reads the files at the path, so it is awaited too.
      if (old.location.isReclaiming || (isEndangered && !(await isDiskTight(old.directory, old.manifest))))
        await old.location.reclaim().catch(() => undefined)
    }
  }

  async output(
    content: Content,
    dest: string,
    options: OutputOptions,
    handover: Handover,
    early: EarlyStage | undefined,
  ): Promise<Written> {
    const source: OutputSource = {
      id: content.contentId ?? content.id,
      totalBytes: content.totalBytes ?? 0,
      treeBytes: content.manifest.treeBytes,
      readBytes: (offset, length, spare) => content.readBytes(offset, length, false, spare),
      rangeId: rangeIdsOf(content.manifest, this.checks.hash),
      cloneTo: handover.cloneTo.bind(handover),
      giveTo: handover.giveTo.bind(handover),
      liesIn: handover.liesIn.bind(handover),
      takeRecentLooks: () => content.location.takeRecentLooks(),
      async detach(ranges, isRequired) {
        if (isRequired) for (const { offset, bytes } of ranges) await content.requireGood(offset, bytes)
        // If a change takes several steps, a power cut between them leaves a mix of two versions.
        // The next start must then be able to finish the change from this disk.
        const isStepwise = ranges.length > (isRequired ? 0 : 1)
        await Promise.all([content.location.copyLoans(ranges, isRequired, isStepwise), isStepwise ? content.keep() : undefined])
      },
      roomAt: handover.roomAt.bind(handover),
    }
    // Locks that an earlier process has left must be dealt with before this output takes one of them.
    if (options.resumedFrom !== undefined) await this.leftoversCleared
    await this.stageRoom.giveWay(2 * source.totalBytes, early)
    this.looksAhead.forgetAll()
    const { placedAt = resolve(dest) } = content
    const request = placedAt === resolve(dest) ? options : { ...options, similar: [placedAt, ...(options.similar ?? [])] }
    const write = (host: OutputHost): ReturnType<typeof writeOutput> =>
      writeOutput(source, dest, request, options.mayBeReserved === true ? { ...host, isReserved: () => false } : host, early)
    return this.#asOutputHost(write).finally(() => this.looksAhead.forgetAll())
  }

  stageEarly(source: ArrivingSource, dest: string, options: OutputOptions, onBegun: (stage: EarlyStage) => void): Promise<void> {
    return this.#asOutputHost((host) => {
      const stage = beginEarlyStage(source, dest, options, host, this.stageRoom)
      onBegun(stage)
      return stage.ended
    })
  }

  #asOutputHost<T>(work: (host: OutputHost) => Promise<T>): Promise<T> {
    return this.#asides.during((log) =>
      work({
        ...log,
        lostLocks: () => this.leftoversCleared.then(() => this.#asides.lostLocks),
        records: this.delivered,
        isContent: (id, path) => matchesManifest(path, () => this.find(id)?.manifest),
        runBatch: this.runBatch,
        isReserved: (parent, name) => this.#isOwn(parent, name),
        tell: (event) => this.report({ type: 'output', ...event }),
      }),
    )
  }

  // The table.

  #add(content: Content): void {
    this.#table.add(content)
    this.#order.put(content)
    this.#sent.add(content)
  }

  #addFound(content: Content): void {
    this.#room.recount(content)
    this.#usesRecordedAt.set(content, content.usedAt)
    this.#add(content)
  }

  /** Takes a content that is asked for out of the surplus. One that cannot be read is treated as at the start. */
  #takeFromSurplus(eitherId: string): void {
    for (const id of this.#surplus.idsOf(eitherId)) {
      const record = this.#surplus.records.get(id)
      this.#surplus.delete(id)
      try {
        this.#addFound(findLate(this.#contentsDirectory, id, record, this))
      } catch (error) {
        this.#unreadable.set(id, record)
        this.report({ type: 'failed', doing: `look at ${id}`, error })
      }
    }
  }

  /** Removes one content at a time, which leaves the disk to the deliveries. The next start finds those that a close has left. */
  async #removeSurplus(needed: readonly string[]): Promise<void> {
    for (const id of needed) this.#takeFromSurplus(id)
    const { records } = this.#surplus
    if (records.size > 0) this.report({ type: 'trimmed', contents: records.size, limit: this.#maxContents })
    for (const id of records.keys()) {
      if (this.#isClosed || this.#isLockLost) return
      this.#surplus.delete(id)
      const removed = this.#trash(join(this.#contentsDirectory, id), () => this.#journal.append({ t: 'removed', id }, false))
      this.#removing.set(
        id,
        this.#attempt(`remove ${id}`, () => removed),
      )
      await this.#removing.get(id)
      this.#removing.delete(id)
    }
  }

  #forget(content: Content): void {
    content.isRemoved = true
    this.#table.remove(content)
    this.#order.remove(content)
    this.#sent.remove(content)
    this.#loaded.delete(content)
    this.#index.remove(content)
    this.#room.release(content)
  }

  /** The content that was last written to a path, and its twins. */
  #lastAt(path: string): Content[] {
    const [last] = this.#versions.at(path)
    return last === undefined ? [] : [...this.#table.ofContentId(last)]
  }

  /** Records a content as the last version at a path. An earlier version whose bytes lay there is removed. */
  liesAt(content: Content, path: string): void {
    const { contentId } = content
    if (contentId === undefined || this.#versions.at(path)[0] === contentId) return
    const changed = this.#versions.add(path, contentId).flatMap((id) => this.#table.ofContentId(id))
    for (const other of changed) {
      if (this.#isReplaced(other)) this.inBackground(`forget ${other.id}`, this.#remove(other))
      else this.#order.put(other)
      if (other.contentId !== contentId && other.isHeld) other.location.unloadLists()
    }
    this.inBackground('record a version', this.#journal.append({ t: 'versions', path, contents: this.#versions.at(path) }, false))
  }

  #removeIfReplaced(content: Content): void {
    if (this.#isReplaced(content)) this.inBackground(`forget ${content.id}`, this.#remove(content))
  }

  /**
   * Whether a content was sent from a path that was overwritten, or its bytes lay in files of the machine that another version has
   * replaced, or whose path is no longer remembered.
   */
  #isReplaced(content: Content): boolean {
    const { placedAt, contentId, laterVersions } = content
    if (contentId === undefined || laterVersions === 0 || content.isHeld || !content.mayGo) return false
    if (!this.#awaitsTrim && !this.#spared.has(content) && this.#sent.isOverwritten(content)) return true
    if (placedAt === undefined) return false
    return laterVersions !== undefined || this.#versions.isFull || this.#versions.at(placedAt).length > 0
  }

  #get(id: string): Content {
    const content = this.find(id)
    if (content === undefined) throw fail('content-not-found', { id, where: 'here' })
    return content
  }

  /** Loads a content's manifest and returns the content. If the manifest is unreadable, removes the content and returns undefined. */
  #readable(content: Content): Content | undefined {
    try {
      content.load()
      if (content.stamp !== undefined) this.loaded(content)
      return content
    } catch (error) {
      if (!isPolycastError(error, 'content-damaged')) throw error
      this.discard(content, error.message)
      return undefined
    }
  }

  discard(content: Content, reason: string): void {
    this.report({ type: 'discarded', id: content.id, reason })
    this.inBackground(`remove ${content.id}`, this.#remove(content))
  }

  async #create(id: string, manifest: Manifest, info: NewContent): Promise<Content> {
    await this.#removing.get(id)
    const content = Content.begin(join(this.#contentsDirectory, id), manifest, info, this)
    try {
      await this.#room.reserve(content)
      await this.#room.checkDisk(content)
      this.checkUsable()
      // An existing directory belongs to no content in the table: it could not be read at the start.
      if (fs.existsSync(content.directory)) await this.#trash(content.directory)
      // Somebody may have removed the folder of all contents. The data directory is not made again, because its disk may be gone.
      if (!fs.existsSync(this.#contentsDirectory)) fs.mkdirSync(this.#contentsDirectory, { mode: 0o700 })
      await fs.promises.mkdir(content.directory, { mode: 0o700 })
      await content.open()
      if (info.sentFrom !== undefined) content.sent = this.#sent.next(info.sentFrom)
      this.#add(content) // before the journal, which may be rewritten from the table
      await this.record(content, false)
    } catch (error) {
      this.#forget(content)
      // On a failing disk the first error is the one to report, and the next start discards the directory.
      await fs.promises.rm(content.directory, { recursive: true, force: true }).catch(() => undefined)
      throw fromErrno(error, { doing: 'data-dir', path: content.directory })
    }
    if (info.isForImages === true) void this.#imageRoom.look()
    return content
  }

  async #setPinned(id: string, isPinned: boolean): Promise<void> {
    this.checkUsable()
    const content = this.#get(id)
    const wasPinned = content.isPinned
    content.isPinned = isPinned
    try {
      // A pinned content needs its own copy, independent of the files that were made from it.
      // A source that is still being read would go on leaving its chunks in place, so its copy is made when it is complete.
      if (isPinned && (content.stamp !== undefined || !content.isHeld)) await content.location.reclaim()
      if (isPinned && content.stamp !== undefined) await content.keep()
      await this.record(content, true)
    } catch (error) {
      content.isPinned = wasPinned
      throw error
    }
  }

  async #movePin(from: Content, to: Content): Promise<void> {
    await this.#setPinned(to.id, true)
    from.isPinned = false
    await this.record(from, true)
    this.released(from)
  }

  /** Removes a content in favour of its twin, which inherits the pin. */
  async #merge(content: Content, twin: Content): Promise<void> {
    if (!(await twin.checkUnchanged())) return
    if (content.isPinned && !twin.isPinned && !twin.isRemoved) await this.#setPinned(twin.id, true)
    // The twin may have gone meanwhile, even in favour of this content. Nothing is awaited between this check and the removal.
    if (twin.isRemoved) this.released(content)
    else if (!content.isHeld && !this.isNeeded(content) && twin.stamp !== undefined) await this.#remove(content)
  }

  /** Takes a content out of the table at once, and removes its files asynchronously. */
  #remove(content: Content): Promise<void> {
    if (content.isRemoved) return this.#removing.get(content.id) ?? Promise.resolve()
    this.#forget(content)
    for (const follower of content.followers) follower.removed()
    const removed = this.#removeFiles(content).finally(() => this.#removing.delete(content.id))
    this.#removing.set(content.id, removed)
    return removed
  }

  async #removeFiles(content: Content): Promise<void> {
    await content.detach()
    // Rename first: a directory without a record would be adopted as a content whose record was lost.
    await this.#trash(content.directory, () => this.#journal.append({ t: 'removed', id: content.id }, false))
  }

  /** Renames a directory of ours out of the way, so that its name is free at once, and removes it. */
  async #trash(path: string, whenGone: () => Promise<void> = () => Promise.resolve()): Promise<void> {
    const trash = join(this.#contentsDirectory, `.trash-${randomName()}`)
    try {
      await fs.promises.rename(path, trash).catch((error: unknown) => {
        if (errnoOf(error) !== 'ENOENT') throw error // Another program has removed the directory.
      })
      await whenGone()
      await fs.promises.rm(trash, { recursive: true, force: true })
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  /** Removes the kept versions that no longer have room, if `moreBytes` are about to be written. */
  async #fitVersions(moreBytes: number): Promise<void> {
    const { bytes } = this.keptVersions
    // Other work reports a fault of the disk.
    if (bytes > 0) await this.keptVersions.fit(await this.#room.roomForVersions(bytes, moreBytes).catch(() => 0))
  }

  #evict(content: Content): Promise<void> {
    this.report({ type: 'evicted', id: content.contentId ?? content.id, name: content.name, bytes: content.reservedBytes })
    return this.#remove(content)
  }

  #isOwn(parent: string, name: string): boolean {
    return isAgentState((this.#realDirectory ??= fs.realpathSync(this.directory)), `${parent}/${name}`)
  }

  // In the background.

  /** After the start: removes the leftovers of crashes. The chunks in early stages are copied into the store first. */
  async #clearLeftovers({ leftovers, contents }: FoundContents): Promise<void> {
    for (const path of leftovers) await this.#attempt(`remove ${path}`, () => fs.promises.rm(path, { recursive: true, force: true }))
    const staged = contents.filter((content) => content.stamp === undefined && hasStage(content) && this.#isReadable(content))
    for (const content of staged) await this.#attempt(`recover the staged files of ${content.id}`, () => recoverStage(content, this))
    if (staged.length > 0 && this.#isClosed) return
    await this.#attempt('remove the temporary files of outputs', () => this.#asides.clear())
    for (const content of staged) await this.#attempt(`forget the staged files of ${content.id}`, () => forgetStage(content))
  }

  /** After the start: verifies and indexes the contents that were found. */
  async #settle(found: FoundContents): Promise<void> {
    const work = async (): Promise<void> => {
      await this.leftoversCleared
      for (const content of found.contents) {
        if (this.#isClosed) return
        if (content.stamp !== undefined || content.isRemoved || !this.#isReadable(content)) continue
        await this.#attempt(`recover ${content.id}`, () => content.recovered())
        this.#room.recount(content)
      }
      // Counts data bytes only, so that a start evicts nothing from a store whose data fits the quota.
      const dataBytes = [...this.#table.values()].reduce((sum, content) => sum + content.dataBytes, 0)
      await this.#attempt('keep to the quota', () => this.#room.shrink(dataBytes))
      await this.#imageRoom.look()
    }
    this.#index.build(
      found.contents,
      (content) => this.#isReadable(content),
      () => this.#isClosed,
    )
    await this.#attempt('check the contents found at the start', work)
  }

  /** Whether a content's manifest can be read. A failure is reported as an event, because there is no caller to tell. */
  #isReadable(content: Content): boolean {
    try {
      return this.#readable(content) !== undefined
    } catch (error) {
      this.report({ type: 'failed', doing: `read the manifest of ${content.id}`, error })
      return false
    }
  }

  async #attempt(doing: string, work: () => Promise<unknown> | void): Promise<void> {
    try {
      await work()
    } catch (error) {
      if (!this.#isClosed) this.report({ type: 'failed', doing, error })
    }
  }

  inBackground(doing: string, work: Promise<unknown>): void {
    this.#backgroundJobs++
    void work.catch((error: unknown) => this.report({ type: 'failed', doing, error })).finally(() => this.#backgroundJobs--)
  }

  #snapshot(): JournalRecord[] {
    const records = this.#asides.records()
    for (const [path, contents] of this.#versions.entries()) records.push({ t: 'versions', path, contents })
    for (const record of [...this.#unreadable.values(), ...this.#surplus.records.values()])
      if (record !== undefined) records.push({ t: 'content', ...record })
    for (const content of this.#table.values()) records.push({ t: 'content', ...content.toRecord() })
    return records
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([this.settled(), this.keptVersions.close()])
    await this.#imageRoom.close()
    await Promise.allSettled([...this.#creating.values(), ...this.#removing.values()])
    const partial: Record<string, FileStamp> = {}
    for (const content of this.#table.values()) {
      await this.#attempt(`save ${content.id}`, async () => {
        if (this.#isLockLost) return
        if (content.usedAt !== this.#usesRecordedAt.get(content)) await this.record(content, false)
        const stamp = await content.settle()
        if (stamp !== undefined) partial[content.id] = stamp
      })
      await content.detach()
    }
    try {
      if (!this.#isLockLost) await this.#journal.append({ t: 'clean', partial }, true)
    } finally {
      await this.#journal.close()
      this.#lock?.release()
      await this.#lock?.settled()
    }
  }
}
