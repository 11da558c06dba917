/** The executables that `--ssh-program` names. */
import { hash } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { rethrow } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { processorOf } from './elf-needs.ts'
import { LAUNCHER } from '../../shared/installed-app.ts'
import { OperatorCache } from './operator-cache.ts'
import type { Processor } from './pinned-packages.ts'

export interface GivenProgram {
  readonly file: string
  readonly processor: Processor
  /** The beginning of its SHA-256. */
  readonly build: string
}

/** Reads the file only if it has changed since the last command. Errors: usage, path-not-found, path-not-readable. */
export async function givenProgram(file: string, cache: OperatorCache = new OperatorCache()): Promise<GivenProgram> {
  const found = await stat(file).catch(rethrow('read-path', file))
  const known = await cache.keep([resolve(file), found.ino, found.size, found.mtimeMs, found.ctimeMs].join(), async () => {
    const content = found.isFile() ? await readFile(file).catch(rethrow('read-path', file)) : Buffer.alloc(0)
    const processor = processorOf(content)
    if (processor === undefined || !content.includes(LAUNCHER))
      throw fail('usage', { reason: `--ssh-program needs Polycast's executable for Linux on x64 or arm64, unpacked. ${file} is not that.` })
    return Buffer.from(JSON.stringify({ processor, build: hash('sha256', content).slice(0, 16) }))
  })
  return { ...(JSON.parse(known.toString()) as GivenProgram), file }
}
