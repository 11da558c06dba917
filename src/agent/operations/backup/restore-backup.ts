/**
 * Restores a backup into an empty data directory, under that directory's lock.
 *
 * The directory may be a mount point, so it is never renamed itself. The backup is unpacked into the folder `restoring` inside it, checked,
 * and made safe for the cluster. Then its entries move up, and the folder goes last. No agent starts while that folder is there. The file
 * `restoring/moving` lists the entries before the first one moves, so the next restore knows the remains of an interrupted one.
 */
import { existsSync } from 'node:fs'
import { lchown, mkdir, open, readdir, readFile, rename, rm, rmdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { withoutZeros } from '../../../system/files/holes.ts'
import { syncDirectory } from '../../../system/files/directory.ts'
import type { ArchivedFile } from '../../../system/tar/tar-gzip.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { migrate } from '../migrations/migrate.ts'
import { isFromOtherMachine, markAsCopy } from '../startup/copied-directory.ts'
import { RESTORING } from '../startup/restore-mark.ts'
import { replaceFile, writeFully } from '../../transfer/store/disk/files.ts'
import { lockDirectory } from '../../transfer/store/lock.ts'
import type { BackupHead } from './backup-layout.ts'
import { catchUp } from './catch-up.ts'
import type { CaughtUp, Witnesses } from './catch-up.ts'
import { dataFileRow } from '../../transfer/store/disk/data-files.ts'
import { dropOutdated } from './outdated-state.ts'
import type { Dropped } from './outdated-state.ts'
import { readBackup } from './read-backup.ts'
import type { BackupSource } from './read-backup.ts'

export interface RestoreOrder extends Witnesses {
  readonly directory: string
  readonly source: BackupSource
}

export interface Restored extends BackupHead, Dropped {
  /** Only for a seed of a secured cluster that has asked a member. */
  readonly caughtUp?: CaughtUp
}

const MOVING = 'moving'
/** The folder `restoring` is renamed to this just before it is removed. */
const ENDED = 'restoring.ended'
const MAX_NAMED_ENTRIES = 5

/**
 * Restores a backup. If that fails, the directory is left as it was.
 * Errors: those of `readBackup` and `catchUp`, restore-not-empty, data-dir-locked, data-dir-unusable, no-space.
 */
export async function restoreBackup(order: RestoreOrder): Promise<Restored> {
  const { directory } = order
  try {
    const isNew = (await mkdir(directory, { recursive: true, mode: 0o755 })) !== undefined
    const hadReserve = existsSync(join(directory, 'reserve'))
    try {
      return await restoreLocked(order)
    } catch (error) {
      if (!hadReserve) await rm(join(directory, 'reserve'), { force: true }).catch(() => undefined)
      // A failure of the cleanup is ignored, so that the original error is reported.
      if (isNew) await rmdir(directory).catch(() => undefined)
      throw error
    }
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path: directory })
  }
}

async function restoreLocked(order: RestoreOrder): Promise<Restored> {
  const { directory, source } = order
  // Nothing is written into a directory of another program, not even a lock.
  if (!existsSync(join(directory, 'journal')) && !existsSync(join(directory, RESTORING))) await mustBeEmpty(directory, [])
  let isLost = false
  const lock = await lockDirectory(directory, () => (isLost = true))
  try {
    await mustBeEmpty(directory, [RESTORING, ...(await movedEntries(directory))])
    await clearRemains(directory)
    const staging = join(directory, RESTORING)
    try {
      await mkdir(staging, { mode: 0o700 })
      const head = await readBackup(source, (file) => unpackFile(staging, file, order))
      await migrate(staging)
      const caughtUp = await catchUp(staging, order)
      const dropped = await dropOutdated(staging, head.createdAt)
      // A backup from another machine is meant to replace that machine. It is marked as a known copy, so that `polycast up` need not ask.
      if (await isFromOtherMachine(staging)) await markAsCopy(staging)
      await handOver(staging, directory)
      if (isLost) throw fail('data-dir-lost', { path: directory })
      await moveUp(staging, directory)
      return { ...head, ...dropped, caughtUp }
    } catch (error) {
      // If the cleanup fails too, the folder `restoring` stays, and keeps agents from starting.
      await clearRemains(directory).catch(() => undefined)
      throw error
    }
  } finally {
    lock.release()
    await lock.settled()
  }
}

