/**
 * The permissions with which a file or a directory of this machine is sent.
 *
 * An access control list is not sent. The group's bits of such an entry are the list's mask, so they are cut down to the group's own.
 *
 * Windows has no such bits, and Node reports 0666 there for files and directories alike. On a receiver, everybody could write those files,
 * and nobody could enter those directories. So Windows sends the usual modes, and recognises programs by their first bytes.
 */
import { closeSync, openSync, readSync } from 'node:fs'
import { carriedBits } from '../../../core/content/tree.ts'
import { groupBitsOf } from '../../../system/files/extended-attributes.ts'
import { nativePath } from '../../../system/files/native-path.ts'

/** The first bytes of a script, and of an ELF file. */
const PROGRAM_HEADS = ['#!', '\x7fELF']
const HEAD_BYTES = 4

/** `mode` is the one that the system reports. The call may read the entry's list or its first bytes, and then blocks. It never throws. */
export function sentMode(path: string, kind: 'file' | 'directory', mode: number, platform: NodeJS.Platform = process.platform): number {
  if (platform === 'win32') return kind === 'directory' || isProgram(path) ? 0o755 : 0o644
  // Most entries let everybody or nobody read, and are not worth a further call.
  const group = ((mode >> 3) & ~mode & 0o5) === 0 ? undefined : groupBitsOf(nativePath(path))
  return mode & carriedBits(kind) & (0o1707 | ((group ?? 0o7) << 3))
}

function isProgram(path: string): boolean {
  let fd: number | undefined
  try {
    fd = openSync(nativePath(path), 'r')
    const bytes = Buffer.alloc(HEAD_BYTES)
    const head = bytes.toString('latin1', 0, readSync(fd, bytes, 0, HEAD_BYTES, 0))
    return PROGRAM_HEADS.some((known) => head.startsWith(known))
  } catch {
    return false // The reading reports a file that is gone or cannot be read.
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}
