/**
 * Hands the store's copy of a file over to a program of the agent's own user, such as `get -o`, so that its bytes are written once.
 *
 * The store only gives its data file a second name in its own directory. The program renames that to the destination with its own rights.
 * Meanwhile the data file is a hard link like any other: reads are verified, and a copy replaces it before a write. So a program or an
 * agent that dies in between leaves a content that still works.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import type { ContentCore } from '../content-core.ts'
import { hasOtherNames, shortenFile } from '../disk/files.ts'
import { mayBeGiven } from './handover.ts'

/** Gives the verified data file a second name that ends with `key`, and returns its path. Call it in the content's turn. */
export async function offerCopy(content: ContentCore, key: string): Promise<string | undefined> {
  if (!mayBeGiven(content) || content.manifest.treeBytes > 0 || hasOtherNames(content.path)) return undefined
  await content.requireGood(0, content.totalBytes ?? 0)
  const path = offeredPath(content, key)
  try {
    await fs.promises.link(content.path, path)
  } catch {
    return undefined // The file system has no hard links, or no room for a name. The program then reads the bytes instead.
  }
  content.isShared = true
  return path
}

/** Removes the second name, if the program has not taken it. */
export function withdrawOffer(content: ContentCore, key: string): Promise<void> {
  return fs.promises.rm(offeredPath(content, key), { force: true }).catch(content.onDiskError)
}

/** The file at a path of the machine, as the list of a placement. Undefined unless it is the content's data file. */
export async function takenFile(content: ContentCore, path: string): Promise<FileList | undefined> {
  // The agent may not see the program's files, as in a sandbox.
  const stamp = await pooled.lstat(nativePath(path), { bigint: true }).catch(() => undefined)
  const own = await fs.promises.stat(content.path, { bigint: true }).catch(content.onDiskError)
  const bytes = content.totalBytes ?? 0
  return stamp?.dev === own.dev && stamp.ino === own.ino ? FileList.of([{ path, offset: 0, bytes, stamp }]) : undefined
}

/** Makes the data file the store's alone again. If it still has another name, a copy replaces it. Call it in the content's turn. */
export async function keepOwnCopy(content: ContentCore): Promise<void> {
  if (content.placedAt !== undefined || !content.isShared || content.stamp === undefined) return
  await content.relocate([], undefined, () => shortenFile(content.path, content.totalBytes ?? 0)).catch(content.onDiskError)
}

function offeredPath({ directory }: ContentCore, key: string): string {
  return join(directory, `offer-${key}`)
}
