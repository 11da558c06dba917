/**
 * Tells whether a file is unchanged since it was read. Like make and git, it compares size, inode and times of change.
 *
 * A file that changed again within one tick of the file system's clock would look the same. So a stamp counts only if it is still the same
 * after the file was read, and the last change is at least one tick old by then.
 */
import { errnoOf } from '../../../system/errno.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { COARSE_TICK_MS, TICK_MS } from '../../transfer/sources/source-file.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

/** The stamp of a regular file, and the time of its last change. */
export interface PathStamp {
  readonly text: string
  readonly changedAt: number
  readonly isCoarse: boolean
}

/** The stamp of a regular file on a disk. Undefined for anything else, and if `stat` fails. */
export async function stampOf(path: string): Promise<PathStamp | undefined> {
  try {
    const found = await pooled.stat(nativePath(path), { bigint: true })
    // A file without blocks is empty or generated on each read, like those of /proc. Its times say nothing.
    if (!found.isFile() || found.blocks === 0n) return undefined
    const { dev, ino, size, mtimeNs, ctimeNs, ctimeMs } = found
    return { text: [dev, ino, size, mtimeNs, ctimeNs].join(':'), changedAt: Number(ctimeMs), isCoarse: ctimeNs % 1_000_000_000n === 0n }
  } catch (error) {
    // The code that reads the file reports the error.
    if (errnoOf(error) !== undefined) return undefined
    throw error
  }
}

/** Whether the stamps before and after a read can identify the content later. `now` is the machine's clock, which stamps files. */
export function isReliable(before: PathStamp, after: PathStamp, now: number): boolean {
  return before.text === after.text && now - after.changedAt >= (after.isCoarse ? COARSE_TICK_MS : TICK_MS)
}
