/**
 * The files of a directory, from their listing to their reading. A tree states the length of every file before the first file's bytes.
 * Reading thousands of files takes minutes, and one that is deleted or replaced meanwhile would spoil the whole content. So small files are
 * read while they are listed, and others are held open, as far as memory and descriptors allow. The rest are opened when their turn comes.
 * Those that look like logs are first opened for their marks, so that they may grow meanwhile.
 *
 * A file that nobody touches is handled by a few synchronous calls. Any other is left to steady-file.ts.
 */
import { closeSync, constants, fstatSync, openSync, readSync, type BigIntStats } from 'node:fs'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import type { FileStamp } from '../../../../outputs/disk/looks.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { quickestCalls } from '../../../../system/files/relative-calls.ts'
import { fail } from '../../../../system/errors.ts'
import { errnoOf, fromErrno } from '../../../../system/errno.ts'
import { affordable, openFilesLimit } from '../../../../system/memory/process-limits.ts'
import type { QuickFiles } from '../../sources/quick-files.ts'
import { COARSE_TICK_MS } from '../../sources/source-file.ts'
import { isUntouched, marksOfOpen, marksOfWhole, readSteadily, readWhole, type WholeFile } from '../../sources/steady-file.ts'
import { discard } from '../buffers/discard.ts'

/** Files up to this length are read as they are listed. */
const SMALL_BYTES = 64 * 1024
/** Bytes of small files that are held until they are read. */
const MAX_HELD_BYTES = affordable(32 * 1024 * 1024)
/** Holding a file takes this much memory besides its bytes. */
const HOLDING_BYTES = 256
/** The longest file that is read although its file system does not report its length. */
const MAX_UNTOLD_BYTES = 16 * 1024 * 1024
/** All trees of this process together hold at most this many files open, and at most this share of the process's limit. */
const MAX_OPEN_FILES = 65_536
const OPEN_SHARE = 1 / 4
/** Each part of a stream takes two messages between threads. */
const PART_BYTES = 1024 * 1024

/** Non-blocking, because opening a pipe waits for its other end. */
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW

let mostOpenFiles: number | undefined

/** The files of one tree, numbered in the order of their listing. */
export class ListedFiles {
  /** The files, each with the length that is delivered. */
  list: FileList = new FileList()
  /** See `marksOf` in steady-file.ts. The array has holes for the files that were not opened. */
  marks: (number | undefined)[] = []
  /** False if a file's length is not the one that its file system reports. Its bytes cannot be read from it again then. */
  areAllThere = true
  /** See `TreeStream`. */
  isInUse = false
  readonly #system: QuickFiles
  readonly #openFiles: Int32Array
  /** The bytes or the descriptors of some files. */
  #held: Map<number, Uint8Array | number> = new Map()
  #heldBytesLeft = MAX_HELD_BYTES
  /** Small files are read into this, one after the other. */
  #room: Uint8Array = new Uint8Array(0)
  readonly #rooms: Uint8Array[] = []

  /** `openFiles` is one counter, shared by all threads. */
  constructor(system: QuickFiles, openFiles: Int32Array) {
    this.#system = system
    this.#openFiles = openFiles
  }

  /** The memory of the small files that were read. */
  get heldBytes(): number {
    return MAX_HELD_BYTES - this.#heldBytesLeft
  }

  /** Adds a file from its status alone. The file is opened only when its bytes are read. */
  addUnopened(path: string, stats: BigIntStats): number {
    return this.#add(path, Number(stats.size), stats, undefined, undefined)
  }

