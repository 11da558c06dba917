/**
 * Tells whether this process may make, rename and remove names, and give files away, without changing a name. An answer errs towards yes,
 * and the real call then reports its own error.
 */
import * as fs from 'node:fs'
import { errnoName } from '../../system/failures.ts'
import type { NativePath } from '../../system/files/native-path.ts'
import type { Directory } from '../../system/files/directory.ts'
import type { Look } from '../../system/files/look.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

const { W_OK, X_OK, O_DIRECTORY, O_WRONLY } = fs.constants
/** Linux makes a file without a name with this flag of open(2). */
const O_TMPFILE = 0o20000000 | O_DIRECTORY
export const STICKY = 0o1000
/** Bits of capabilities(7). */
const CAP_CHOWN = 0
const CAP_DAC_OVERRIDE = 1
const CAP_FOWNER = 3
const CAP_SETFCAP = 31

/** Whether this user is the owner, and so may change the mode. */
export function isOwn({ uid }: Pick<Look, 'uid'>): boolean {
  return uid === process.geteuid?.()
}

/**
 * The error that changing the names in a directory would give; undefined if they may be changed. With `mayOpenUp`, a read-only directory
 * of this user counts as writable.
 */
export async function whyUnchangeable(directory: Directory, mayOpenUp: boolean): Promise<unknown> {
  try {
    await pooled.access(directory.at('.'), W_OK | X_OK)
    return undefined
  } catch (error) {
    if (errnoName(error) !== 'EACCES') return error
    // access(2) ignores the capabilities of a user other than root.
    if (process.geteuid?.() !== 0 && hasCapability(CAP_DAC_OVERRIDE)) return undefined
    return mayOpenUp && isOwn(await pooled.stat(directory.at('.'))) ? undefined : error
  }
}

/** Whether a new file in a directory may be given to this owner and group. */
export async function mayGiveAway(directory: Directory, uid: number | undefined, gid: number | undefined): Promise<boolean> {
  if (process.platform !== 'linux' || (uid === undefined && gid === undefined)) return true
  try {
    await using handle = await pooled.open(directory.at('.'), O_TMPFILE | O_WRONLY, 0o600)
    return await handle.chown(uid ?? -1, gid ?? -1).then(
      () => true,
      (error: unknown) => errnoName(error) !== 'EPERM',
    )
  } catch {
    return true // File servers and some other file systems do not support O_TMPFILE.
  }
}

export function mayChangeOwners(): boolean {
  return hasCapability(CAP_CHOWN)
}

export function maySetCapabilities(): boolean {
  return hasCapability(CAP_SETFCAP)
}

/** Whether an entry of one directory may be removed or replaced by a rename. */
export type MayUnlink = (name: string, found: Look) => Promise<boolean>

/** Caches the answer for each directory, because a plan asks once for every file that changes. */
const unlinking = new WeakMap<Directory, Promise<MayUnlink>>()

/** `mayOpenUp`: as for `whyUnchangeable`. The answer is kept while the directory is open. */
export function unlinkingIn(directory: Directory, mayOpenUp: boolean): Promise<MayUnlink> {
  const known = unlinking.get(directory) ?? findUnlinking(directory, mayOpenUp)
  unlinking.set(directory, known)
  return known
}

/** Builds the check for one directory. In a sticky directory like /tmp, only the owner of an entry or of the directory may remove it. */
async function findUnlinking(directory: Directory, mayOpenUp: boolean): Promise<MayUnlink> {
  if ((await whyUnchangeable(directory, mayOpenUp)) !== undefined) return () => Promise.resolve(false)
  const stats = await pooled.stat(directory.at('.'))
  const isForOwners = (stats.mode & STICKY) !== 0 && !isOwn(stats) && !hasCapability(CAP_FOWNER)
  return async (name, found) => (!isForOwners || isOwn(found)) && (found.kind === 'symlink' || !(await isImmutable(directory.at(name))))
}

/** Whether `chattr +i` protects the entry. */
function isImmutable(path: NativePath): Promise<boolean> {
  return pooled.access(path, W_OK).then(
    () => false,
    (error: unknown) => errnoName(error) === 'EPERM',
  )
}

function hasCapability(bit: number): boolean {
  try {
    const mask = /^CapEff:\s*(\w+)$/m.exec(fs.readFileSync('/proc/self/status', 'latin1'))?.[1]
    if (mask !== undefined) return ((BigInt(`0x${mask}`) >> BigInt(bit)) & 1n) === 1n
  } catch {
    // Not Linux, or without /proc.
  }
  return process.geteuid?.() === 0
}
