/**
 * Makes many files durable by one call, syncfs(2). It also waits for the writes of other programs to that disk, but syncing small files one
 * by one costs a journal commit for each. Node has no such call, so it needs koffi, an optional dependency.
 */
import type * as fs from 'node:fs'
import { release } from 'node:os'
import { getSystemErrorName } from 'node:util'
import type { Directory } from './directory.ts'
import { OutputFailure } from '../failures.ts'
import { nativeCalls } from '../native/native-calls.ts'
import { inPool, pooled } from '../mounts/pool-calls.ts'

/** ext4, XFS, Btrfs, F2FS and tmpfs, as statfs(2) names them. File servers and FUSE may ignore the call. */
const SYNCED_TYPES: ReadonlySet<number> = new Set([0xef53, 0x58465342, 0x9123683e, 0xf2f52010, 0x01021994])

const syncfs = nativeCalls((program, koffi) => {
  const call = program.func('syncfs', 'int', ['int'])
  return (fd: number) =>
    new Promise<string | undefined>((resolve, reject) => {
      call.async(fd, (error: Error | null, result: number) => {
        if (error !== null) reject(error)
        else resolve(result === 0 ? undefined : getSystemErrorName(-koffi.errno()))
      })
    })
}, reportsFailures)

/** Syncs the file system of an open file, in the thread pool. Resolves with the name of the error, if there is one. */
export async function syncDisk(fd: number): Promise<string | undefined> {
  const call = syncfs()
  return call === undefined ? 'ENOSYS' : inPool(fd, () => call(fd))
}

/** The disks that one output writes to. */
export class DiskSyncs {
  readonly #run: (fd: number) => Promise<string | undefined>
  /** A directory on each disk, by its device. */
  readonly #disks: Map<number, { readonly handle: fs.promises.FileHandle; readonly path: string }> = new Map()
  readonly #points: Set<string> = new Set()

  /** `run` calls `syncDisk`. */
  constructor(run: (fd: number) => Promise<string | undefined>) {
    this.#run = run
  }

  /**
   * Adds the disk that is mounted at `point`, by one of its directories. It must be called before the first write, because the kernel
   * reports only the failures that come after a descriptor was opened.
   */
  async add(point: string, directory: Directory): Promise<void> {
    if (syncfs() === undefined) return
    try {
      const path = directory.at('.')
      const { dev } = await pooled.stat(path)
      if (!this.#disks.has(dev) && SYNCED_TYPES.has((await pooled.statfs(path)).type >>> 0))
        this.#disks.set(dev, { handle: await pooled.open(path, 'r'), path: directory.real })
      if (this.#disks.has(dev)) this.#points.add(point)
    } catch {
      // A directory may be writable but not readable. Each of its files is then synced by itself.
    }
  }

  /** Whether `sync` makes the files below a mount point durable. */
  covers(point: string): boolean {
    return this.#points.has(point)
  }

  async sync(): Promise<void> {
    for (const { handle, path } of this.#disks.values()) {
      const code = await this.#run(handle.fd)
      if (code !== undefined) throw OutputFailure.at(path, Object.assign(new Error(code), { code, syscall: 'syncfs' }))
    }
  }

  async close(): Promise<void> {
    for (const { handle } of this.#disks.values()) await handle.close()
    this.#disks.clear()
    this.#points.clear()
  }
}

/** Before Linux 5.8 the call does not report writes that have failed. */
function reportsFailures(): boolean {
  const [major = 0, minor = 0] = release().split('.').map(Number)
  return major * 100 + minor >= 508
}
