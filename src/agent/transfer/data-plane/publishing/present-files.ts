/** Lists the files that are at a destination before its first delivery, because they may hold most of the content. */
import { constants } from 'node:fs'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { errnoOf } from '../../../../system/errno.ts'
import { throwIfCancelled } from '../../sources/cancel.ts'
import type { QuickFiles } from '../../sources/quick-files.ts'

/** A destination may hold much else. So no more is read than this many times the content's length, and no more names are looked at. */
const MAX_BYTES_TIMES = 2
const MAX_NAMES = 500_000

/** The readable files at or below `dest`, in the order of a tree, as the parts of one content. No link is followed. Errors: cancelled. */
export async function listPresentFiles(dest: string, totalBytes: number, system: QuickFiles, signal: AbortSignal): Promise<FileList> {
  const files = new FileList()
  const paths = [dest]
  let offset = 0
  for (let names = 0, path; names < MAX_NAMES && (path = paths.pop()) !== undefined; names++) {
    if (system.isTurnDue()) await new Promise(setImmediate)
    throwIfCancelled(signal)
    try {
      const stats = system.lookAt(path)
      const bytes = Number(stats.size)
      if (stats.isDirectory()) for (const name of system.namesIn(path).reverse()) paths.push(`${path}/${name}`)
      if (!stats.isFile() || bytes === 0 || offset + bytes > MAX_BYTES_TIMES * totalBytes) continue
      await (await system.open(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW)).close()
      files.looks.set(files.add(path, offset, bytes), stats)
      offset += bytes
    } catch (error) {
      // The plan of the output reports the files that matter and cannot be read.
      if (errnoOf(error) === undefined) throw error
    }
  }
  return files
}
