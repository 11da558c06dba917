/**
 * Scans the directory `contents` at the start and compares it with the journal. No content's bytes are read here. They are verified later,
 * while the node is at work.
 */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { errorCode } from '../../../core/lib/unknown-values.ts'
import { isPolycastError } from '../../../system/errors.ts'
import { closeFile, openFile, randomName } from './disk/files.ts'
import { CONTENT_NAME, TRASH_NAME } from './space/garbage.ts'
import type { ContentRecord, FileStamp, JournalState } from './journal.ts'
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

/** Looks at the directories of the contents that `choose` returns; rejects with errno errors. */
export async function findContents(
  directory: string,
  state: JournalState,
  host: ContentHost<Content>,
  choose: (ids: string[]) => string[],
): Promise<FoundContents> {
  const found: FoundContents = { contents: [], discarded: [], leftovers: [], failures: [] }
  const all: string[] = []
  for (const name of await fs.promises.readdir(directory)) {
    if (CONTENT_NAME.test(name)) all.push(name)
    else if (TRASH_NAME.test(name)) found.leftovers.push(join(directory, name))
  }
  const ids = choose(all)
  const stamps = await Promise.all(ids.map((id) => stampOrError(join(directory, id))))
  for (const [index, id] of ids.entries()) {
    const stamp = stamps[index] as FileStamp | Error
    const path = join(directory, id)
    try {
      if (stamp instanceof Error) throw stamp
      found.contents.push(findOne(path, id, stamp, state.contents.get(id), state.clean?.get(id), host))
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

/** Looks at a content that the start has left out. Throws `content-damaged` and errno errors. */
export function findLate(directory: string, id: string, record: ContentRecord | undefined, host: ContentHost<Content>): Content {
  const { size, mtimeNs } = fs.statSync(join(directory, id, 'data'), { bigint: true })
  return findOne(join(directory, id), id, { bytes: Number(size), mtimeNs: String(mtimeNs) }, record, undefined, host)
}

function findOne(
  path: string,
  id: string,
  stamp: FileStamp,
  record: ContentRecord | undefined,
  cleanStamp: FileStamp | undefined,
  host: ContentHost<Content>,
): Content {
  if (record === undefined) return Content.adopted(path, id, host)
  const ifSame = (known: FileStamp | undefined): FileStamp | undefined =>
    known?.bytes === stamp.bytes && known.mtimeNs === stamp.mtimeNs ? stamp : undefined
  const content = Content.found(path, { ...record, complete: ifSame(record.complete) }, ifSame(cleanStamp), host)
  content.wasComplete = record.complete !== undefined
  return content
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
