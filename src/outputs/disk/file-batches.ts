/**
 * The file system calls for many small files. They are synchronous, which takes a fifth of the CPU of handing each to the thread pool.
 * The agent runs a batch in a thread of its own, so a disk that hangs stops nothing else. Arguments and results are plain data.
 *
 * A batch may work in many directories, so a change in each of a thousand folders takes a few batches and not a thousand. A batch that
 * changes the disk stops at the first entry that fails.
 */
import * as fs from 'node:fs'
import { crc32 } from 'node:zlib'
import type { Base } from './directory.ts'
import { syncDisk } from './disk-sync.ts'
import { withoutZeros } from './holes.ts'
import { HomeCursor } from './home-cursor.ts'
import { inheritanceOf } from './inheritance.ts'
import type { Stamp } from './look.ts'
import { Looks } from './looks.ts'
import { nativePath, type NativePath } from '../native-path.ts'
import { createEntry, finishEntry, openDirectory, type NewEntry } from './new-entry.ts'
import type { Paths } from './path-column.ts'
import { STICKY } from './permissions.ts'
import type { Rights } from './rights.ts'
import { cloneInto } from './shared-blocks.ts'

const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK, W_OK, X_OK } = fs.constants

/** Fewer entries than this are not worth the start of a thread. */
export const MIN_BATCH_ENTRIES = 64
const MAX_LOOKED_PATHS = 2048

/** An entry's place. `home` is a directory below the batch's base. No link is followed on the way to the entry. */
export interface AtHome {
  readonly home: string
  readonly path: string
}

/** The place of a file's bytes in the batch's buffer. */
interface InBuffer {
  readonly at: number
  readonly bytes: number
}

export interface EntryToCreate extends AtHome, InBuffer, Omit<NewEntry, 'replaces'> {
  readonly replaces: AtHome | undefined
  /** Files that may have the same bytes. The new file shares the blocks of one that does. */
  readonly similar: readonly string[]
  readonly isSynced: boolean
}

/** A file that is to be replaced, unless it has the bytes in the buffer. `bytes` is -1 if its length shows that it differs. */
export interface FileToInspect extends AtHome, InBuffer {
  readonly isProgram: boolean
}

/** The verdicts of `inspect` other than a checksum: the file differs and a rename can replace it, or it needs a closer check. */
export const REPLACEABLE = -1
export const IN_DOUBT = -2

