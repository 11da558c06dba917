/**
 * The calls for file systems on which files can share their blocks (ioctl_ficlone(2)), and for the subvolumes of Btrfs. Node has none of
 * them for open files, so they need koffi, an optional dependency.
 */
import * as fs from 'node:fs'
import { nativePath, type NativePath } from './native-path.ts'
import { ioctls } from '../native/native-calls.ts'
import { inPool, pooled } from '../mounts/pool-calls.ts'
import { isRemote, mountOf } from '../mounts/mount-table.ts'

const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = fs.constants
/** The magic numbers of the two file systems in statfs(2). */
const [XFS, BTRFS] = [0x58465342, 0x9123683e]
const FICLONE = 0x40049409
const BTRFS_IOC_SUBVOL_CREATE = 0x5000940e
/** The root of every subvolume has this inode number. */
const SUBVOLUME_INODE = 256
/** The size of `struct btrfs_ioctl_vol_args`, and the offset of the name in it. */
const [VOLUME_ARGS_BYTES, NAME_AT] = [4096, 8]

/** Whether files in a directory may be able to share blocks. */
export async function canShareBlocks(directory: NativePath): Promise<boolean> {
  return [XFS, BTRFS].includes((await pooled.statfs(directory)).type >>> 0) && ioctls() !== undefined
}

/** Gives an empty open file the blocks of the file at `path`, if that has this length. Returns false where that is not possible. */
export function cloneInto(fd: number, path: string, bytes: number): boolean {
  const from = openIfLength(path, bytes)
  if (from === undefined) return false
  try {
    return ioctls()?.withNumber(fd, FICLONE, from) === 0
  } finally {
    fs.closeSync(from)
  }
}

/** Runs `cloneInto` in the thread pool, because it can be slow: a large file may have many extents, or data that must be flushed first. */
export async function cloneLargeInto(fd: number, path: string, bytes: number): Promise<boolean> {
  const from = openIfLength(path, bytes)
  if (from === undefined) return false
  const clone = (): Promise<boolean> =>
    new Promise((resolve) => {
      ioctls()!.withNumber.async(fd, FICLONE, from, (error: Error | null, result: number) => resolve(error === null && result === 0))
    })
  const isCloned = await inPool(fd, clone)
  fs.closeSync(from)
  return isCloned
}

/** If `model` is a subvolume of Btrfs, makes an empty one at `path`. Returns false, with nothing made, in all other cases. */
export function makeSubvolumeLike(model: NativePath, path: NativePath): boolean {
  if (isRemote(mountOf(model))) return false
  if (fs.lstatSync(model, { throwIfNoEntry: false })?.ino !== SUBVOLUME_INODE || fs.statfsSync(model).type >>> 0 !== BTRFS) return false
  const bytes = Buffer.from(path)
  const slash = bytes.lastIndexOf('/')
  const args = Buffer.alloc(VOLUME_ARGS_BYTES)
  bytes.copy(args, NAME_AT, slash + 1)
  const parent = fs.openSync(bytes.subarray(0, slash), O_RDONLY | O_DIRECTORY)
  try {
    return ioctls()?.withBytes(parent, BTRFS_IOC_SUBVOL_CREATE, args) === 0
  } finally {
    fs.closeSync(parent)
  }
}

function openIfLength(path: string, bytes: number): number | undefined {
  // A file server may hang, and its files share no blocks with this disk.
  if (isRemote(mountOf(path))) return undefined
  try {
    const found = fs.lstatSync(nativePath(path), { throwIfNoEntry: false })
    return found?.isFile() === true && found.size === bytes ? fs.openSync(nativePath(path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK) : undefined
  } catch {
    // The caller then writes the bytes instead of cloning them.
    return undefined
  }
}
