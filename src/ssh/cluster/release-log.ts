/**
 * The file `DEST/.polycast-orders.json` on a host: the releases and undos that were ordered over ssh, and the commands of their hooks
 * (docs/specs/23-ssh.md §6). It takes the place of a cluster's records, so that any operator can undo a release.
 */
import { constants, existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { rethrow } from '../../agent/base/errno.ts'
import { archivedRelease, type ArchivedRelease } from '../../agent/deliveries/orders/destinations/archived-release.ts'
import { historyOf } from '../../core/delivery/destination/release-history.ts'
import { asRecord, parseJson } from '../../core/lib/unknown-values.ts'
import { closing } from '../../outputs/disk/closing.ts'
import { writeAside } from '../../outputs/disk/write-aside.ts'
import { HISTORY } from '../../outputs/release-links.ts'

const LOG_FILE = '.polycast-orders.json'

export interface ReleaseLog {
  readonly entries: readonly ArchivedRelease[]
  /** The commands by the names that the entries use. They never leave the host. */
  readonly hooks: Readonly<Record<string, string>>
}

/**
 * Reads the log of a destination. A missing or damaged file counts as an empty log. So does a file that another user could have written,
 * because the commands in it would run as this user.
 */
export async function readReleaseLog(dest: string): Promise<ReleaseLog> {
  const opening = open(join(dest, LOG_FILE), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  const text = await closing(opening, async (file) => {
    const { uid, mode } = await file.stat()
    return uid === process.getuid?.() && (mode & 0o022) === 0 ? file.readFile('utf8') : ''
  }).catch(() => '')
  const { entries, hooks } = asRecord(parseJson(text))
  return { entries: validEntries(entries), hooks: asRecord(hooks) as ReleaseLog['hooks'] }
}

export function validEntries(entries: unknown): ArchivedRelease[] {
  return historyOf([entries].flat().flatMap((entry) => (entry === undefined ? [] : (archivedRelease.safeParse(entry).data ?? []))))
}

/** Adds entries, or replaces those with the same ids. A destination without releases is left alone. Errors: dest-not-writable, no-space. */
export async function addToReleaseLog(dest: string, added: ReleaseLog): Promise<void> {
  if (!existsSync(join(dest, HISTORY))) return
  const before = await readReleaseLog(dest)
  const entries = historyOf(new Map([...before.entries, ...added.entries].map((entry) => [entry.id, entry])).values())
  const used = new Set(entries.flatMap(({ settings: { steps } }) => [steps?.hook, steps?.before]))
  const hooks = Object.fromEntries(Object.entries({ ...before.hooks, ...added.hooks }).filter(([name]) => used.has(name)))
  const text = JSON.stringify({ entries: validEntries(entries), hooks })
  if (text === JSON.stringify(before)) return
  const path = join(dest, LOG_FILE)
  await writeAside(path, (file) => file.writeFile(`${text}\n`)).catch(rethrow('write-dest', path))
}
