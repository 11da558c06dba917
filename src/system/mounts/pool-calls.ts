/**
 * The calls of the thread pool to destinations. A call to a file system that hangs keeps its thread, and all threads of the process share
 * one pool. So each file system gets only a few calls at a time, and the others wait here (docs/decisions/0019-hung-disks.md).
 */
import * as fs from 'node:fs'
import { blockingMountOf } from './mount-table.ts'

/** Looks have a queue of their own, because a frozen file system still answers them. */
type Kind = 'look' | 'other'

/** The most calls of one kind that one thread runs at one file system. It is the size of Node's default pool. */
export const MAX_CALLS = 4
const LOOKS = ['access', 'lstat', 'readdir', 'readlink', 'realpath', 'stat', 'statfs'] as const
const CHANGES = ['chmod', 'chown', 'lchown', 'mkdir', 'rm', 'rmdir', 'unlink'] as const
/** These make the name that is their second argument. */
const NAMINGS = ['link', 'rename', 'symlink'] as const
const OF_HANDLE = ['chmod', 'chown', 'close', 'read', 'readFile', 'stat', 'sync', 'truncate', 'write', 'writeFile'] as const

/** The queues that have a running call, by device and kind. */
const queues = new Map<string, { running: number; readonly waiting: (() => void)[] }>()

/** Makes `call` once the file system of `target` has a free place. `call` must make no other call of this module. */
export async function inPool<T>(target: string | Buffer | number, call: () => Promise<T>, kind: Kind = 'other'): Promise<T> {
  const mount = blockingMountOf(target)
  if (mount === undefined) return call()
  const key = `${mount.device} ${kind}`
  const queue = queues.get(key) ?? { running: 0, waiting: [] }
  queues.set(key, queue)
  if (queue.running < MAX_CALLS) queue.running++
  else await new Promise<void>((goOn) => queue.waiting.push(goOn))
  try {
    return await call()
  } finally {
    const next = queue.waiting.shift()
    if (next !== undefined) next()
    else if (--queue.running === 0) queues.delete(key)
  }
}

/** Whether this thread has a call running. It cannot exit before that call returns. */
export function hasPoolCalls(): boolean {
  return queues.size > 0
}

/** `fs.promises` by way of `inPool`. A call counts for the file system that the text of its path names, so paths should be real ones. */
export const pooled = Object.fromEntries([
  ...LOOKS.map((name) => [name, queued(name, 0, 'look')]),
  ...CHANGES.map((name) => [name, queued(name, 0)]),
  ...NAMINGS.map((name) => [name, queued(name, 1)]),
  ['open', open],
]) as Pick<typeof fs.promises, (typeof LOOKS | typeof CHANGES | typeof NAMINGS)[number] | 'open'>

function queued(name: keyof typeof fs.promises, pathAt: number, kind?: Kind): (...args: (string | Buffer)[]) => Promise<unknown> {
  return (...args) => inPool(args[pathAt]!, () => Reflect.apply(fs.promises[name] as () => Promise<unknown>, fs.promises, args), kind)
}

async function open(path: string | Buffer, flags?: string | number, mode?: number): Promise<fs.promises.FileHandle> {
  const handle = await inPool(path, () => fs.promises.open(path, flags, mode))
  for (const name of blockingMountOf(handle.fd) === undefined ? [] : OF_HANDLE) {
    const call = handle[name] as () => Promise<unknown>
    Object.assign(handle, { [name]: (...args: unknown[]) => inPool(handle.fd, () => Reflect.apply(call, handle, args)) })
  }
  return handle
}
