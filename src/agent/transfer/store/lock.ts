/**
 * Allows one agent per data directory, by a lock file that names its holder. Kernel locks are not used: they differ by file system, and
 * Node has none.
 *
 * The file is written under a temporary name and published by link(2), which fails when the name exists. So it is always whole, and there
 * is one winner. On a file system without links it is created under its final name, and a reader that finds it half written reads it again.
 *
 * The file holds the process id, the machine's boot id, the process's start time, the directory that it locks, and a nonce. A lock is dead
 * if its process is gone, or the id belongs to another process by now. A dead lock may be taken over, but two openers may find it at once.
 * So an opener must first take the guard `lock.failover-NONCE`, a lock of the same kind named after the dead lock's nonce. It then reads
 * the dead lock once more and replaces it. A guard that a crash left is taken over in the same way.
 *
 * A lock that was copied with its directory (a backup, a machine's image) names another directory, so it does not lock the copy.
 *
 * A holder with another boot id or pid namespace cannot be looked up. It ran before this machine was booted, or it runs in another
 * container or on another machine with the same disk. So every holder rewrites its lock file every `heartbeatMs`. An opener watches such a
 * lock for `foreignMs`, or for a little more than one heartbeat if the lock is old. Only an untouched lock counts as dead.
 *
 * The file `reserve` next to the lock holds 64 KiB, which are freed when the disk has no room for the lock.
 */
import * as fs from 'node:fs'
import { createHash, randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { errorCode, isRecord, parseJson } from '../../../core/lib/unknown-values.ts'
import { fail } from '../../../system/errors.ts'
import { readSystemFile } from '../../../system/memory/process-limits.ts'
import { readIfThere } from './disk/files.ts'

/** The holder of a lock, in enough detail to tell whether it still runs. */
interface Holder {
  readonly pid: number
  readonly bootId: string
  /** When the process started, in clock ticks since boot; '' if the system does not report it. */
  readonly startTime: string
  readonly pidNamespace: string
  /** `device:inode` of the locked directory. */
  readonly directory: string
  readonly nonce: string
}

export interface LockOptions {
  /** How often a holder shows that it lives. */
  heartbeatMs: number
  /** How long a holder that cannot be looked up is watched. */
  foreignMs: number
  /** Whether the lock file is synced. If not, a power loss may leave it empty, and it then counts as dead. */
  isDurable: boolean
}

/** A file that is there to be removed when the disk is full. */
const RESERVE = 'reserve'
const RESERVE_BYTES = 64 * 1024
/** An upper bound on the size of a lock file. */
const MAX_LOCK_BYTES = 1024

const DEFAULTS: LockOptions = { heartbeatMs: 2_000, foreignMs: 7_000, isDurable: true }
/** An untouched lock is old after this many heartbeats. */
const OLD_HEARTBEATS = 30
/** A half-written lock is whole after this time. */
const WRITING_MS = 100
/** The errors of link(2) on file systems without hard links. */
const NO_LINKS: ReadonlySet<string | undefined> = new Set(['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL'])

/** A data directory held by this opener. */
export interface DirectoryLock {
  /** Unlocks the directory. A second call does nothing. */
  release(): void
  /** After `release`, resolves once the lock file is closed. */
  settled(): Promise<void>
}

/**
 * Locks `directory`, which must exist.
 *
 * Rejects with `data-dir-locked`, which names the holder's process id. `onLost` is called when another opener took the lock
 * over all the same (this process was stopped for long, or somebody removed the file): nothing may be written from then on.
 */
export async function lockDirectory(directory: string, onLost: () => void, given: Partial<LockOptions> = {}): Promise<DirectoryLock> {
  const options = { ...DEFAULTS, ...defined(given) }
  const path = join(directory, 'lock')
  const self = describeSelf(directory)
  await acquire(directory, 'lock', self, options)
  keepReserve(directory, options)
  let isHeld = true
  const lose = (): void => {
    if (!isHeld) return
    isHeld = false
    clearInterval(timer)
    onLost()
  }
  let beating: Promise<void> = Promise.resolve()
  const timer = setInterval(() => {
    beating = beat(path, self).then((isOurs) => (isOurs ? undefined : lose()))
  }, options.heartbeatMs).unref()
  return {
    release() {
      if (!isHeld) return
      isHeld = false
      clearInterval(timer)
      releaseFile(path, self)
    },
    settled: () => beating,
  }
}

/** The id of the process that has a directory's lock, if it runs and this process can see it. Changes nothing. Throws errno errors. */
export function findHolder(directory: string): number | undefined {
  const holder = readHolder(join(directory, 'lock'))
  const self = describeSelf(directory)
  if (holder?.bootId !== self.bootId || holder.pidNamespace !== self.pidNamespace) return undefined
  // A copied lock names the agent of the original directory.
  return holder.directory === self.directory && isProcess(holder) ? holder.pid : undefined
}

/**
 * Rewrites the lock file unchanged, and returns whether it is still this opener's. A write gets its time from the file system, which
 * matters because the clocks of two machines may differ. It goes to the descriptor that was read, because another file may have taken the
 * name meanwhile.
 */
async function beat(path: string, self: Holder): Promise<boolean> {
  let file: fs.promises.FileHandle | undefined
  try {
    file = await fs.promises.open(path, 'r+')
    // `readFile` would ask for the length first: one more call to wait for, which wakes an idle agent.
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(MAX_LOCK_BYTES), 0, MAX_LOCK_BYTES, 0)
    if (parseHolder(buffer.subarray(0, bytesRead))?.nonce !== self.nonce) return false
    await file.write(buffer, 0, bytesRead, 0)
    return true
  } catch (error) {
    // Another error of the disk says nothing about the lock; the store's own writes will report it.
    return errorCode(error) !== 'ENOENT'
  } finally {
    await file?.close().catch(() => undefined)
  }
}

