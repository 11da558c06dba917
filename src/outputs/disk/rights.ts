/**
 * Decides the owner and permissions of a written file. The order takes precedence, then the settings that the machine has made, then the
 * source's.
 */
import { findAccount } from '../../system/files/accounts.ts'
import { copyExtendedAttributes } from '../../system/files/extended-attributes.ts'
import { errnoName, notWritable } from '../../system/failures.ts'
import type { Look } from '../../system/files/look.ts'
import type { NativePath } from '../../system/files/native-path.ts'
import { STICKY } from './permissions.ts'
import type { Placing } from '../placing.ts'
import { fsCall, statusIfThere, type Series } from '../../system/mounts/call-series.ts'

const READ = 0o444
/** The set-uid and set-gid bits. */
const SET_ID = 0o6000

/** The rights that the order asks for, with this machine's user and group ids. */
export interface OrderedRights {
  readonly mode: number | undefined
  readonly uid: number | undefined
  readonly gid: number | undefined
  /** Bits that no entry gains. */
  readonly umask: number
  readonly isUnprivileged?: true
}

export const NOT_ORDERED: OrderedRights = { mode: undefined, uid: undefined, gid: undefined, umask: 0 }

/** Resolves the ordered user and group. An unknown name gives an error about `path`. */
export async function orderedRights(
  placing: Placing,
  umask: number,
  path: string,
  idOf: typeof findAccount = findAccount,
): Promise<OrderedRights> {
  const find = async (database: 'passwd' | 'group', name: string | undefined, noun: string): Promise<number | undefined> => {
    if (name === undefined) return undefined
    const number = await idOf(database, name)
    if (number === undefined) throw notWritable(path, `this machine has no ${noun} ${name}`)
    return number
  }
  return {
    mode: placing.mode === undefined ? undefined : Number.parseInt(placing.mode, 8),
    uid: await find('passwd', placing.owner, 'user'),
    gid: await find('group', placing.group, 'group'),
    umask,
    isUnprivileged: placing.isUnprivileged,
  }
}

/** The rights that one file or directory is to have. */
export interface Rights {
  readonly mode: number
  /** See `GivenMode`. */
  readonly ownMode?: number
  /** Undefined if the writing user or the parent directory decides. */
  readonly uid: number | undefined
  readonly gid: number | undefined
  /** Whether the order asked for the mode, and for the owner. Failing to set an ordered value is an error. */
  readonly isModeOrdered: boolean
  readonly isOwnerOrdered: boolean
  /** A file gets neither set-uid, set-gid nor capabilities, whatever `mode` and the replaced file have. */
  readonly isUnprivileged?: true
}

/** The mode of a directory that is made on the way to a destination. With an ordered owner or group it is open to all, so they can pass. */
export function parentMode({ owner, group }: Placing, umask: number): number {
  return ((owner ?? group) === undefined ? 0o700 : 0o755) | (0o777 & ~umask)
}

/** The permission bits of an entry at its last delivery. */
export interface GivenMode {
  /** The bits that the entry had at the source. */
  readonly mode: number
  /** The bits that the delivery gave the entry; undefined if they are unknown. */
  readonly givenMode?: number
  /** The last bits that the machine or an order chose for it. Undefined if it has only ever had those of its source. */
  readonly ownMode?: number
}

/** Whether an entry still has the bits that a delivery left it with. The set-gid bit of a directory is left to the machine. */
export function hasGivenMode(kind: 'file' | 'directory', found: number, { givenMode }: GivenMode): boolean {
  return givenMode !== undefined && ((found ^ givenMode) & ~(kind === 'directory' ? 0o2000 : 0)) === 0
}

/** The rights of an entry that has the bits `mode` at the source and replaces `found`. */
export function rightsFor(
  ordered: OrderedRights,
  kind: 'file' | 'directory',
  mode: number,
  found: Pick<Look, 'mode' | 'uid' | 'gid'> | undefined,
  delivered?: GivenMode,
): Rights {
  const orderedMode = ordered.mode !== undefined && kind === 'directory' ? enterable(ordered.mode) | (mode & STICKY) : ordered.mode
  const isAsGiven = found !== undefined && delivered !== undefined && hasGivenMode(kind, found.mode, delivered)
  const ownMode = orderedMode ?? (isAsGiven ? delivered.ownMode : found?.mode)
  const isOfSource = found === undefined || ownMode === undefined
  // If the source once took away bits that the machine had chosen, and now has them again, the entry gets them back.
  const regained = mode & ~(delivered?.mode ?? mode) & (ownMode ?? 0)
  return {
    mode:
      orderedMode ?? (isOfSource ? mode & (~ordered.umask | (found?.mode ?? 0)) : keptMode(mode, found.mode | regained, delivered?.mode)),
    ownMode,
    uid: ordered.uid ?? found?.uid,
    gid: ordered.gid ?? found?.gid,
    isModeOrdered: ordered.mode !== undefined,
    isOwnerOrdered: ordered.uid !== undefined || ordered.gid !== undefined,
    isUnprivileged: ordered.isUnprivileged && kind === 'file' ? true : undefined,
  }
}

/**
 * The new mode of a file whose mode was chosen on this machine. The source can remove read and write permission, but never add it. It takes
 * away the bits that it has lost since the last delivery. If no earlier delivery is known, a class that may not read at the source loses
 * all its bits. A file that is executable at the source becomes executable for the classes that may read it. A directory gets the sticky
 * bit once its source has it.
 */
