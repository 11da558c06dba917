/**
 * Whether a file is still the one that was read: by size, inode and times of change, as make and git do it.
 *
 * A file that changed again within the same tick of the clock that stamps it would look the same. So a stamp counts only
 * when it was taken again, unchanged, after the file was read, and the file's last change was at least a tick ago by then.
 */
import { stat } from 'node:fs/promises'
import { errnoOf } from '../errors.ts'
import { nativePath } from '../native-path.ts'
import { COARSE_TICK_MS, TICK_MS } from '../sources/source-file.ts'

/** What a regular file looks like, and when it last changed. */
export interface PathStamp {
  readonly text: string
  readonly changedAt: number
  readonly isCoarse: boolean
}

/** The stamp of a regular file that lies on a disk; undefined for anything else, and for what can't be looked at. */
export async function stampOf(path: string): Promise<PathStamp | undefined> {
  try {
    const found = await stat(nativePath(path), { bigint: true })
    // A file without blocks is empty or made up when it is read, as those of /proc: its times tell nothing.
    if (!found.isFile() || found.blocks === 0n) return undefined
    const { dev, ino, size, mtimeNs, ctimeNs, ctimeMs } = found
    return { text: [dev, ino, size, mtimeNs, ctimeNs].join(':'), changedAt: Number(ctimeMs), isCoarse: ctimeNs % 1_000_000_000n === 0n }
  } catch (error) {
    // Who reads the file says what is wrong with it.
    if (errnoOf(error) !== undefined) return undefined
    throw error
  }
}

/** Whether content read between two stamps can be recognised by them later; `now` is the machine's clock, which stamps files. */
export function isReliable(before: PathStamp, after: PathStamp, now: number): boolean {
  return before.text === after.text && now - after.changedAt >= (after.isCoarse ? COARSE_TICK_MS : TICK_MS)
}
