/**
 * Detects names that a file system treats as one: `README` and `readme`, or two encodings of an accented letter. Inode numbers do not show
 * this, because some of these file systems invent one for each name. The directory listing does.
 */
import { namesIn, type Directory } from '../system/files/directory.ts'
import { lookAt } from '../system/files/look.ts'
import { pathIn, type Job } from './job.ts'
import { pooled } from '../system/mounts/pool-calls.ts'

/** An existing path, and a path of the content that has the same folded form. */
export interface Respelling {
  readonly path: string
  readonly named: string
}

/** A path as seen by a file system that ignores case and Unicode normalisation. */
export function foldedPath(path: string): string {
  return path.normalize('NFC').toLowerCase()
}

/** If both names lead to the same entry, its name in the listing. Undefined if they are two entries or one is missing. */
export async function findOneName(directory: Directory, name: string, other: string): Promise<string | undefined> {
  const listed = await namesIn(directory.at('.'))
  if (listed.includes(name) && listed.includes(other)) return undefined
  const looks = [await lookAt(directory.at(name)), await lookAt(directory.at(other))]
  return looks.includes(undefined) ? undefined : (listed.find((one) => foldedPath(one) === foldedPath(name)) ?? name)
}

/** Whether both paths lead to the same entry, as they do after the source has renamed it from one to the other. */
export function isRespelled(job: Job, respelling: Respelling): Promise<boolean> {
  return forEachDifference(job, respelling, () => Promise.resolve())
}

/** Gives an entry the content's spelling. */
export async function respell(job: Job, respelling: Respelling): Promise<void> {
  await forEachDifference(job, respelling, (directory, listed, spelling) => pooled.rename(directory.at(listed), directory.at(spelling)))
  await job.directories.close() // a directory opened by its old name may be stale now
}

/** Visits the names on the way that are listed under another spelling. Returns false as soon as the two paths part. */
async function forEachDifference(
  job: Job,
  { path, named }: Respelling,
  visit: (directory: Directory, listed: string, spelling: string) => Promise<void>,
): Promise<boolean> {
  const spellings = named.split('/')
  for (const [depth, name] of path.split('/').entries()) {
    const spelling = spellings[depth] ?? ''
    if (name === spelling) continue
    const isOne = await job.directories.in(pathIn(job, spellings.slice(0, depth).join('/')), async (directory) => {
      const listed = await findOneName(directory, name, spelling)
      if (listed !== undefined && listed !== spelling) await visit(directory, listed, spelling)
      return listed !== undefined
    })
    if (!isOne) return false
  }
  return true
}
