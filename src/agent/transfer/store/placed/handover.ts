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
import type { Stamp } from '../../../../outputs/disk/look.ts'
import { fileStampOf } from '../../../../outputs/disk/looks.ts'
import { nativePath } from '../../../../outputs/native-path.ts'
import { syncDirectory } from '../../../../outputs/disk/directory.ts'
import { cloneFile, closeFile, hasOtherNames, openFile, replaceFile, shortenFile, syncFile } from '../disk/files.ts'
import { freeBytes, freeingLater, isSameDisk, writableBytes } from '../space/free-space.ts'
import type { ContentState } from '../content-state.ts'
import type { OutputSource } from '../store-output.ts'
import { isWhole, lookAtFile, Placement, realPathIn } from './placement.ts'
import { savePlacements } from './places-file.ts'

/** On a tight disk, the store's copy is truncated in steps of at least this size. */
const CUT_BYTES = 4 * 1024 * 1024
/** How many placements are remembered per content. When the files of one are changed, another may still have the bytes. */
const MAX_PLACEMENTS = 4

/** Hands the store's copy of one content over to one output. */
export class Handover implements Pick<OutputSource, 'cloneTo' | 'giveTo' | 'liesAt' | 'staysIn' | 'roomAt'> {
  readonly #content: ContentState
  readonly #places: string
  /** The written files, in the order in which they were told. */
  #files: FileList = new FileList()
  /** The first files have stayed from an earlier delivery, and are in the content's order. This many of them lie before `#start`. */
  #staying = 0
  /** The index of each of the others, by the offset of its end. */
  readonly #endingAt: Map<number, number> = new Map()
  readonly #directories: Map<string, Promise<string>> = new Map()
  /** The written files hold all bytes from this offset on. */
  #start: number
  #isTight: boolean | undefined
  #isCut = false
  #isSettled = false

  constructor(content: ContentState) {
    this.#content = content
    this.#places = join(content.directory, 'places')
    this.#start = content.totalBytes ?? 0
  }

  async cloneTo(path: string): Promise<boolean> {
    const content = this.#content
    if (content.placedAt !== undefined || !content.loans.isEmpty || !(await cloneFile(content.path, path))) return false
    this.#isSettled = true // the blocks are shared, so the store's copy costs nothing
    return true
  }

