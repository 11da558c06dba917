/**
 * A destination that the users of one group share. Its owner says so in the usual way: with write permission for the group and the set-gid
 * bit, as by `chmod 2775`. Every new entry then has that group. A directory does not count if all users may write it, or if it is sticky,
 * since no user could then replace another's link or history.
 */
import type * as fs from 'node:fs'
import type { NativePath } from '../../../system/files/native-path.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

const SET_GID_AND_WRITE = 0o2020
const STICKY_OR_OPEN = 0o1002

/** The id of the group that shares a directory, if one does. */
export async function sharingGroupOf(directory: NativePath): Promise<number | undefined> {
  // A directory that cannot be examined fails at its first use.
  const found = await pooled.stat(directory).catch(() => undefined)
  return found !== undefined && (found.mode & (SET_GID_AND_WRITE | STICKY_OR_OPEN)) === SET_GID_AND_WRITE ? found.gid : undefined
}

/** Lets the group read a new file, whatever the umask is. */
export async function showToGroup(file: fs.promises.FileHandle): Promise<void> {
  await file.chmod(0o640).catch(() => undefined) // not every file system has modes
}
