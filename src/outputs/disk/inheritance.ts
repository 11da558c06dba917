/**
 * Tells which directories pass the same attributes on to their new files. A file may then be made in one of them and renamed into another,
 * and is as if it had been made there. It is meant for the local file systems of disk-sync.ts, and needs koffi, an optional dependency.
 */
import * as fs from 'node:fs'
import type { NativePath } from '../../system/files/native-path.ts'
import { describeAttributes } from '../../system/files/extended-attributes.ts'
import { ioctls } from '../../system/native/native-calls.ts'

/** The inode flags of ioctl_iflags(2) that say how a directory is stored: indexed, in extents, or inline. No file inherits them. */
const LAYOUT_FLAGS = 0x1000 | 0x80000 | 0x10000000
/** With these flags a directory has rules of its own for names: it encrypts them, or ignores their case. */
const NAME_FLAGS = 0x800 | 0x40000000
const FS_IOC_GETFLAGS = 0x80086601
const FS_IOC_FSGETXATTR = 0x801c581f
/** The size of `struct fsxattr`, and the offset of its count of extents. */
const [FSXATTR_BYTES, EXTENTS_AT] = [28, 8]

/**
 * A text that is equal for two directories if their files inherit the same attributes: subvolume, group, access control list, labels, inode
 * flags and project quota. Undefined if that cannot be told. Throws errno errors.
 */
export function inheritanceOf(path: NativePath): string | undefined {
  const [calls, attributes] = [ioctls(), describeAttributes(path)]
  if (calls === undefined || attributes === undefined) return undefined
  const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_DIRECTORY)
  try {
    const { dev, gid, mode } = fs.fstatSync(fd)
    // If the file system does not support these calls, the buffers stay zero.
    const [flags, extended] = [Buffer.alloc(8), Buffer.alloc(FSXATTR_BYTES)]
    calls.withBytes(fd, FS_IOC_GETFLAGS, flags)
    calls.withBytes(fd, FS_IOC_FSGETXATTR, extended)
    if ((flags.readInt32LE() & NAME_FLAGS) !== 0) return undefined
    extended.writeInt32LE(0, EXTENTS_AT)
    return [dev, gid, mode & 0o2000, flags.readInt32LE() & ~LAYOUT_FLAGS, extended.toString('hex'), attributes].join()
  } finally {
    fs.closeSync(fd)
  }
}