  /** Adds the file that was `seen` at a path, unless it is empty or is changing. Throws errno errors. */
  addIfQuiet(path: string, seen: BigIntStats): number | undefined {
    const bytes = Number(seen.size)
    if (bytes === 0) return undefined
    const isSmall = bytes <= Math.min(SMALL_BYTES, this.#heldBytesLeft)
    if (!isSmall && !this.#mayHoldOpen() && !mayGrow(seen)) return this.addUnopened(path, seen)
    return this.#system.watched(path, () => {
      const fd = openSync(nativePath(path), OPEN_FLAGS)
      let index: number | undefined
      try {
        if (!isSmall) {
          const stats = fstatSync(fd, { bigint: true })
          return (index = isUntouched(seen, stats) ? this.#addOpen(path, fd, stats) : undefined)
        }
        // Reading one extra byte reveals a file that is longer than its file system says.
        if (this.#room.length <= bytes) this.#rooms.push((this.#room = Buffer.allocUnsafeSlow(PART_BYTES)))
        const isRead = readSync(fd, this.#room, 0, bytes + 1, 0) === bytes
        const stats = fstatSync(fd, { bigint: true })
        if (!isRead || !isUntouched(seen, stats)) return undefined
        const whole = this.#room.subarray(0, bytes)
        this.#room = this.#room.subarray(bytes)
        return this.#addWhole(path, { bytes: whole, stats })
      } finally {
        if (index === undefined || this.#held.get(index) !== fd) closeSync(fd)
      }
    })
  }

  /**
   * Adds the file that was `seen` at a path. Returns undefined if something else is there now.
   * Rejects with errno errors, path-changed or path-not-readable.
   */
  async add(path: string, seen: FileStamp): Promise<number | undefined> {
    const system = this.#system
    const fd = system.watched(path, () => openSync(nativePath(path), OPEN_FLAGS))
    const handle = system.readable(path, fd)
    let index: number | undefined
    try {
      const whole = seen.size <= Math.min(SMALL_BYTES, this.#heldBytesLeft) ? await readWhole(handle, path, seen, SMALL_BYTES) : undefined
      if (whole !== undefined) return this.#addWhole(path, whole)
      const stats = await handle.stat({ bigint: true })
      if (!stats.isFile()) return undefined
      if (stats.size > 0n) return (index = system.watched(path, () => this.#addOpen(path, fd, stats)))
      const untold = await readWhole(handle, path, stats, MAX_UNTOLD_BYTES)
      if (untold !== undefined) return this.#addWhole(path, untold)
      throw fail('path-not-readable', { path, reason: 'it is large, and its file system does not report its size' })
    } finally {
      if (index === undefined || this.#held.get(index) !== fd) await handle.close()
    }
  }

  /** Numbers the files anew. `order` has their present numbers. */
  reorder(order: readonly number[]): void {
    const [marks, held] = [this.marks, this.#held]
    this.list = this.list.select(order)
    this.marks = []
    this.#held = new Map()
    for (const [index, former] of order.entries()) this.#note(index, marks[former], held.get(former))
  }

  /** The bytes of the files. Each part has a buffer of its own. Errors: path-changed, path-not-readable. */
  async *read(): AsyncGenerator<Uint8Array, void> {
    let part: Uint8Array = Buffer.allocUnsafeSlow(PART_BYTES)
    let filled = 0
    function* append(bytes: Uint8Array): Generator<Uint8Array> {
      for (let at = 0; at < bytes.length;) {
        const piece = bytes.subarray(at, (at += PART_BYTES - filled))
        part.set(piece, filled)
        filled += piece.length
        if (filled === PART_BYTES) yield take()
      }
    }
    function take(): Uint8Array {
      const full = part.subarray(0, filled)
      part = Buffer.allocUnsafeSlow(PART_BYTES)
      filled = 0
      return full
    }
    for (let index = 0; index < this.list.count; index++) {
      const bytes = this.list.bytesAt(index)
      if (bytes <= SMALL_BYTES && filled + bytes > PART_BYTES) yield take()
      if (filled + bytes <= PART_BYTES && this.#readIfQuiet(index, part, filled)) filled += bytes
      else for await (const piece of this.#readSteadily(index)) yield* append(piece)
      this.#release(index)
    }
    if (filled > 0) yield part.subarray(0, filled)
  }

  /** Releases all held bytes and descriptors. */
  close(): void {
    for (const index of this.#held.keys()) this.#release(index)
    for (const room of this.#rooms.splice(0)) discard(room)
  }

  #add(path: string, bytes: number, stats: BigIntStats, marks: number | undefined, held: Uint8Array | number | undefined): number {
    const index = this.list.add(path, 0, bytes)
    this.list.looks.set(index, stats)
    this.#note(index, marks, held)
    return index
  }

  #note(index: number, marks: number | undefined, held: Uint8Array | number | undefined): void {
    if (marks !== undefined) this.marks[index] = marks
    if (held !== undefined) this.#held.set(index, held)
  }

  #mayHoldOpen(): boolean {
    return Atomics.load(this.#openFiles, 0) < (mostOpenFiles ??= Math.min(MAX_OPEN_FILES, Math.floor(openFilesLimit() * OPEN_SHARE)))
  }

  #addWhole(path: string, { bytes, stats }: WholeFile): number | undefined {
    if (!stats.isFile()) return undefined
    this.#heldBytesLeft -= bytes.length + HOLDING_BYTES
    this.isInUse ||= Date.now() - Number(stats.mtimeMs) < COARSE_TICK_MS && wasEdited(stats)
    this.areAllThere &&= Number(stats.size) === bytes.length
    return this.#add(path, bytes.length, stats, marksOfWhole(bytes), bytes)
  }

  #addOpen(path: string, fd: number, stats: BigIntStats): number {
    const marks = marksOfOpen(fd, stats)
    const isHeld = this.#mayHoldOpen()
    if (isHeld) Atomics.add(this.#openFiles, 0, 1)
    return this.#add(path, Number(stats.size), stats, marks, isHeld ? fd : undefined)
  }

  /** Reads a listed file into `into`. Returns false if the file has been touched since its listing, or cannot be read. */
  #readIfQuiet(index: number, into: Uint8Array, at: number): boolean {
    const held = this.#held.get(index)
    if (typeof held === 'object') {
      into.set(held, at)
      return true
    }
    const { path, bytes, stamp } = this.list.at(index)
    try {
      return this.#system.watched(path, () => {
        const fd = held ?? openSync(nativePath(path), OPEN_FLAGS)
        try {
          return readSync(fd, into, at, bytes, 0) === bytes && isUntouched(stamp, quickestCalls().statusOfOpen(fd))
        } finally {
          if (fd !== held) closeSync(fd)
        }
      })
    } catch {
      return false // the second attempt reports the error
    }
  }

  /** A file's bytes, in arrays that are valid until the next one is asked for. */
  async *#readSteadily(index: number): AsyncGenerator<Uint8Array, void> {
    const held = this.#held.get(index)
    if (typeof held === 'object') return yield held
    const source = { ...this.list.at(index), marks: this.marks[index] }
    const { path } = source
    try {
      const handle = held === undefined ? await this.#system.open(path, OPEN_FLAGS) : this.#system.readable(path, held)
      try {
        yield* readSteadily(handle, source)
      } finally {
        if (held === undefined) await handle.close()
      }
    } catch (error) {
      // The file existed when the tree was made, so a missing file counts as a change.
      if (isGone(error)) throw fail('path-changed', { path }, error)
      throw fromErrno(error, { doing: 'read-path', path })
    }
  }

  #release(index: number): void {
    const held = this.#held.get(index)
    this.#held.delete(index)
    if (typeof held !== 'number') return
    Atomics.sub(this.#openFiles, 0, 1)
    this.#system.watched(this.list.pathAt(index), () => closeSync(held))
  }
}

function mayGrow(stats: BigIntStats): boolean {
  return Date.now() - Number(stats.mtimeMs) < COARSE_TICK_MS || wasEdited(stats)
}

/** Whether a file was written to a while after it was made. That holds for all files where the file system knows no times of birth. */
function wasEdited({ mtimeMs, birthtimeMs }: BigIntStats): boolean {
  return mtimeMs - birthtimeMs > COARSE_TICK_MS
}

/** Whether an error means that the file is gone. This includes errors of file servers, and of /proc for a process that has ended. */
export function isGone(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR', 'ESTALE', 'ESRCH'].includes(errnoOf(error) ?? '')
}