export function keptMode(source: number, found: number, delivered?: number): number {
  const taken = delivered === undefined ? 0o777 & ~source & READ : delivered & ~source
  const given = source & ~(delivered ?? 0)
  // A class that loses the right to read also loses write and execute. The owner can always still read.
  const mode = found & ~(classBits(taken) | (taken & 0o377))
  return mode | (given & (STICKY | ((mode & READ) >> 2)))
}

/** Returns all three bits of the group, and of the others, if `taken` includes their read bit. */
function classBits(taken: number): number {
  return (taken & 0o040 ? 0o070 : 0) | (taken & 0o004 ? 0o007 : 0)
}

/** Turns a file mode into a directory mode: each class that may read may also enter. */
function enterable(mode: number): number {
  return mode | ((mode & READ) >> 2)
}

/**
 * Sets the rights of an open file or directory. With `copyFrom`, it also copies the extended attributes of the replaced entry. A user other
 * than root sets as much as it may, and never grants more than was meant.
 */
export function* setRights(fd: number, rights: Rights, copyFrom?: NativePath): Series {
  const now = yield* fsCall('fstat', fd)
  const uid = rights.uid ?? now.uid
  const gid = rights.gid ?? now.gid
  const isOwned = (uid === now.uid && gid === now.gid) || (yield* isDone(fsCall('fchown', fd, uid, gid), rights.isOwnerOrdered))
  const hasGroup = isOwned || gid === now.gid || (yield* isDone(fsCall('fchown', fd, now.uid, gid), false))
  // The attributes are copied after the chown, which drops capabilities, and before the chmod, which limits an access control list.
  if (copyFrom !== undefined) yield* copyExtendedAttributes(copyFrom, fd, rights.isUnprivileged)
  // A directory's set-gid bit makes new entries inherit its group. The bit is taken from the directory that is being replaced, or from the
  // parent if there is none.
  const model = copyFrom !== undefined && now.isDirectory() ? yield* statusIfThere(copyFrom) : undefined
  const inherited = now.isDirectory() ? Number((model ?? now).mode) & 0o2000 : 0
  const wanted = rights.isUnprivileged ? rights.mode & ~SET_ID : rights.mode
  const mode = (isOwned ? wanted : hasGroup || rights.isModeOrdered ? rights.mode & ~SET_ID : withoutGroup(rights.mode)) | inherited
  const isAsBefore = uid === now.uid && gid === now.gid && copyFrom === undefined
  if (mode === ((isAsBefore ? now : yield* fsCall('fstat', fd)).mode & 0o7777)) return
  // systemd's RestrictSUIDSGID refuses any chmod with set-uid or set-gid. That would leave the entry private, so the mode is then set
  // without those bits.
  if ((mode & SET_ID) !== 0 && (yield* isDone(fsCall('fchmod', fd, mode), false))) return
  yield* isDone(fsCall('fchmod', fd, mode & ~SET_ID), rights.isModeOrdered)
}

/**
 * Gives an open file that was made elsewhere the group, access control list and label that its new directory hands down. `model` is a file
 * that was made in that directory.
 */
export function* inherit(fd: number, model: NativePath): Series {
  const [now, { gid }] = [yield* fsCall('fstat', fd), yield* fsCall('lstat', model)]
  if (gid !== now.gid) yield* fsCall('fchown', fd, now.uid, gid)
  yield* copyExtendedAttributes(model, fd)
}

/** Gives a symbolic link its owner and group; it has no rights of its own. */
export function* setOwnerOfLink(path: NativePath, { uid, gid, isOwnerOrdered }: Rights): Series {
  if (uid === undefined && gid === undefined) return
  const now = yield* fsCall('lstat', path)
  yield* isDone(fsCall('lchown', path, uid ?? now.uid, gid ?? now.gid), isOwnerOrdered)
}

/** Sets the mtime of an open file, in microseconds since 1970. Only the file's owner may do this. */
export function* setTime(fd: number, modifiedAtUs: number): Series {
  yield* isDone(fsCall('futimes', fd, Date.now() / 1000, timeArgument(modifiedAtUs)), false)
}

/** The same for a directory or a symbolic link, by its path. */
export function* setTimeAt(path: NativePath, modifiedAtUs: number): Series {
  yield* isDone(fsCall('lutimes', path, Date.now() / 1000, timeArgument(modifiedAtUs)), false)
}

/** Node takes a negative number for the present time. */
function timeArgument(timeUs: number): number | Date {
  return timeUs < 0 ? new Date(timeUs / 1000) : timeUs / 1e6
}

/** Tries a change that some users or file systems cannot make, and returns whether it worked. With `isOrdered`, a failure is an error. */
function* isDone(change: Series, isOrdered: boolean): Series<boolean> {
  try {
    yield* change
    return true
  } catch (error) {
    if (isOrdered || !['EPERM', 'EINVAL', 'ENOSYS', 'ENOTSUP', 'EOPNOTSUPP'].includes(errnoName(error) ?? '')) throw error
    return false
  }
}

/** The mode for a file that cannot have its intended group. Its actual group gets only the rights of all other users. */
function withoutGroup(mode: number): number {
  return (mode & 0o1707) | ((mode & 0o007) << 3)
}
