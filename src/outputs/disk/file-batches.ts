/**
 * The file system calls for many small files. They are synchronous, which takes a fifth of the CPU of handing each to the thread pool.
 * The agent runs a batch in a thread of its own, so a disk that hangs stops nothing else. Arguments and results are plain data.
 *
 * A batch explains no error. It stops at the first entry that fails, and the caller repeats that one by its ordinary calls.
 */
import * as fs from 'node:fs'
import { crc32 } from 'node:zlib'
import type { Base } from './directory.ts'
import { syncDisk } from './disk-sync.ts'
import { withoutZeros } from './holes.ts'
import { lookOf, type Look } from './look.ts'
import { Looks } from './looks.ts'
import { nativePath } from '../native-path.ts'
import type { Paths } from './path-column.ts'
import { setRights, setTime, type Rights } from './rights.ts'

const { O_RDONLY, O_WRONLY, O_CREAT, O_EXCL, O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = fs.constants

/** Fewer entries than this are not worth the start of a thread. */
export const MIN_BATCH_ENTRIES = 64
const MAX_LOOKED_PATHS = 2048

export interface NewFile {
  readonly path: string
  /** The place of its bytes in the batch's buffer. */
  readonly at: number
  readonly bytes: number
  readonly rights: Rights
  /** The file that it will replace, whose extended attributes it gets. */
  readonly replaces: string | undefined
  readonly modifiedAtUs: number | undefined
}

/** Consecutive bytes of a file. */
export interface ReadRange {
  readonly path: string
  readonly position: number
  readonly bytes: number
}

/** Calls a method of `FileBatches`, perhaps in another thread. */
export type RunBatch = <Name extends keyof FileBatches>(
  name: Name,
  ...args: Parameters<FileBatches[Name]>
) => Promise<ReturnType<FileBatches[Name]>>

/** Runs batches in the calling thread, for a command that has nothing else to do. */
export const runBatchHere: RunBatch = async (name, ...args) => Reflect.apply(here[name], here, args)

/** Runs `FileBatches.look` for the paths that are wanted, and sets their rows of `looks`. */
export async function lookAtAll(
  runBatch: RunBatch,
  base: Base,
  paths: Paths,
  isWanted: (index: number) => boolean = () => true,
  looks: Looks = new Looks(paths.count),
): Promise<Looks> {
  let closed = '\0'
  for (let next = 0; next < paths.count;) {
    const indexes: number[] = []
    for (; next < paths.count && indexes.length < MAX_LOOKED_PATHS; next++) if (isWanted(next)) indexes.push(next)
    if (indexes.length === 0) break
    const found = await runBatch('look', base, indexes.map((index) => paths.pathAt(index)).join('\0'), closed)
    const rows = new Looks(found.rows)
    for (let row = 0; row < indexes.length; row++) looks.copy(indexes[row]!, rows, row)
    closed = found.closed
  }
  return looks
}

export class FileBatches {
  readonly #watched: <T>(path: string, work: () => T) => T

  /** All calls for one entry are made inside `watched`, so that another thread can notice a disk that hangs. */
  constructor(watched: <T>(path: string, work: () => T) => T) {
    this.#watched = watched
  }

  /**
   * Looks at paths that are in the order of a tree and joined by NUL, and returns the rows of `Looks`.
   * Nothing is looked at below a name that is no directory, so no link is followed. Those looks count as failed. The last such name is
   * returned as `closed`, for the next batch.
   */
  look({ prefix, shown }: Base, joined: string, lastClosed: string): { rows: Int32Array; closed: string } {
    const paths = joined.split('\0')
    const looks = new Looks(paths.length)
    let closed = lastClosed
    for (const [row, path] of paths.entries()) {
      const isClosed = path[closed.length] === '/' && path.startsWith(closed)
      const stats = !isClosed && this.#watched(shown, () => statusOrFalse(prefix + path))
      looks.set(row, stats)
      if (!isClosed && !looks.isDirectory(row)) closed = path
    }
    return { rows: looks.rows(0, paths.length), closed }
  }

  /** The bytes of consecutive ranges. They end early at a file that is shorter, gone or unreadable. */
  read({ prefix, shown }: Base, ranges: readonly ReadRange[]): Uint8Array {
    const buffer = new Uint8Array(ranges.reduce((sum, { bytes }) => sum + bytes, 0))
    let filled = 0
    this.#each(shown, ranges, ({ path, position, bytes }) => {
      withFile(prefix + path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, (fd) => {
        for (const [start, end] = [filled, filled + bytes]; filled < end;) {
          const read = fs.readSync(fd, buffer, filled, end - filled, position + filled - start)
          if (read === 0) throw new Error('the file is shorter')
          filled += read
        }
      })
    })
    return buffer.subarray(0, filled)
  }

  /** Makes private directories, and returns how many. */
  makeDirectories({ prefix, shown }: Base, paths: readonly string[]): number {
    return this.#each(shown, paths, (path) => fs.mkdirSync(nativePath(prefix + path), 0o700)).length
  }

  /** Writes new files in a private directory, and returns their checksums and their rows of `Looks`. A file that fails is removed again. */
  write(
    { prefix, shown }: Base,
    files: readonly NewFile[],
    buffer: Uint8Array,
    isSyncedLater: boolean,
  ): { checksums: number[]; rows: Int32Array } {
    const looks = new Looks(files.length)
    let row = 0
    const checksums = this.#each(shown, files, (file) => {
      const bytes = buffer.subarray(file.at, file.at + file.bytes)
      looks.set(row++, writeFile(prefix, file, bytes, isSyncedLater))
      return crc32(bytes)
    })
    return { checksums, rows: looks.rows(0, files.length) }
  }

  /** Gives new directories their rights, and returns how many. */
  finishDirectories(
    { prefix, shown }: Base,
    directories: readonly { readonly path: string; readonly rights: Rights }[],
    isSyncedLater: boolean,
  ): number {
    return this.#each(shown, directories, ({ path, rights }) => {
      withFile(prefix + path, O_RDONLY | O_DIRECTORY, (fd) => {
        if (!isSyncedLater) fs.fsyncSync(fd)
        setRights(fd, rights)
      })
    }).length
  }

  /** Renames entries, and returns their looks afterwards. */
  rename({ prefix, shown }: Base, pairs: readonly (readonly [from: string, to: string])[]): (Look | undefined | false)[] {
    return this.#each(shown, pairs, ([from, to]) => {
      fs.renameSync(nativePath(prefix + from), nativePath(prefix + to))
      const stats = statusOrFalse(prefix + to)
      return stats && lookOf(stats)
    })
  }

  /** See `syncDisk`. It may take minutes on a busy disk, so it is not watched. */
  sync(fd: number): string | undefined {
    return syncDisk(fd)
  }

  #each<Entry, Result>(shown: string, entries: readonly Entry[], work: (entry: Entry) => Result): Result[] {
    const results: Result[] = []
    try {
      for (const entry of entries) results.push(this.#watched(shown, () => work(entry)))
    } catch {
      // The caller sees that results are missing.
    }
    return results
  }
}

