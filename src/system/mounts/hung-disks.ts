/**
 * Finds out whether a file system hangs, by a probe that changes nothing. A thread runs one probe at a time for each file system, however
 * many callers ask. So work can wait for a file system without a thread of the pool, and can be cancelled meanwhile.
 */
import * as fs from 'node:fs'
import { isAbsolute, join, resolve, sep } from 'node:path'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'
import { nativePath } from '../files/native-path.ts'
import { isRemote, blockingMountOf, mountsBelow, refreshMounts, type Mount } from './mount-table.ts'
import { hasPoolCalls, pooled } from './pool-calls.ts'

/** The most links on one path, as in Linux. */
export const MAX_LINKS = 40
/** A file system counts as hung while a probe has had no answer for this long. */
const HUNG_MS = 2000
/** Work that takes longer than this has its file system probed, again and again. */
const WATCH_MS = 1000

/** The running probes by device. Each tells its listeners when it has ended. */
const probes = new Map<string, { readonly begunAt: number; readonly listeners: Set<() => void> }>()

/** The mount that hangs, of those that an absolute path leads through. A frozen one counts only with `isWriting`. Never rejects. */
export async function findHung(path: string, isWriting: boolean = true): Promise<Mount | undefined> {
  const { real, hung } = await trace(path)
  const mount = blockingMountOf(real)
  return hung ?? (isWriting || isRemote(mount) ? ifHung(mount) : undefined)
}

/** A mount that hangs inside a directory. It may explain a standstill, but is no reason to wait: a content may not reach it. */
export async function findHungBelow(path: string): Promise<Mount | undefined> {
  const found = await Promise.all(mountsBelow((await trace(path)).real).map((mount) => ifHung(mount)))
  return found.find((mount) => mount !== undefined)
}

/** Resolves the links of a path as `realpath -m` does. It stops at a file system that hangs, and takes the rest of the path as it is. */
export async function trace(path: string): Promise<{ real: string; hung?: Mount }> {
  refreshMounts()
  const names = resolve(path).split(sep)
  let real = resolve(names.shift() + sep)
  for (let links = 0; names.length > 0 && links <= MAX_LINKS;) {
    const next = join(real, names.shift()!)
    const target = blockingMountOf(next) === undefined ? targetAtOnce(next) : await unlessHung(next, () => targetOf(next))
    if (typeof target === 'object') return { real: join(next, ...names), hung: target }
    if (target === undefined) real = next
    else {
      links++
      names.unshift(...target.split(sep))
      if (isAbsolute(target)) real = sep
    }
  }
  return { real }
}

/**
 * Runs `read`, which only reads at a real path. Resolves with the path's mount instead, if that is a remote one and hangs for `patienceMs`.
 * A read that has begun cannot be stopped, and goes on when the file system returns.
 */
export async function unlessHung<T>(path: string, read: () => Promise<T>, patienceMs: number = HUNG_MS): Promise<T | Mount> {
  const mount = blockingMountOf(path)
  if (mount === undefined || !isRemote(mount)) return read()
  if (probes.has(mount.device) && (await ifHung(mount, patienceMs)) !== undefined) return mount
  const reading = read()
  return (await watch(reading, () => ifHung(mount, patienceMs))) ?? reading
}

/** Calls `find` again and again while `work` runs. Resolves with the first mount that it gives, or with undefined once `work` settles. */
export function watch(work: Promise<unknown>, find: () => Promise<Mount | undefined>): Promise<Mount | undefined> {
  return new Promise((settle) => {
    let isOver = false
    const lookIn = (delayMs: number): NodeJS.Timeout => setTimeout(() => void find().then(onFound), delayMs).unref()
    const onFound = (found: Mount | undefined): void => {
      if (found !== undefined) settle(found)
      else if (!isOver) timer = lookIn(WATCH_MS)
    }
    // If a probe is running, its file system may be known to hang. Work that queues for it must not each take a second to find that out.
    let timer = lookIn(probes.size > 0 ? 0 : WATCH_MS)
    const end = (): void => {
      isOver = true
      clearTimeout(timer)
      settle(undefined)
    }
    work.then(end, end)
  })
}

/** Resolves with the mount if it hangs. That takes no time if a running probe has shown it already. */
export function ifHung(mount: Mount | undefined, patienceMs: number = HUNG_MS): Promise<Mount | undefined> {
  if (mount === undefined) return Promise.resolve(undefined)
  const { begunAt, listeners } = probes.get(mount.device) ?? beginProbe(mount)
  return new Promise((settle) => {
    const onAnswer = (): void => {
      clearTimeout(timer)
      settle(undefined)
    }
    const giveUp = (): void => {
      listeners.delete(onAnswer)
      settle(mount)
    }
    // If this thread was busy, the answer may be waiting for it. So the event loop turns once more first.
    const timer = setTimeout(() => setImmediate(giveUp), Math.max(0, begunAt + patienceMs - performance.now()))
    listeners.add(onAnswer)
  })
}

/** The params of the error `delivery-timeout` for a source on a file system that hangs. */
export function hungSourceParams(path: string, timeoutMs: number): { timeoutMs: number; have: 0; total: 'unknown'; hint: string } {
  return { timeoutMs, have: 0, total: 'unknown', hint: `. Nothing was delivered, because the file system of ${path} did not answer` }
}

/** Whether this thread waits for a file system other than the root. It cannot exit before the answer. */
export function isWaitingForDisk(): boolean {
  return probes.size > 0 || hasPoolCalls()
}

/**
 * No cache answers statfs(2) for a server. And rmdir(2) waits for a frozen file system before it finds that the name does not exist.
 * An error is an answer too.
 */
function beginProbe({ device, point }: Mount): { begunAt: number; listeners: Set<() => void> } {
  const probe = { begunAt: performance.now(), listeners: new Set<() => void>() }
  const end = (): void => {
    probes.delete(device)
    for (const listener of probe.listeners) listener()
  }
  probes.set(device, probe)
  fs.promises
    .statfs(nativePath(point))
    .then(() => fs.promises.rmdir(nativePath(join(point, '.polycast-probe'))))
    .then(end, end)
  return probe
}

/** The text of a link. Undefined for any other entry, and after an error, which the caller's own calls run into too. */
function targetOf(path: string): Promise<string | undefined> {
  return pooled.readlink(nativePath(path), 'buffer').then(pathFromBytes, () => undefined)
}

/** As `targetOf`, on a file system that cannot hang. */
function targetAtOnce(path: string): string | undefined {
  const at = nativePath(path)
  try {
    return fs.lstatSync(at, { throwIfNoEntry: false })?.isSymbolicLink() === true ? pathFromBytes(fs.readlinkSync(at, 'buffer')) : undefined
  } catch {
    return undefined
  }
}
