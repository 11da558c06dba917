/**
 * Finds out whether another user could redirect root's shell. A shell works by paths. So a user who can change the names in a directory
 * can put a link there, after the shell has looked and before it writes. An agent holds its directories open, and is not open to that.
 */
import { posix } from 'node:path'
import type { Look } from '../../../system/files/look.ts'
import { STICKY } from '../../../outputs/disk/permissions.ts'
import { splitPath, type Step } from '../../../outputs/job.ts'
import type { Terms } from '../../../outputs/phases/step-rules.ts'
import type { Removal } from './direct-removals.ts'
import type { HostDestination } from './host-destination.ts'
import type { HostFiles } from './host-files.ts'

interface Changes {
  readonly terms: Terms
  readonly destination: HostDestination
  readonly files: HostFiles
  readonly steps: readonly Step[]
  readonly removals: readonly Removal[]
}

type Access = Pick<Look, 'mode' | 'uid' | 'gid'>

/** The reason for a race, worded to follow "because". Undefined if there is none. Errors: ssh-lost. */
export async function findRace(plan: Changes): Promise<string | undefined> {
  const { destination, files } = plan
  if (destination.user.uid !== 0) return undefined
  const doubted = new Set<string>()
  for (const [directory, { mode, uid, gid }, isRoots] of directoriesUsed(plan)) {
    if (uid !== 0) return `the user ${uid} can change ${directory} while root works in it`
    // In a sticky directory, other users can only add names and change their own.
    if ((mode & STICKY) !== 0 && isRoots) continue
    if ((mode & 0o002) !== 0) return `all users can change ${directory} while root works in it`
    if ((mode & 0o020) === 0) continue
    if (gid !== 0) return `the group ${gid} can change ${directory} while root works in it`
    doubted.add(directory)
  }
  // With an access control list, the bits of the group are the limit for all users that the list names.
  const listed = await files.findAccessList([...doubted])
  return listed && `an access control list may let other users change ${listed} while root works in it`
}

/** Each directory in which the shell uses a name, with its present or coming rights, and whether that name is root's own throughout. */
function* directoriesUsed({ terms, destination, files, steps, removals }: Changes): Generator<[string, Access, boolean]> {
  const { way, path: top, missingParent } = destination
  for (const [path, { uid }] of way) {
    const above = way.get(posix.dirname(path))
    if (above !== undefined && !path.startsWith(`${top}/`)) yield [posix.dirname(path), above, uid === 0]
  }
  let nearest = posix.dirname(top)
  while (!way.has(nearest) && nearest !== '/') nearest = posix.dirname(nearest)
  // `mkdir -p` accepts a link that has appeared meanwhile. A rename does not follow one.
  yield [nearest, way.get(nearest)!, missingParent === undefined]
  const directories = new Map<string, Step>()
  for (const step of steps) {
    const { entry, found, rights } = step
    // New entries get their rights in a private stage. Only the times of directories are set after the rename.
    const isTimed = entry.kind === 'directory' && terms.placing.times === true
    const isRoots = (found?.uid ?? 0) === 0 && ((rights.uid ?? 0) === 0 || (step.action === 'make' && !isTimed))
    if (entry.kind === 'directory') directories.set(entry.path, step)
    if (entry.path === '') {
      yield [nearest, way.get(nearest)!, isRoots]
      continue
    }
    const above = directories.get(splitPath(entry.path)[0])!
    const shown = files.shown(above.entry.path)
    if (above.action === 'keep') yield [shown, above.found!, isRoots]
    const { mode, uid = 0, gid = above.found?.gid ?? 0 } = above.rights
    if (above.action === 'keep' || isTimed) yield [shown, { mode, uid, gid }, isRoots]
  }
  for (const { path, found } of removals) {
    const [above] = splitPath(path)
    if (path !== '') yield [files.shown(above), files.at(above)!, found.uid === 0]
  }
}