/** Takes the lock file `name`; on return it is this opener's. */
async function acquire(directory: string, name: string, self: Holder, options: LockOptions): Promise<void> {
  const path = join(directory, name)
  for (;;) {
    if (publish(directory, path, self, 'new', options)) return
    const bytes = await readWhole(path)
    if (bytes === undefined) continue // released between the two calls
    const holder = parseHolder(bytes)
    if (holder !== undefined && (await isAlive(path, holder, self, options)))
      throw fail('data-dir-locked', { path: directory, pid: holder.pid })
    // The lock is dead. One that does not parse was left by a power loss, because nobody publishes an incomplete lock.
    const guard = `lock.failover-${holder?.nonce ?? createHash('sha256').update(bytes).digest('hex').slice(0, 16)}`
    await acquire(directory, guard, self, options)
    try {
      if (readIfThere(path)?.equals(bytes) === true) return void publish(directory, path, self, 'instead', options)
    } finally {
      releaseFile(join(directory, guard), self)
    }
  }
}

/** Writes `self` to a temporary file and gives it the name `path`. False if `how` is `new` and the name is taken. */
function publish(directory: string, path: string, self: Holder, how: 'new' | 'instead', { isDurable }: LockOptions): boolean {
  const aside = join(directory, `lock.new-${self.nonce}`)
  try {
    writeAside(aside, directory, self, isDurable)
    if (how === 'instead') fs.renameSync(aside, path)
    else fs.linkSync(aside, path)
    return true
  } catch (error) {
    if (how === 'instead') throw error
    // Over a network, the reply to a successful link may be lost. The retry then finds the name taken (open(2), O_EXCL).
    if (errorCode(error) === 'EEXIST') return fs.statSync(aside).nlink === 2
    if (!NO_LINKS.has(errorCode(error))) throw error
    return createWithoutLinks(path, self, isDurable)
  } finally {
    fs.rmSync(aside, { force: true })
  }
}

function createWithoutLinks(path: string, self: Holder, isDurable: boolean): boolean {
  try {
    write(path, textOf(self), isDurable, 'wx')
    return true
  } catch (error) {
    if (errorCode(error) === 'EEXIST') return false
    throw error
  }
}

function textOf(holder: Holder): string {
  return `${JSON.stringify(holder)}\n`
}

/**
 * Writes the temporary lock file. On a full disk the reserve makes room, because nobody can free space through an agent that cannot start.
 */
function writeAside(aside: string, directory: string, self: Holder, isDurable: boolean): void {
  const text = textOf(self)
  try {
    write(aside, text, isDurable)
  } catch (error) {
    if (errorCode(error) !== 'ENOSPC' && errorCode(error) !== 'EDQUOT') throw error
    fs.rmSync(join(directory, RESERVE), { force: true })
    write(aside, text, isDurable)
  }
}

