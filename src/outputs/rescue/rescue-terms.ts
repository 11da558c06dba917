/**
 * The rules of a rescue that need no disk, for agents and the direct way alike. A delivery without `delete` saves the machine's own and
 * edited files before it replaces or removes them:
 *
 *     ROOT/TIME-MACHINE-XXXX/PATH     PATH is the file's real path; TIME is in UTC
 *
 * A root is private, and lies outside the destination, so a web server does not serve it. Polycast never removes anything there.
 */
import { randomBytes } from 'node:crypto'
import { allows } from '../../core/lib/hazards/hazard-table.ts'
import { isWithin } from '../../system/files/directory.ts'
import { OutputFailure } from '../../system/failures.ts'
import type { Job } from '../job.ts'
import { MAX_LEFT_BYTES, PathTally } from '../path-tally.ts'
import type { Placing, Rescued } from '../placing.ts'

/** The root's name in a data directory. */
export const RESCUED = 'rescued'
/** A file is compared with its copies in this many of the destination's earlier folders, the newest ones. */
export const MAX_COMPARED_FOLDERS = 64

/** Whether an order saves the machine's own files. */
export function isRescuing(placing: Placing | undefined): boolean {
  return placing?.delete !== true && !allows(placing, 'own-files')
}

/** Whether the machine's own files give way to an entry of another kind, because they are rescued or the order gives them up. */
export function mayDisplaceOwn({ rescueRoots, placing }: Pick<Job, 'rescueRoots' | 'placing'>): boolean {
  return rescueRoots !== undefined || allows(placing, 'own-files')
}

/** The roots that lie outside a destination. An agent has only one, which it keeps deliveries out of, so that one always counts. */
export function rootsFor(dest: string, roots: readonly string[]): readonly string[] {
  return roots.length === 1 ? roots : roots.filter((root) => !isWithin(dest, root))
}

/** The name of a new folder. Names sort by time. They have the machine's name, because many machines may share a home. */
export function newFolderName(machine: string): string {
  const time = new Date().toISOString().slice(0, 19).replaceAll(/[-:]/g, '').replace('T', '-')
  return `${time}-${machine.replaceAll(/[^\w.-]/g, '-')}-${randomBytes(2).toString('hex')}`
}

/** The part of a receipt or a preview. `name` stands for the destination itself. */
export function rescuedTo(folder: string, files: readonly { readonly path: string }[], name: string): Rescued {
  const tally = new PathTally(MAX_LEFT_BYTES)
  for (const { path } of files) tally.add(path || name)
  return { ...tally.list(), folder }
}

/** `path` is the first of the files, or the one that is the cause. `reason` is worded to follow "because". */
export function unrescuable(path: string, reason: string, cause?: unknown): OutputFailure {
  return OutputFailure.refused({ code: 'own-files', params: { path, reason } }, cause)
}

export const UNREADABLE = 'it may not be read'

export function noRoot(roots: readonly string[]): string {
  return roots.length === 0 ? 'all folders for that lie inside the destination' : `${roots.join(' and ')} may not be written`
}

export function lacksRoom(root: string, neededBytes: number, freeBytes: number): string {
  return `${root} has room for ${freeBytes} of ${neededBytes} bytes`
}
