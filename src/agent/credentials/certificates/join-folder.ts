/**
 * The folder `trust-joining/`, in which a machine prepares to join, so that a join that fails half-way uses up nothing.
 *
 * Seeds record a name and the use of a token under the machine's key. So the key is on disk before a seed is asked, and the next attempt
 * uses it again. Room for the answer is reserved first too: on a full disk the join fails before any seed has heard of it.
 */
import { createPrivateKey, randomBytes } from 'node:crypto'
import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fromErrno } from '../../../system/errno.ts'
import { makeKey } from './certificates.ts'
import { TrustFiles } from './trust-files.ts'

/** Enough for the files of a cluster with a thousand revocations. */
const RESERVE_BYTES = 128 * 1024

/**
 * Returns the folder with the machine's key in it: the given one, else that of an earlier attempt, else a new one. Errors:
 * data-dir-unusable, no-space.
 */
export async function prepareJoin(dataDirectory: string, given: string | undefined): Promise<{ files: TrustFiles; key: string }> {
  const files = new TrustFiles(dataDirectory, 'trust-joining')
  await onDisk(dataDirectory, () => mkdir(dataDirectory, { recursive: true }))
  const earlier = await files.read('node.key')
  const key = given ?? (isKey(earlier) ? earlier : makeKey())
  if (key !== earlier) await files.write('node.key', key)
  await clear(files)
  try {
    // Random text takes its room on a file system that compresses, too.
    await files.write('reserve', randomBytes(RESERVE_BYTES).toString('base64'))
  } catch (error) {
    await clear(files)
    throw error
  }
  return { files, key }
}

/** Frees the reserved room, once the seed has answered. Errors: data-dir-unusable. */
export function useReserve(files: TrustFiles): Promise<void> {
  return clear(files)
}

/** Removes all files but the key. An earlier attempt may have left those of another cluster. */
function clear({ directory }: TrustFiles): Promise<void> {
  return onDisk(directory, async () => {
    for (const name of await readdir(directory)) if (name !== 'node.key') await rm(join(directory, name), { force: true, recursive: true })
  })
}

function isKey(text: string): boolean {
  try {
    return createPrivateKey(text).asymmetricKeyType === 'ec'
  } catch {
    return false // The file is missing or damaged.
  }
}

async function onDisk(path: string, work: () => Promise<unknown>): Promise<void> {
  try {
    await work()
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path })
  }
}
