/**
 * A file of a directory, from its listing to its reading. A tree tells the length of every file before the bytes of the first, and
 * to read thousands takes minutes: one that is deleted or replaced in that time would spoil all. So small files are read as they are
 * listed, and others held open, as far as memory and descriptors allow; the rest is opened when its turn comes.
 */
import { constants, readFileSync, type BigIntStats } from 'node:fs'
import { fail } from '../base/errors.ts'
import { errnoOf, fromErrno } from '../base/errno.ts'
import type { QuickFiles } from '../sources/quick-files.ts'
import { stampOf, type FileStamp, type SourceFile } from '../sources/source-file.ts'
import { marksOf, readSteadily, readWhole, type ReadableFile, type WholeFile } from '../sources/steady-file.ts'

/** Files up to this length are read as they are listed. */
const SMALL_BYTES = 64 * 1024
/** The longest file that is read though its file system does not tell how long it is. */
const MAX_UNTOLD_BYTES = 16 * 1024 * 1024
/** All trees of this process hold as many files open, and no greater share of those that it may have. */
const MAX_OPEN_FILES = 65_536
const OPEN_SHARE = 1 / 4

/** Non-blocking, because opening a pipe waits for its other end. */
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW

let openFiles = 0
let mostOpenFiles: number | undefined

/** What the files of one tree share. */
export interface TreeFiles {
  readonly system: QuickFiles
  /** Bytes of small files that may still be held. */
  heldBytesLeft: number
}

/** A file that was listed. */
export class ListedFile {
  /** How many bytes are delivered of it. */
  readonly bytes: number
  /** Permission bits. */
  readonly mode: number
  readonly stamp: FileStamp
  readonly #tree: TreeFiles
  readonly #marks: number | undefined
  #whole: Uint8Array | undefined
  #handle: ReadableFile | undefined

  private constructor(tree: TreeFiles, bytes: number, stats: BigIntStats, marks?: number) {
    this.#tree = tree
    this.bytes = bytes
    this.mode = Number(stats.mode) & 0o777
    this.stamp = stampOf(stats)
    this.#marks = marks
  }

  /** Opens the file that was `seen` at a path; undefined when something else is there now. Rejects with errno errors, path-changed, path-not-readable. */
  static async open(path: string, seen: FileStamp, tree: TreeFiles): Promise<ListedFile | undefined> {
    const handle = await tree.system.open(path, OPEN_FLAGS)
    let isHeld = false
    try {
      const whole = seen.size <= Math.min(SMALL_BYTES, tree.heldBytesLeft) ? await readWhole(handle, path, seen, SMALL_BYTES) : undefined
      if (whole !== undefined) return ListedFile.#read(whole, tree)
      const stats = await handle.stat({ bigint: true })
      if (!stats.isFile()) return undefined
      if (stats.size === 0n) {
        const untold = await readWhole(handle, path, stampOf(stats), MAX_UNTOLD_BYTES)
        if (untold !== undefined) return ListedFile.#read(untold, tree)
        throw fail('path-not-readable', { path, reason: 'it is long, and its file system does not tell how long' })
      }
      const file = new ListedFile(tree, Number(stats.size), stats, await marksOf(handle, stats))
      isHeld = openFiles < (mostOpenFiles ??= limitOfOpenFiles())
      if (isHeld) {
        openFiles++
        file.#handle = handle
      }
      return file
    } finally {
      if (!isHeld) await handle.close()
    }
  }

  static #read({ bytes, stats }: WholeFile, tree: TreeFiles): ListedFile | undefined {
    if (!stats.isFile()) return undefined
    const file = new ListedFile(tree, bytes.length, stats)
    file.#whole = bytes
    tree.heldBytesLeft -= bytes.length
    return file
  }

  /** Whether its bytes are found again by whoever reads the file. */
  get isThere(): boolean {
    return this.#whole === undefined || this.stamp.size === BigInt(this.bytes)
  }

  /** Its bytes, in arrays that are valid until the next one is asked for. To be read once. Errors: path-changed, path-not-readable. */
  async *read(source: SourceFile): AsyncGenerator<Uint8Array, void> {
    const { path } = source
    try {
      if (this.#whole !== undefined) {
        yield this.#whole
        return
      }
      const handle = this.#handle ?? (await this.#tree.system.open(path, OPEN_FLAGS))
      try {
        yield* readSteadily({ handle, source, marks: this.#marks })
      } finally {
        if (handle !== this.#handle) await handle.close()
      }
    } catch (error) {
      // That it is gone is no reason to look for it: it was there when the tree was made.
      if (isGone(error)) throw fail('path-changed', { path }, error)
      throw fromErrno(error, { doing: 'read-path', path })
    } finally {
      await this.close()
    }
  }

  /** Lets go of what is held. */
  async close(): Promise<void> {
    this.#whole = undefined
    const handle = this.#handle
    if (handle === undefined) return
    this.#handle = undefined
    openFiles--
    await handle.close()
  }
}

/** Whether an error says that there is nothing any more: also of a file server, and of /proc for a process that has ended. */
export function isGone(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR', 'ESTALE', 'ESRCH'].includes(errnoOf(error) ?? '')
}

function limitOfOpenFiles(): number {
  let limit = 1024
  try {
    limit = Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? Infinity)
  } catch {
    // Not Linux: what any system gives.
  }
  return Math.min(MAX_OPEN_FILES, Math.floor(limit * OPEN_SHARE))
}