const here = new FileBatches((_path, work) => work())

function statusOrFalse(path: string): fs.BigIntStats | undefined | false {
  try {
    return fs.lstatSync(nativePath(path), { bigint: true, throwIfNoEntry: false })
  } catch {
    return false
  }
}

/** Most files get their rights when they are made, which saves two of six calls. */
function writeFile(prefix: string, file: NewFile, bytes: Uint8Array, isSyncedLater: boolean): fs.BigIntStats {
  const { path, rights, replaces, modifiedAtUs } = file
  const isPlain = replaces === undefined && rights.uid === undefined && rights.gid === undefined
  const write = (fd: number): fs.BigIntStats => {
    try {
      writeWithHoles(fd, bytes)
      const made = isPlain ? fs.fstatSync(fd, { bigint: true }) : undefined
      const isFinished = made !== undefined && (Number(made.mode) & 0o7777) === rights.mode
      if (!isFinished) setRights(fd, rights, replaces === undefined ? undefined : nativePath(prefix + replaces))
      if (modifiedAtUs !== undefined) setTime(fd, modifiedAtUs)
      if (!isSyncedLater) fs.fsyncSync(fd)
      return isFinished && isSyncedLater && modifiedAtUs === undefined ? made : fs.fstatSync(fd, { bigint: true })
    } catch (error) {
      fs.unlinkSync(nativePath(prefix + path))
      throw error
    }
  }
  return withFile(prefix + path, O_WRONLY | O_CREAT | O_EXCL, write, isPlain ? rights.mode & 0o777 : 0o600)
}

function withFile<T>(path: string, flags: number, work: (fd: number) => T, mode?: number): T {
  const fd = fs.openSync(nativePath(path), flags, mode)
  try {
    return work(fd)
  } finally {
    fs.closeSync(fd)
  }
}

function writeWithHoles(fd: number, bytes: Uint8Array): void {
  let end = 0
  for (const { position, bytes: length } of withoutZeros([bytes], 0))
    for (end = position; end < position + length;) end += fs.writeSync(fd, bytes, end, position + length - end, end)
  if (end < bytes.length) fs.ftruncateSync(fd, bytes.length)
}