function write(path: string, text: string | Uint8Array, isDurable: boolean, flags: string = 'w'): void {
  const fd = fs.openSync(path, flags, 0o644)
  try {
    fs.writeFileSync(fd, text)
    if (isDurable) fs.fsyncSync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

/** Recreates the reserve if it was used up, unless the disk is still full. */
function keepReserve(directory: string, { isDurable }: LockOptions): void {
  const path = join(directory, RESERVE)
  if (fs.existsSync(path)) return
  try {
    write(path, Buffer.alloc(RESERVE_BYTES, 1), isDurable)
  } catch {
    fs.rmSync(path, { force: true }) // a full disk: the next start tries again
  }
}

function releaseFile(path: string, self: Holder): void {
  if (readHolder(path)?.nonce === self.nonce) fs.rmSync(path, { force: true })
}

async function isAlive(path: string, holder: Holder, self: Holder, options: LockOptions): Promise<boolean> {
  if (holder.bootId === self.bootId && holder.pidNamespace === self.pidNamespace) {
    if (!isProcess(holder)) return false
    if (holder.directory === self.directory) return true
    const [device, inode] = holder.directory.split(':')
    const [ownDevice, ownInode] = self.directory.split(':')
    // On one device, another inode is another directory. Another device number proves nothing: a disk that is mounted twice may have two.
    if (device === ownDevice && inode !== ownInode) return false
  }
  return isTouched(path, options)
}

/** Whether somebody writes the lock file while it is watched. */
async function isTouched(path: string, { heartbeatMs, foreignMs }: LockOptions): Promise<boolean> {
  const before = touchedAt(path)
  if (before === undefined) return false
  const isOld = before.agoMs > OLD_HEARTBEATS * heartbeatMs
  const patienceMs = isOld ? Math.min(foreignMs, 1.5 * heartbeatMs) : foreignMs
  for (let waitedMs = 0; waitedMs < patienceMs; waitedMs += heartbeatMs / 4) {
    await sleep(heartbeatMs / 4)
    const now = touchedAt(path)
    if (now === undefined) return false
    if (now.at !== before.at) return true
  }
  return false
}

/** Whether the holder's process id still belongs to the process that took the lock. */
function isProcess(holder: Holder): boolean {
  try {
    process.kill(holder.pid, 0)
  } catch (error) {
    if (errorCode(error) === 'ESRCH') return false
    // EPERM: a process of another user has that id; its start time says whether it is the holder.
  }
  const stat = readStat(holder.pid)
  if (stat === undefined || holder.startTime === '') return true // without /proc, the process id alone has to suffice
  return stat.startTime === holder.startTime && stat.state !== 'Z' && stat.state !== 'X'
}

function describeSelf(directory: string): Holder {
  const { dev, ino } = fs.statSync(directory, { bigint: true })
  return {
    pid: process.pid,
    bootId: readSystemFile('/proc/sys/kernel/random/boot_id').trim(),
    startTime: readStat(process.pid)?.startTime ?? '',
    pidNamespace: readNamespace(),
    directory: `${dev}:${ino}`,
    nonce: randomBytes(8).toString('hex'),
  }
}

/**
 * State and start time (fields 3 and 22 of /proc/PID/stat; field 2, in parentheses, may hold anything). A process that was
 * killed and not yet waited for has the state Z: it writes no more.
 */
function readStat(pid: number): { state: string; startTime: string } | undefined {
  const text = readSystemFile(`/proc/${pid}/stat`)
  if (text === '') return undefined
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  return { state: fields[0] ?? '', startTime: fields[19] ?? '' }
}

function readNamespace(): string {
  try {
    return fs.readlinkSync('/proc/self/ns/pid')
  } catch {
    return '' // not Linux: one namespace for all
  }
}

/** Reads a lock file, and once more after a pause if it does not parse. Without links, others can see it while it is written. */
async function readWhole(path: string): Promise<Buffer | undefined> {
  const bytes = readIfThere(path)
  if (bytes === undefined || parseHolder(bytes) !== undefined) return bytes
  await sleep(WRITING_MS)
  return readIfThere(path)
}

function readHolder(path: string): Holder | undefined {
  const bytes = readIfThere(path)
  return bytes === undefined ? undefined : parseHolder(bytes)
}

/** Parses a lock file. Returns undefined if a power loss has cut it off. */
function parseHolder(bytes: Buffer): Holder | undefined {
  const value = parseJson(bytes.toString('utf8'))
  const { pid, bootId, startTime, pidNamespace, directory, nonce } = isRecord(value) ? value : {}
  if (typeof pid !== 'number' || !Number.isInteger(pid) || pid < 1 || typeof bootId !== 'string' || typeof startTime !== 'string')
    return undefined
  if (typeof pidNamespace !== 'string' || typeof directory !== 'string' || typeof nonce !== 'string' || !/^[0-9a-f]{16}$/.test(nonce))
    return undefined
  return { pid, bootId, startTime, pidNamespace, directory, nonce }
}

/**
 * When the file was last written, and how long ago by this machine's clock. The file is opened, because an NFS client may otherwise answer
 * from its cache.
 */
function touchedAt(path: string): { readonly at: bigint; readonly agoMs: number } | undefined {
  let fd: number | undefined
  try {
    fd = fs.openSync(path, 'r')
    const { mtimeNs, mtimeMs } = fs.fstatSync(fd, { bigint: true })
    return { at: mtimeNs, agoMs: Date.now() - Number(mtimeMs) }
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined
    throw error
  } finally {
    if (fd !== undefined) fs.closeSync(fd)
  }
}
