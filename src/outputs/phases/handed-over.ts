/**
 * Tells a delivered directory that was given to another user, as by a hook's `chown -R`, from one that this user has planted. The record
 * has no stamp of a directory. But a file that a delivery wrote, and that is still in it, shows that it is the same one.
 */
import { findDelivered, type Delivered } from '../delivered.ts'
import { lookAt, lookOf, type Look } from '../../system/files/look.ts'
import { checkNotPlanted } from '../disk/planted.ts'
import { pathIn, splitPath, type Job } from '../job.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

/** Caches the answer for each job, because a plan asks once for every entry of that user. */
const owners = new WeakMap<Job, Promise<number | undefined>>()

/** As `checkNotPlanted`, but accepts the user that the order names, and the one that a delivered destination was given to. */
export async function checkOwner(job: Job, path: string, uid: number): Promise<void> {
  if (uid === job.rights.uid) return
  await checkNotPlanted(path, uid).catch(async (error: unknown) => {
    if (!owners.has(job)) owners.set(job, findNewOwner(job))
    if (uid !== (await owners.get(job))) throw error
  })
}

/** Whether `found` is the very file that a delivery wrote at a path below the destination. */
export function isDeliveredFile(before: Delivered | undefined, path: string, found: Look | undefined): boolean {
  return found?.kind === 'file' && findDelivered(before?.entries.get(path) ?? [], found)?.stamp?.inode === found.inode
}

async function findNewOwner(job: Job): Promise<number | undefined> {
  const { before, directories, parent, name } = job
  let isDelivered = job.unchanged.files > 0
  for (const path of before?.entries.keys() ?? []) {
    if (isDelivered) break
    const [home, below] = splitPath(pathIn(job, path))
    // A file that cannot be looked at proves nothing.
    const stats = await directories.in(home, (directory) => pooled.lstat(directory.at(below), { bigint: true })).catch(() => undefined)
    // A forged file can have the size, the mtime and the reused inode of a removed one, but not an early birth.
    isDelivered = stats !== undefined && isDeliveredFile(before, path, lookOf(stats)) && stats.birthtimeMs <= before!.at
  }
  return isDelivered ? (await lookAt(parent.at(name)))?.uid : undefined
}
