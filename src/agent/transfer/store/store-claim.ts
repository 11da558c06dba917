/** Holds a data directory for a store that is opened only when it is needed, perhaps many times and in other threads. */
import * as fs from 'node:fs'
import { join, resolve } from 'node:path'
import { fromErrno } from '../../../system/errno.ts'
import { openJournal, readJournal } from './journal.ts'
import { lockDirectory, type DirectoryLock, type LockOptions } from './lock.ts'

export interface StoreClaim {
  readonly lock: DirectoryLock
  /** The store has no contents and nothing to clear away. Otherwise only opening it shows whether it is usable. */
  readonly isEmpty: boolean
}

/**
 * Locks a data directory, and makes its store if there is none. Rejects with the errors of `openStore`.
 * For `onLost` and `options` see `lockDirectory`.
 */
export async function claimStore(given: string, onLost: () => void, options?: Partial<LockOptions>): Promise<StoreClaim> {
  const directory = resolve(given)
  let lock: DirectoryLock | undefined
  try {
    await fs.promises.mkdir(directory, { recursive: true, mode: 0o755 })
    lock = await lockDirectory(directory, onLost, options)
    return { lock, isEmpty: await prepareIfEmpty(directory) }
  } catch (error) {
    lock?.release()
    throw fromErrno(error, { doing: 'data-dir', path: directory })
  }
}

/** The directory of a store's contents. */
export function contentsDirectoryOf(directory: string): string {
  return join(directory, 'contents')
}

/** The directory of a store's kept versions. */
export function versionsDirectoryOf(directory: string): string {
  return join(directory, 'kept-versions')
}

/** Returns whether the store is empty. If so, its journal is written now, because a full disk may not allow that later. */
async function prepareIfEmpty(directory: string): Promise<boolean> {
  const contents = contentsDirectoryOf(directory)
  await fs.promises.mkdir(contents, { recursive: true, mode: 0o700 })
  if ((await fs.promises.readdir(contents)).length > 0) return false
  const path = join(directory, 'journal')
  const { validBytes, lostBytes, asides } = readJournal(path)
  if (lostBytes > 0 || asides.size > 0) return false
  if (validBytes > 0) await fs.promises.access(path, fs.constants.W_OK)
  else await (await openJournal(path, 0, () => [])).close()
  return true
}
