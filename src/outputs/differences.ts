/** Compares a destination with the record of its last delivery. It needs no content. */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { findDelivered } from './delivered.ts'
import type { Delivered, DeliveredEntry, DeliveredRecords, OpenRecord } from './delivered.ts'
import { lookAt } from './disk/look.ts'
import { readLink } from './disk/directory.ts'
import { splitPath } from './job.ts'
import { compareWithRecord } from './local-changes.ts'
import { nativePath } from './native-path.ts'
import { forEachOf } from './parallel.ts'

/** The delivered files and links that differ, and the number of all. */
export interface Differences {
  readonly total: number
  readonly missing: number
  /** Their paths below the destination. */
  readonly changed: readonly string[]
}

/**
 * How closely it looks. `names` only lists directories, so it is quick and finds no changed files. `stamps` compares sizes and mtimes.
 * `bytes` also finds the edits that have kept both.
 */
export type Depth = 'names' | 'stamps' | 'bytes'

const LOOKS_AT_ONCE = 16
const MAX_LISTINGS = 64

/**
 * Undefined if there is no record. A link in the place of a file or a directory is no difference: hooks put links to the machine's own
 * settings and data there.
 */
export async function differencesAt(dest: string, records: DeliveredRecords, depth: Depth = 'stamps'): Promise<Differences | undefined> {
  const record = await records.open(dest)
  return record && compare(dest, record, depth).finally(() => record.close())
}

async function compare(dest: string, record: OpenRecord, depth: Depth): Promise<Differences | undefined> {
  const counts = { total: 0, missing: 0, changed: [] as string[] }
  const links = new Set<string>()
  const isBehindLink = (path: string): boolean => path !== '.' && (links.has(path) || isBehindLink(dirname(path)))
  // A name that cannot be looked at is as good as missing.
  const look = (path: string): ReturnType<typeof lookAt> => lookAt(nativePath(join(dest, path))).catch(() => undefined)
  const listings = new Map<string, Promise<Map<string, boolean>>>()
  /** Undefined for a missing name. */
  const isLink = async (path: string): Promise<boolean | undefined> => {
    if (path === '') return look(path).then((found) => found && found.kind === 'symlink')
    const [directory, name] = splitPath(path)
    if (!listings.has(directory)) listings.set(directory, listLinks(join(dest, directory)))
    const listing = listings.get(directory)!
    if (listings.size > MAX_LISTINGS) listings.delete(listings.keys().next().value!)
    // A file system that ignores case may list the name in another spelling.
    return (await listing).get(name) ?? look(path).then((found) => found && found.kind === 'symlink')
  }
  const findLinks = (part: Delivered): Promise<void> =>
    forEachOf(part.entries, LOOKS_AT_ONCE, async ([path, entries]) => {
      if (isDirectory(entries) && (await isLink(path)) === true) links.add(path)
    })
  const count = (part: Delivered): Promise<void> =>
    forEachOf(part.entries, LOOKS_AT_ONCE, async ([path, entries]) => {
      if (isDirectory(entries) || isBehindLink(dirname(path))) return
      counts.total++
      if (depth === 'names') return void (counts.missing += Number((await isLink(path)) === undefined))
      const found = await look(path)
      if (found === undefined) return void counts.missing++
      if (found.kind === 'symlink' && entries.every(({ kind }) => kind !== 'symlink')) return
      const at = nativePath(join(dest, path))
      const isChanged =
        depth === 'bytes'
          ? (await compareWithRecord(part, path, at, found)) === 'other'
          : findDelivered(entries, found, found.kind === 'symlink' ? await readLink(at) : undefined) === undefined
      if (isChanged) counts.changed.push(path)
    })
  return (await record.inParts(findLinks)) && (await record.inParts(count)) ? counts : undefined
}

function isDirectory(entries: readonly DeliveredEntry[]): boolean {
  return entries.some(({ kind }) => kind === 'directory' || kind === 'entered')
}

/** For each name in a directory, whether it is a link. Empty if the directory cannot be read. */
async function listLinks(path: string): Promise<Map<string, boolean>> {
  const entries = await fs.promises.readdir(nativePath(path), { withFileTypes: true }).catch(() => [])
  return new Map(entries.map((entry) => [entry.name, entry.isSymbolicLink()]))
}
