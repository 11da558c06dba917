/**
 * Saves the files that an output would lose, just before its first rename (rescue-terms.ts has the layout). A file is saved by a hard link,
 * which takes no room and also gets the later writes of a program that has it open. Where that is impossible, it is copied.
 * Bytes that an earlier folder has for the same path are linked from there, so a file that is rewritten daily is kept only once.
 */
import * as fs from 'node:fs'
import { hostname } from 'node:os'
import { dirname, join } from 'node:path'
import { namesIn, readLink, syncDirectory, type Directory } from '../../system/files/directory.ts'
import { lookAt, type Look } from '../../system/files/look.ts'
import { isOwn } from '../disk/permissions.ts'
import { errnoName, isGone, OutputFailure } from '../../system/failures.ts'
import { copyBytes, haveSameBytes } from '../file-bytes.ts'
import { shownPath, type Job } from '../job.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'
import { nativePath, type NativePath } from '../../system/files/native-path.ts'
import { forEachOf } from '../parallel.ts'
import type { Plan } from '../phases/plan.ts'
import type { Rescued } from '../placing.ts'
import { findEndangered, type EndangeredFile } from './endangered-files.ts'
import { lacksRoom, MAX_COMPARED_FOLDERS, newFolderName, noRoot, rescuedTo, rootsFor, UNREADABLE, unrescuable } from './rescue-terms.ts'

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK, R_OK, W_OK } = fs.constants
const FILES_AT_A_TIME = 16

interface Saving extends EndangeredFile {
  readonly real: string
  /** The earlier folder that has its bytes. */
  readonly twinFolder: string | undefined
}

/** Undefined if nothing has to be saved. Errors: own-files. */
export async function rescue(job: Job, plan: Plan): Promise<Rescued | undefined> {
  const rescued = await inSomeRoot(job, plan, (root, files) => saveAll(job, root, files))
  if (rescued !== undefined) job.host.tell({ what: 'rescued', path: shownPath(job, ''), files: rescued.count, folder: rescued.folder })
  return rescued
}

/** As `rescue`, for a dry run. It names the root, and writes nothing. */
export function foreseeRescue(job: Job, plan: Plan): Promise<Rescued | undefined> {
  return inSomeRoot(job, plan, (root) => Promise.resolve(root))
}

/** Runs `save`, which returns a folder, with the first root that can take the files. */
async function inSomeRoot(
  job: Job,
  plan: Plan,
  save: (root: string, files: readonly Saving[]) => Promise<string>,
): Promise<Rescued | undefined> {
  const endangered = job.rescueRoots === undefined ? [] : await findEndangered(job, plan)
  if (endangered.length === 0) return undefined
  const first = shownPath(job, endangered[0]!.path)
  let refusal: OutputFailure | undefined
  for (const root of rootsFor(shownPath(job, ''), job.rescueRoots!)) {
    try {
      const files = await withTwins(job, root, endangered)
      await checkRoot(job, root, files)
      return rescuedTo(await save(root, files), files, job.name)
    } catch (error) {
      const errno = errnoName(error)
      if (errno === undefined && !(error instanceof OutputFailure)) throw error
      refusal ??= errno === undefined ? (error as OutputFailure) : unrescuable(first, `writing to ${root} fails with ${errno}`, error)
    }
  }
  throw refusal ?? unrescuable(first, noRoot([]))
}

async function withTwins(job: Job, root: string, endangered: readonly EndangeredFile[]): Promise<Saving[]> {
  const earlier: string[] = []
  for (const name of (await namesIn(nativePath(root)).catch((): string[] => [])).sort().reverse()) {
    if (earlier.length === MAX_COMPARED_FOLDERS) break
    if ((await lookIfThere(join(root, name, shownPath(job, '')))) !== undefined) earlier.push(join(root, name))
  }
  const files: Saving[] = []
  await forEachOf(endangered.entries(), FILES_AT_A_TIME, ([index, file]) =>
    job.directories.in(file.home, async (directory) => {
      const real = join(directory.real, file.name)
      let twinFolder: string | undefined
      for (const folder of earlier) twinFolder ??= (await isTwin(join(folder, real), file, directory.at(file.name))) ? folder : undefined
      files[index] = { ...file, real, twinFolder }
    }),
  )
  return files
}

/** An error counts as a difference, so the file is saved again. */
async function isTwin(copy: string, { found, isFilled }: EndangeredFile, path: NativePath): Promise<boolean> {
  const twin = await lookIfThere(copy)
  if (twin?.kind !== found.kind || twin.bytes !== found.bytes) return false
  // An interrupted output has linked it. That saves it unless its bytes can still change by another name.
  if (twin.dev === found.dev && twin.inode === found.inode) return isFilled !== true && found.links === 2
  try {
    if (found.kind === 'symlink') return (await readLink(nativePath(copy))) === (await readLink(path))
    await using first = await openToRead(nativePath(copy))
    await using second = await openToRead(path)
    return await haveSameBytes(first, second)
  } catch {
    return false
  }
}

