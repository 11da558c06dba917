/**
 * Refuses a plan that would do harm (core/lib/hazards/hazard-table.ts). Agents and the direct way call this once, before anything changes,
 * and so do their dry runs.
 */
import { basename, join, relative } from 'node:path/posix'
import { allows, type Hazard, type HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import { isWithin } from '../../system/files/directory.ts'
import { OutputFailure } from '../../system/failures.ts'
import { isExcluded } from '../spared.ts'
import { isInStage } from '../stage-name.ts'
import { findDanglingLinks } from './dangling-links.ts'
import { findLostAccess } from './lost-access.ts'
import { findMisreadExclusion } from './misread-exclusions.ts'
import { findMisreadSlashes } from './misread-slashes.ts'
import { andMore, filesOf, isListInDoubt, wholeSources, type PlanCheck, type PlanFacts } from './plan-facts.ts'
import { findReleaseConflict } from './release-places.ts'
import { findOtherSource, isSameSource } from './source-lineage.ts'
import { findWiderAccess } from './wider-access.ts'

/** A plan may meet several hazards. The one that best explains the mistake comes first. */
const CHECKS: readonly (readonly [Hazard, PlanCheck])[] = [
  ['disk-not-mounted', findAbsentDisk],
  ['dest-has-releases', findReleaseConflict],
  ['dest-ambiguous', findMisreadSlashes],
  ['source-empty', findEmptySource],
  ['exclusion-misread', findMisreadExclusion],
  ['delete-removes-most', findWideDelete],
  ['other-source', findOtherSource],
  ['old-files-stay', findStayingFiles],
  ['link-dangles', findDanglingLinks],
  ['access-lost', findLostAccess],
  ['more-readable', findWiderAccess],
]

/** A build that has failed leaves these files in its folder. */
const PLACEHOLDERS: ReadonlySet<string> = new Set(['.polycastignore', '.gitkeep', '.keep', '.gitignore', '.DS_Store'])
/** A log, or a folder of logs, is taken for the machine's own where no list can tell. */
const LOG_NAME = /^logs?$|\.log(?:[.-]\d+)?(?:\.gz)?$/
const INTERRUPTED = 'the last delivery was interrupted, and had no list of the files before it'
const NO_LIST = 'no list of delivered files is kept there, with --ssh-clean or without a writable --ssh-cache'

/** Rejects with the first hazard that the plan meets, and that its order does not allow. */
export async function checkHazards(facts: PlanFacts): Promise<void> {
  for (const [code, find] of CHECKS) {
    const refusal = allows(facts.placing, code) ? undefined : await find(facts)
    if (refusal !== undefined) throw OutputFailure.refused(refusal)
  }
}

/** The destination lies in the mount point of an absent disk, or the content has an entry there. */
function findAbsentDisk({ path, entries, absentDisks }: PlanFacts): HazardRefusal | undefined {
  const point = absentDisks.find((one) => isWithin(one, path) || (isWithin(path, one) && entries.find(relative(path, one)) !== undefined))
  return point === undefined ? undefined : { code: 'disk-not-mounted', params: { path: point } }
}

/** A source is empty if it has no files, or is a file without bytes. Both usually come from a step that has failed. */
async function findEmptySource(facts: PlanFacts): Promise<HazardRefusal | undefined> {
  const { placing, entries, removed, inUse } = facts
  // An order of 0.6.0 does not tell its receivers of --allow-empty.
  if (placing.sourceId === undefined && facts.isGet !== true) return undefined
  for (const index of wholeSources(facts).filter((one) => isEmpty(facts, one))) {
    const name = entries.pathAt(index)
    const path = join(inUse?.path ?? facts.path, name)
    const isFile = entries.kindAt(index) === 'file'
    const losesBytes = (): boolean => [...facts.replacing('file')].some((step) => step.index === index && step.found!.bytes > 0)
    const isLoss = inUse === undefined ? (isFile ? losesBytes() : removed.below(name).count > 0) : await inUse.isFilled(path)
    if (isLoss) return { code: 'source-empty', params: { path, variant: isFile ? 'file' : 'receiver' } }
  }
  return undefined
}

function isEmpty({ entries }: PlanFacts, source: number): boolean {
  if (entries.kindAt(source) === 'file') return entries.bytesAt(source) === 0
  for (const index of filesOf(entries, source)) if (!PLACEHOLDERS.has(basename(entries.pathAt(index)))) return false
  return true
}

/** `delete` removes most of a directory that no delivery has written. Such an order has probably named the directory above its own. */
function findWideDelete(facts: PlanFacts): HazardRefusal | undefined {
  const { placing, entries, before, isRelease, isListDamaged, otherUsers } = facts
  if (placing.delete !== true || placing.maxDelete !== undefined) return undefined
  if (isRelease || isListDamaged || otherUsers.length > 0) return undefined
  for (const source of wholeSources(facts)) {
    const name = entries.pathAt(source)
    const removed = facts.removed.below(name).count
    if (removed === 0 || entries.kindAt(source) !== 'directory') continue
    const own = [...filesOf(entries, source)]
    const isListed =
      source === 0
        ? before !== undefined && before.hasSeveralSources !== true
        : [...(before?.entries.keys() ?? [])].some((one) => isWithin(name, one))
    if (isListed || isSameSource(facts, name) || own.some((index) => facts.isRecorded(index))) continue
    const files = removed + own.filter((index) => facts.isFound(index)).length
    if (2 * removed > files) return { code: 'delete-removes-most', params: { path: join(facts.path, name), removed, files } }
  }
  return undefined
}

/** The list does not tell which files earlier deliveries have left, and the destination has some that the source lacks. */
async function findStayingFiles(facts: PlanFacts): Promise<HazardRefusal | undefined> {
  const { path, placing, entries, before, isRelease, isListDamaged, otherUsers, keepsNoList, machine } = facts
  if (placing.delete === true || placing.replace === true || isRelease) return undefined
  const isDoubted = isListInDoubt(facts)
  const tops = isDoubted ? [0] : keepsNoList ? wholeSources(facts).filter((source) => isUnlistedUpdate(facts, source)) : []
  if (tops.length === 0) return undefined
  const directories: string[] = []
  for (const top of tops)
    for (let index = top, end = entries.endOf(top); index < end; index++)
      if (entries.kindAt(index) === 'directory' && !entries.isSpared(index)) directories.push(join(path, entries.pathAt(index)))
  // A directory that the source has dropped goes only if the list has all of its files.
  for (const [below, known] of isDoubted ? (before?.entries ?? []) : [])
    if (known.some(({ kind }) => kind === 'directory') && entries.find(below) === undefined && !isExcluded(placing, below, true))
      directories.push(join(path, below))
  const unknown = (await machine.inside(directories)).filter((one) => {
    const below = relative(path, one.path)
    const isKnown = entries.find(below) !== undefined || before?.entries.has(below) === true
    return !isKnown && !LOG_NAME.test(basename(below)) && !isInStage(below) && !isExcluded(placing, below, one.isDirectory)
  })
  if (unknown.length === 0) return undefined
  const user = otherUsers[0] === 0 ? 'root, as with --sudo,' : `the user ${otherUsers[0]}`
  const doubt = isListDamaged ? 'its list of delivered files is damaged' : `${user} has delivered there since, and keeps another list`
  const reason = isListDamaged || otherUsers.length > 0 ? doubt : isDoubted ? INTERRUPTED : NO_LIST
  return { code: 'old-files-stay', params: { path, reason, files: andMore(unknown[0]!.path, unknown.length) } }
}

/** Whether a whole source is a directory whose place has some of its files, and the list names none of them. */
function isUnlistedUpdate(facts: PlanFacts, source: number): boolean {
  const files = facts.entries.kindAt(source) === 'directory' ? [...filesOf(facts.entries, source)] : []
  const isListed = facts.before !== undefined && files.some((index) => facts.isRecorded(index))
  return !isListed && files.some((index) => facts.isFound(index))
}