async function mustBeEmpty(directory: string, remains: readonly string[]): Promise<void> {
  const mayStay = (name: string): boolean =>
    name === 'lost+found' || (dataFileRow(name) ?? dataFileRow(`${name}/`))?.isKeptByRestore === true
  const found = (await readdir(directory)).filter((name) => !mayStay(name) && !remains.includes(name)).toSorted()
  if (found.length === 0) return
  const entries = `${found.slice(0, MAX_NAMED_ENTRIES).join(', ')}${found.length > MAX_NAMED_ENTRIES ? ' and more' : ''}`
  throw fail('restore-not-empty', { path: directory, entries })
}

/** The entries that an interrupted restore has moved up already. */
async function movedEntries(directory: string): Promise<string[]> {
  const staging = join(directory, RESTORING)
  if (!existsSync(join(staging, MOVING))) return []
  const listed = (await readFile(join(staging, MOVING), 'utf8')).split('\n')
  return (await readdir(directory)).filter((name) => listed.includes(name) && !existsSync(join(staging, name)))
}

async function clearRemains(directory: string): Promise<void> {
  for (const name of [...(await movedEntries(directory)), RESTORING]) await rm(join(directory, name), { recursive: true, force: true })
}

async function unpackFile(staging: string, { name, bytes, body }: ArchivedFile, { directory, source }: RestoreOrder): Promise<void> {
  const path = join(staging, name)
  // Errors of the body are those of the archive, so only the errors of these calls are blamed on the disk.
  const onDisk = <T>(call: Promise<T>): Promise<T> =>
    call.catch((error: unknown) => {
      if (errnoOf(error) === 'EEXIST') throw fail('backup-invalid', { file: source.file, reason: `it has ${name} twice` })
      throw fromErrno(error, { doing: 'data-dir', path: directory })
    })
  await onDisk(mkdir(dirname(path), { recursive: true, mode: 0o700 }))
  const file = await onDisk(open(path, 'wx', 0o600))
  try {
    let at = 0
    for await (const piece of body) {
      // Zeros stay holes, as in the store: disk images are mostly holes.
      for (const { position, parts } of withoutZeros([piece], at)) await onDisk(writeFully(file.fd, parts, position))
      at += piece.length
    }
    await onDisk(file.truncate(bytes))
    await onDisk(file.sync())
  } finally {
    await onDisk(file.close())
  }
}

/** Syncs the folders. As root it also gives everything to the owner of the data directory, which is the agent's user. */
async function handOver(staging: string, directory: string): Promise<void> {
  const { uid, gid } = await stat(directory)
  const isRoot = process.getuid?.() === 0
  const walk = async (folder: string): Promise<void> => {
    for (const entry of await readdir(folder, { withFileTypes: true })) {
      const path = join(folder, entry.name)
      if (entry.isDirectory()) await walk(path)
      if (isRoot) await lchown(path, uid, gid)
    }
    await syncDirectory(folder)
  }
  await walk(staging)
  if (isRoot) await lchown(join(directory, 'reserve'), uid, gid).catch(() => undefined) // A full disk has no reserve.
}

async function moveUp(staging: string, directory: string): Promise<void> {
  const names = await readdir(staging)
  await replaceFile(join(staging, MOVING), Buffer.from(names.join('\n')))
  await syncDirectory(directory)
  for (const name of names) await rename(join(staging, name), join(directory, name))
  await syncDirectory(directory)
  // A single rename ends the restore. If the list `moving` were removed first, a crash could leave a folder that keeps agents from
  // starting, and no record of which entries were moved.
  const ended = join(directory, ENDED)
  await rm(ended, { recursive: true, force: true })
  await rename(staging, ended)
  await syncDirectory(directory)
  await rm(ended, { recursive: true })
}
