/** Compares a destination with the record of its last delivery. It needs no content. */
import { dirname, join } from 'node:path'
import { findDelivered } from './delivered.ts'
import type { DeliveredRecords } from './delivered.ts'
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
  const record = await records.read(dest)
  if (record === undefined) return undefined
  const counts = { total: 0, missing: 0, changed: [] as string[] }
  const links = new Set<string>()
  const isBehindLink = (path: string): boolean => path !== '.' && (links.has(path) || isBehindLink(dirname(path)))
  // A name that cannot be looked at is as good as missing.
  const look = (path: string): ReturnType<typeof lookAt> => lookAt(nativePath(join(dest, path))).catch(() => undefined)
  const all = [...record.entries]
  const isDirectory = ([, entries]: (typeof all)[number]): boolean => entries.some(({ kind }) => kind === 'directory' || kind === 'entered')
  await forEachOf(all.filter(isDirectory), LOOKS_AT_ONCE, async ([path]) => {
    if ((await look(path))?.kind === 'symlink') links.add(path)
  })
  await forEachOf(all, LOOKS_AT_ONCE, async (one) => {
    const [path, entries] = one
    if (isDirectory(one) || isBehindLink(dirname(path))) return
    counts.total++
    const found = await look(path)
    if (found === undefined) return void counts.missing++
    if (found.kind === 'symlink' && entries.every(({ kind }) => kind !== 'symlink')) return
    const at = nativePath(join(dest, path))
    const isChanged = mayRead
      ? (await compareWithRecord(record, path, at, found)) === 'other'
      : findDelivered(entries, found, found.kind === 'symlink' ? await readLink(at) : undefined) === undefined
    if (isChanged) counts.changed.push(path)
  })
  return counts
}
