/**
 * Keeps the ordered bytes of restless files (restless-files.ts) aside, so that a delivery survives their next change
 * (docs/specs/03-deliveries.md §12). The store reads them only where the machine's files no longer have the right bytes.
 *
 * The bytes lie in unlinked files, so no crash leaves them behind. One such file holds chunks at their offsets in the content. If the file
 * system shares blocks, each large source file gets a clone of its own. Keeping is a precaution: it does not count against the quota, needs
 * ample room, gives way to any other use of the disk, and never fails a delivery.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Manifest } from '../../../../core/content/manifest.ts'
import { canShareBlocks, cloneLargeInto } from '../../../../system/files/shared-blocks.ts'
import { fileSystemOf } from '../../../../system/files/file-calls.ts'
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import type { SharedWriting } from '../disk/file-ranges.ts'
import { closeFile, openFile, randomName, readFully, writeFully } from '../disk/files.ts'
import type { StageRoom } from '../space/stage-room.ts'
import { chunksOf, readVerified, runsOf, type ByteSource } from '../verification.ts'
import { placedBytes, Placement } from './placement.ts'
import { findRestless } from './restless-files.ts'

/** The store, as far as kept bytes need it. */
export interface KeepingHost {
  readonly directory: string
  readonly stageRoom: Pick<StageRoom, 'admit'>
}

/** This many bytes are kept even for a quick delivery, because the first blocks are read before its rate is known. */
const FIRST_BYTES = 32 * 1024 * 1024
/** A file shorter than this is copied instead of cloned, because a clone has to wait until the file's new bytes are on the disk. */
const MIN_CLONED_BYTES = 16 * 1024 * 1024
/** `keepNewest` takes this many files of at most this length. */
const NEWEST = { files: 4, bytes: 1024 * 1024 } as const
/** On a tmpfs the bytes are memory, and one content may take this share of the spare memory. */
const TMPFS_SHARE = 1 / 32

const truncate = promisify(fs.ftruncate)

export class KeptBytes {
  /** Resolves when the kept bytes are dropped. */
  readonly ended: Promise<void>
  readonly #host: KeepingHost
  readonly #placement: Placement
  readonly #restless: ReadonlySet<number>
  readonly #restlessBytes: number
  readonly #chunks: Set<number> = new Set()
  readonly #clones: Map<number, number> = new Map()
  /** The result of each attempt to clone a file, by the file's index. */
  readonly #cloning: Map<number, Promise<boolean>> = new Map()
  /** The descriptor of the file for kept chunks. Resolves with undefined if the file cannot be made, or there is no room for it. */
  #opening: Promise<number | undefined> | undefined
  #fd: number | undefined
  readonly #copies: ByteSource = { read: async (buffer, position) => (this.#fd === undefined ? 0 : readFully(this.#fd, buffer, position)) }
  #firstBytes = 0
  #hasRoomForAll: Promise<boolean> | undefined
  /** The number of writers of that file. Its descriptor must stay open while there are any. */
  #writers = 0
  #isDropped = false
  #end: () => void = () => undefined

