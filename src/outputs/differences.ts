/** Compares a destination with the record of its last delivery. It needs no content. */
import { dirname, join } from 'node:path'
import { findDelivered } from './delivered.ts'
import type { Delivered, DeliveredEntry, DeliveredRecords, OpenRecord } from './delivered.ts'
import { lookAt } from '../system/files/look.ts'
import { readLink } from '../system/files/directory.ts'
import { errnoName } from '../system/failures.ts'
import { splitPath } from './job.ts'
import { compareWithRecord, isDamaged } from './local-changes.ts'
import { nativePath } from '../system/files/native-path.ts'
import { forEachOf } from './parallel.ts'
import { pooled } from '../system/mounts/pool-calls.ts'
import { remember } from '../core/lib/remember.ts'

/** The delivered files and links that differ from the record. `total` counts all that were delivered. */
export interface Differences {
  readonly total: number
  readonly missing: number
  /** The paths of the changed entries, relative to the destination. */
  readonly changed: readonly string[]
  /** The files that a read has found damaged. They are counted at every depth, and are not among the changed ones. */
  readonly damaged: number
  /** The files and directories that have been replaced by a dangling link. */
  readonly dangling: readonly string[]
  /** The files that were delivered as executable and that their owner cannot execute any more, with the bits that they were given. */
  readonly unrunnable: ReadonlyMap<string, number>
}

/**
 * How thorough the comparison is. `names` lists directories and looks only at links and programs, so it is quick and finds no changed
 * files. `stamps` compares sizes and mtimes. `bytes` also finds the edits that have kept both.
 */
export type Depth = 'names' | 'stamps' | 'bytes'

const LOOKS_AT_ONCE = 16
const MAX_LISTINGS = 64
const OWNER_EXECUTES = 0o100

/**
 * Compares a destination with its record, and returns undefined if there is no record. A link in place of a file or directory does not
 * count as a difference unless it dangles, because hooks create such links to the machine's own settings and data. With `names`, only
 * these entries of the destination are counted, with everything in them.
 */
export async function differencesAt(
  dest: string,
  records: DeliveredRecords,
  depth: Depth = 'stamps',
  names?: readonly string[],
): Promise<Differences | undefined> {
  const record = await records.open(dest)
  return record && compare(dest, record, depth, names && new Set(names)).finally(() => record.close())
}

async function compare(
  dest: string,
  record: OpenRecord,
  depth: Depth,
  names: ReadonlySet<string> | undefined,
): Promise<Differences | undefined> {
  const counts = { total: 0, missing: 0, damaged: 0, changed: [] as string[], unrunnable: new Map<string, number>() }
  const links = new Set<string>()
  const isBehindLink = (path: string): boolean => path !== '.' && (links.has(path) || isBehindLink(dirname(path)))
  // A name that cannot be looked at is as good as missing.
  const look = (path: string): ReturnType<typeof lookAt> => lookAt(nativePath(join(dest, path))).catch(() => undefined)
  const listings = new Map<string, Promise<Map<string, boolean>>>()
  /** Whether a path is a link; undefined if it does not exist. */
  const isLink = async (path: string): Promise<boolean | undefined> => {
    if (path === '') return look(path).then((found) => found && found.kind === 'symlink')
    const [directory, name] = splitPath(path)
    if (!listings.has(directory)) remember(listings, directory, listLinks(join(dest, directory)), MAX_LISTINGS)
    const listing = listings.get(directory)!
    // A file system that ignores case may list the name in another spelling.
    return (await listing).get(name) ?? look(path).then((found) => found && found.kind === 'symlink')
  }
  const dangling: string[] = []
  const findLinks = (part: Delivered): Promise<void> =>
    forEachOf(part.entries, LOOKS_AT_ONCE, async ([path, entries]) => {
      if (entries.some(({ kind }) => kind === 'symlink') || (await isLink(path)) !== true) return
      if (isDirectory(entries)) links.add(path)
      if (await leadsNowhere(join(dest, path))) dangling.push(path)
    })
  const count = (part: Delivered): Promise<void> =>
    forEachOf(part.entries, LOOKS_AT_ONCE, async ([path, entries]) => {
      if (isDirectory(entries) || isBehindLink(dirname(path)) || names?.has(path.split('/', 1)[0]!) === false) return
      counts.total++
      const isProgram = entries.every(({ kind, givenMode = 0 }) => kind === 'file' && (givenMode & OWNER_EXECUTES) !== 0)
      const doubted = entries.filter((entry) => entry.isDoubted === true)
      if (depth === 'names' && !isProgram && doubted.length === 0)
        return void (counts.missing += Number((await isLink(path)) === undefined))
      const found = await look(path)
      if (found === undefined) return void counts.missing++
      // If a file's ctime is unchanged since delivery, nobody has removed its execute bit. It never had one, because its file system does
      // not store modes.
      const isTouched = entries.every(({ stamp }) => stamp?.ctimeNs !== found.ctimeNs)
      if (isProgram && isTouched && found.kind === 'file' && (found.mode & OWNER_EXECUTES) === 0)
        counts.unrunnable.set(path, entries[0]!.givenMode!)
      const at = nativePath(join(dest, path))
      if (await isDamaged(doubted, at, found)) return void counts.damaged++
      if (depth === 'names' || (found.kind === 'symlink' && entries.every(({ kind }) => kind !== 'symlink'))) return
      const isChanged =
        depth === 'bytes'
          ? (await compareWithRecord(part, path, at, found)) === 'other'
          : findDelivered(entries, found, found.kind === 'symlink' ? await readLink(at) : undefined) === undefined
      if (isChanged) counts.changed.push(path)
    })
  if (!(await record.inParts(findLinks)) || !(await record.inParts(count))) return undefined
  return { ...counts, dangling: dangling.filter((path) => !isBehindLink(dirname(path))) }
}

/** Whether a link dangles. A target that this user may not access does not count, because it may well exist. */
function leadsNowhere(path: string): Promise<boolean> {
  return pooled.stat(nativePath(path)).then(
    () => false,
    (error: unknown) => ['ENOENT', 'ENOTDIR', 'ELOOP'].includes(errnoName(error) ?? ''),
  )
}

function isDirectory(entries: readonly DeliveredEntry[]): boolean {
  return entries.some(({ kind }) => kind === 'directory' || kind === 'entered')
}

/** For each name in a directory, whether it is a link. Empty if the directory cannot be read. */
async function listLinks(path: string): Promise<Map<string, boolean>> {
  const entries = await pooled.readdir(nativePath(path), { withFileTypes: true }).catch(() => [])
  return new Map(entries.map((entry) => [entry.name, entry.isSymbolicLink()]))
}
