/**
 * The directories that an output works in, held open. A name is looked up in the very directory that was checked, even if paths are renamed
 * or linked in the meantime. Node has no openat(2), but `/proc/self/fd/N/NAME` does the same. Without /proc, plain paths are used.
 *
 * In path strings, lone surrogates stand for bytes that are not UTF-8 (core/lib/path-bytes.ts).
 */
import * as fs from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { promisify } from 'node:util'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'
import { errnoName, notWritable, OutputFailure } from '../failures.ts'
import { nativePath, realPath, type NativePath } from './native-path.ts'
import { inPool, pooled } from '../mounts/pool-calls.ts'
import { openDirectories } from '../mounts/mount-table.ts'
import { trace } from '../mounts/hung-disks.ts'

/** Linux's flag for opening a name without reading it; Node has no constant for it. */
export const O_PATH = 0o10000000
const { O_DIRECTORY, O_NOFOLLOW } = fs.constants

let hasProc: boolean | undefined

/** An opened directory. */
export class Directory {
  /** Its real path at the time it was opened. */
  readonly real: string
  /** Undefined without /proc. `close` sets it to -1, so that a later path cannot lead to another file that has reused the descriptor. */
  #fd: number | undefined

  private constructor(real: string, fd: number | undefined) {
    this.real = real
    this.#fd = fd
    if (fd !== undefined) openDirectories.set(`/proc/self/fd/${fd}`, real)
  }

  /** Opens a directory; links on the way are followed. Rejects with errno errors. */
  static open(path: string): Promise<Directory> {
    return Directory.#open(nativePath(path), 0)
  }

  /** Opens a directory by its real path. No link is followed, so one that has appeared on the way gives ENOTDIR. */
  static async openReal(path: string): Promise<Directory> {
    // An open by O_PATH reads nothing, and the kernel tells where it has led. Only a path with a link is walked, for its error.
    const direct = await Directory.open(path).catch(() => undefined)
    if (direct?.real === path) return direct
    await direct?.close()
    await using top = await Directory.open(sep)
    return await top.within(path.slice(1), (parent, name) => parent.child(name))
  }

