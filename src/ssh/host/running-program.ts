/** Copies the program that runs on a host out of its cache, for a permanent agent. */
import { chmod, copyFile, mkdir, writeFile } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { ROOT_PREFIX } from '../shared/cache-layout.ts'
import { buildId, installedApp, isExecutable, LAUNCHER } from '../shared/installed-app.ts'

export interface ProgramCopy {
  /** The command line that runs the copy, with absolute paths. */
  readonly command: readonly string[]
  /** As `buildId` gives it. */
  readonly build: string
}

/**
 * Fills a new or empty folder, which all users can then read. The copy is not atomic.
 * A host's own Node is copied only with `hasOwnRuntime`. Rejects with the errors of the file system.
 */
export async function copyRunningProgram(folder: string, hasOwnRuntime = false): Promise<ProgramCopy> {
  const top = resolve(folder)
  const put = async (name: string, content?: Buffer): Promise<string> => {
    const file = join(top, name)
    await mkdir(dirname(file), { recursive: true })
    for (let above = name; above !== '.';) await chmod(join(top, (above = dirname(above))), 0o755)
    await (content === undefined ? copyFile(process.execPath, file) : writeFile(file, content))
    await chmod(file, content === undefined ? 0o755 : 0o644)
    return file
  }
  if (isExecutable()) return { command: [await put('polycast')], build: buildId() }
  for (const [name, content] of installedApp()) await put(name, content)
  const isBrought = basename(dirname(process.execPath)).startsWith(ROOT_PREFIX)
  return { command: [isBrought || hasOwnRuntime ? await put('node') : process.execPath, join(top, LAUNCHER)], build: buildId() }
}
