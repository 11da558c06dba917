/**
 * Finds out whether the files of the data directory were put back from a copy. The chains then lack their last batches, although the
 * directory itself is the same.
 *
 * The mark is a file that holds its own inode number and time of creation, which no copy keeps. Each start writes a new one, so rsync does
 * not pass over it as unchanged. A snapshot of a whole file system keeps both values, and is not noticed.
 */
import type { BigIntStats } from 'node:fs'
import { mkdir, readFile, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { writeAside } from '../../../system/files/write-aside.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'

/** False without a mark. Errors: data-dir-unusable. */
export async function isCopied(path: string): Promise<boolean> {
  try {
    return (await readFile(path, 'utf8')) !== identityOf(await stat(path, { bigint: true }))
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return false
    throw fromErrno(error, { doing: 'data-dir', path })
  }
}

/** Marks the present files as the original. Throws errno errors. */
export async function markAsOriginal(path: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  await writeAside(path, async (file) => file.writeFile(identityOf(await file.stat({ bigint: true }))))
  // Without statx, Node gives the time of the last change as that of the creation. Every start would look like one of a copy.
  if (await isCopied(path)) await rm(path)
}

function identityOf({ ino, birthtimeNs }: BigIntStats): string {
  return `${ino} ${birthtimeNs}\n`
}
