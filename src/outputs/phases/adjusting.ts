/** Tells whether an entry that has the right bytes still needs other rights or another time. */
import type { Job, Step } from '../job.ts'
import type { Stamp } from '../../system/files/look.ts'
import type { Rights } from '../disk/rights.ts'

export function needsChange(
  { placing }: Pick<Job, 'placing'>,
  { action, entry, found, rights }: Pick<Step, 'action' | 'entry' | 'found' | 'rights'>,
): boolean {
  if (action !== 'keep' || found === undefined) return false
  const wantedUs = placing.times === true && entry.kind !== 'directory' ? entry.modifiedAtUs : undefined
  if (wantedUs !== undefined && !isTime(found, wantedUs)) return true
  return !isGiven(entry.kind === 'symlink' ? { ...rights, mode: found.mode } : rights, found)
}

/** Whether an entry has its intended bits, owner and group. */
export function isGiven({ mode, uid = -1, gid = -1 }: Rights, found: { mode: number; uid: number; gid: number }): boolean {
  // The set-gid bit of a directory is left to the machine.
  return (mode | 0o2000) === (found.mode | 0o2000) && [found.uid, -1].includes(uid) && [found.gid, -1].includes(gid)
}

/** Whether a step lets more users read a file or a directory than could before. */
export function isOpenedUp({ entry, found, rights }: Step): boolean {
  if (found?.kind !== entry.kind || entry.kind === 'symlink' || (found.mode & 0o004) !== 0) return false
  return (rights.mode & ~found.mode & 0o044) !== 0
}

/**
 * The mode that an entry needs before new bytes come into it, if it is to become stricter. Its other rights follow when it is complete,
 * because they may keep the writer out, or open its old bytes.
 */
export function closedMode({ action, entry, found, rights }: Step): number | undefined {
  if (found?.kind !== entry.kind || action !== (entry.kind === 'directory' ? 'keep' : 'fill')) return undefined
  const mode = found.mode & (rights.mode | 0o7700)
  return mode === found.mode ? undefined : mode
}

/** Compares within a millisecond. A time is set as a floating-point number of seconds, and some file systems round it. */
export function isTime(found: Stamp, modifiedAtUs: number): boolean {
  return Math.abs(modifiedAtUs - Number(found.mtimeNs) / 1000) < 1000
}
