/**
 * Chooses the data directory of a temporary agent (docs/specs/23-ssh.md §5). It outlasts the command, so that the next one sends only
 * changes, and resumes a broken delivery. Local disks come first, because many hosts share one home.
 *
 *     PLACE/MACHINE.N/lock    held for the length of a command; a second command at the same time takes the next N
 *     PLACE/MACHINE.N/data    the data directory
 */
import { existsSync } from 'node:fs'
import { lstat, mkdir, readdir, rm, rmdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { explainOutermost } from '../../system/errno.ts'
import { fail, isPolycastError } from '../../system/errors.ts'
import { lockDirectory, type DirectoryLock } from '../../agent/transfer/store/lock.ts'
import { freeBytes } from '../../agent/transfer/store/space/free-space.ts'
import { versionsDirectoryOf } from '../../agent/transfer/store/store-claim.ts'
import { keptRateIn } from '../../agent/transfer/store/versions/kept-versions.ts'
import { STICKY } from '../../outputs/disk/permissions.ts'
import { trustedRealPath } from '../../outputs/disk/planted.ts'
import { isPrivate, machineName, makePrivate, userCache } from './private-folder.ts'
import { FORGONE_FILE, STATE_PREFIX } from './cache-layout.ts'
import { ENTRANCE } from './own-entrance.ts'

const FOLDER = `${STATE_PREFIX}${process.getuid?.()}`
/** The most commands of one user that may use a machine at once. */
const MAX_SLOTS = 64
/** Room for the agent's own files. */
const SPARE_BYTES = 1024 * 1024
/**
 * The entries of the data directory that hold the orders and members of an earlier command. They are removed, because that command's
 * cluster is gone and its orders must not resume.
 */
const OF_ONE_CLUSTER = ['catalog', 'records', 'gossip', 'api-token', ENTRANCE]

export interface StateWishes {
  readonly name: string
  /** The folder of `--ssh-cache`. If it is set, the usual folders are not tried. */
  readonly cacheFolder: string | undefined
  readonly isCleaning: boolean
  /** The file that is to be delivered. It passes through the data directory. */
  readonly file?: { readonly dest: string; readonly bytes: number }
}

export interface StateFolder {
  readonly dataDirectory: string
  /** Call this once the agent has stopped. `isUnfinished` says that the agent has received only part of a content. */
  release(isUnfinished?: boolean): Promise<void>
}

/** Errors: host-unfit. */
export async function claimState({ name, cacheFolder, isCleaning, file }: StateWishes): Promise<StateFolder> {
  const places = placesOf(cacheFolder)
  // A file that is too large for all the usual places may still fit on the disk of its destination, so a folder beside the destination is
  // tried too. That folder is kept only if the delivery has to be resumed.
  const beside = file && (await placeIn(dirname(file.dest)))
  const tries = [
    ...(beside !== undefined && existsSync(beside) ? [{ place: beside, bytes: 0 }] : []),
    ...(file === undefined
      ? []
      : [...places.slice(0, 3), ...(beside === undefined ? [] : [beside])].map((place) => ({ place, bytes: file.bytes }))),
    ...places.map((place) => ({ place, bytes: 0 })),
  ]
  const reasons = new Map<string, string>()
  for (const { place, bytes } of tries) {
    try {
      if ((await freeBytes(place)) < bytes + SPARE_BYTES) throw new Error('the disk is full')
      await makePrivate(place, place !== beside)
      const { slot, lock } = await lockSlot(place)
      const dataDirectory = join(slot, 'data')
      await mkdir(dataDirectory, { recursive: true })
      await Promise.all([forgetCluster(dataDirectory), rm(join(dataDirectory, FORGONE_FILE), { force: true })])
      const release = async (isUnfinished = false): Promise<void> => {
        const isRemoved = isCleaning || (place === beside && !isUnfinished)
        await forgetCluster(dataDirectory).finally(() => lock.release())
        if (isRemoved) await removeIdleSlots(place)
      }
      return { dataDirectory, release }
    } catch (error) {
      reasons.set(place, `${place}: ${explainOutermost(error)}`)
    }
  }
  throw fail('host-unfit', {
    host: name,
    reason: `it has no folder to work in (${[...reasons.values()].join('; ')})`,
    variant: 'no-folder',
  })
}

/** See `keptRateIn`. It looks where the next command of this machine will most likely have its agent. */
export async function findKeptRate(contentId: string): Promise<number | undefined> {
  const place = placesOf(undefined).find((one) => existsSync(one))
  return place === undefined ? undefined : keptRateIn(versionsDirectoryOf(join(place, `${machineName()}.1`, 'data')), contentId)
}

/** Removes this machine's state below `base`, except for the slots that a running command uses. */
export function removeState(base: string): Promise<void> {
  return removeIdleSlots(join(base, FOLDER))
}

/** The folders that may hold this user's state, the best first. */
export function placesOf(cacheFolder: string | undefined): string[] {
  const bases = cacheFolder === undefined ? ['/var/tmp', tmpdir(), userCache(), '/dev/shm'] : [cacheFolder]
  return bases.map((base) => resolve(base, FOLDER))
}

/** An agent uses its data directory by paths. So root takes no place that another user could exchange for a link. */
async function placeIn(directory: string): Promise<string | undefined> {
  if (process.getuid?.() !== 0) return resolve(directory, `.${FOLDER}`)
  const real = await trustedRealPath(resolve(directory)).catch(() => undefined)
  return real !== undefined && (await isRootsAlone(real)) ? join(real, `.${FOLDER}`) : undefined
}

/** Whether only root can rename a directory's entries of root's, and those on the way to it. A missing directory is root's to make. */
async function isRootsAlone(directory: string): Promise<boolean> {
  const found = await lstat(directory).catch(() => undefined)
  if (found !== undefined && (found.uid !== 0 || ((found.mode & 0o022) !== 0 && (found.mode & STICKY) === 0))) return false
  return directory === dirname(directory) || isRootsAlone(dirname(directory))
}

async function lockSlot(place: string): Promise<{ slot: string; lock: DirectoryLock }> {
  for (let number = 1; number <= MAX_SLOTS; number++) {
    const slot = join(place, `${machineName()}.${number}`)
    await mkdir(slot, { recursive: true })
    const lock = await tryLock(slot)
    if (lock !== undefined) return { slot, lock }
  }
  throw new Error(`${MAX_SLOTS} commands use it already`)
}

function tryLock(slot: string): Promise<DirectoryLock | undefined> {
  // Losing this lock needs no handler: the agent holds its own lock in the data directory, and stops if it loses that one.
  return lockDirectory(slot, () => undefined, { isDurable: false }).catch((error: unknown) =>
    isPolycastError(error, 'data-dir-locked') ? undefined : Promise.reject(error),
  )
}

async function forgetCluster(dataDirectory: string): Promise<void> {
  await Promise.all(OF_ONE_CLUSTER.map((name) => rm(join(dataDirectory, name), { recursive: true, force: true })))
}

async function removeIdleSlots(place: string): Promise<void> {
  if (!(await isPrivate(place))) return
  for (const name of await readdir(place)) {
    const lock = name.replace(/\.\d+$/, '') === machineName() ? await tryLock(join(place, name)) : undefined
    if (lock !== undefined) await rm(join(place, name), { recursive: true, force: true }).finally(() => lock.release())
  }
  // This fails, as it should, while another command or machine still has a slot in the folder.
  await rmdir(place).catch(() => undefined)
}