/** Refuses a root that this user may not write, and files that would have to be copied but are unreadable or do not fit. */
async function checkRoot(job: Job, root: string, files: readonly Saving[]): Promise<void> {
  let nearest = root
  while ((await lookIfThere(nearest)) === undefined) nearest = dirname(nearest)
  if (nearest === root) await checkOwn(root, files)
  await pooled.access(nativePath(nearest), W_OK)
  const { dev } = await pooled.stat(nativePath(nearest), { bigint: true })
  let bytes = 0
  for (const file of files) {
    const { found, real, twinFolder } = file
    if (twinFolder !== undefined || found.kind !== 'file' || (mayLink(file) && found.dev === String(dev))) continue
    await job.directories
      .in(file.home, (directory) => pooled.access(directory.at(file.name), R_OK))
      .catch((error: unknown) => {
        if (!isGone(error)) throw unrescuable(real, UNREADABLE, error)
      })
    bytes += found.bytes
  }
  const { bavail, bsize, blocks } = await pooled.statfs(nativePath(nearest))
  // Some file systems report no size at all.
  if (blocks > 0 && bytes > bavail * bsize) throw unrescuable(files[0]!.real, lacksRoom(root, bytes, bavail * bsize))
}

/** In /var/tmp another user may have made a folder or a link of the root's name first. */
async function checkOwn(root: string, files: readonly Saving[]): Promise<void> {
  const found = await lookAt(nativePath(root))
  if (found?.uid !== process.getuid?.()) throw unrescuable(files[0]!.real, `${root} belongs to another user`)
}

/** Returns the folder that has all the files. */
async function saveAll(job: Job, root: string, files: readonly Saving[]): Promise<string> {
  const { twinFolder } = files[0]!
  if (twinFolder !== undefined && files.every((file) => file.twinFolder === twinFolder)) return twinFolder
  const made = await pooled.mkdir(nativePath(root), { recursive: true, mode: 0o700 })
  await checkOwn(root, files)
  const folder = join(root, newFolderName(hostname()))
  await pooled.mkdir(nativePath(folder), 0o700)
  try {
    const directories = new Set([dirname(made ?? folder)])
    for (const { real } of files)
      for (let one = dirname(join(folder, real)); !directories.has(one); one = dirname(one)) directories.add(one)
    for (const one of directories) await pooled.mkdir(nativePath(one), { recursive: true, mode: 0o700 })
    await forEachOf(files, FILES_AT_A_TIME, (file) => job.directories.in(file.home, (directory) => save(directory, file, folder)))
    await forEachOf(directories, FILES_AT_A_TIME, (one) => syncDirectory(nativePath(one)))
    return folder
  } catch (error) {
    // The destination still has all the files, and half a copy must not pass for one.
    await pooled.rm(nativePath(folder), { recursive: true, force: true }).catch(() => undefined)
    throw error
  }
}

async function save(directory: Directory, file: Saving, folder: string): Promise<void> {
  const { name, real, found, twinFolder } = file
  const [from, to] = [directory.at(name), nativePath(join(folder, real))]
  const isLinked = (path: NativePath): Promise<boolean> =>
    pooled.link(path, to).then(
      () => true,
      () => false,
    )
  try {
    if (found.kind === 'symlink') return await pooled.symlink(nativePath(await readLink(from)), to)
    if (twinFolder !== undefined && (await isLinked(nativePath(join(twinFolder, real))))) return
    if (!mayLink(file) || !(await isLinked(from))) await copy(from, to)
  } catch (error) {
    // A program may have removed its own file meanwhile.
    if (!isGone(error) || (await lookAt(from)) !== undefined) throw error
  }
}

/**
 * A hard link is no copy of a file that is overwritten in place, or that can be changed later by another of its names. The commit may find
 * that another user's file has to be overwritten in place.
 */
function mayLink({ isFilled, found }: EndangeredFile): boolean {
  return isFilled !== true && found.links === 1 && (isOwn(found) || process.geteuid?.() === 0)
}

/** The copy gets the file's permission bits and time, and its owner if this user may give files away. */
async function copy(from: NativePath, to: NativePath): Promise<void> {
  await using source = await openToRead(from)
  await using target = await pooled.open(to, 'wx', 0o600)
  const { mode, uid, gid, atime, mtime } = await source.stat()
  await copyBytes(source, target)
  // The bytes matter, and not every user or file system can set the rest.
  await Promise.allSettled([target.chown(uid, gid), target.chmod((mode & 0o777) | 0o400), target.utimes(atime, mtime)])
  await target.sync()
}

function openToRead(path: NativePath): Promise<fs.promises.FileHandle> {
  return pooled.open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
}

/** An earlier folder may have a file where the path has a directory. */
function lookIfThere(path: string): Promise<Look | undefined> {
  return lookAt(nativePath(path)).catch(() => undefined)
}
