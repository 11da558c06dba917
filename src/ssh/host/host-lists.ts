/**
 * Makes a temporary agent use the one list of delivered files that its user has for a destination, whichever way or slot has written it
 * (operator/direct/host-record.ts). It also runs the scripts that the direct way has left for cleaning up.
 * All of that is done as far as possible: a host without its list still gets its files, and only keeps old ones.
 */
import { execFile } from 'node:child_process'
import * as fs from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { errorCode } from '../../core/lib/unknown-values.ts'
import { recordNameOf } from '../../outputs/delivered.ts'
import { realPath } from '../../system/files/native-path.ts'
import { KEPT_PREFIX, LISTS_PREFIX, MAX_KEPT_DAYS } from '../shared/other-lists.ts'
import { isPrivate, machineName } from '../shared/private-folder.ts'
import { placesOf, type StateWishes } from '../shared/state-folder.ts'

export interface ListWishes extends StateWishes {
  /** The destination of a directory that is no release. */
  readonly tree?: { readonly dest: string }
}

export interface HostLists {
  /** The other users who have delivered to the destination since this one. */
  readonly otherUsers: readonly number[]
  /** Call this once the agent has stopped. */
  close(): Promise<void>
}

const CLEANUP_MS = 60_000
const DAY_MS = 86_400_000
const OWN_LISTS = `${LISTS_PREFIX}${process.getuid?.()}`

/** Runs the script with which the direct way looks at the lists (operator/sending/overlap.ts), and returns its output. */
export async function lookAtLists(_host: unknown, script: string): Promise<string> {
  return (await promisify(execFile)('/bin/sh', ['-c', script], { timeout: CLEANUP_MS })).stdout
}

export async function openLists(dataDirectory: string, wishes: ListWishes): Promise<HostLists> {
  const { tree, file, cacheFolder, isCleaning } = wishes
  const begunAt = Date.now()
  const place = dirname(dirname(dataDirectory))
  const own = join(dataDirectory, 'placed')
  const shared = join(place, `${machineName()}.1`, 'data', 'placed')
  const slots = await slotsIn(placesOf(cacheFolder))
  await runScripts(slots, async (name) => /^stages\.\d+$/.test(name) && !isRunning(Number(name.replace('stages.', ''))))
  // A place beside the destination holds only the bytes of one large file, and nobody looks for a list or its twin there.
  const dest = (tree ?? (placesOf(cacheFolder).includes(place) ? file : undefined))?.dest
  const real = dest === undefined ? undefined : await realPath(dest).catch(() => undefined)
  const newest = real === undefined ? undefined : await newestOf(slots.map((slot) => join(slot, 'data', 'placed', recordNameOf(real))))
  const sharing = async (): Promise<void> => {
    await fs.mkdir(shared, { recursive: true, mode: 0o700 })
    if (newest !== undefined && dirname(newest.path) !== shared) await copyInto(shared, newest)
    if (own !== shared) await replaceByLink(own, shared)
  }
  await sharing().catch(() => undefined)
  // An agent that is killed cannot tell of its list afterwards. So that is done now, and corrected at the end.
  if (real !== undefined) await announce(dirname(place), recordNameOf(real), begunAt).catch(() => undefined)
  const close = async (): Promise<void> => {
    if (own !== shared) await fs.unlink(own).catch(() => undefined)
    const written = await realPath((tree ?? file)?.dest ?? '').catch(() => '')
    const name = recordNameOf(written)
    const writtenAt = await timeOf(join(shared, name))
    const isWritten = writtenAt >= begunAt
    if (dest !== undefined) await announce(dirname(place), name, writtenAt).catch(() => undefined)
    // A script that is newer than this command belongs to a delivery that has come after it.
    const keptFrom = (one: string): number => (isWritten && one === KEPT_PREFIX + name ? begunAt : begunAt - MAX_KEPT_DAYS * DAY_MS)
    await runScripts(slots, async (one, path) => one.startsWith(KEPT_PREFIX) && (isCleaning || (await timeOf(path)) < keptFrom(one)))
    if (isCleaning) for (const one of placesOf(cacheFolder)) await withdraw(dirname(one)).catch(() => undefined)
  }
  if (real === undefined) return { otherUsers: [], close }
  return { otherUsers: await usersSince(newest?.at ?? -Infinity, placesOf(cacheFolder).map(dirname), recordNameOf(real)), close }
}

