/** Finds the files of a placement that may change during their delivery: they are open for writing, or have just changed. */
import { isOnSharedDisk, isOpenForWriting } from '../../sources/file-writers.ts'
import { RECENT_MS } from '../../sources/source-file.ts'
import { closeFile } from '../disk/files.ts'
import { openPlaced, type Placement } from './placement.ts'

/** If a placement has more files than this, only those that are already held open are checked for writers. */
const MAX_OPENED_FILES = 1024

/** Returns the indexes of the restless files, in order. Never rejects. */
export async function findRestless(placement: Placement): Promise<number[]> {
  const { files } = placement
  const sinceNs = BigInt(Date.now() - RECENT_MS) * 1_000_000n
  // A short list that was read from its side file has no ctimes.
  const isRecent = (index: number): boolean => (files.looks.ctimeNsAt(index) || files.looks.stampAt(index).mtimeNs) > sinceNs
  const canAsk = !(await isOnSharedDisk(files.pathAt(0)))
  const restless: number[] = []
  for (let index = 0; index < files.count; index++) {
    const fd = placement.fdOf(index)
    if (isRecent(index)) restless.push(index)
    else if (!canAsk) continue
    else if (fd === undefined ? files.count <= MAX_OPENED_FILES && (await hasWriter(files.pathAt(index))) : isOpenForWriting(fd))
      restless.push(index)
  }
  return restless
}

async function hasWriter(path: string): Promise<boolean> {
  const fd = await openPlaced(path)
  if (fd === undefined) return false
  const isOpen = isOpenForWriting(fd)
  await closeFile(fd).catch(() => undefined) // Nothing was written to it.
  return isOpen
}
