/**
 * The file `DEST/.polycast-orders.json` on a host: the releases and undos that were ordered over ssh, and the commands of their hooks
 * (docs/specs/23-ssh.md §6). It takes the place of a cluster's records, so that any operator can undo a release.
 *
 * If a group shares the destination, each login also keeps its entries without their commands in a file that the others can read (§7).
 */
import { constants, existsSync } from 'node:fs'
import { lstat, open, readdir, type FileHandle } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { errnoOf, explainError, rethrow } from '../../system/errno.ts'
import { fail } from '../../system/errors.ts'
import { archivedRelease, type ArchivedRelease } from '../../agent/deliveries/orders/destinations/archived-release.ts'
import { historyOf } from '../../core/delivery/destination/release-history.ts'
import { asRecord, parseJson } from '../../core/lib/unknown-values.ts'
import { isGuarded, openTrusted } from '../../outputs/disk/planted.ts'
import { sharingGroupOf, showToGroup } from '../../agent/deliveries/releases/sharing-group.ts'
import { writeAside } from '../../system/files/write-aside.ts'
import { HISTORY } from '../../outputs/release-links.ts'

const LOG_NAME = '.polycast-orders'
/** The names of the logins' own files. */
const OWN_LOG = /^\.polycast-orders(?:-\d+)?\.json$/
/** The name of a login's entries for its group. The number is its user id. */
const GROUP_LOG = /^\.polycast-orders-(\d+)\.group\.json$/
/** The most logins whose entries are read, and the largest file of one. The entries must fit into one message to the operator. */
const MAX_LOGINS = 256
const MAX_GROUP_LOG_BYTES = 2 * 1024 * 1024
/** Another user may have put a link or a pipe in the place of a file. */
export const READ_FLAGS: number = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK

export interface ReleaseLog {
  readonly entries: readonly ArchivedRelease[]
  /** The commands by the names that the entries use. They never leave the host. */
  readonly hooks: Readonly<Record<string, string>>
  /** The limits of those commands, where they are known. */
  readonly hookTimeoutsMs?: Readonly<Record<string, number>>
}

interface FoundLog extends ReleaseLog {
  /** The file to write to; undefined if no file is usable. */
  readonly path: string | undefined
  /** The reasons why a file, or a part of it, is not used. */
  readonly warnings: readonly string[]
}

/** Reads the log of a destination, with the entries of the group's other logins. The commands are only ever this user's own. */
export async function readReleaseLog(dest: string): Promise<Omit<FoundLog, 'path'>> {
  const found = await inDestination(dest, async (held) => {
    const { entries, hooks, hookTimeoutsMs, warnings } = await readLogs(held)
    return { entries, hooks, hookTimeoutsMs, warnings: warnings.map((one) => one.replaceAll(held, dest)) }
  })
  return found ?? { entries: [], hooks: {}, warnings: [] }
}

/**
 * Runs `work` with a path to the destination that no other user can redirect, because root holds the directory open. Undefined if root
 * cannot open it, or may not follow its link. The delivery itself reports that.
 */
export async function inDestination<T>(dest: string, work: (held: string) => Promise<T>): Promise<T | undefined> {
  if (!isGuarded(dest)) return work(dest)
  const directory = await openTrusted(resolve(dest)).catch(() => undefined)
  return directory && work(directory.textAt('')).finally(() => directory.close())
}

async function readLogs(dest: string): Promise<FoundLog> {
  const others = await readOthersEntries(dest)
  const own = await readOwnLog(dest)
  const unshared = await unsharedLogs(dest, others.users)
  const entries = historyOf(new Map([...others.entries, ...own.entries].map((entry) => [entry.id, entry])).values())
  return { ...own, entries, warnings: [...own.warnings, ...others.warnings, ...unshared] }
}

/**
 * The commands in a log run as this user, so they are dropped if another user could have written them. A file that is damaged or belongs to
 * another user is never overwritten: this user then keeps a second one beside it.
 */
async function readOwnLog(dest: string): Promise<FoundLog> {
  const path = join(dest, `${LOG_NAME}.json`)
  const usual = await readFrom(path)
  if (!('fault' in usual)) return usual
  const second = await readFrom(join(dest, `${LOG_NAME}-${process.getuid?.()}.json`))
  if ('fault' in second) return { entries: [], hooks: {}, path: undefined, warnings: [usual.fault, second.fault] }
  // `unsharedLogs` names the file of another user.
  return (await otherOwnerOf(path)) === undefined ? { ...second, warnings: [usual.fault, ...second.warnings] } : second
}

/** A sentence for each history of another user who is not among `sharing`. That user's releases are in no list and no undo of this one. */
async function unsharedLogs(dest: string, sharing: readonly number[]): Promise<string[]> {
  // In a destination that cannot be listed, the usual file can still be found by its name.
  const names = (await readdir(dest).catch(() => [`${LOG_NAME}.json`])).filter((name) => OWN_LOG.test(name))
  const sentences: string[] = []
  for (const path of names.slice(0, MAX_LOGINS).map((name) => join(dest, name))) {
    const owner = await otherOwnerOf(path)
    if (owner === undefined || sharing.includes(owner)) continue
    const whose = owner === 0 ? 'root or with --sudo' : `the user ${owner}`
    sentences.push(`Another history exists in ${path}, for releases made as ${whose}. This command neither lists nor undoes them.`)
  }
  return sentences
}