/** This machine's slots in those of the places that are private. */
async function slotsIn(places: readonly string[]): Promise<string[]> {
  const slots: string[] = []
  for (const place of new Set(places))
    for (const name of (await isPrivate(place)) ? await namesIn(place) : [])
      if (name.replace(/\.\d+$/, '') === machineName()) slots.push(join(place, name))
  return slots
}

async function runScripts(slots: readonly string[], isDue: (name: string, path: string) => Promise<boolean>): Promise<void> {
  for (const slot of slots)
    for (const name of await namesIn(slot)) {
      const path = join(slot, name)
      if (!(await isDue(name, path))) continue
      await promisify(execFile)('/bin/sh', [path], { timeout: CLEANUP_MS }).catch(() => undefined)
      await fs.rm(path, { force: true }).catch(() => undefined)
    }
}

async function newestOf(paths: readonly string[]): Promise<{ path: string; at: number } | undefined> {
  const found = await Promise.all(paths.map(async (path) => ({ path, at: await timeOf(path) })))
  return found.filter(({ at }) => at > -Infinity).toSorted((a, b) => b.at - a.at)[0]
}

/** The copy keeps its time, by which other users' deliveries are told from earlier ones. */
async function copyInto(folder: string, { path, at }: { path: string; at: number }): Promise<void> {
  const copy = folder + path.slice(path.lastIndexOf('/'))
  if ((await timeOf(copy)) >= at) return
  await fs.copyFile(path, `${copy}.${process.pid}`)
  await fs.utimes(`${copy}.${process.pid}`, at / 1000, at / 1000)
  await fs.rename(`${copy}.${process.pid}`, copy)
}

/** The lists that the slot has of its own are kept, unless the shared folder has some for the same destinations. */
async function replaceByLink(own: string, shared: string): Promise<void> {
  for (const name of await namesIn(own)) await fs.link(join(own, name), join(shared, name)).catch(() => undefined)
  await fs.rm(own, { recursive: true, force: true })
  await fs.symlink(shared, own)
}

/** The other users who have written their list of a destination after a time. */
async function usersSince(at: number, bases: readonly string[], name: string): Promise<number[]> {
  const users = new Set<number>()
  for (const base of new Set(bases))
    for (const folder of await namesIn(base)) {
      const uid = folder.startsWith(LISTS_PREFIX) && folder !== OWN_LISTS ? Number(folder.slice(LISTS_PREFIX.length)) : Number.NaN
      if (Number.isInteger(uid) && (await timeOf(join(base, folder, `${machineName()}.${name}`))) > at) users.add(uid)
    }
  return [...users]
}

/** Gives the twin of a list the time `at`, or removes it if that is -Infinity. */
async function announce(base: string, name: string, at: number): Promise<void> {
  const folder = join(base, OWN_LISTS)
  await fs.mkdir(folder, 0o700).catch(() => undefined)
  if (!(await isOwnFolder(folder))) return
  await fs.chmod(folder, 0o711)
  const twin = join(folder, `${machineName()}.${name}`)
  if (at === -Infinity) return fs.rm(twin, { force: true })
  await fs.writeFile(twin, '')
  await fs.utimes(twin, at / 1000, at / 1000)
  await fs.chmod(twin, 0o1644)
}

async function withdraw(base: string): Promise<void> {
  const folder = join(base, OWN_LISTS)
  if (!(await isOwnFolder(folder))) return
  for (const name of await namesIn(folder)) if (name.replace(/\.\w+$/, '') === machineName()) await fs.rm(join(folder, name))
  await fs.rmdir(folder)
}

/** Another user may have made a folder or a link of that name first. */
async function isOwnFolder(path: string): Promise<boolean> {
  const found = await fs.lstat(path)
  return found.isDirectory() && found.uid === process.getuid?.() && (found.mode & 0o022) === 0
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return errorCode(error) !== 'ESRCH'
  }
}

function namesIn(folder: string): Promise<string[]> {
  return fs.readdir(folder).catch(() => [])
}

/** -Infinity for a missing file. */
function timeOf(path: string): Promise<number> {
  return fs.lstat(path).then(
    ({ mtimeMs }) => mtimeMs,
    () => -Infinity,
  )
}