  async giveTo(path: string, replaces: boolean, prepare: (fd: number) => Promise<void>): Promise<boolean> {
    const content = this.#content
    const bytes = content.totalBytes ?? 0
    if (content.placedAt !== undefined || !content.loans.isEmpty || content.isPinned || bytes === 0) return false
    if (!(await isSameDisk(content.path, dirname(path)))) return false
    const real = await this.#real(path)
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
        await moveFile(content.path, path, replaces)
      } catch (error) {
        fs.fchmodSync(fd, before.mode & 0o777)
        await savePlacements(this.#places, [])
        if (errorCode(error) === 'EXDEV') return false // two mounts of one disk
        throw error
      }
    } finally {
      await closeFile(fd)
    }
    await content.relocate([placement], real, async () => {
      await closeFile(await openFile(content.path, 'wx'))
      await syncDirectory(content.directory)
    })
    this.#isSettled = true
    return true
  }

  async liesAt(path: string, offset: number, bytes: number, stamp?: Stamp): Promise<void> {
    if (bytes === 0 || this.#isSettled || this.#content.isPinned) return
    const real = stamp === undefined ? await this.#real(path) : path
    const look = stamp === undefined ? await lookAtFile(real) : fileStampOf(stamp)
    if (look === undefined) return // the file belongs to the machine, and somebody has removed it already
    const index = this.#endingAt.get(offset + bytes) ?? this.#files.add(real, offset, bytes)
    this.#files.paths[index] = real
    this.#files.looks.setFile(index, look)
    this.#endingAt.set(offset + bytes, index)
    if (this.#isCut) this.#content.load().placements[0]?.renamed(offset, real)
    if (this.#isTight !== false) await this.#cut()
  }

  staysIn(files: FileList): void {
    if (this.#isSettled || this.#content.isPinned) return
    this.#files = files.select(files.nonEmpty())
    this.#staying = this.#files.count
  }

  async roomAt(path: string): Promise<number> {
    const content = this.#content
    const isFreed = !content.isPinned && (await isSameDisk(content.path, path))
    return (await writableBytes(path)) + (isFreed ? (await fs.promises.stat(content.path)).blocks * 512 : 0)
  }

  /** Ends a successful output: drops the store's copy if the files hold all of it. `at` is the destination. */
  async end(at: string): Promise<void> {
    const content = this.#content
    const files = this.#filesFrom(0)
    const { placements, manifest } = content.load()
    if (this.#isSettled || files.offsets[0] !== manifest.treeBytes || !isWhole(files, content.totalBytes ?? 0)) return
    const others = this.#isCut ? [] : placements.filter((placement) => placement.files.paths[0] !== files.paths[0])
    const all = [new Placement(files), ...others].slice(0, MAX_PLACEMENTS)
    await savePlacements(this.#places, all)
    // A directory's tree would have to be copied, and a tight disk may have no room for that.
    const shorten = (isHeld: boolean): Promise<void> =>
      isHeld && manifest.treeBytes === 0 ? replaceFile(content.path, new Uint8Array(0)) : shortenFile(content.path, manifest.treeBytes)
    await content.relocate(all, at, () => freeingLater(content.path, shorten))
  }

  /** Ends an output whose placements are not saved. The chunks that were truncated from the store's copy count as missing. */
  async giveUp(): Promise<void> {
    if (!this.#isCut) return
    const content = this.#content
    const files = content.load()
    const first = files.manifest.chunkAt(files.placements[0]?.start ?? 0)
    const cut = Array.from({ length: files.manifest.knownChunks - first }, (_, index) => first + index)
    // They must be gone before the placements are, or a reader would get zeros for them.
    const dropping = content.drop(cut.filter((chunk) => files.have.has(chunk) && !content.loans.has(chunk, 1)))
    files.placements = []
    await Promise.all([dropping, fs.promises.truncate(content.path, content.totalBytes ?? 0)])
  }

  /** If the disk cannot hold both, truncates the store's copy by the part that the files hold. */
  async #cut(): Promise<void> {
    const content = this.#content
    const files = content.load()
    for (;;) {
      const isStaying = this.#staying > 0 && this.#files.endOf(this.#staying - 1) === this.#start
      const next = isStaying ? --this.#staying : this.#endingAt.get(this.#start)
      if (next === undefined) break
      this.#start = this.#files.offsets[next]!
    }
    const from = this.#isCut ? (files.placements[0]?.start ?? 0) : (content.totalBytes ?? 0)
    if ((content.placedAt !== undefined && !this.#isCut) || from - this.#start < CUT_BYTES) return
    this.#isTight ??= await this.#isDiskTight()
    if (!this.#isTight) return
    this.#isCut = true
    files.placements = [new Placement(this.#filesFrom(this.#start))]
    await fs.promises.truncate(content.path, this.#start)
  }

  /** The files from an offset on, in the content's order. */
  #filesFrom(start: number): FileList {
    const { offsets } = this.#files
    return this.#files.select([...offsets.keys()].filter((index) => offsets[index]! >= start).sort((a, b) => offsets[a]! - offsets[b]!))
  }

  async #isDiskTight(): Promise<boolean> {
    const [first] = this.#files.paths
    if (first === undefined || hasOtherNames(this.#content.path) || !(await isSameDisk(this.#content.path, first))) return false
    return (await freeBytes(this.#content.path)) < (this.#content.totalBytes ?? 0)
  }

  /** The real path, with any alias of an open directory resolved. */
  #real(path: string): Promise<string> {
    return realPathIn(this.#directories, path)
  }
}

/** Renames a file. Without `replaces` the new name must be free. */
async function moveFile(from: string, to: string, replaces: boolean): Promise<void> {
  if (!replaces) {
    try {
      await fs.promises.link(from, nativePath(to)) // unlike rename, fails when somebody made the name meanwhile
      return await fs.promises.unlink(from)
    } catch (error) {
      if (errorCode(error) === 'EEXIST' || errorCode(error) === 'EXDEV') throw error
      // A file system without hard links.
    }
  }
  await freeingLater(to, () => fs.promises.rename(from, nativePath(to)))
}
