/**
 * Scans the directory `contents` at the start and compares it with the journal. No content's bytes are read here. They are verified later,
 * while the node is at work.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { errorCode } from '../../../core/lib/unknown-values.ts'
import { isPolycastError } from '../../base/errors.ts'
import { closeFile, openFile, randomName } from './disk/files.ts'
import { CONTENT_NAME, TRASH_NAME } from './space/garbage.ts'
import type { FileStamp, JournalState } from './journal.ts'
import type { ContentHost } from './content-host.ts'
import { readStamp } from './content-sync.ts'
import { Content } from './stored-content.ts'

/** The result of the scan. */
export interface FoundContents {
  readonly contents: Content[]
  /** Directories without a usable manifest or data file. */
  readonly discarded: { readonly id: string; readonly reason: string }[]
  /** Paths to remove. */
  readonly leftovers: string[]
  /** Contents that could not be looked at, and are left as they are. */
  readonly failures: { readonly id: string; readonly error: unknown }[]
}

/** Looks at every directory of a content; rejects with errno errors. */
export async function findContents(directory: string, state: JournalState, host: ContentHost<Content>): Promise<FoundContents> {
  const found: FoundContents = { contents: [], discarded: [], leftovers: [], failures: [] }
  const ids: string[] = []
  for (const name of await fs.promises.readdir(directory)) {
    if (CONTENT_NAME.test(name)) ids.push(name)
    else if (TRASH_NAME.test(name)) found.leftovers.push(join(directory, name))
  }
  const stamps = await Promise.all(ids.map((id) => stampOrError(join(directory, id))))
  for (const [index, id] of ids.entries()) {
    const stamp = stamps[index] as FileStamp | Error
    const path = join(directory, id)
    try {
      if (stamp instanceof Error) throw stamp
      found.contents.push(findOne(path, id, stamp, state, host))
    } catch (error) {
      if (!isPolycastError(error, 'content-damaged') && errorCode(error) !== 'ENOENT') {
        found.failures.push({ id, error })
        continue
      }
      found.discarded.push({ id, reason: (error as Error).message })
      const trash = join(directory, `.trash-${randomName()}`)
      await fs.promises.rename(path, trash) // its name has to be free before the store opens
      found.leftovers.push(trash)
    }
  }
  return found
}

function findOne(path: string, id: string, stamp: FileStamp, state: JournalState, host: ContentHost<Content>): Content {
  const record = state.contents.get(id)
  if (record === undefined) return Content.adopted(path, id, host)
  const ifSame = (known: FileStamp | undefined): FileStamp | undefined =>
    known?.bytes === stamp.bytes && known.mtimeNs === stamp.mtimeNs ? stamp : undefined
  return Content.found(path, { ...record, complete: ifSame(record.complete) }, ifSame(state.clean?.get(id)), host)
}

async function stampOrError(directory: string): Promise<FileStamp | Error> {
  const path = join(directory, 'data')
  try {
    return await readStamp(path)
  } catch (error) {
    // A crash came right after the data file was renamed to a delivered file. The bytes are found there.
    if (errorCode(error) !== 'ENOENT' || !fs.existsSync(join(directory, 'places'))) return error as Error
  }
  try {
    await closeFile(await openFile(path, 'wx'))
    return await readStamp(path)
  } catch (error) {
    return error as Error
  }
}
