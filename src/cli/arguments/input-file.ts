/** Reads a file that a flag names. */
import { readFile } from 'node:fs/promises'
import { buffer } from 'node:stream/consumers'

/** Reads a file, or standard input if the path is `-`. Errors: path-not-found, path-not-readable. */
export async function readInputFile(path: string): Promise<Uint8Array> {
  try {
    return await (path === '-' ? buffer(process.stdin) : readFile(path))
  } catch (error) {
    const { fromErrno } = await import('../../system/errno.ts')
    throw fromErrno(error, { doing: 'read-path', path })
  }
}
