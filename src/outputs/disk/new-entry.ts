/**
 * Creates files, directories and links, and gives them their rights. Everything that a delivery or a get puts on a machine is made here,
 * so all ways of writing follow the same rules.
 *
 * A new entry inherits the group, the default access control list and the labels of the directory that it is made in. An entry that
 * replaces another one gets these from the old entry instead, and its capabilities too. The mode is that of the rights, whatever the umask.
 */
import * as fs from 'node:fs'
import type { TreeEntry } from '../../core/content/tree.ts'
import { errnoName } from '../../system/failures.ts'
import { nativePath, type NativePath } from '../../system/files/native-path.ts'
import type { Directory } from '../../system/files/directory.ts'
import { rightsFor, setOwnerOfLink, setRights, setTime, setTimeAt, type OrderedRights, type Rights } from './rights.ts'
import { makeSubvolumeLike } from '../../system/files/shared-blocks.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'
import {
  closeEntry,
  createFile,
  fsCall,
  makeDirectory,
  runInPool,
  statusOf,
  type Series,
  type Status,
} from '../../system/mounts/call-series.ts'

const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW } = fs.constants
const DIRECTORY_FLAGS = O_RDONLY | O_DIRECTORY | O_NOFOLLOW

export interface NewEntry {
  readonly kind: TreeEntry['kind']
  readonly rights: Rights
  /** The file or directory that it will replace. */
  readonly replaces?: NativePath
  /** The text of a link. */
  readonly target?: string
  /** The mtime of a file or a link, in microseconds since 1970. */
  readonly modifiedAtUs?: number
  /**
   * A directory that is about to be filled. It gets only the attributes that it hands down, and `finishEntry` gives it the rest later.
   * Its final rights could keep this user from writing to it, and a chmod can cost it the set-gid bit.
   */
  readonly isFilledLater?: boolean
}

/**
 * Creates an entry under a free name, and returns its status. `fill` writes a file's bytes. A file that fails is removed again.
 * Throws errno errors.
 */
export function* createEntry(path: NativePath, entry: NewEntry, fill?: (fd: number) => void, isSynced: boolean = false): Series<Status> {
  const { kind, rights, replaces, modifiedAtUs } = entry
  if (kind === 'symlink') {
    yield* fsCall('symlink', nativePath(entry.target ?? ''), path)
    yield* setOwnerOfLink(path, rights)
    if (modifiedAtUs !== undefined) yield* setTimeAt(path, modifiedAtUs)
    return yield* statusOf(path)
  }
  if (kind === 'directory') {
    if (replaces === undefined || !makeSubvolumeLike(replaces, path)) yield* makeDirectory(path, firstModeOf(entry) | 0o700)
    if (entry.isFilledLater === true && replaces === undefined) return yield* statusOf(path)
  }
  const fd = kind === 'file' ? yield* createFile(path, firstModeOf(entry)) : yield* openDirectory(path)
  try {
    fill?.(fd)
    const made = isPlain(entry) && modifiedAtUs === undefined && !isSynced ? yield* statusOf(fd) : undefined
    if (made !== undefined && (Number(made.mode) & 0o7777) === rights.mode) return made
    yield* finishEntry(fd, entry.isFilledLater === true ? { ...entry, rights: { ...rights, uid: undefined, mode: 0o700 } } : entry)
    if (isSynced) yield* fsCall('fsync', fd)
    return yield* statusOf(fd)
  } catch (error) {
    if (kind === 'file') fs.rmSync(path, { force: true })
    throw error
  } finally {
    closeEntry(fd)
  }
}

/**
 * `createEntry` by calls of the thread pool, for a large file and for a thread that must not wait for a disk. `fill` writes a file, then
 * calls `finish`, and then syncs the file. The caller removes an entry that fails.
 */
export async function createEntryInPool(
  path: NativePath,
  entry: NewEntry,
  fill: (handle: fs.promises.FileHandle, finish: () => Promise<void>) => Promise<void> = (_, finish) => finish(),
): Promise<Status> {
  const { kind } = entry
  if (kind === 'symlink') return runInPool(path, createEntry(path, entry))
  if (kind === 'directory') await pooled.mkdir(path, firstModeOf(entry) | 0o700)
  await using handle = await (kind === 'file' ? pooled.open(path, 'wx+', firstModeOf(entry)) : pooled.open(path, DIRECTORY_FLAGS))
  await fill(handle, () => runInPool(handle.fd, finishEntry(handle.fd, entry)))
  return await handle.stat({ bigint: true })
}

/**
 * Durably makes a directory that a delivery needs on its way, unless the name is taken. It is open to all users by default, so that the
 * owner of the delivered files can reach them. It stays writable for its owner, also where the order says --mode 0444.
 */
export async function createParent(parent: Directory, name: string, ordered: OrderedRights, mode: number = 0o755): Promise<void> {
  const rights = rightsFor(ordered, 'directory', mode, undefined)
  await createEntryInPool(parent.at(name), { kind: 'directory', rights: { ...rights, mode: (rights.mode & 0o1777) | 0o700 } }).catch(
    (error: unknown) => {
      if (errnoName(error) !== 'EEXIST') throw error
    },
  )
  await parent.sync()
}

/** Gives an open file or directory its rights and time. Call it after the last write, because a write drops capabilities and set-uid. */
export function* finishEntry(fd: number, { rights, replaces, modifiedAtUs }: Omit<NewEntry, 'kind'>): Series {
  yield* setRights(fd, rights, replaces)
  if (modifiedAtUs !== undefined) yield* setTime(fd, modifiedAtUs)
}

/** Opens a directory for `finishEntry`, without following a link. */
export function openDirectory(path: NativePath): Series<number> {
  return fsCall('open', path, DIRECTORY_FLAGS)
}

function isPlain({ replaces, rights }: NewEntry): boolean {
  return replaces === undefined && rights.uid === undefined && rights.gid === undefined
}

/**
 * The mode with which an entry is created. Most entries get their final mode at once. That saves two calls, and also works on file systems
 * that refuse a chmod. The others are private until they have their owner and group.
 */
function firstModeOf(entry: NewEntry): number {
  return isPlain(entry) ? entry.rights.mode & 0o777 : 0o600
}
