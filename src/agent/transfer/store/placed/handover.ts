/**
 * Handles the store's own copy of a content during an output. The copy shares its blocks with the destination, is renamed to it, or is
 * dropped once files of the machine hold the synced bytes. So the disk holds everything once, and delivered files belong to the machine
 * alone.
 *
 * A pinned content keeps its own copy, because a pin must hold regardless of the delivered files.
 *
 * The copy is dropped at the end of the output, when every file has its final name. If the disk has no room for both, the files are written
 * from the last to the first and the copy is truncated step by step. After a crash in between, the truncated part is fetched again.
 */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { errorCode } from '../../../../core/lib/unknown-values.ts'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { moveFile } from '../../../../system/files/move-file.ts'
import { cloneFile, closeFile, hasOtherNames, openFile, replaceFile, shortenFile, syncFile } from '../disk/files.ts'
import { freeBytes, freeingLater, isSameDisk, writableBytes } from '../space/free-space.ts'
import type { ContentState } from '../content-state.ts'
import type { OutputSource } from '../store-output.ts'
import { isWhole, Placement, realPathIn } from './placement.ts'
import { savePlacements } from './places-file.ts'

/** On a tight disk, the store's copy is truncated in steps of at least this size. */
const CUT_BYTES = 4 * 1024 * 1024
/** How many placements are remembered per content. When the files of one are changed, another may still have the bytes. */
const MAX_PLACEMENTS = 4

/** Hands the store's copy of one content over to one output. */
export class Handover implements Pick<OutputSource, 'cloneTo' | 'giveTo' | 'liesIn' | 'roomAt'> {
  readonly #content: ContentState
  readonly #places: string
  /** The files that the output last reported. */
  #files: FileList = new FileList()
  /** From this index on, the files are written, and cover the content to its end without a gap. */
  #first = 0
  /** The length that the store's copy was truncated to. */
  #cutAt: number | undefined
  #isTight: boolean | undefined
  #isSettled = false

  constructor(content: ContentState) {
    this.#content = content
    this.#places = join(content.directory, 'places')
  }

  async cloneTo(path: string): Promise<boolean> {
    const content = this.#content
    if (content.placedAt !== undefined || !content.loans.isEmpty || !(await cloneFile(content.path, path))) return false
    await content.requireGood(0, content.totalBytes ?? 0)
    this.#isSettled = true // the blocks are shared, so the store's copy costs nothing
    return true
  }

  async giveTo(path: string, replaces: boolean, prepare: (fd: number) => Promise<void>): Promise<boolean> {
    const content = this.#content
    const bytes = content.totalBytes ?? 0
    if (!mayBeGiven(content) || !(await isSameDisk(content.path, dirname(path)))) return false
    await content.requireGood(0, bytes)
    const real = await realPathIn(new Map(), path)
    const fd = await openFile(content.path, 'r+')
    let placement: Placement
    try {
      const before = fs.fstatSync(fd)
      if (before.nlink > 1) return false
      await prepare(fd)
      await syncFile(fd)
      placement = new Placement(FileList.of([{ path: real, offset: 0, bytes, stamp: fs.fstatSync(fd, { bigint: true }) }]))
      // Saved before the rename, so a start after a crash finds the bytes under one name or the other.
      await savePlacements(this.#places, [placement])
      try {
        await freeingLater(path, () => moveFile(content.path, path, replaces))
      } catch (error) {
        fs.fchmodSync(fd, before.mode & 0o777)
        await savePlacements(this.#places, [])
        if (errorCode(error) === 'EXDEV') return false // two mounts of one disk
        throw error
      }
    } finally {
      await closeFile(fd)
    }
    await content.relocate([placement], real, async () => closeFile(await openFile(content.path, 'wx')))
    this.#isSettled = true
    return true
  }

  async liesIn(files: FileList, start: number): Promise<void> {
    const content = this.#content
    if (this.#isSettled || content.isPinned) return
    if (files !== this.#files) [this.#files, this.#first] = [files, files.count]
    const totalBytes = content.totalBytes ?? 0
    let from = this.#first < files.count ? files.offsetAt(this.#first) : totalBytes
    while (this.#first > 0 && files.endOf(this.#first - 1) === from && files.offsetAt(this.#first - 1) >= start)
      from = files.offsetAt(--this.#first)
    const mayCut = (content.placedAt === undefined || this.#cutAt !== undefined) && (this.#cutAt ?? totalBytes) - from >= CUT_BYTES
    const isCutting = mayCut && (this.#isTight ??= await this.#isDiskTight())
    if (isCutting) this.#cutAt = from
    if (this.#cutAt !== undefined) content.load().placements = [new Placement(files, new Map(), this.#cutAt)]
    if (isCutting) await fs.promises.truncate(content.path, from)
  }

  async roomAt(path: string): Promise<number> {
    const content = this.#content
    const isFreed = !content.isPinned && (await isSameDisk(content.path, path))
    // A lost data file frees nothing. Its reading then reports the damage.
    const stats = isFreed ? await fs.promises.stat(content.path).catch(() => undefined) : undefined
    return (await writableBytes(path)) + (stats?.blocks ?? 0) * 512
  }

  /** Ends a successful output: drops the store's copy if the files hold all of it. `at` is the destination. */
  async end(at: string, files: FileList = this.#files): Promise<void> {
    const content = this.#content
    const { placements, manifest } = content.load()
    if (this.#isSettled || !isWhole(files, content.totalBytes ?? 0) || files.offsetAt(0) !== manifest.treeBytes) return
    const others = this.#cutAt === undefined ? placements.filter((placement) => placement.files.pathAt(0) !== files.pathAt(0)) : []
    const all = [new Placement(files), ...others].slice(0, MAX_PLACEMENTS)
    await savePlacements(this.#places, all)
    // A directory's data file is always truncated in place.
    // Replacing it would mean copying the tree, and a tight disk may have no room for that.
    const shorten = (isHeld: boolean): Promise<void> =>
      isHeld && manifest.treeBytes === 0
        ? replaceFile(content.path, new Uint8Array(0), { isDurable: false })
        : shortenFile(content.path, manifest.treeBytes)
    await content.relocate(all, at, () => freeingLater(content.path, shorten))
  }

  /** Ends an output whose placements are not saved. The chunks that were truncated from the store's copy count as missing. */
  async giveUp(): Promise<void> {
    if (this.#cutAt === undefined) return
    const content = this.#content
    const files = content.load()
    const first = files.manifest.chunkAt(this.#cutAt)
    const cut = Array.from({ length: files.manifest.knownChunks - first }, (_, index) => first + index)
    // The chunks must be dropped before the placements are, or a reader would get zeros for them.
    const dropping = content.drop(
      cut.filter((chunk) => files.have.has(chunk) && !content.loans.has(chunk, 1)),
      this.#files.pathAt(this.#first),
    )
    files.placements = []
    await Promise.all([dropping, fs.promises.truncate(content.path, content.totalBytes ?? 0)])
  }

  async #isDiskTight(): Promise<boolean> {
    const written = this.#files.pathAt(this.#first)
    if (hasOtherNames(this.#content.path) || !(await isSameDisk(this.#content.path, written))) return false
    return (await freeBytes(this.#content.path)) < (this.#content.totalBytes ?? 0)
  }
}

/** Whether the data file holds all of a content, and the store may do without it. */
export function mayBeGiven({ placedAt, loans, isPinned, totalBytes = 0 }: ContentState): boolean {
  return placedAt === undefined && loans.isEmpty && !isPinned && totalBytes > 0
}
