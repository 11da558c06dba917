/**
 * The file system calls for many small files. They are synchronous, which takes a fifth of the CPU of handing each to the thread pool.
 * The agent runs a batch in a thread of its own, so a disk that hangs stops nothing else. Arguments and results are plain data.
 *
 * A batch may work in many directories, so a change in each of a thousand folders takes a few batches and not a thousand. A batch that
 * changes the disk stops at the first entry that fails.
 */
import * as fs from 'node:fs'
import { crc32 } from 'node:zlib'
import type { Base } from '../../system/files/directory.ts'
import { syncDisk } from '../../system/files/disk-sync.ts'
import { withoutZeros } from '../../system/files/holes.ts'
import { below, HomeCursor } from './home-cursor.ts'
import { inheritanceOf } from './inheritance.ts'
import type { Stamp } from '../../system/files/look.ts'
import { Looks } from './looks.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { createEntry, finishEntry, openDirectory, type NewEntry } from './new-entry.ts'
import type { Paths } from './path-column.ts'
import { STICKY } from './permissions.ts'
import { partName } from '../stage-name.ts'
import type { Rights } from './rights.ts'
import { cloneInto } from '../../system/files/shared-blocks.ts'
import { quickestCalls } from '../../system/files/relative-calls.ts'
import {
  fsCall,
  makeDirectory,
  renameIfFree,
  runInPool,
  runNow,
  statusIfThere,
  statusIn,
  statusOf,
  type Series,
  type Status,
} from '../../system/mounts/call-series.ts'

const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK, W_OK, X_OK } = fs.constants

/** Fewer entries than this are not worth the start of a thread. */
export const MIN_BATCH_ENTRIES = 64
const MAX_LOOKED_PATHS = 2048

/** An entry's place. `home` is a directory below the batch's base. No link is followed on the way to the entry. */
export interface AtHome {
  readonly home: string
  readonly path: string
}

/** Entries of one directory, which is below `home`. */
export interface Siblings {
  readonly home: string
  readonly directory: string
  /** Joined by slashes. */
  readonly names: string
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

/** These batches make all their calls through a `Series`, as long as they create no files. */
const POOLED: ReadonlySet<keyof FileBatches> = new Set([
  'lookIn',
  'lookAlong',
  'mayChange',
  'unlink',
  'makeStages',
  'removeStages',
  'create',
  'finishDirectories',
  'name',
  'rename',
])

/** Runs batches that are too small for a thread of their own, without blocking the calling thread. The others go to `otherwise`. */
export function runBatchInPool(otherwise: RunBatch): RunBatch {
  return async (name, ...args) => (POOLED.has(name) ? Reflect.apply(inPool[name], inPool, args) : otherwise(name, ...args))
}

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
  readonly #isPooled: boolean

