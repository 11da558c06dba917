/**
 * File system calls for thousands of small files. On a local disk they are synchronous, which takes a fifth of the CPU of handing each to
 * the thread pool. So that the thread's other work goes on, the event loop turns every 2 ms, and the calls after a slow one are
 * asynchronous. (store/disk-pace.ts does the same, more carefully, for long reads and writes.)
 * A file server that does not answer would stop the thread for good. So every call is asynchronous if the directory may be on one.
 */
import * as fs from 'node:fs'
import { readFile, realpath } from 'node:fs/promises'
import { nativePath } from '../../outputs/native-path.ts'
import type { ReadableFile } from './steady-file.ts'

/** Synchronous calls go on for this long before the event loop turns. */
const TURN_MS = 2
/** A call that took longer had to wait for the disk. The next `CAREFUL_CALLS` are then asynchronous. */
const SLOW_MS = 8
const CAREFUL_CALLS = 32
const LOCAL_TYPES: ReadonlySet<string | undefined> = new Set([
  'btrfs',
  'erofs',
  'ext2',
  'ext3',
  'ext4',
  'f2fs',
  'overlay',
  'squashfs',
  'tmpfs',
  'xfs',
  'zfs',
])

/** The file system below one directory. All calls reject with errno errors. */
export class QuickFiles {
  readonly #isLocal: boolean
  #turnedAt = 0
  #carefulCalls = 0

  private constructor(isLocal: boolean) {
    this.#isLocal = isLocal
  }

  /** Creates the calls for everything below a directory, which need not exist. */
  static async below(directory: string): Promise<QuickFiles> {
    try {
      const path = await realpath(nativePath(directory), { encoding: 'buffer' })
      return new QuickFiles(isLocal(path.toString('latin1'), await readFile('/proc/self/mountinfo', 'latin1')))
    } catch {
      return new QuickFiles(false) // missing, or not Linux: the next call reports any fault
    }
  }

  /** The status of a path, without following links. */
  lookAt(path: string): Promise<fs.BigIntStats> {
    const name = nativePath(path)
    return this.#call(
      () => fs.lstatSync(name, { bigint: true }),
      (done) => fs.lstat(name, { bigint: true }, done),
    )
  }

  async open(path: string, flags: number): Promise<ReadableFile> {
    const name = nativePath(path)
    const fd = await this.#call(
      () => fs.openSync(name, flags),
      (done) => fs.open(name, flags, done),
    )
    return {
      read: (buffer, offset, length, position) =>
        this.#call(
          () => ({ bytesRead: fs.readSync(fd, buffer, offset, length, position) }),
          (done) => fs.read(fd, buffer, offset, length, position, (error, bytesRead) => done(error, { bytesRead })),
        ),
      stat: () =>
        this.#call(
          () => fs.fstatSync(fd, { bigint: true }),
          (done) => fs.fstat(fd, { bigint: true }, done),
        ),
      close: () =>
        this.#call(
          () => fs.closeSync(fd),
          (done) => fs.close(fd, (error) => done(error ?? null, undefined)),
        ),
    }
  }

  async #call<T>(now: () => T, later: (done: (error: Error | null, value: T) => void) => void): Promise<T> {
    if (!this.#isLocal || this.#carefulCalls > 0) {
      this.#carefulCalls = Math.max(0, this.#carefulCalls - 1)
      return new Promise((resolve, reject) => later((error, value) => (error === null ? resolve(value) : reject(error))))
    }
    if (performance.now() - this.#turnedAt > TURN_MS) {
      await new Promise(setImmediate)
      this.#turnedAt = performance.now()
    }
    const begun = performance.now()
    try {
      return now()
    } finally {
      if (performance.now() - begun > SLOW_MS) this.#carefulCalls = CAREFUL_CALLS
    }
  }
}

/**
 * Whether a directory is on a local disk, with nothing mounted below it. Paths are Latin-1. `mounts` is the text of /proc/self/mountinfo.
 */
export function isLocal(directory: string, mounts: string): boolean {
  const below = directory === '/' ? '/' : `${directory}/`
  let type: string | undefined
  let longest = 0
  for (const line of mounts.split('\n')) {
    const [mount = '', system = ''] = line.split(' - ')
    const point = (mount.split(' ')[4] ?? '').replaceAll(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(parseInt(digits, 8)))
    if (point.startsWith(below) && point !== below) return false
    // Of several mounts at one point, the last one is visible.
    if (point.length >= longest && below.startsWith(point.endsWith('/') ? point : `${point}/`)) {
      type = system.split(' ')[0]
      longest = point.length
    }
  }
  return LOCAL_TYPES.has(type)
}
