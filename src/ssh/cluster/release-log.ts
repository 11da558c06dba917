/**
 * The file `DEST/.polycast-orders.json` on a host: the releases and undos that were ordered over ssh, and the commands of their hooks
 * (docs/specs/23-ssh.md §6). It takes the place of a cluster's records, so that any operator can undo a release.
 */
import { constants, existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, explainError, rethrow } from '../../agent/base/errno.ts'
import { fail } from '../../agent/base/errors.ts'
import { archivedRelease, type ArchivedRelease } from '../../agent/deliveries/orders/destinations/archived-release.ts'
import { historyOf } from '../../core/delivery/destination/release-history.ts'
import { asRecord, parseJson } from '../../core/lib/unknown-values.ts'
import { closing } from '../../outputs/disk/closing.ts'
import { writeAside } from '../../outputs/disk/write-aside.ts'
import { HISTORY } from '../../outputs/release-links.ts'

const LOG_NAME = '.polycast-orders'

export interface ReleaseLog {
  readonly entries: readonly ArchivedRelease[]
  /** The commands by the names that the entries use. They never leave the host. */
  readonly hooks: Readonly<Record<string, string>>
}

export interface FoundLog extends ReleaseLog {
  /** The file to write to; undefined if no file is usable. */
  readonly path: string | undefined
  /** The reasons why a file, or a part of it, is not used. */
  readonly warnings: readonly string[]
}

/**
 * Reads the log of a destination. The commands in it run as this user, so they are dropped if another user could have written them. A file
 * that is damaged or belongs to another user is never overwritten: this user then keeps a second one beside it.
 */
export async function readReleaseLog(dest: string): Promise<FoundLog> {
  const usual = await readFrom(join(dest, `${LOG_NAME}.json`))
  if (!('fault' in usual)) return usual
  const second = await readFrom(join(dest, `${LOG_NAME}-${process.getuid?.()}.json`))
  if ('fault' in second) return { entries: [], hooks: {}, path: undefined, warnings: [usual.fault, second.fault] }
  return { ...second, warnings: [usual.fault, ...second.warnings] }
}

async function readFrom(path: string): Promise<FoundLog | { readonly fault: string }> {
  const ignored = (reason: string): { fault: string } => ({ fault: `The history in ${path} is ignored, because ${reason}.` })
  try {
    return await closing(open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK), async (file) => {
      const { uid, mode } = await file.stat()
      if (uid !== process.getuid?.()) return ignored(`it belongs to the user ${uid}`)
      const { entries, hooks } = asRecord(parseJson(await file.readFile('utf8')))
      if (!Array.isArray(entries)) return ignored('it is damaged')
      const found = { path, entries: validEntries(entries), hooks: asRecord(hooks) as ReleaseLog['hooks'], warnings: [] }
      if ((mode & 0o022) === 0 || Object.keys(found.hooks).length === 0) return found
      return { ...found, hooks: {}, warnings: [`The commands in ${path} are ignored, because other users may write it (chmod go-w).`] }
    })
  } catch (error) {
    const errno = errnoOf(error)
    return errno === 'ENOENT' || errno === 'ENOTDIR' ? { path, entries: [], hooks: {}, warnings: [] } : ignored(explainError(error))
  }
}

export function validEntries(entries: unknown): ArchivedRelease[] {
  return historyOf([entries].flat().flatMap((entry) => (entry === undefined ? [] : (archivedRelease.safeParse(entry).data ?? []))))
}

/** Adds entries, or replaces those with the same ids. A destination without releases is left alone. Errors: dest-not-writable, no-space. */
export async function addToReleaseLog(dest: string, added: ReleaseLog): Promise<void> {
  if (!existsSync(join(dest, HISTORY))) return
  const { path, warnings, ...before } = await readReleaseLog(dest)
  if (path === undefined) throw fail('dest-not-writable', { path: dest, reason: warnings.join(' ').slice(0, -1) })
  const entries = historyOf(new Map([...before.entries, ...added.entries].map((entry) => [entry.id, entry])).values())
  const used = new Set(entries.flatMap(({ settings: { steps } }) => [steps?.hook, steps?.before]))
  const hooks = Object.fromEntries(Object.entries({ ...before.hooks, ...added.hooks }).filter(([name]) => used.has(name)))
  const text = JSON.stringify({ entries: validEntries(entries), hooks })
  if (text === JSON.stringify(before)) return
  await writeAside(path, (file) => file.writeFile(`${text}\n`)).catch(rethrow('write-dest', path))
}