  /**
   * All calls for one entry are made inside `watched`, so that another thread can notice a disk that hangs. With `isPooled` the calls go
   * to the thread pool instead.
   */
  constructor(watched: <T>(path: string, work: () => T) => T, isPooled: boolean = false) {
    this.#isPooled = isPooled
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
      const stats = !isClosed && this.#watched(shown, () => statusOrFalse(prefix, path))
      looks.set(row, stats)
      if (!isClosed && !looks.isDirectory(row)) closed = path
    }
    return { rows: looks.rows(0, paths.length), closed }
  }

  /** The bytes of consecutive ranges. They end early at a file that is shorter, gone or unreadable. */
  read({ prefix, shown }: Base, ranges: readonly ReadRange[]): Uint8Array {
    const buffer = new Uint8Array(ranges.reduce((sum, { bytes }) => sum + bytes, 0))
    let filled = 0
    this.#each({ prefix, shown }, ranges, function* ({ path, position, bytes }) {
      const fd = yield* fsCall('open', nativePath(prefix + path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
      try {
        for (const [start, end] = [filled, filled + bytes]; filled < end;) {
          const read = fs.readSync(fd, buffer, filled, end - filled, position + filled - start)
          if (read === 0) throw new Error('the file is shorter')
          filled += read
        }
      } finally {
        fs.closeSync(fd)
      }
    })
    return buffer.subarray(0, filled)
  }

  /** Looks at entries, and returns the rows of `Looks`. */
  lookIn(base: Base, entries: readonly AtHome[]): Int32Array {
    const looks = new Looks(entries.length)
    function* work({ home, path }: AtHome, row: number, homes: HomeCursor): Series {
      const at = yield* orElse(homes.at(home, path), undefined)
      looks.set(row, at === undefined ? false : yield* orElse(statusIfThere(at), false))
    }
    return this.#each(base, entries, work, () => looks.rows(0, entries.length))
  }

  /** `lookIn` for many entries of few directories. It returns a row for each name. */
  lookAlong(base: Base, all: readonly Siblings[]): Int32Array {
    const looks = new Looks()
    let row = 0
    function* work({ home, directory, names }: Siblings, _: number, homes: HomeCursor): Series {
      const prefix = yield* orElse(homes.prefixOf(below(home, directory)), undefined)
      for (const name of names.split('/')) looks.set(row++, prefix === undefined ? false : yield* orElse(statusIn(prefix, name), false))
    }
    return this.#each(base, all, work, () => looks.rows(0, row))
  }

  /** For each file: its checksum if it has the bytes in the buffer, and otherwise `REPLACEABLE` or `IN_DOUBT`. */
  inspect(base: Base, files: readonly FileToInspect[], buffer: Uint8Array): number[] {
    const verdicts: number[] = []
    function* verdictOf(file: FileToInspect, homes: HomeCursor): Series<number> {
      return inspectFile(yield* homes.prefixOf(file.home), file, buffer)
    }
    this.#each(base, files, function* (file, _, homes) {
      verdicts.push(yield* orElse(verdictOf(file, homes), IN_DOUBT))
    })
    return verdicts
  }

  /** Checks that this user may change the names in each home. */
  mayChange(base: Base, entries: readonly Pick<AtHome, 'home'>[]): Done {
    return this.#each(base, entries, function* ({ home }, _, homes) {
      yield* fsCall('access', nativePath(yield* homes.prefixOf(home)), W_OK | X_OK)
    })
  }

  /** Returns `inheritanceOf` for each home, or undefined for a home that this user may not change. */
  inheritances(base: Base, entries: readonly Pick<AtHome, 'home'>[]): (string | undefined)[] {
    const found: (string | undefined)[] = []
    function* of(home: string, homes: HomeCursor): Series<string | undefined> {
      const prefix = nativePath(yield* homes.prefixOf(home))
      fs.accessSync(prefix, W_OK | X_OK)
      return inheritanceOf(prefix)
    }
    this.#each(base, entries, function* ({ home }, _, homes) {
      found.push(yield* orElse(of(home, homes), undefined))
    })
    return found
  }

  /** Removes files, and stops at the first whose ctime is no longer `ctimeNs`. */
  unlink(base: Base, files: readonly (AtHome & Pick<Stamp, 'ctimeNs'>)[]): Done {
    return this.#each(base, files, function* ({ home, path, ctimeNs }, _, homes) {
      const file = yield* homes.at(home, path)
      if (String((yield* statusOf(file)).ctimeNs) !== ctimeNs) throw new Error('the file has changed')
      yield* fsCall('unlink', file)
    })
  }

  /** Makes private directories. */
  makeStages(base: Base, entries: readonly AtHome[]): Done {
    return this.#each(base, entries, function* ({ home, path }, _, homes) {
      yield* makeDirectory(yield* homes.at(home, path), 0o700)
    })
  }

  /** Removes empty directories. */
  removeStages(base: Base, entries: readonly AtHome[]): Done {
    return this.#each(base, entries, function* ({ home, path }, _, homes) {
      yield* fsCall('rmdir', yield* homes.at(home, path))
    })
  }

  /** Creates entries, and returns their rows of `Looks` and the checksums of the files. */
  create(base: Base, entries: readonly EntryToCreate[], buffer: Uint8Array): Done & { checksums: number[]; rows: Int32Array } {
    const looks = new Looks(entries.length)
    const checksums: number[] = []
    const olds = new HomeCursor(base.prefix)
    function* work(entry: EntryToCreate, row: number, homes: HomeCursor): Series {
      const { kind, rights, target, modifiedAtUs, isFilledLater, replaces: old } = entry
      const replaces = old && (yield* orElse(olds.at(old.home, old.path), undefined))
      const bytes = buffer.subarray(entry.at, entry.at + entry.bytes)
      const fill = kind === 'file' ? (fd: number): void => fillFile(fd, bytes, entry.similar) : undefined
      const path = yield* homes.at(entry.home, entry.path)
      looks.set(row, yield* createEntry(path, { kind, rights, target, modifiedAtUs, isFilledLater, replaces }, fill, entry.isSynced))
      checksums.push(kind === 'file' ? crc32(bytes) : -1)
    }
    return this.#each(base, entries, work, (done) => {
      olds.close()
      return { ...done, checksums, rows: looks.rows(0, done.count) }
    })
  }

  /** Gives new directories their rights, now that they are filled. */
  finishDirectories(base: Base, directories: readonly (AtHome & { readonly rights: Rights })[]): Done {
    return this.#each(base, directories, function* ({ home, path, rights }, _, homes) {
      const fd = yield* openDirectory(yield* homes.at(home, path))
      try {
        yield* finishEntry(fd, { rights })
      } finally {
        fs.closeSync(fd)
      }
    })
  }

  /**
   * Gives staged files their own names, which must be free, and returns their rows of `Looks` afterwards. `first` is the index of the first
   * file in `Entries`, and the others follow it. The result counts files.
   */
  name(base: Base, all: readonly (Siblings & { readonly first: number })[]): Done & { rows: Int32Array } {
    const looks = new Looks()
    let count = 0
    function* work({ home, directory, names, first }: (typeof all)[number], _: number, homes: HomeCursor): Series {
      const prefix = yield* homes.prefixOf(below(home, directory))
      let index = first
      for (const name of names.split('/')) {
        if (!(yield* renameIfFree(prefix, partName(index++), name)))
          throw Object.assign(new Error('the name is taken'), { code: 'EEXIST', syscall: 'rename' })
        looks.set(count++, yield* orElse(statusIn(prefix, name), false))
      }
    }
    return this.#each(base, all, work, ({ error }) => ({ count, error, rows: looks.rows(0, count) }))
  }

  /** Renames entries, and returns their rows of `Looks` afterwards. */
  rename(base: Base, entries: readonly (AtHome & { readonly to: AtHome })[]): Done & { rows: Int32Array } {
    const looks = new Looks(entries.length)
    const targets = new HomeCursor(base.prefix)
    function* work({ home, path, to }: (typeof entries)[number], row: number, homes: HomeCursor): Series {
      const target = yield* targets.at(to.home, to.path)
      yield* fsCall('rename', yield* homes.at(home, path), target)
      looks.set(row, yield* orElse(statusIfThere(target), false))
    }
    return this.#each(base, entries, work, (done) => {
      targets.close()
      return { ...done, rows: looks.rows(0, done.count) }
    })
  }

  /** See `syncDisk`. It does not block, so it needs no thread of its own. */
  sync(fd: number): Promise<string | undefined> {
    return syncDisk(fd)
  }

  /** `end` makes the batch's result. In the pool, that result comes as a promise, which only `runBatchInPool` sees. */
  #each<Entry, Result = Done>(
    { prefix, shown }: Base,
    entries: readonly Entry[],
    work: (entry: Entry, row: number, homes: HomeCursor) => Series,
    end: (done: Done) => Result = (done) => done as Result,
  ): Result {
    const homes = new HomeCursor(prefix)
    const watched = this.#watched
    const isPooled = this.#isPooled
    const calls = isPooled ? undefined : quickestCalls(watched !== unwatched)
    function* all(): Series<Result> {
      let count = 0
      const next = (): void => runNow(work(entries[count]!, count, homes), calls)
      try {
        for (; count < entries.length; count++)
          if (isPooled) yield* work(entries[count]!, count, homes)
          else watched(shown, next)
        return end({ count })
      } catch (error) {
        const { message, code, syscall } = error as NodeJS.ErrnoException
        return end({ count, error: { message, code, syscall } })
      } finally {
        homes.close()
      }
    }
    return isPooled ? (runInPool(shown, all()) as Result) : runNow(all())
  }
}

const unwatched = <T>(_path: string, work: () => T): T => work()
const here = new FileBatches(unwatched)
const inPool = new FileBatches(unwatched, true)

function statusOrFalse(prefix: string, path: string): Status | undefined | false {
  try {
    return quickestCalls().statusIn(prefix, path)
  } catch {
    return false
  }
}

function* orElse<T, Otherwise>(work: Series<T>, otherwise: Otherwise): Series<T | Otherwise> {
  try {
    return yield* work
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
