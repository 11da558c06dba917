/** Compares a destination with the record of its last delivery. It needs no content. */
import { dirname, join } from 'node:path'
import { findDelivered } from './delivered.ts'
import type { Delivered, DeliveredEntry, DeliveredRecords, OpenRecord } from './delivered.ts'
import { lookAt } from './disk/look.ts'
import { readLink } from './disk/directory.ts'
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

const LOOKS_AT_ONCE = 16

/**
 * Undefined if there is no record. A link in the place of a file or a directory is no difference: hooks put links to the machine's own
 * settings and data there. With `mayRead`, it also finds the edits that have kept a file's size and mtime.
 */
export async function differencesAt(dest: string, records: DeliveredRecords, mayRead: boolean = false): Promise<Differences | undefined> {
  const record = await records.open(dest)
  return record && compare(dest, record, mayRead).finally(() => record.close())
}

async function compare(dest: string, record: OpenRecord, mayRead: boolean): Promise<Differences | undefined> {
  const counts = { total: 0, missing: 0, changed: [] as string[] }
  const links = new Set<string>()
  const isBehindLink = (path: string): boolean => path !== '.' && (links.has(path) || isBehindLink(dirname(path)))
  // A name that cannot be looked at is as good as missing.
  const look = (path: string): ReturnType<typeof lookAt> => lookAt(nativePath(join(dest, path))).catch(() => undefined)
  const findLinks = (part: Delivered): Promise<void> =>
    forEachOf(part.entries, LOOKS_AT_ONCE, async ([path, entries]) => {
      if (isDirectory(entries) && (await look(path))?.kind === 'symlink') links.add(path)
    })
  const count = (part: Delivered): Promise<void> =>
    forEachOf(part.entries, LOOKS_AT_ONCE, async ([path, entries]) => {
      if (isDirectory(entries) || isBehindLink(dirname(path))) return
      counts.total++
      const found = await look(path)
      if (found === undefined) return void counts.missing++
      if (found.kind === 'symlink' && entries.every(({ kind }) => kind !== 'symlink')) return
      const at = nativePath(join(dest, path))
      const isChanged = mayRead
        ? (await compareWithRecord(part, path, at, found)) === 'other'
        : findDelivered(entries, found, found.kind === 'symlink' ? await readLink(at) : undefined) === undefined
      if (isChanged) counts.changed.push(path)
    })
  return (await record.inParts(findLinks)) && (await record.inParts(count)) ? counts : undefined
}

function isDirectory(entries: readonly DeliveredEntry[]): boolean {
  return entries.some(({ kind }) => kind === 'directory' || kind === 'entered')
}