/** The number of entries that a batch has done, and the error of the next one. */
export interface Done {
  readonly count: number
  readonly error?: { readonly message: string; readonly code: string | undefined; readonly syscall: string | undefined }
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
) => Promise<Awaited<ReturnType<FileBatches[Name]>>>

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
   * Nothing is looked at below a name that is not a directory, so no link is followed. Those looks count as failed. The last such name is
   * returned as `closed`, for the next batch.
   */
  look({ prefix, shown }: Base, joined: string, lastClosed: string): { rows: Int32Array; closed: string } {
    const paths = joined.split('\0')
    const looks = new Looks(paths.length)
    let closed = lastClosed
    for (const [row, path] of paths.entries()) {
      const isClosed = path[closed.length] === '/' && path.startsWith(closed)
      const stats = !isClosed && this.#watched(shown, () => statusOrFalse(nativePath(prefix + path)))
      looks.set(row, stats)
      if (!isClosed && !looks.isDirectory(row)) closed = path
    }
    return { rows: looks.rows(0, paths.length), closed }
  }

  /** The bytes of consecutive ranges. They end early at a file that is shorter, gone or unreadable. */
  read({ prefix, shown }: Base, ranges: readonly ReadRange[]): Uint8Array {
    const buffer = new Uint8Array(ranges.reduce((sum, { bytes }) => sum + bytes, 0))
    let filled = 0
    this.#each({ prefix, shown }, ranges, ({ path, position, bytes }) => {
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

  /** Looks at entries, and returns the rows of `Looks`. */
  lookIn(base: Base, entries: readonly AtHome[]): Int32Array {
    const looks = new Looks(entries.length)
    this.#each(base, entries, ({ home, path }, row, homes) => {
      const look = (): fs.BigIntStats | undefined | false => statusOrFalse(homes.at(home, path))
      looks.set(row, orElse(look, false))
    })
    return looks.rows(0, entries.length)
  }

  /** For each file: its checksum if it has the bytes in the buffer, and otherwise `REPLACEABLE` or `IN_DOUBT`. */
  inspect(base: Base, files: readonly FileToInspect[], buffer: Uint8Array): number[] {
    const verdicts: number[] = []
    this.#each(base, files, (file, _, homes) => verdicts.push(orElse(() => inspectFile(homes.prefixOf(file.home), file, buffer), IN_DOUBT)))
    return verdicts
  }

  /** Checks that this user may change the names in each home. */
  mayChange(base: Base, entries: readonly Pick<AtHome, 'home'>[]): Done {
    return this.#each(base, entries, ({ home }, _, homes) => fs.accessSync(nativePath(homes.prefixOf(home)), W_OK | X_OK))
  }

  /** Returns `inheritanceOf` for each home, or undefined for a home that this user may not change. */
  inheritances(base: Base, entries: readonly Pick<AtHome, 'home'>[]): (string | undefined)[] {
    const found: (string | undefined)[] = []
    const of = (prefix: NativePath): string | undefined => {
      fs.accessSync(prefix, W_OK | X_OK)
      return inheritanceOf(prefix)
    }
    this.#each(base, entries, ({ home }, _, homes) => found.push(orElse(() => of(nativePath(homes.prefixOf(home))), undefined)))
    return found
  }

  /** Removes files, and stops at the first whose ctime is no longer `ctimeNs`. */
  unlink(base: Base, files: readonly (AtHome & Pick<Stamp, 'ctimeNs'>)[]): Done {
    return this.#each(base, files, ({ home, path, ctimeNs }, _, homes) => {
      const file = homes.at(home, path)
      if (String(fs.lstatSync(file, { bigint: true }).ctimeNs) !== ctimeNs) throw new Error('the file has changed')
      fs.unlinkSync(file)
    })
  }

  /** Makes private directories. */
  makeStages(base: Base, entries: readonly AtHome[]): Done {
    return this.#each(base, entries, ({ home, path }, _, homes) => fs.mkdirSync(homes.at(home, path), 0o700))
  }

  /** Removes empty directories. */
  removeStages(base: Base, entries: readonly AtHome[]): Done {
    return this.#each(base, entries, ({ home, path }, _, homes) => fs.rmdirSync(homes.at(home, path)))
  }

  /** Creates entries, and returns their rows of `Looks` and the checksums of the files. */
  create(base: Base, entries: readonly EntryToCreate[], buffer: Uint8Array): Done & { checksums: number[]; rows: Int32Array } {
    const looks = new Looks(entries.length)
    const checksums: number[] = []
    const olds = new HomeCursor(base.prefix)
    const done = this.#each(base, entries, (entry, row, homes) => {
      const { kind, rights, target, modifiedAtUs, isFilledLater, replaces: old } = entry
      const replaces = old && orElse(() => olds.at(old.home, old.path), undefined)
      const bytes = buffer.subarray(entry.at, entry.at + entry.bytes)
      const fill = kind === 'file' ? (fd: number): void => fillFile(fd, bytes, entry.similar) : undefined
      const path = homes.at(entry.home, entry.path)
      looks.set(row, createEntry(path, { kind, rights, target, modifiedAtUs, isFilledLater, replaces }, fill, entry.isSynced))
      checksums.push(kind === 'file' ? crc32(bytes) : -1)
    })
    olds.close()
    return { ...done, checksums, rows: looks.rows(0, done.count) }
  }

  /** Gives new directories their rights, now that they are filled. */
  finishDirectories(base: Base, directories: readonly (AtHome & { readonly rights: Rights })[]): Done {
    return this.#each(base, directories, ({ home, path, rights }, _, homes) => {
      const fd = openDirectory(homes.at(home, path))
      try {
        finishEntry(fd, { rights })
      } finally {
        fs.closeSync(fd)
      }
    })
  }

  /** Renames entries, and returns their rows of `Looks` afterwards. With `mustBeFree` it replaces nothing. */
  rename(base: Base, entries: readonly (AtHome & { readonly to: AtHome })[], mustBeFree: boolean): Done & { rows: Int32Array } {
    const looks = new Looks(entries.length)
    const targets = new HomeCursor(base.prefix)
    const done = this.#each(base, entries, ({ home, path, to }, row, homes) => {
      const target = targets.at(to.home, to.path)
      if (mustBeFree && fs.lstatSync(target, { throwIfNoEntry: false }) !== undefined)
        throw Object.assign(new Error('the name is taken'), { code: 'EEXIST', syscall: 'rename' })
      fs.renameSync(homes.at(home, path), target)
      looks.set(row, statusOrFalse(target))
    })
    targets.close()
    return { ...done, rows: looks.rows(0, done.count) }
  }

  /** See `syncDisk`. It does not block, so it needs no thread of its own. */
  sync(fd: number): Promise<string | undefined> {
    return syncDisk(fd)
  }

  #each<Entry>({ prefix, shown }: Base, entries: readonly Entry[], work: (entry: Entry, row: number, homes: HomeCursor) => unknown): Done {
    const homes = new HomeCursor(prefix)
    let count = 0
    const next = (): unknown => work(entries[count]!, count, homes)
    try {
      for (; count < entries.length; count++) this.#watched(shown, next)
      return { count }
    } catch (error) {
      const { message, code, syscall } = error as NodeJS.ErrnoException
      return { count, error: { message, code, syscall } }
    } finally {
      homes.close()
    }
  }
}