  private constructor(host: KeepingHost, placement: Placement, restless: readonly number[]) {
    this.#host = host
    this.#placement = placement
    this.#restless = new Set(restless)
    this.#restlessBytes = restless.reduce((sum, index) => sum + placement.files.bytesAt(index), 0)
    this.ended = new Promise((resolve) => (this.#end = resolve))
  }

  /** Prepares to keep a placement's restless files, without copying anything yet. Returns undefined if no file is restless. */
  static async of(placement: Placement, host: KeepingHost): Promise<KeptBytes | undefined> {
    const restless = await findRestless(placement)
    return restless.length === 0 ? undefined : new KeptBytes(host, placement, restless)
  }

  /** The places of the kept bytes. `own` has the content's tree. Readers verify, so a hole or a closed file does no harm. */
  sources(own: ByteSource): ByteSource[] {
    return [this.#copies, ...(this.#clones.size === 0 ? [] : [placedBytes(own, new Placement(this.#placement.files, this.#clones))])]
  }

  /**
   * The file into which a reader of the source is to write a range, if that should be kept. While `isQuick`, the peers take each block at
   * once, and a copy would only slow them. Never rejects.
   */
  async fileFor(offset: number, end: number, isQuick: boolean): Promise<SharedWriting | undefined> {
    const { files } = this.#placement
    const indexes: number[] = []
    for (let index = files.indexAt(offset); index < files.count && files.offsetAt(index) < end; index++)
      if (this.#restless.has(index)) indexes.push(index)
    if (indexes.length === 0) return undefined
    if (this.#firstBytes < FIRST_BYTES) {
      this.#firstBytes += end - offset
      return this.#write()
    }
    if (isQuick || (await Promise.all(indexes.map((index) => this.#clone(index)))).every(Boolean)) return undefined
    return (await this.#admitAll()) ? this.#write() : undefined
  }

  /** Records that these chunks were written to the file from `fileFor`. */
  noteKept(firstChunk: number, count: number): void {
    for (let chunk = firstChunk; chunk < firstChunk + count; chunk++) this.#chunks.add(chunk)
  }

  /** Copies the few small files that have changed last, such as a status file. Resolves with false if one has changed again. */
  keepNewest(manifest: Manifest, source: ByteSource): Promise<boolean> {
    const { files } = this.#placement
    const small = [...this.#restless].filter((index) => files.bytesAt(index) <= NEWEST.bytes)
    const newest = small.sort((a, b) => Number(files.looks.ctimeNsAt(b) - files.looks.ctimeNsAt(a))).slice(0, NEWEST.files)
    return this.#copy(manifest, source, newest)
  }

  /** Clones or copies all that is not kept yet. Never rejects. */
  async keepRest(manifest: Manifest, source: ByteSource): Promise<void> {
    const { files } = this.#placement
    const rest: number[] = []
    for (const index of this.#restless) {
      const isKept = this.#hasAll(...chunksOf(manifest, files.offsetAt(index), files.bytesAt(index)))
      if (!isKept && !(await this.#clone(index))) rest.push(index)
    }
    if (rest.length > 0 && (await this.#admitAll())) await this.#copy(manifest, source, rest)
  }

  /** Drops the bytes, and resolves when their room is free. Never rejects. */
  async giveWay(): Promise<void> {
    if (this.#isDropped) return
    this.#isDropped = true
    this.#end()
    const clones = [...this.#clones.values()]
    this.#clones.clear()
    this.#writers++
    const fd = await this.#opening
    await Promise.allSettled([fd === undefined ? undefined : truncate(fd), ...clones.map((clone) => closeFile(clone))])
    this.#leave()
  }

  /** Resolves with false if a file no longer has its bytes. */
  async #copy(manifest: Manifest, source: ByteSource, indexes: readonly number[]): Promise<boolean> {
    const { files } = this.#placement
    const writing = indexes.length === 0 ? undefined : await this.#write()
    if (writing === undefined) return true
    const ranges = indexes.map((index) => chunksOf(manifest, files.offsetAt(index), files.bytesAt(index)))
    let isWhole = true
    try {
      for (const [first, count] of runsOf(manifest, ranges)) {
        if (this.#isDropped) break
        if (this.#hasAll(first, count)) continue
        const bytes = Buffer.allocUnsafeSlow(manifest.rangeBytes(first, count))
        if ((await readVerified(manifest, [source, this.#copies], first, count, bytes)).length > 0) isWhole = false
        await writeFully(writing.file.fd, [bytes], manifest.chunkOffset(first))
        this.noteKept(first, count)
      }
    } catch {
      // The disk is full or at fault. The delivery goes on from the files.
    }
    writing.release()
    return isWhole
  }

  #hasAll(first: number, count: number): boolean {
    for (let chunk = first; chunk < first + count; chunk++) if (!this.#chunks.has(chunk)) return false
    return true
  }

  async #write(): Promise<SharedWriting | undefined> {
    if (this.#isDropped) return undefined
    const fd = await (this.#opening ??= this.#open())
    if (fd === undefined || this.#isDropped) return undefined
    this.#writers++
    return { file: { fd, path: this.#host.directory, hasHoles: false }, release: () => this.#leave() }
  }

  #leave(): void {
    if (--this.#writers > 0 || !this.#isDropped || this.#fd === undefined) return
    closeFile(this.#fd).catch(() => undefined) // Its bytes are not needed.
    this.#fd = undefined
  }

  async #open(): Promise<number | undefined> {
    this.#fd = await this.#makeFile()
    return (await this.#admit(Math.min(FIRST_BYTES, this.#restlessBytes))) ? this.#fd : undefined
  }

  #admitAll(): Promise<boolean> {
    const admit = async (): Promise<boolean> => {
      if (this.#isDropped || (await (this.#opening ??= this.#open())) === undefined) return false
      const cloned = [...this.#clones.keys()].reduce((sum, index) => sum + this.#placement.files.bytesAt(index), 0)
      if (await this.#admit(this.#restlessBytes - cloned)) return true
      // There is no room for all restless files, but there may still be room for the first bytes.
      await this.#admit(Math.min(FIRST_BYTES, this.#restlessBytes))
      return false
    }
    return (this.#hasRoomForAll ??= admit())
  }

  async #admit(bytes: number): Promise<boolean> {
    const { directory, stageRoom } = this.#host
    if (this.#fd === undefined || (bytes > TMPFS_SHARE * spareMemoryBytes() && (await fileSystemOf(this.#fd)) === 'memory')) return false
    return !this.#isDropped && stageRoom.admit(this, directory, bytes)
  }

  #clone(index: number): Promise<boolean> {
    const { files } = this.#placement
    const clone = async (): Promise<boolean> => {
      const fd = (await canShareBlocks(this.#host.directory).catch(() => false)) ? await this.#makeFile() : undefined
      if (fd === undefined) return false
      const isCloned = (await cloneLargeInto(fd, files.pathAt(index), files.bytesAt(index))) && !this.#isDropped
      if (isCloned) this.#clones.set(index, fd)
      else await closeFile(fd).catch(() => undefined) // Its bytes are not needed.
      return isCloned
    }
    if (files.bytesAt(index) < MIN_CLONED_BYTES || this.#isDropped) return Promise.resolve(false)
    if (!this.#cloning.has(index)) this.#cloning.set(index, clone())
    return this.#cloning.get(index)!
  }

  /** Creates an unlinked file. Returns undefined if that fails: the store reports faults of the disk when it needs the disk itself. */
  async #makeFile(): Promise<number | undefined> {
    const path = join(this.#host.directory, `kept-${randomName()}`)
    const fd = await openFile(path, 'wx+').catch(() => undefined)
    await fs.promises.unlink(path).catch(() => undefined)
    return fd
  }
}
