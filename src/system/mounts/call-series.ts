/**
 * A series of system calls that is written once, and runs in two ways: at once in a batch, or through the thread pool in a thread that must
 * not wait for a disk. The series is a generator. It yields each call, and gets its result or its error back.
 */
import * as fs from 'node:fs'
import { promisify } from 'node:util'
import type { NativePath } from '../files/native-path.ts'
import { blockingMountOf } from './mount-table.ts'
import { inPool } from './pool-calls.ts'
import { errorCode } from '../../core/lib/unknown-values.ts'

export type Series<T = void> = Generator<{ readonly now: () => unknown; readonly later: () => Promise<unknown> }, T, unknown>

type Change = 'fchown' | 'lchown' | 'fchmod' | 'futimes' | 'lutimes' | 'fsync' | 'mkdir' | 'rmdir' | 'unlink' | 'rename' | 'symlink'
type Results = Record<Change | 'access', void> & { fstat: fs.Stats; lstat: fs.Stats; open: number }

/** A call of node:fs. */
export function* fsCall<Name extends keyof Results>(name: Name, ...args: (NativePath | number | Date)[]): Series<Results[Name]> {
  const now = (): unknown => Reflect.apply(fs[`${name}Sync`], fs, args)
  return (yield { now, later: () => Reflect.apply(promisify(fs[name] as (...args: never[]) => void), fs, args) }) as never
}

/** The exact status of an open file, or of an entry, whose link is not followed. */
export function* statusOf(target: NativePath | number): Series<fs.BigIntStats> {
  const exactly = { bigint: true } as never
  return (yield* fsCall(typeof target === 'number' ? 'fstat' : 'lstat', target, exactly)) as never
}

/** `statusOf` for an entry that may be missing. In a batch it makes no error object, which would cost more than the call. */
export function* statusIfThere(path: NativePath): Series<fs.BigIntStats | undefined> {
  const later = (): Promise<unknown> =>
    fs.promises.lstat(path, { bigint: true }).catch((error: unknown) => {
      if (!['ENOENT', 'ENOTDIR'].includes(errorCode(error) ?? '')) throw error
    })
  return (yield { now: () => fs.lstatSync(path, { bigint: true, throwIfNoEntry: false }), later }) as never
}

/** A call of the C library, by a function of koffi. */
export function* nativeCall<Args extends unknown[]>(call: (...args: Args) => number, ...args: Args): Series<number> {
  const later = (): Promise<unknown> => Reflect.apply(promisify(Reflect.get(call, 'async') as () => void), call, args)
  return (yield { now: () => call(...args), later }) as number
}

export function runNow<T>(series: Series<T>): T {
  for (let step = series.next(); ;) {
    if (step.done === true) return step.value
    let result: unknown
    try {
      result = step.value.now()
    } catch (error) {
      step = series.throw(error)
      continue
    }
    step = series.next(result)
  }
}

/** Runs a series whose calls go to the file system of `target`, so that this thread goes on if that one hangs. */
export async function runInPool<T>(target: NativePath | number, series: Series<T>): Promise<T> {
  if (blockingMountOf(target) === undefined) return runNow(series)
  for (let step = series.next(); ;) {
    if (step.done === true) return step.value
    step = await inPool(target, step.value.later).then(
      (result) => series.next(result),
      (error: unknown) => series.throw(error),
    )
  }
}
