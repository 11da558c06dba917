/** A private folder for a command's large temporary files. */
import { existsSync, rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** The folder is removed when the process exits, also at a second Ctrl-C. Errors: dest-not-writable, no-space. */
export async function scratchFolder(prefix: string): Promise<string> {
  const { rethrow } = await import('../../system/errno.ts')
  // /var/tmp is preferred, because /tmp is often in memory.
  const base = process.platform === 'win32' ? tmpdir() : process.env['TMPDIR'] || (existsSync('/var/tmp') ? '/var/tmp' : '/tmp')
  const folder = await mkdtemp(join(base, prefix)).catch(rethrow('write-dest', base))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  return folder
}
