/** Walks a directory by its names alone. It is for looks that precede the listing of a source, which reports whatever cannot be read. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'
import { nativePath } from './native-path.ts'

export interface WalkedEntry {
  /** With slashes, from the top of the walk. */
  readonly path: string
  readonly isDirectory: boolean
}

/**
 * Yields the entries of each directory together, and parents first. `enters` is asked about a directory only after its siblings were
 * yielded. No link is followed. `below` is put before each path.
 */
export async function* entriesBelow(directory: string, enters: (path: string) => boolean, below = ''): AsyncGenerator<WalkedEntry[]> {
  const found = await readdir(nativePath(directory), { withFileTypes: true, encoding: 'buffer' }).catch(() => [])
  const entries = found.map((one) => ({ path: below + pathFromBytes(one.name), isDirectory: one.isDirectory() }))
  yield entries
  for (const { path, isDirectory } of entries)
    if (isDirectory && enters(path)) yield* entriesBelow(join(directory, path.slice(below.length)), enters, `${path}/`)
}
