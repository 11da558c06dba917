/**
 * A series of system calls that is written once, and runs in two ways: at once in a batch, or through the thread pool in a thread that must
 * not wait for a disk. The series is a generator. For the pool it yields each call, and gets its result or its error back.
 * A series that runs at once makes its calls itself and never yields, which saves a way up and down its generators for each call.
 */
import * as fs from 'node:fs'
import { promisify } from 'node:util'
import { nativePath, type NativePath } from '../files/native-path.ts'
import { blockingMountOf } from './mount-table.ts'
import { inPool } from './pool-calls.ts'
import { assert } from '../../core/lib/assert.ts'
import { errorCode } from '../../core/lib/unknown-values.ts'

export type Series<T = void> = Generator<() => Promise<unknown>, T, unknown>

/** The exact status of an entry, as far as outputs use it. */
export type Status = Readonly<
  Record<'mode' | 'uid' | 'gid' | 'nlink', bigint | number> & Record<'dev' | 'ino' | 'size' | 'mtimeNs' | 'ctimeNs', bigint>
>

/**
 * The blocking calls that a batch makes for each of its files. They throw errno errors. An entry is given as the prefix of its directory
 * (`Base` in files/directory.ts), and its path below that.
 */
export interface DirectCalls {
  statusOfOpen(fd: number): Status
  /** Does not follow a link. For a missing entry it makes no error object, which would cost more than the call. */
  statusIn(prefix: string, path: string): Status | undefined
  /** Opens a new file for reading and writing. Only `close` may close the descriptor, and before the next file is created. */
  createFile(prefix: string, name: string, mode: number): number
  close(fd: number): void
  makeDirectory(prefix: string, name: string, mode: number): void
  /** False if the new name is taken. */
  renameIfFree(prefix: string, from: string, to: string): boolean
}

type Change = 'fchown' | 'lchown' | 'fchmod' | 'futimes' | 'lutimes' | 'fsync' | 'mkdir' | 'rmdir' | 'unlink' | 'rename' | 'symlink'
type Results = Record<Change | 'access', void> & { fstat: fs.Stats; lstat: fs.Stats; open: number }

export const CREATE_FLAGS: number = fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL

/** The calls as node:fs makes them. files/relative-calls.ts has quicker ones. */
export const NODE_CALLS: DirectCalls = {
  statusOfOpen: (fd) => fs.fstatSync(fd, { bigint: true }),
  statusIn: (prefix, path) => statusOfPath(nativePath(prefix + path)),
  createFile: (prefix, name, mode) => fs.openSync(nativePath(prefix + name), CREATE_FLAGS, mode),
  close: (fd) => fs.closeSync(fd),
  makeDirectory: (prefix, name, mode) => fs.mkdirSync(nativePath(prefix + name), mode),
  renameIfFree: (prefix, from, to) => runNow(lookAndRename(prefix, from, to)),
}

/** Set while a series runs at once. */
let direct: DirectCalls | undefined

/** A call of node:fs. */
export function* fsCall<Name extends keyof Results>(name: Name, ...args: (NativePath | number | Date)[]): Series<Results[Name]> {
  if (direct !== undefined) return Reflect.apply(fs[`${name}Sync`], fs, args) as never
  return (yield () => Reflect.apply(promisify(fs[name] as (...args: never[]) => void), fs, args)) as never
}

/** Opens a new file for reading and writing. The same series closes it with `closeEntry`. */
export function* createFile(path: NativePath, mode: number): Series<number> {
  if (direct !== undefined && typeof path === 'string') return direct.createFile(...splitPrefix(path), mode)
  return yield* fsCall('open', path, CREATE_FLAGS, mode)
}

/** Closes a descriptor, which may be one of `createFile`. */
export function closeEntry(fd: number): void {
  const calls = direct ?? NODE_CALLS
  calls.close(fd)
}

export function* makeDirectory(path: NativePath, mode: number): Series {
  if (direct !== undefined && typeof path === 'string') direct.makeDirectory(...splitPrefix(path), mode)
  else yield* fsCall('mkdir', path, mode)
}

/** Renames an entry within a directory. Returns false, with nothing changed, if the new name is taken. */
export function* renameIfFree(prefix: string, from: string, to: string): Series<boolean> {
  return direct === undefined ? yield* lookAndRename(prefix, from, to) : direct.renameIfFree(prefix, from, to)
}

/** `statusIfThere` for a name in a directory. */
export function* statusIn(prefix: string, name: string): Series<Status | undefined> {
  return direct === undefined ? yield* statusIfThere(nativePath(prefix + name)) : direct.statusIn(prefix, name)
}

/** The exact status of an open file, or of an entry, whose link is not followed. */
export function* statusOf(target: NativePath | number): Series<Status> {
  if (direct !== undefined && typeof target === 'number') return direct.statusOfOpen(target)
  const found = direct !== undefined && typeof target !== 'number' ? yield* statusIfThere(target) : undefined
  if (found !== undefined) return found
  const exactly = { bigint: true } as never
  return (yield* fsCall(typeof target === 'number' ? 'fstat' : 'lstat', target, exactly)) as never
}

/** `statusOf` for an entry that may be missing. */
export function* statusIfThere(path: NativePath): Series<Status | undefined> {
  if (direct !== undefined) return typeof path === 'string' ? direct.statusIn(...splitPrefix(path)) : statusOfPath(path)
  return (yield () =>
    fs.promises.lstat(path, { bigint: true }).catch((error: unknown) => {
      if (!['ENOENT', 'ENOTDIR'].includes(errorCode(error) ?? '')) throw error
    })) as never
}

/** A call of the C library, by a function of koffi. */
export function* nativeCall<Args extends unknown[]>(call: (...args: Args) => number, ...args: Args): Series<number> {
  if (direct !== undefined) return call(...args)
  return (yield () => Reflect.apply(promisify(Reflect.get(call, 'async') as () => void), call, args)) as number
}

/** Runs a series with blocking calls. */
export function runNow<T>(series: Series<T>, calls: DirectCalls = NODE_CALLS): T {
  const outer = direct
  direct = calls
  try {
    const step = series.next()
    assert(step.done === true, 'a series that runs at once does not yield')
    return step.value
  } finally {
    direct = outer
  }
}

/** Runs a series whose calls go to the file system of `target`, so that this thread goes on if that one hangs. */
export async function runInPool<T>(target: NativePath | number, series: Series<T>): Promise<T> {
  if (blockingMountOf(target) === undefined) return runNow(series)
  for (let step = series.next(); ;) {
    if (step.done === true) return step.value
    step = await inPool(target, step.value).then(
      (result) => series.next(result),
      (error: unknown) => series.throw(error),
    )
  }
}

function statusOfPath(path: NativePath): Status | undefined {
  return fs.lstatSync(path, { bigint: true, throwIfNoEntry: false })
}

function splitPrefix(path: string): [prefix: string, name: string] {
  const length = path.lastIndexOf('/') + 1
  return [path.slice(0, length), path.slice(length)]
}

function* lookAndRename(prefix: string, from: string, to: string): Series<boolean> {
  if ((yield* statusIn(prefix, to)) !== undefined) return false
  yield* fsCall('rename', nativePath(prefix + from), nativePath(prefix + to))
  return true
}
