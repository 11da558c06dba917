/** The folder in which `polycast restore` works. While it is there, the data directory may hold only a part of a node. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fail } from '../../../system/errors.ts'

export const RESTORING = 'restoring'

/** Errors: restore-unfinished. */
export function refuseUnfinishedRestore(directory: string): void {
  if (existsSync(join(directory, RESTORING))) throw fail('restore-unfinished', { path: directory })
}
