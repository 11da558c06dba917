/** Tells the damage that a disk has done to files of the machine from the changes of their owner, which give a file another stamp. */
import type { Manifest } from '../../../../core/content/manifest.ts'
import type { RunBatch } from '../../../../outputs/disk/file-batches.ts'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import type { Stamp } from '../../../../system/files/look.ts'
import { closeFile } from '../disk/files.ts'
import { inPool } from '../../../../system/mounts/pool-calls.ts'
import { findChanged, lookAtFile, openPlaced, type Placement } from './placement.ts'

/** Consecutive files of a placement, and the bad chunks that lie in just these. */
interface Suspects {
  readonly first: number
  readonly last: number
  readonly chunks: number[]
}

/** Groups ascending chunks by their files, so that a large file is looked at once. Chunks before the placement are left out. */
export function suspectsOf(manifest: Manifest, chunks: readonly number[], { files, start }: Placement): Suspects[] {
  const groups: Suspects[] = []
  for (const chunk of chunks) {
    const [from, to] = [Math.max(start, manifest.chunkOffset(chunk)), manifest.chunkOffset(chunk + 1)]
    if (from >= to || files.count === 0) continue
    const [first, last, group] = [files.indexAt(from), files.indexAt(to - 1), groups.at(-1)]
    if (group?.first === first && group.last === last) group.chunks.push(chunk)
    else groups.push({ first, last, chunks: [chunk] })
  }
  return groups
}

/**
 * Looks at the files of bad chunks. Returns undefined if one of them has another size or mtime, which explains the chunks.
 *
 * They are damaged if they can be opened and have kept their ctimes too. A placement's ctimes may be from before a rename, so the
 * content's data file `own` gives the time: it is emptied or truncated once the files have their names.
 */
export async function findDamage(
  { first, last }: Suspects,
  { files }: Placement,
  own: string,
  runBatch: RunBatch,
): Promise<{ stamps: Stamp[]; path: string; isDamaged: boolean } | undefined> {
  const some = FileList.of(Array.from({ length: last - first + 1 }, (_, index) => files.at(first + index)))
  const { looks, changed } = await findChanged(some, runBatch)
  if (changed.length > 0) return undefined
  const placedAtNs = (await lookAtFile(own))?.ctimeNs ?? 0n
  const all = some.where(() => true)
  let isDamaged = all.every((index) => looks.isSame(index, some.looks, index) || looks.stampAt(index).ctimeNs <= placedAtNs)
  for (const index of all) isDamaged &&= await canOpen(some.pathAt(index))
  return { stamps: all.map((index) => looks.recordedAt(index)!), path: some.pathAt(0), isDamaged }
}

async function canOpen(path: string): Promise<boolean> {
  const fd = await openPlaced(path)
  if (fd !== undefined) await inPool(path, () => closeFile(fd), 'look')
  return fd !== undefined
}
