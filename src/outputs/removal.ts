/** Removes files and directories, without ever leaving the opened directory or entering another file system. */
import { join } from 'node:path'
import { namesIn, type Directory } from '../system/files/directory.ts'
import { errnoName, isGone } from '../system/failures.ts'
import { lookAt, type Look } from '../system/files/look.ts'
import { isOwn, unlinkingIn, type MayUnlink } from './disk/permissions.ts'
import { pooled } from '../system/mounts/pool-calls.ts'

/** Whether an entry, given by its real path, may be removed. A directory's entries are asked about separately. */
export type MayGo = (path: string, found: Look) => Promise<boolean>

export const ALL_MAY_GO: MayGo = () => Promise.resolve(true)

/** The first entry at or below a name that must stay; undefined if all may go. */
export async function findStaying(parent: Directory, name: string, found: Look, mayGo: MayGo): Promise<string | undefined> {
  const path = join(parent.real, name)
  if (!(await mayGo(path, found))) return path
  if (found.kind !== 'directory') return undefined
  await using directory = await parent.child(name)
  for (const [inside, look] of await looksIn(directory)) {
    const staying = await findStaying(directory, inside, look, mayGo)
    if (staying !== undefined) return staying
  }
  return undefined
}

/**
 * Removes the entries at or below a name that may go. A directory stays if anything in it stays. Returns how many files and links were
 * removed. With `onStuck`, an entry that cannot be removed is reported by its real path, and the removal goes on.
 */
export async function remove(
  parent: Directory,
  name: string,
  found: Look,
  mayGo: MayGo,
  onStuck?: (path: string) => void,
): Promise<number> {
  let removed = 0
  /** Returns whether nothing is left in the subdirectory. */
  const empty = async (directory: Directory, inside: string, look: Look): Promise<boolean> => {
    await using child = await directory.child(inside)
    return await whileOpenedUp(child, look, () => holdsForAll(child, visit))
  }
  /** Returns whether the entry is gone. */
  const visit = async (directory: Directory, inside: string, look: Look): Promise<boolean> => {
    const path = join(directory.real, inside)
    try {
      if (!(await mayGo(path, look))) return false
      if (look.kind === 'directory') {
        const isEmpty = await empty(directory, inside, look)
        if (isEmpty) await removeIfEmpty(directory, inside)
        return isEmpty
      }
      await pooled.unlink(directory.at(inside))
      removed++
      return true
    } catch (error) {
      if (isGone(error)) return true
      if (onStuck === undefined || errnoName(error) === undefined) throw error
      onStuck(path)
      return false
    }
  }
  await visit(parent, name, found)
  return removed
}

/**
 * Does what `remove` does, but only looks. `meet` gets the real path of each entry that would be removed or would be stuck. `mayUnlink` is
 * that of `parent`. Returns whether the name would be gone.
 */
export async function foreseeRemoval(
  parent: Directory,
  name: string,
  found: Look,
  mayGo: MayGo,
  mayUnlink: MayUnlink,
  meet: (path: string, found: Look, isStuck: boolean) => void,
): Promise<boolean> {
  const path = join(parent.real, name)
  if (!(await mayGo(path, found))) return false
  const wouldBeEmpty = async (): Promise<boolean> => {
    await using directory = await parent.child(name)
    const mayUnlinkInside = await unlinkingIn(directory, true)
    return await holdsForAll(directory, (_, inside, look) => foreseeRemoval(directory, inside, look, mayGo, mayUnlinkInside, meet))
  }
  let isStuck = false
  try {
    if (found.kind === 'directory' && !(await wouldBeEmpty())) return false
  } catch (error) {
    if (isGone(error)) return true
    if (errnoName(error) !== 'EACCES') throw error
    // The owner of an unreadable directory can open it up. Its files cannot be counted before that.
    isStuck = !isOwn(found)
  }
  isStuck ||= !(await mayUnlink(name, found))
  meet(path, found, isStuck)
  return !isStuck
}

/** Removes a directory in which nothing is left. */
export async function removeIfEmpty(parent: Directory, name: string): Promise<void> {
  try {
    await pooled.rmdir(parent.at(name))
  } catch (error) {
    // Something is in it or mounted on it, or it is gone.
    if (!['ENOTEMPTY', 'EEXIST', 'EBUSY', 'ENOENT', 'ENOTDIR'].includes(errnoName(error) ?? '')) throw error
  }
}

/** Removes a private file or directory tree, and returns whether it is all gone. */
export async function removeTree(parent: Directory, name: string): Promise<boolean> {
  const found = await lookAt(parent.at(name))
  if (found !== undefined) await remove(parent, name, found, ALL_MAY_GO, () => undefined)
  return (await lookAt(parent.at(name))) === undefined
}

/** Runs `work` while a directory of this user is readable and writable. Its mode is restored, because it may stay. */
async function whileOpenedUp<T>(directory: Directory, found: Look, work: () => Promise<T>): Promise<T> {
  if ((found.mode & 0o700) === 0o700 || !isOwn(found)) return work()
  await pooled.chmod(directory.at(''), found.mode | 0o700)
  try {
    return await work()
  } finally {
    await pooled.chmod(directory.at(''), found.mode)
  }
}

/** Calls `visit` for every entry of a directory, and returns whether all calls gave true. */
async function holdsForAll(
  directory: Directory,
  visit: (directory: Directory, name: string, found: Look) => Promise<boolean>,
): Promise<boolean> {
  let holds = true
  for (const [name, look] of await looksIn(directory)) holds = (await visit(directory, name, look)) && holds
  return holds
}

async function looksIn(directory: Directory): Promise<[name: string, look: Look][]> {
  const looks: [string, Look][] = []
  for (const name of await namesIn(directory.at('.'))) {
    const look = await lookAt(directory.at(name))
    if (look !== undefined) looks.push([name, look])
  }
  return looks
}
