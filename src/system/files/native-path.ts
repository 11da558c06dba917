/** A path as node:fs takes it: text, or bytes where it holds some that are not UTF-8 (core/lib/path-bytes.ts). */
import { pathFromBytes, pathToBytes } from '../../core/lib/path-bytes.ts'
import { pooled } from '../mounts/pool-calls.ts'

const LONE_BYTE = /[\udc80-\udcff]/u

/** For every call of node:fs with a path that came from another machine, from a tree or from a directory's list. */
export function nativePath(path: string): string | Buffer {
  return isText(path) ? path : Buffer.from(pathToBytes(path))
}

/** Whether a path is valid UTF-8, so that it can be passed to code that does not know about escaped bytes. */
export function isText(path: string): boolean {
  return !LONE_BYTE.test(path)
}

/** The path with links and `/proc/self/fd` entries resolved. Rejects with errno errors. */
export async function realPath(path: string): Promise<string> {
  return pathFromBytes(await pooled.realpath(nativePath(path), { encoding: 'buffer' }))
}

/** A path as node:fs takes it. */
export type NativePath = string | Buffer
