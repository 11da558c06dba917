/**
 * Finds a file that more users could read at its destination than at its source, although its own bits are right. That has three causes:
 *
 *   directory   only a directory of the source keeps the file private, and the machine's directory of that name stays more open
 *   group       only a group may read the file, and it would get the group that all users of the machine share
 *   in place    the file has to be overwritten, and belongs to another user, so it keeps its old bits
 *
 * The directories above a source do not count, because a build usually lies in a closed home directory. Those above the destination do.
 */
import { join } from 'node:path/posix'
import type { HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import type { Look } from '../../system/files/look.ts'
import type { Step } from '../job.ts'
import { isOpenedUp } from '../phases/adjusting.ts'
import { isWholeSource } from '../phases/step-rules.ts'
import type { PlanFacts } from './plan-facts.ts'

/** An audience is the widest class of users who may read a file, or enter a directory. */
const [OWNER, GROUP, EVERYBODY] = [0, 1, 2]
const [MAY_READ, MAY_ENTER] = [0o4, 0o1]
const SET_GID = 0o2000
/** The groups `users` of Linux, and `staff` of macOS. */
const [USERS, STAFF] = [100, 20]

type Access = Pick<Look, 'mode' | 'uid' | 'gid'>

/** A directory of the plan, with the audiences of the whole way to it. */
interface Way {
  /** The index after its last entry. */
  readonly end: number
  readonly atSource: number
  readonly here: number
  /** The outermost directory on the way that is more open than its source. */
  readonly opening: Step | undefined
  readonly access: Access | undefined
}

export async function findWiderAccess(facts: PlanFacts): Promise<HazardRefusal | undefined> {
  if (!(await isSuspect(facts))) return undefined
  const above = await facts.machine.directoriesAbove()
  const here = Math.min(EVERYBODY, ...above.map((look) => audienceHere(facts, look, MAY_ENTER)))
  const ways: Way[] = [{ end: Infinity, atSource: EVERYBODY, here, opening: undefined, access: above[0] }]
  for (const step of facts.stepsWithInner()) {
    while (step.index >= ways.at(-1)!.end) ways.pop()
    const way = ways.at(-1)!
    if (step.entry.kind === 'directory') ways.push(wayInto(facts, step, way))
    const refusal = step.entry.kind === 'file' ? refusalOf(facts, step, way) : undefined
    if (refusal !== undefined) return refusal
  }
  return undefined
}

/** Whether a plan has one of the causes. Others need no look at the directories above, and no walk through their new entries. */
async function isSuspect(facts: PlanFacts): Promise<boolean> {
  const { steps, entries, writer } = facts
  const hasCause = (step: Step): boolean =>
    isOpening(facts, step) || keepsOldBits(facts, step) || isCommonGroup(facts, step.rights.gid ?? writer?.groups[0])
  if (steps.some(hasCause)) return true
  for (let index = 0; steps[0]?.action === 'make' && index < entries.count; index++)
    if (audienceOf(entries.modeAt(index), MAY_READ) === GROUP) return isCommonGroup(facts, (await facts.machine.homeOf(steps[0]))?.gid)
  return false
}

function wayInto(facts: PlanFacts, step: Step, outer: Way): Way {
  const access = accessOf(facts, step, outer)
  const opens = isOpening(facts, step)
  const granted = opens ? 0 : step.rights.mode
  return {
    end: facts.entries.endOf(step.index),
    atSource: isOfSource(facts, step) ? Math.min(outer.atSource, audienceOf(step.entry.mode | granted, MAY_ENTER)) : EVERYBODY,
    here: Math.min(outer.here, audienceHere(facts, access, MAY_ENTER)),
    opening: outer.opening ?? (opens ? step : undefined),
    access,
  }
}

function refusalOf(facts: PlanFacts, step: Step, way: Way): HazardRefusal | undefined {
  const { entry, rights, action } = step
  if (action === 'keep' && !isOpenedUp(step)) return undefined
  const access = accessOf(facts, step, way)
  const [own, intended] = [audienceOf(entry.mode, MAY_READ), audienceOf(rights.mode, MAY_READ)]
  const here = Math.min(way.here, audienceHere(facts, access, MAY_READ))
  const path = join(facts.path, entry.path)
  if (Math.min(here, audienceOf(access.mode, MAY_READ)) > intended) return { code: 'more-readable', params: { path, variant: 'in-place' } }
  // Only the order or the machine can have made the file's own bits more open than those of its source.
  if (intended > own || here <= Math.min(own, way.atSource)) return undefined
  if (way.opening === undefined) return { code: 'more-readable', params: { path, variant: 'group' } }
  const { entry: directory, rights: kept } = way.opening
  const modes = { sourceMode: octal(directory.mode), mode: octal(kept.mode) }
  return { code: 'more-readable', params: { path, variant: 'directory', directory: join(facts.path, directory.path), ...modes } }
}

/** Whether an existing directory stays more open than its source, and neither the order nor the machine has chosen that knowingly. */
function isOpening(facts: PlanFacts, step: Step): boolean {
  const { entry, found, rights, record } = step
  if (entry.kind !== 'directory' || found?.kind !== 'directory' || !isOfSource(facts, step)) return false
  const atSource = audienceOf(entry.mode, MAY_ENTER)
  if (audienceOf(rights.mode, MAY_ENTER) <= atSource || facts.isRelease || facts.rights.mode !== undefined) return false
  if (record?.kind !== 'directory') return true
  // A delivered directory follows its source unless the machine has opened it since. Only that of a whole source never closes.
  const wasClosed = facts.before?.entries.get(entry.path)?.some(({ mode }) => audienceOf(mode, MAY_ENTER) <= atSource) === true
  return isWholeSource(facts, entry.path) && !(wasClosed && rights.ownMode !== undefined)
}

/** The top of a URL, of a content id and of several sources is no directory of the source. */
function isOfSource({ attributes }: PlanFacts, { index }: Step): boolean {
  return index > 0 || (attributes !== undefined && attributes.hasSeveralSources !== true)
}

function keepsOldBits({ writer }: PlanFacts, { action, found }: Step): boolean {
  return action === 'fill' && writer !== undefined && found?.uid !== writer.uid
}

/** The bits, owner and group that an entry will have. */
function accessOf(facts: PlanFacts, step: Step, { access: home }: Way): Access {
  if (keepsOldBits(facts, step)) return step.found!
  const { writer } = facts
  const isInherited = home !== undefined && (writer?.inheritsGroups === true || (home.mode & SET_GID) !== 0)
  const { mode, uid = writer?.uid ?? 0, gid = isInherited ? home.gid : (writer?.groups[0] ?? 0) } = step.rights
  return { mode: mode | ((step.found?.mode ?? home?.mode ?? 0) & SET_GID), uid, gid }
}

function audienceOf(mode: number, bit: number): number {
  return (mode & bit) !== 0 ? EVERYBODY : (mode & (bit << 3)) !== 0 ? GROUP : OWNER
}

/** As `audienceOf`, on a machine whose groups are known. Root's group, and a user's own one, have no further members. */
function audienceHere(facts: PlanFacts, { mode, uid, gid }: Access, bit: number): number {
  const audience = audienceOf(mode, bit)
  if (audience !== GROUP) return audience
  return gid === 0 || gid === uid ? OWNER : isCommonGroup(facts, gid) ? EVERYBODY : GROUP
}

/** Whether all users are in a group, and the order has chosen neither that group nor its bits. */
function isCommonGroup({ rights, writer }: PlanFacts, gid: number | undefined): boolean {
  return rights.gid === undefined && rights.mode === undefined && gid === (writer?.inheritsGroups === true ? STAFF : USERS)
}

function octal(mode: number): string {
  return (mode & 0o777).toString(8).padStart(4, '0')
}
