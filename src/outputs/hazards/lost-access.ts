/**
 * Finds the files that would lock a service out once they are replaced. A new file takes the place of the old one, and only root can give
 * it another user, a foreign group or capabilities. That is harmless where the bits let everybody read, or a group shares the directory.
 */
import { join } from 'node:path/posix'
import type { HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import type { Look } from '../../system/files/look.ts'
import type { Step } from '../job.ts'
import { andMore, type PlanFacts, type Writer } from './plan-facts.ts'

const [SET_UID, SET_GID] = [0o4000, 0o2000]

export async function findLostAccess(facts: PlanFacts): Promise<HazardRefusal | undefined> {
  const { writer, machine, rights } = facts
  if (writer === undefined || facts.isRelease) return undefined
  const programs: Step[] = []
  const homes = new Map<string, Look | undefined>()
  for (const kind of ['file', 'directory'] as const)
    for (const step of facts.replacing(kind)) {
      const found = step.found!
      if (step.action !== 'make' || found.kind !== kind) continue
      if (kind === 'file' && (found.mode & 0o111) !== 0) programs.push(step)
      // An owner or a group that the order names replaces the old one on purpose.
      const old = { uid: rights.uid === undefined ? found.uid : writer.uid, gid: rights.gid === undefined ? found.gid : writer.groups[0]! }
      if (old.uid === writer.uid && writer.groups.includes(old.gid)) continue
      if (!homes.has(step.home)) homes.set(step.home, await machine.homeOf(step))
      const lost = lossOf({ ...old, mode: step.rights.mode & (kind === 'file' ? 0o7777 : 0o777) }, homes.get(step.home), writer)
      if (lost !== undefined) return { code: 'access-lost', params: { files: join(facts.path, step.entry.path), lost } }
    }
  const losing = programs.length === 0 ? [] : await machine.losingCapabilities(programs)
  if (losing.length === 0) return undefined
  return { code: 'access-lost', params: { files: andMore(losing[0]!, losing.length), lost: 'its capabilities', variant: 'capabilities' } }
}

/** The owner or group that a file with these rights loses when the writer makes it anew in `home`, if that costs them their access. */
function lossOf({ mode, uid, gid }: Pick<Look, 'mode' | 'uid' | 'gid'>, home: Look | undefined, writer: Writer): string | undefined {
  const keepsGroup = writer.groups.includes(gid) || (home?.gid === gid && (writer.inheritsGroups || (home.mode & SET_GID) !== 0))
  const [owners, groups, others] = [(mode >> 6) & 0o7, (mode >> 3) & 0o7, mode & 0o7]
  if (!keepsGroup && ((mode & SET_GID) !== 0 || (gid !== 0 && (groups & ~others) !== 0))) return `its group ${gid}`
  if (uid === writer.uid) return undefined
  // In a directory that a group shares, the last writer is one of that group.
  const isShared = keepsGroup && home?.gid === gid && (home.mode & 0o020) !== 0
  const isLockedOut = uid !== 0 && (owners & ~(isShared ? groups | others : others) & 0o4) !== 0
  return isLockedOut || (mode & SET_UID) !== 0 ? `its owner ${uid}` : undefined
}