/** Undefined if the file is missing, or is this user's. */
async function otherOwnerOf(path: string): Promise<number | undefined> {
  const owner = (await lstat(path).catch(() => undefined))?.uid
  return owner === process.getuid?.() ? undefined : owner
}

async function readOthersEntries(dest: string): Promise<{ entries: ArchivedRelease[]; users: number[]; warnings: string[] }> {
  const found = { entries: [] as ArchivedRelease[], users: [] as number[], warnings: [] as string[] }
  // A destination that cannot be listed has no entries for this user. A write to it reports the cause.
  const names = (await sharingGroupOf(dest)) === undefined ? [] : await readdir(dest).catch(() => [])
  for (const name of names.filter((one) => GROUP_LOG.test(one)).slice(0, MAX_LOGINS)) {
    const [path, user] = [join(dest, name), Number(GROUP_LOG.exec(name)![1])]
    if (user === process.getuid?.()) continue
    try {
      await using file = await open(path, READ_FLAGS)
      const stats = await file.stat()
      if (stats.uid !== user) throw new Error(`it belongs to the user ${stats.uid}`)
      const { entries } = asRecord(stats.isFile() && stats.size <= MAX_GROUP_LOG_BYTES && parseJson(await file.readFile('utf8')))
      if (!Array.isArray(entries)) throw new Error('it is damaged')
      found.entries.push(...validEntries(entries))
      found.users.push(user)
    } catch (error) {
      found.warnings.push(ignoredFor(path, explainError(error)))
    }
  }
  return found
}

function ignoredFor(path: string, reason: string): string {
  return `The history in ${path} is ignored, because ${reason}.`
}

async function readFrom(path: string): Promise<FoundLog | { readonly fault: string }> {
  const ignored = (reason: string): { fault: string } => ({ fault: ignoredFor(path, reason) })
  try {
    await using file = await open(path, READ_FLAGS)
    const { uid, mode } = await file.stat()
    if (uid !== process.getuid?.()) return ignored(`it belongs to the user ${uid}`)
    const { entries, hooks, hookTimeoutsMs } = asRecord(parseJson(await file.readFile('utf8')))
    if (!Array.isArray(entries)) return ignored('it is damaged')
    const found = {
      path,
      entries: validEntries(entries),
      hooks: asRecord(hooks) as ReleaseLog['hooks'],
      hookTimeoutsMs: validTimeouts(hookTimeoutsMs),
      warnings: [],
    }
    if ((mode & 0o022) === 0 || Object.keys(found.hooks).length === 0) return found
    return { ...found, hooks: {}, warnings: [`The commands in ${path} are ignored, because other users may write it (chmod go-w).`] }
  } catch (error) {
    const errno = errnoOf(error)
    return errno === 'ENOENT' || errno === 'ENOTDIR' ? { path, entries: [], hooks: {}, warnings: [] } : ignored(explainError(error))
  }
}

function validTimeouts(timeouts: unknown): Record<string, number> {
  return Object.fromEntries(Object.entries(asRecord(timeouts)).filter((one): one is [string, number] => Number.isSafeInteger(one[1])))
}

export function validEntries(entries: unknown): ArchivedRelease[] {
  return historyOf([entries].flat().flatMap((entry) => (entry === undefined ? [] : (archivedRelease.safeParse(entry).data ?? []))))
}

/** Adds entries, or replaces those with the same ids. A destination without releases is left alone. Errors: dest-not-writable, no-space. */
export function addToReleaseLog(dest: string, added: ReleaseLog): Promise<void> {
  return inDestination(dest, (held) => addAt(held, dest, added))
}

async function addAt(held: string, dest: string, added: ReleaseLog): Promise<void> {
  if (!existsSync(join(held, HISTORY))) return
  const { path, warnings, ...before } = await readOwnLog(held)
  if (path === undefined) throw fail('dest-not-writable', { path: dest, reason: warnings.join(' ').replaceAll(held, dest).slice(0, -1) })
  const entries = historyOf(new Map([...before.entries, ...added.entries].map((entry) => [entry.id, entry])).values())
  const used = new Set(entries.flatMap(({ settings: { steps } }) => [steps?.hook, steps?.before]))
  const ofUsed = <T>(byHook: Record<string, T>) => Object.fromEntries(Object.entries(byHook).filter(([name]) => used.has(name)))
  const hooks = ofUsed({ ...before.hooks, ...added.hooks })
  const log = { entries: validEntries(entries), hooks, hookTimeoutsMs: ofUsed({ ...before.hookTimeoutsMs, ...added.hookTimeoutsMs }) }
  const text = JSON.stringify(log)
  if (text === JSON.stringify(before)) return
  // The group's file comes first. If it fails, this user's own log still differs, so the next call tries both again.
  if ((await sharingGroupOf(held)) !== undefined) {
    const name = `${LOG_NAME}-${process.getuid?.()}.group.json`
    const fill = (file: FileHandle): Promise<void> =>
      showToGroup(file).then(() => file.writeFile(`${JSON.stringify({ entries: log.entries })}\n`))
    await writeAside(join(held, name), fill).catch(rethrow('write-dest', join(dest, name)))
  }
  await writeAside(path, (file) => file.writeFile(`${text}\n`)).catch(rethrow('write-dest', join(dest, basename(path))))
}