  static async #open(path: NativePath, flags: number): Promise<Directory> {
    if (!(hasProc ??= fs.existsSync('/proc/self/fd'))) {
      if (flags !== 0 && !(await pooled.lstat(path)).isDirectory()) throw Object.assign(new Error('not a directory'), { code: 'ENOTDIR' })
      return new Directory(await realPath(pathFromBytes(Buffer.from(path))), undefined)
    }
    const fd = await inPool(path, () => promisify(fs.open)(path, O_PATH | O_DIRECTORY | flags), 'look')
    try {
      // The kernel answers this from memory, so it is not worth a call of the thread pool. Neither is closing a descriptor of O_PATH.
      return new Directory(pathFromBytes(fs.readlinkSync(`/proc/self/fd/${fd}`, { encoding: 'buffer' })), fd)
    } catch (error) {
      fs.closeSync(fd)
      throw error
    }
  }

  /** Opens a subdirectory without following a link. */
  child(name: string): Promise<Directory> {
    return Directory.#open(this.at(name), O_NOFOLLOW)
  }

  /** Runs `work` in the directory that holds the last name of a relative path. No link is followed on the way. */
  async within<T>(path: string, work: (directory: Directory, name: string) => Promise<T>): Promise<T> {
    const slash = path.indexOf('/')
    if (slash < 0) return work(this, path)
    await using child = await this.child(path.slice(0, slash))
    return await child.within(path.slice(slash + 1), work)
  }

  /** The path of a name in this directory, or of a path below it, for node:fs. Valid until the directory is closed. */
  at(name: string): NativePath {
    return nativePath(this.textAt(name))
  }

  /** Like `at`, but always a string. */
  textAt(name: string): string {
    return join(this.#fd === undefined ? this.real : `/proc/self/fd/${this.#fd}`, name)
  }

  /** The directory for `FileBatches`. Valid until it is closed. */
  get base(): Base {
    return { prefix: this.textAt('./'), shown: this.real }
  }

  sync(): Promise<void> {
    return syncDirectory(this.at('.'))
  }

  close(): Promise<void> {
    const fd = this.#fd
    if (fd !== undefined && fd >= 0) {
      this.#fd = -1
      openDirectories.delete(`/proc/self/fd/${fd}`)
      fs.closeSync(fd)
    }
    return Promise.resolve()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/** Makes all creations, renames and removals in a directory durable, as far as its file system can. */
export async function syncDirectory(path: NativePath): Promise<void> {
  try {
    await using handle = await pooled.open(path, 'r')
    await handle.sync()
  } catch (error) {
    // A directory that is writable but not readable cannot be opened for a sync, and some file systems cannot sync directories.
    if (!['EACCES', 'EINVAL', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(errnoName(error) ?? '')) throw error
  }
}

/** The target of a symbolic link, unresolved. */
export async function readLink(path: NativePath): Promise<string> {
  return pathFromBytes(await pooled.readlink(path, { encoding: 'buffer' }))
}

/** The names in a directory. */
export async function namesIn(path: NativePath): Promise<string[]> {
  return (await pooled.readdir(path, { encoding: 'buffer' })).map((name) => pathFromBytes(name))
}

/** The directories below which an output may write; links are followed there and nowhere else. */
export class Roots {
  readonly #given: readonly string[]
  readonly #real: readonly string[]

  private constructor(given: readonly string[], real: readonly string[]) {
    this.#given = given
    this.#real = real
  }

  /** A root on a file system that hangs is not waited for, since the output may go to another. */
  static async find(given: readonly string[]): Promise<Roots> {
    return new Roots(given, await Promise.all(given.map(async (root) => (await trace(root)).real)))
  }

  /** For an output without configured roots: one directory that links may not lead out of. */
  static only(real: string): Roots {
    return new Roots([], [real])
  }

  /** Whether a real directory is a root or lies below one. */
  has(real: string): boolean {
    return this.#real.some((root) => isWithin(root, real))
  }

  /** Refuses a directory that is neither a root nor below one. `path` is the requested path, for the error. */
  check(real: string, path: string): void {
    if (this.has(real)) return
    if (this.#given.length === 0) throw notWritable(path, `there is a link that leads out of ${this.#real.join()}`)
    throw OutputFailure.refused({ code: 'dest-outside-root', params: { path, roots: this.#given.join(', '), variant: 'link' } })
  }
}

/** Whether a real path is `directory` or lies below it. */
export function isWithin(directory: string, path: string): boolean {
  return path === directory || path.startsWith(directory.endsWith('/') ? directory : `${directory}/`)
}

/** A bounded cache of open directories. Each is opened relative to its parent. */
export class Directories {
  readonly #top: Directory
  readonly #roots: Roots
  /** The real paths that the followed links lead to. */
  readonly #links: Map<string, string> = new Map()
  readonly #open: Map<string, { directory: Promise<Directory>; users: number }> = new Map()

  constructor(top: Directory, roots: Roots) {
    this.#top = top
    this.#roots = roots
  }

  /** From now on the link `path` counts as the directory `real`, as long as that is below a root. The link is not read again. */
  follow(path: string, real: string): void {
    this.#links.set(path, real)
  }

  /** Runs `work` in a directory, given by its path below the top or by its real path. */
  async in<T>(path: string, work: (directory: Directory) => Promise<T>): Promise<T> {
    if (path === '') return work(this.#top)
    const known = this.#open.get(path) ?? { directory: this.#find(path), users: 0 }
    known.users++
    this.#open.delete(path) // move it to the end: the most recently used is closed last
    this.#open.set(path, known)
    try {
      return await work(await known.directory)
    } finally {
      known.users--
      await this.#closeSome(MAX_OPEN)
    }
  }

  /** The real path of a directory, which is opened only if a link may be on the way. */
  async realPathOf(path: string): Promise<string> {
    return this.#links.size === 0 && !path.startsWith('/') ? join(this.#top.real, path) : this.in(path, async ({ real }) => real)
  }

  /** Splits a path into a directory that only `in` can open, because a link leads to it, and the plain names below that directory. */
  anchorOf(path: string): [anchor: string, below: string] {
    if (path.startsWith('/')) return [path, '']
    for (let end = this.#links.size === 0 ? 0 : path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      if (this.#links.has(path.slice(0, end))) return [path.slice(0, end), path.slice(end + 1)]
    return ['', path]
  }

  /** Closes all directories except the top and those in use. They are reopened when needed. */
  close(): Promise<void> {
    return this.#closeSome(0)
  }

  async #find(path: string): Promise<Directory> {
    const real = path.startsWith('/') ? path : this.#links.get(path)
    if (real === undefined) return this.in(path.includes('/') ? dirname(path) : '', (parent) => parent.child(basename(path)))
    this.#roots.check(real, resolve(this.#top.real, path))
    return Directory.openReal(real)
  }

  async #closeSome(most: number): Promise<void> {
    for (const [path, known] of this.#open) {
      if (this.#open.size <= most) return
      if (known.users > 0) continue
      this.#open.delete(path)
      await known.directory.then(
        (directory) => directory.close(),
        () => undefined, // the caller that opened it got the error
      )
    }
  }
}

const MAX_OPEN = 64

/** The directory that the paths of a batch begin at. */
export interface Base {
  /** Put before each path. It is empty or ends with a slash. */
  readonly prefix: string
  /** The path to report if the disk hangs. */
  readonly shown: string
}
