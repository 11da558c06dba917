/** Replaces a file atomically: the new one is written under a temporary name, and renamed. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, renameSync, writeFileSync, type promises } from 'node:fs'
import { dirname } from 'node:path'
import { nativePath } from './native-path.ts'
import { pooled } from '../mounts/pool-calls.ts'

/** Has `fill` write `PATH.new-` and eight hex digits. Only a kill leaves that file, and recovery knows its name. Throws errno errors. */
export async function writeAside(
  path: string,
  fill: (file: promises.FileHandle) => Promise<void>,
  { mode = 0o600, isDurable = true }: { mode?: number; isDurable?: boolean } = {},
): Promise<void> {
  const aside = nativePath(`${path}.new-${randomBytes(4).toString('hex')}`)
  try {
    await using file = await pooled.open(aside, 'wx', mode)
    await fill(file)
    if (isDurable) await file.sync()
    // A file server may report a failed write only here, which must come before the rename.
    await file.close()
    await pooled.rename(aside, nativePath(path))
  } catch (error) {
    await pooled.rm(aside, { force: true })
    throw error
  }
}

/** Writes and syncs `PATH.new`, and makes its folder first. A failure may leave that file for the next call. Throws errno errors. */
export function writeAsideSync(path: string, text: string, mode: number = 0o666): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(`${path}.new`, text, { mode, flush: true })
  renameSync(`${path}.new`, path)
}
