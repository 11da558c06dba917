/**
 * Tracks where one content's bytes lie: in the store's data file, or in files of the machine (placement.ts).
 * Moves them from one to the other, and checks whether those files have changed since.
 *
 * Fresh chunks are read unverified. So all work that fills, trims, truncates or gives away the data file takes turns (`inTurn`).
 */
import { rm, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import type { Manifest } from '../../../core/content/manifest.ts'
import { appendTo } from '../../../core/lib/multimaps.ts'
import { FileList } from '../../../outputs/disk/file-list.ts'
import type { RunBatch } from '../../../outputs/disk/file-batches.ts'
import type { Stamp } from '../../../system/files/look.ts'
import type { Range, RecentLooks } from '../../../outputs/output-source.ts'
import { fromErrno, rethrow } from '../../../system/errno.ts'
import type { ContentPages } from './content-pages.ts'
import { hasOtherNames } from './disk/files.ts'
import { isDiskTight } from './space/free-space.ts'
import { Handover } from './placed/handover.ts'
import { KeptBytes, type KeepingHost } from './placed/kept-bytes.ts'
import type { LooksAhead, TimedLooks } from './placed/looks-ahead.ts'
import { findDamage, suspectsOf } from './placed/placed-damage.ts'
import { findChanged, makePathsReal, placedBytes, Placement } from './placed/placement.ts'
import { readPlacements, savePlacements } from './placed/places-file.ts'
import { checkChunks, chunksOf, readVerified, runsOf, type ByteSource } from './verification.ts'
import type { ContentState } from './content-state.ts'

type LocatedContent = ContentState & { readonly pages: ContentPages }

interface Host {
  readonly runBatch: RunBatch
  readonly looksAhead: LooksAhead
  readonly keeping: KeepingHost
  /** Makes room in the store for the content's own copy. */
  reserve(): Promise<void>
  /** Ends the trust in the stamps of files, and reports the damaged chunks among them, by path. Never rejects. */
  doubt(stamps: readonly Stamp[], damaged: ReadonlyMap<string, readonly number[]>): Promise<void>
}

export class ContentLocation {
  readonly #content: LocatedContent
  readonly #host: Host
  readonly #sideFile: string
  readonly #originFile: string
  /** Files that the store's copy was read from. Without `files` their list is in `#originFile`. */
  #origin: { readonly path: string; files: FileList | undefined } | undefined
  /** The latest looks at the files that this content may overwrite. */
  #recent: (RecentLooks & { readonly validUntil: number; readonly timer: NodeJS.Timeout }) | undefined
  #kept: KeptBytes | undefined
  /** By path, the stamps of changed files that were verified beside `#kept`. */
  readonly #excused: Map<string, string> = new Map()
  #reclaiming: Promise<void> | undefined
  #lastTurn: Promise<unknown> = Promise.resolve()

  constructor(content: LocatedContent, host: Host) {
    this.#content = content
    this.#host = host
    this.#sideFile = join(content.directory, 'places')
    this.#originFile = join(content.directory, 'origin')
  }

  /** Whether `leaveAt` has named the files that the store's copy was read from. */
  get hasOrigin(): boolean {
    return this.#origin !== undefined
  }

  /** Whether `reclaim` is running, or waits for its turn. */
  get isReclaiming(): boolean {
    return this.#reclaiming !== undefined
  }

  /** Runs `work` after all earlier work of this kind. It must not wait for another turn, of any content. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#lastTurn.then(work)
    this.#lastTurn = result.catch(() => undefined) // The caller gets the error.
    return result
  }

  /** Where the bytes may be, the likeliest place first. */
  sources(): ByteSource[] {
    const { data, loans, pages } = this.#content
    const placed = this.#content.load().placements.map((placement) => this.#sourceAt(placement))
    return [...placed, ...(this.#kept?.sources(data) ?? []), ...(loans.isEmpty ? [] : [loans]), data].map((source: ByteSource) => ({
      onBad: source.onBad,
      read(buffer, position) {
        pages.used(position, buffer.length)
        return source.read(buffer, position)
      },
    }))
  }

  /** Verifies each placement by itself, because other reads stop at the first one that has a chunk. Resolves with the damaged chunks. */
  async verifyEach(shouldStop: () => boolean): Promise<number[]> {
    const { manifest, have, placements } = this.#content.load()
    for (const placement of placements.slice(1))
      await checkChunks(manifest, [this.#sourceAt(placement)], have.ranges(), () => {}, shouldStop)
    return placements.flatMap(({ damagedChunks }) => [...damagedChunks])
  }

  #sourceAt(placement: Placement): ByteSource {
    const { runBatch } = this.#host
    const onBad = async (chunks: readonly number[]): Promise<void> => {
      const [stamps, damaged] = [[] as Stamp[], new Map<string, number[]>()]
      const unknown = placement.isSource ? [] : chunks.filter((chunk) => !placement.damagedChunks.has(chunk))
      for (const suspects of suspectsOf(this.#content.load().manifest, unknown, placement)) {
        // If the files cannot even be looked at, no delivery believes their stamps either.
        const found = await findDamage(suspects, placement, this.#content.path, runBatch).catch(() => undefined)
        stamps.push(...(found?.stamps ?? []))
        if (found?.isDamaged === true) for (const chunk of suspects.chunks) appendTo(damaged, found.path, chunk)
      }
      if (stamps.length > 0) await this.#host.doubt(stamps, damaged)
      for (const chunk of [...damaged.values()].flat()) placement.damagedChunks.add(chunk)
    }
    return { ...placedBytes(this.#content.data, placement, runBatch), onBad }
  }

  /** The bytes of restless files that are kept aside for the running deliveries. */
  get kept(): KeptBytes | undefined {
    return this.#kept
  }

  /** Takes over kept bytes of the first placement. They are dropped when no order needs the content, or nothing holds it. */
  keepAside(kept: KeptBytes | undefined): void {
    if (this.#kept === undefined && this.#content.isHeld) this.#kept = kept
    else void kept?.giveWay()
  }

  /** Keeps all restless files of a complete content aside that are not kept yet. Never rejects. */
  async keepAllAside(): Promise<void> {
    const { manifest, placements } = this.#content.load()
    if (placements[0] === undefined) return
    if (this.#kept === undefined) this.keepAside(await KeptBytes.of(placements[0], this.#host.keeping))
    await this.#kept?.keepRest(manifest, placedBytes(this.#content.data, placements[0], this.#host.runBatch))
  }

  dropKept(): void {
    void this.#kept?.giveWay()
    this.#kept = undefined
    this.#excused.clear()
  }

  /** Records that the bytes were read from these files. Once the content is unused, the store drops its copy if the files are unchanged. */
  leaveAt(path: string, files: FileList): void {
    this.#origin = { path, files }
  }

  /** Drops the store's copy of an unused content, if the files that it was read from are unchanged. */
  async leave(): Promise<void> {
    const content = this.#content
    const origin = this.#origin
    this.#origin = undefined
    if (origin === undefined || content.isRemoved || content.stamp === undefined || content.isHeld || content.isPinned) return
    const files = origin.files?.withoutEmpty() ?? (await this.#takeOriginFile())
    if (files === undefined || (await findChanged(files, this.#host.runBatch)).changed.length > 0) return
    await makePathsReal(files)
    const handover = new Handover(content)
    await this.inTurn(async () => (content.isHeld || content.isPinned || content.isRemoved ? undefined : handover.end(origin.path, files)))
  }

  /** The number of files in the long lists of a loaded content. */
  get listedFiles(): number {
    return this.#content.load().placements.reduce((sum, { loadedFiles }) => sum + loadedFiles, this.#origin?.files?.count ?? 0)
  }

  /**
   * Calls `unloadLists`, unless the lists were used since the last call. The list from `leaveAt` is moved to the disk.
   * If that fails, this rejects with an errno error, and the store keeps its copy.
   */
  async freeLists(): Promise<void> {
    const { placements } = this.#content.load()
    if (!placements.some(({ isUsed }) => isUsed)) this.unloadLists()
    for (const placement of placements) placement.isUsed = false
    const files = this.#origin?.files?.withoutEmpty()
    if (files === undefined || files.count === 0) return
    this.#origin!.files = undefined
    await this.inTurn(() => savePlacements(this.#originFile, [new Placement(files)]))
  }

  /** Frees the lists of files until they are needed again. If their side file is gone by then, the chunks count as missing. */
  unloadLists(): void {
    const content = this.#content
    if (content.stamp === undefined) return
    for (const [index, placement] of content.load().placements.entries())
      placement.unload(() => readPlacements(this.#sideFile, content.totalBytes ?? 0)[index]?.files ?? new FileList())
  }

  save(): Promise<void> {
    return savePlacements(this.#sideFile, this.#content.load().placements)
  }

  /** Copies the good chunks back into the data file, so that the missing ones can be fetched. Errors: quota-exceeded, no-space. */
  reclaim(): Promise<void> {
    this.#reclaiming ??= this.#content
      .recovered()
      .then(() => this.inTurn(() => this.copyBack()))
      .finally(() => (this.#reclaiming = undefined))
    return this.#reclaiming
  }

  /**
   * Lets a partial content take its missing chunks. Usually that is `reclaim`, but a tight disk has no room for the copy. Borrowed chunks
   * then stay where they are. Chunks in the files at `dest` are forgotten, so that the fetch finds them there and borrows them.
   */
  readyForFetch(dest: string | undefined): Promise<void> {
    return this.inTurn(() => this.#readyForFetch(dest))
  }

  async #readyForFetch(dest: string | undefined): Promise<void> {
    const content = this.#content
    const { manifest, have, placements } = content.load()
    const [placement] = placements
    const isElsewhere = placement !== undefined && (dest === undefined || content.placedAt !== dest)
    if (isElsewhere || !(await isDiskTight(content.directory, manifest))) return this.copyBack()
    if (placement === undefined) {
      if (!content.loans.isEmpty) await content.verify()
      return
    }
    const first = manifest.chunkAt(placement.start)
    await content.drop(Array.from({ length: manifest.knownChunks - first }, (_, i) => first + i).filter((chunk) => have.has(chunk)))
    await this.#unplace().catch(rethrow('data-dir', content.path))
  }

  /** A crash may come after a placement was saved but before the data file was renamed. If that file is whole, the bytes stay in it. */
  async undoUnfinishedMove(): Promise<void> {
    const { manifest, have, placements } = this.#content.load()
    if (placements[0]?.start !== 0 || manifest.knownBytes === 0 || hasOtherNames(this.#content.path)) return
    let isWhole = true
    const onChecked = (_: number, isGood: boolean): void => void (isWhole &&= isGood)
    await checkChunks(manifest, [this.#content.data], have.ranges(), onChecked, () => !isWhole)
    if (isWhole) await this.#unplace()
  }

  /** The bytes in those files of the machine that hold the content and look unchanged. */
  async unchangedBytes(): Promise<number> {
    const files = this.#content.load().placements[0]?.files
    if (files === undefined) return 0
    const { changed } = await findChanged(files, this.#host.runBatch)
    return changed.reduce((sum, index) => sum - files.bytesAt(index), files.endOf(files.count - 1) - files.offsetAt(0))
  }

  /**
   * Verifies the changed files of a placement, and resolves with the number of their chunks that are gone.
   * If none is gone, the files' current looks are saved, unless bytes are kept aside: those may have been verified in place of the files.
   */
  async check(manifest: Manifest, placement: Placement): Promise<number> {
    const { files } = placement
    const { looks, changed: all } = this.#keep(files, await this.#host.looksAhead.lookNow(files))
    const kept = this.#kept
    const stampOf = (index: number): string => (looks.isFile(index) ? Object.values(looks.stampAt(index)).join() : '')
    const changed = kept === undefined ? all : all.filter((index) => this.#excused.get(files.pathAt(index)) !== stampOf(index))
    if (changed.length === 0) return 0
    const stamps = kept === undefined ? [] : changed.map((index) => [files.pathAt(index), stampOf(index)] as const)
    const { bad } = await this.#content.verify(changed.map((index) => chunksOf(manifest, files.offsetAt(index), files.bytesAt(index))))
    if (bad.length > 0) return bad.length
    if (kept !== undefined) {
      if (kept === this.#kept) for (const stamp of stamps) this.#excused.set(...stamp)
      return 0
    }
    for (const index of changed) if (typeof looks.at(index) === 'object') files.looks.copy(index, looks, index)
    await this.save()
    return 0
  }

  /**
   * Copies the borrowed chunks of some ranges into the data file. So an output that a crash has interrupted can be finished from
   * this disk alone. On a tight disk it is done only with `isRequired`. Errors: content-incomplete, and those of the data directory.
   */
  async copyLoans(ranges: readonly Range[], isRequired: boolean, isDurable: boolean = true): Promise<void> {
    const content = this.#content
    const { manifest, haveFile } = content.load()
    if (content.loans.isEmpty || ranges.length === 0 || (!isRequired && (await isDiskTight(content.directory, manifest)))) return
    try {
      for (const range of ranges.filter(({ bytes }) => bytes > 0)) {
        const [first, count] = chunksOf(manifest, range.offset, range.bytes)
        for (let chunk = first; chunk < first + count; chunk++) {
          if (!content.loans.has(chunk, 1)) continue
          const [bytes, position] = [await content.read(chunk, 1), manifest.chunkOffset(chunk)]
          await content.data.write([bytes], position)
          content.pages.wrote(position, bytes.length)
          haveFile.note(chunk, 1, bytes.length)
          content.loans.remove(chunk)
        }
      }
      await Promise.all([content.pages.sync(), haveFile.flush().then(() => (isDurable ? haveFile.sync() : undefined))])
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path: content.path })
    }
  }

  /** The chunks of an earlier version that lie, even in part, in files that have changed since they were last looked at. */
  async doubtfulChunksOf(earlier: LocatedContent): Promise<Set<number>> {
    const { manifest, placements } = earlier.load()
    const files = placements[0]?.files
    const chunks = new Set<number>()
    if (files === undefined) return chunks
    for (const index of this.#keep(files, await this.#host.looksAhead.lookForFetch(files)).changed) {
      const [first, count] = chunksOf(manifest, files.offsetAt(index), files.bytesAt(index))
      for (let chunk = first; chunk < first + count; chunk++) chunks.add(chunk)
    }
    return chunks
  }

  /** See `OutputSource.takeRecentLooks`. */
  takeRecentLooks(): RecentLooks | undefined {
    const recent = this.#recent
    clearTimeout(recent?.timer)
    this.#recent = undefined
    return recent !== undefined && performance.now() < recent.validUntil ? recent : undefined
  }

  #takeOriginFile(): Promise<FileList | undefined> {
    return this.inTurn(async () => {
      const [placement] = readPlacements(this.#originFile, this.#content.totalBytes ?? 0)
      await rm(this.#originFile, { force: true })
      return placement?.files
    })
  }

  /** Keeps the looks for the output while they are valid, so that a delivery with few changes looks at each file only once. */
  #keep(files: FileList, found: TimedLooks): TimedLooks {
    const { looks, begunAt, validUntil } = found
    this.takeRecentLooks()
    const timer = setTimeout(() => this.takeRecentLooks(), Math.max(0, validUntil - performance.now())).unref()
    this.#recent = { paths: files, looks, begunAt, validUntil, timer }
    return found
  }

  /** Like `reclaim`, for a caller that is already inside `inTurn`. */
  async copyBack(): Promise<void> {
    const content = this.#content
    const { manifest, have, placements } = content.load()
    if (placements.length === 0 && content.loans.isEmpty) return
    const at = content.placedAt
    content.placedAt = undefined // so that its room is counted
    try {
      await this.#host.reserve()
      const bad: number[] = []
      for (const [chunk, count] of runsOf(manifest, have.ranges())) {
        const position = manifest.chunkOffset(chunk)
        const buffer = Buffer.allocUnsafe(manifest.rangeBytes(chunk, count))
        const unread = await readVerified(manifest, this.sources(), chunk, count, buffer)
        const good = Array.from({ length: count }, (_, index) => chunk + index).filter((one) => !unread.includes(one))
        for (const [first, length] of unread.length === 0 ? [[chunk, count] as const] : good.map((one) => [one, 1] as const)) {
          const at = manifest.chunkOffset(first)
          const bytes = buffer.subarray(at - position, at - position + manifest.rangeBytes(first, length))
          await content.data.write([bytes], at)
          content.pages.wrote(at, bytes.length)
        }
        // A running transfer may borrow more chunks meanwhile, so only the copied loans end.
        for (const copied of good) content.loans.remove(copied)
        bad.push(...unread)
      }
      await content.pages.sync()
      if (bad.length > 0) await content.drop(bad, at)
      await this.#unplace()
    } catch (error) {
      content.placedAt = at
      throw fromErrno(error, { doing: 'data-dir', path: content.path })
    }
  }

  /** Makes the data file the place of the bytes again. It gets its full length, because its last chunks may be borrowed. */
  #unplace(): Promise<void> {
    const content = this.#content
    return content.relocate([], undefined, async () => {
      await savePlacements(this.#sideFile, [])
      if (content.totalBytes !== undefined) await truncate(content.path, content.totalBytes)
    })
  }
}
