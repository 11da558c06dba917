/** Room on the disks of this machine. */
import type * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { errorCode } from '../../../../core/lib/unknown-values.ts'
import { pathFromBytes } from '../../../../core/lib/path-bytes.ts'
import type { Manifest } from '../../../../core/content/manifest.ts'
import { noRoom } from '../../../../system/errors.ts'
import { fromErrno } from '../../../../system/errno.ts'
import { nativePath, type NativePath } from '../../../../system/files/native-path.ts'
import { closeFile } from '../disk/files.ts'
import { lookAtFile, openPlaced } from '../placed/placement.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'

/** The space that this user may write to on a disk. Infinity on a file system that does not report it. */
export interface DiskSpace {
  readonly freeBytes: number
  readonly totalBytes: number
  /** The total including the space reserved for root. */
  readonly sizeBytes: number
}

/** Smaller files are freed at once. */
const MIN_FREED_LATER_BYTES = 64 * 1024 * 1024
/** Btrfs, ZFS, F2FS and bcachefs, as statfs(2) names them. They may compress, and then hold more than they have free. */
const COMPRESSING_TYPES: ReadonlySet<number> = new Set([0x9123683e, 0x2fc12fc1, 0xf2f52010, 0xca451a4e])
/** The files that are being freed in the background. */
const freeing = new Set<Promise<void>>()

/**
 * Runs `replace`, which gives the name `path` to another file. A large file is held open meanwhile, and `replace` is told so. Its pages and
 * blocks are then freed in the background, which takes about 0.7 s for each GB on ext4.
 */
export async function freeingLater(path: string, replace: (isHeld: boolean) => Promise<void>): Promise<void> {
  const fd = ((await lookAtFile(path))?.size ?? 0) < MIN_FREED_LATER_BYTES ? undefined : await openPlaced(path)
  try {
    await replace(fd !== undefined)
  } finally {
    if (fd !== undefined) {
      const closed: Promise<void> = closeFile(fd)
        .catch(() => undefined) // nothing was written to it
        .finally(() => freeing.delete(closed))
      freeing.add(closed)
    }
  }
}

/** The space where `path` is or will be, once replaced files are freed. Rejects with errno errors. */
export async function diskSpace(path: string): Promise<DiskSpace> {
  await Promise.all(freeing)
  // Blocks are counted in `frsize`, which early releases of Node 24 and 26 lack. It differs from `bsize` on few file systems.
  const disk: Omit<fs.StatsFs, 'frsize'> & { readonly frsize?: number } = await atNearest(path, (there) => pooled.statfs(there))
  const { blocks, bfree, bavail, bsize, frsize: blockBytes = bsize } = disk
  if (blocks === 0) return { freeBytes: Infinity, totalBytes: Infinity, sizeBytes: Infinity }
  return { freeBytes: bavail * blockBytes, totalBytes: (blocks - (bfree - bavail)) * blockBytes, sizeBytes: blocks * blockBytes }
}

/** Bytes that this user may still write there. */
export async function freeBytes(path: string): Promise<number> {
  return (await diskSpace(path)).freeBytes
}

/** The most bytes that this user can possibly write there. Root may also use the space that is reserved for it. */
export async function writableBytes(path: string): Promise<number> {
  const { freeBytes: bytes, totalBytes, sizeBytes } = await diskSpace(path)
  if (bytes === Infinity || COMPRESSING_TYPES.has((await atNearest(path, (there) => pooled.statfs(there))).type >>> 0)) return Infinity
  return bytes + (process.geteuid?.() === 0 ? sizeBytes - totalBytes : 0)
}

/** Whether two paths are, or will be, on one file system. Rejects with errno errors. */
export async function isSameDisk(a: string, b: string): Promise<boolean> {
  const deviceOf = async (path: string): Promise<number> => (await atNearest(path, (there) => pooled.stat(there))).dev
  return (await deviceOf(a)) === (await deviceOf(b))
}

/** Rejects with `no-space` if a content that takes `neededBytes` does not fit when copied from the store's disk to that of `dest`. */
export async function requireRoom(dest: string, storeDirectory: string, neededBytes: number): Promise<void> {
  try {
    if (await isSameDisk(dest, storeDirectory)) return // the store has checked its own disk
    const freeNow = await freeBytes(dest)
    // The destination may hold the same already, or most of it.
    if (freeNow < neededBytes && freeNow + (await bytesBelow(dest, neededBytes)) < neededBytes) throw noRoom(dest, neededBytes, freeNow)
  } catch (error) {
    throw fromErrno(error, { doing: 'write-dest', path: dest })
  }
}

/** Bytes of disk that a file or a whole directory takes. Counting stops at `enough`. */
async function bytesBelow(path: string, enough: number): Promise<number> {
  const found = await pooled.lstat(nativePath(path)).catch(() => undefined)
  if (found?.isDirectory() !== true) return (found?.blocks ?? 0) * 512
  let bytes = 0
  for (const name of await pooled.readdir(nativePath(path), { encoding: 'buffer' }).catch(() => [])) {
    if (bytes >= enough) break
    bytes += await bytesBelow(join(path, pathFromBytes(name)), enough - bytes)
  }
  return bytes
}

/** Asks about a path, or about the nearest directory above it that exists. */
async function atNearest<T>(path: string, ask: (path: NativePath) => Promise<T>): Promise<T> {
  try {
    return await ask(nativePath(path))
  } catch (error) {
    if (errorCode(error) !== 'ENOENT' || dirname(path) === path) throw error
    return atNearest(dirname(path), ask)
  }
}

/** Whether the free space is less than twice the content's size. */
export async function isDiskTight(directory: string, { expectedBytes = 0, knownBytes }: Manifest): Promise<boolean> {
  const free = await freeBytes(directory).catch(() => Infinity) // a write will report the fault
  return free < 2 * Math.max(expectedBytes, knownBytes)
}
