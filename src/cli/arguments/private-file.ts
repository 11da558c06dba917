/** Files that a command reads and writes itself, as the user who runs it: exports, backups and archives for support. */
import { randomBytes } from 'node:crypto'
import { fchmodSync, fstatSync } from 'node:fs'
import { link, lstat, open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Readable } from 'node:stream'
import { nativePath } from '../../system/files/native-path.ts'
import { Failure, failure } from '../client/failure.ts'

/** `what` says what the file should be, such as `an export`. Errors: usage, path-not-found, path-not-readable. */
export async function openInput(path: string, what: string): Promise<Readable> {
  try {
    if ((await stat(nativePath(path))).isDirectory())
      throw await failure('usage', { reason: `${path} is a directory, not the file of ${what}.` })
    return (await open(nativePath(path))).createReadStream()
  } catch (error) {
    throw await worded(error, 'read-path', path)
  }
}

/** Writes a file aside with the mode 0600, and then gives it its name. After a failure the path is as it was. */
export async function writePrivate(path: string, pieces: AsyncIterable<Buffer>, mayReplace: boolean): Promise<void> {
  // If stat fails, the write reports why.
  const found = await stat(nativePath(path)).catch(() => undefined)
  if (found?.isFile() === false) throw await failure('usage', { reason: `${path} is not a regular file; - is standard output.` })
  if (found !== undefined && !mayReplace) throw await failure('dest-exists', { path })
  const target = found === undefined ? path : await realpath(nativePath(path))
  const aside = join(dirname(target), `.polycast-partial-${randomBytes(6).toString('hex')}`)
  try {
    await writeFile(nativePath(aside), pieces, { flag: 'wx', mode: 0o600, flush: true })
    await (mayReplace ? rename(nativePath(aside), nativePath(target)) : nameAnew(aside, target))
    const { syncDirectory } = await import('../../system/files/directory.ts')
    // The file is whole. A directory that can be written but not read cannot be synced.
    await syncDirectory(dirname(target)).catch(() => undefined)
  } catch (error) {
    throw await worded(error, 'write-dest', path)
  } finally {
    // The first failure is the one to tell.
    await rm(nativePath(aside), { force: true }).catch(() => undefined)
  }
}

/**
 * The shell makes the file of `COMMAND - > FILE` with its umask, which usually lets all users read it. This gives it the mode 0600, and
 * returns false if it stays open.
 */
export function makeOutputPrivate(): boolean {
  try {
    const found = fstatSync(1)
    if (found.isFile() && (found.mode & 0o077) !== 0) fchmodSync(1, 0o600)
    return true
  } catch {
    return false // The file is another user's, or its file system has no modes.
  }
}

/** Unlike a rename, a link does not replace a file that has appeared meanwhile. */
async function nameAnew(aside: string, path: string): Promise<void> {
  try {
    await link(nativePath(aside), nativePath(path))
  } catch {
    if ((await lstat(nativePath(path)).catch(() => undefined)) !== undefined) throw await failure('dest-exists', { path })
    // The file system has no links.
    await rename(nativePath(aside), nativePath(path))
  }
}

/** Words an error of the operating system. Errors that have their words already stay as they are. */
export async function worded(error: unknown, doing: 'read-path' | 'write-dest', path: string): Promise<Failure> {
  if (error instanceof Failure) return error
  const { isPolycastError, serialiseError } = await import('../../system/errors.ts')
  if (isPolycastError(error)) return new Failure(serialiseError(error))
  const { fromErrno } = await import('../../system/errno.ts')
  // The table's advice is for paths that an agent reads and writes.
  const advice = 'This command opens the file itself, on this machine and as the user who runs it.'
  return new Failure({ ...serialiseError(fromErrno(error, { doing, path })), advice })
}