const here = new FileBatches((_path, work) => work())

function statusOrFalse(path: NativePath): fs.BigIntStats | undefined | false {
  try {
    return fs.lstatSync(path, { bigint: true, throwIfNoEntry: false })
  } catch {
    return false
  }
}

function orElse<T, Otherwise>(work: () => T, otherwise: Otherwise): T | Otherwise {
  try {
    return work()
  } catch {
    return otherwise
  }
}

/** Decides only the simple cases. After any error, or in a sticky directory, the file is left for the plan to check individually. */
function inspectFile(prefix: string, { path, at, bytes, isProgram }: FileToInspect, buffer: Uint8Array): number {
  const wanted = buffer.subarray(at, at + bytes)
  if (bytes >= 0 && withFile(prefix + path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, (fd) => hasBytes(fd, wanted))) return crc32(wanted)
  if ((fs.statSync(nativePath(prefix)).mode & STICKY) !== 0) return IN_DOUBT
  fs.accessSync(nativePath(prefix), W_OK | X_OK)
  // A program is not opened for writing, because starting it at that moment would fail with ETXTBSY.
  if (isProgram) fs.accessSync(nativePath(prefix + path), W_OK)
  else withFile(prefix + path, O_RDWR | O_NOFOLLOW | O_NONBLOCK, () => undefined)
  return REPLACEABLE
}

function hasBytes(fd: number, bytes: Uint8Array): boolean {
  const found = Buffer.allocUnsafe(bytes.length + 1)
  return found.subarray(0, fs.readSync(fd, found, 0, found.length, 0)).equals(bytes)
}

/**
 * Clones a similar file if one has the right bytes, and writes the bytes otherwise. A clone is compared after it is made, because the
 * similar file may change at any time.
 */
function fillFile(fd: number, bytes: Uint8Array, similar: readonly string[]): void {
  for (const path of similar) {
    if (!cloneInto(fd, path, bytes.length)) continue
    if (hasBytes(fd, bytes)) return
    fs.ftruncateSync(fd, 0)
  }
  writeWithHoles(fd, bytes)
}

function withFile<T>(path: string, flags: number, work: (fd: number) => T): T {
  const fd = fs.openSync(nativePath(path), flags)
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
