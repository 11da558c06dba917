/**
 * The rules that turn an entry of the content, a look at the disk and the record into a step. They touch no disk. So they also plan for a
 * host over ssh, from the looks that its shell has printed.
 */
import type { TreeEntry } from '../../core/content/tree.ts'
import { findDelivered, type DeliveredEntry, type Mark } from '../delivered.ts'
import { isSame, type Look, type Stamp } from '../../system/files/look.ts'
import { ownUmask } from '../disk/own-umask.ts'
import { hasGivenMode, NOT_ORDERED, parentMode, rightsFor, type Rights } from '../disk/rights.ts'
import { checkKind } from '../early-checks.ts'
import { inTheWay, notWritable, OutputFailure } from '../../system/failures.ts'
import type { Job, Step } from '../job.ts'
import type { OutputSource } from '../output-source.ts'
import { mayDisplaceOwn } from '../rescue/rescue-terms.ts'
import { needsChange } from './adjusting.ts'
import type { PlannedEntry } from './planned-entries.ts'

/** The parts of a job that the rules read. */
export interface Terms extends Pick<
  Job,
  'name' | 'rights' | 'before' | 'attributes' | 'placing' | 'mayReplace' | 'isRelease' | 'rescueRoots'
> {
  readonly source: Pick<OutputSource, 'id' | 'rangeId'>
  /** The umask of a host's login. Without it, that of this process counts. */
  readonly umask?: number
}

/** Where an entry gets its place. */
export interface Place {
  readonly home: string
  readonly below: string
}

const RIGHTS_FIELDS = ['mode', 'ownMode', 'uid', 'gid', 'isModeOrdered', 'isOwnerOrdered', 'isUnprivileged'] as const
/** The last result of `shared`. */
let lastRights: Rights | undefined

/** The step for a file that was read, and has the right bytes. */
export function keptWith(step: Step, checksum: number | undefined): Step {
  return { ...step, action: 'keep', record: step.record && { ...step.record, checksum } }
}

/**
 * Whether a file with the right bytes may stay. If it needs other rights or times and has other hard links, it is written again, so that
 * the change does not affect those links.
 */
export function mayStay(job: Terms, step: Step): boolean {
  return step.found?.links === 1 || !needsChange(job, step)
}

/**
 * Refuses an entry that may not be replaced. A directory replaces a file of the machine only if that file is rescued, or if the order
 * removes such files anyway. In the place of a whole source neither is enough: naming that place was probably a mistake.
 */
export function checkMayReplace(job: Terms, { entry }: PlannedEntry, path: string, found: Look, isDelivered: boolean): void {
  if (entry.path === '' && !job.mayReplace) throw OutputFailure.refused({ code: 'dest-exists', params: { path } })
  const isSource = isWholeSource(job, entry.path) && !(job.isRelease && entry.path !== '')
  if (isSource && entry.kind === 'file' && !isDelivered && job.placing.delete === true) checkKind(path, found, false)
  if (found.kind !== 'file' || entry.kind !== 'directory' || isDelivered || job.placing.replace === true) return
  if (!isSource && (job.placing.delete === true || job.isRelease || mayDisplaceOwn(job))) return
  throw notWritable(path, 'there is a file of this machine, and the source is a directory')
}

/**
 * Whether a directory gives way to a file or link although the machine has edited or added files in it. A delivery must have made it.
 * A directory that the machine has made, such as one for uploads, is in use under that name, and a rescue would not keep it so.
 */
export function givesWayWhole(job: Terms, path: string): boolean {
  return mayDisplaceOwn(job) && job.before?.entries.get(path)?.some(({ kind }) => kind === 'directory') === true
}

/** Whether an entry is a whole source: the content itself, or one of several sources. */
export function isWholeSource({ attributes }: Pick<Job, 'attributes'>, path: string): boolean {
  return path === '' || (attributes?.hasSeveralSources === true && !path.includes('/'))
}

export const NOUNS: Readonly<Record<TreeEntry['kind'], string>> = { file: 'file', directory: 'directory', symlink: 'symbolic link' }

/** A step that creates an entry, in a free place or in place of `found`. */
export function makeNew(
  job: Terms,
  { entry, index, offset }: PlannedEntry,
  { home, below }: Place,
  found: Look | undefined,
  rights: Rights = newRights(job, entry, found),
): Step {
  if (index === 0 && job.attributes?.hasSeveralSources === true) return makeHolder(job, entry, { home, below }, found)
  const record = { kind: entry.kind, mode: entry.mode, target: entry.target }
  // The fields are written out, because spreading objects takes most of the time for thousands of steps.
  return {
    entry,
    index,
    offset,
    inner: 0,
    home,
    below,
    action: 'make',
    rights,
    found,
    record,
    isInTheWay: false,
    isChangedHere: false,
    isKnown: false,
    mark: undefined,
  }
}

/**
 * The step that creates the directory for several sources. It is made as `--mkdir` makes a parent, and is then the machine's own. The
 * folder of a release is made as for a single file.
 */
function makeHolder(job: Terms, { mode: _mode, modifiedAtUs: _time, ...top }: TreeEntry, place: Place, found: Look | undefined): Step {
  const mode = job.isRelease ? 0o755 : parentMode(job.placing, job.umask ?? ownUmask())
  const rights = rightsFor(job.isRelease ? job.rights : NOT_ORDERED, 'directory', mode, undefined)
  const step = makeNew({ ...job, attributes: undefined }, { entry: { ...top, mode }, index: 0, offset: 0 }, place, found, rights)
  return job.isRelease ? step : { ...step, record: undefined }
}

/** A step that replaces an entry of another kind, or a link with another target. */
export function makeInstead(job: Terms, planned: PlannedEntry, place: Place, found: Look, isChangedHere: boolean): Step {
  const isInTheWay = found.kind === 'directory' || planned.entry.kind === 'directory'
  return { ...makeNew(job, planned, place, found), isInTheWay, isChangedHere }
}

/** The step for a link that has the right target. `ours` is its entry in the record. */
export function keepLink(job: Terms, planned: PlannedEntry, place: Place, found: Look, ours: DeliveredEntry | undefined): Step {
  return { ...makeNew(job, planned, place, found), action: 'keep', isKnown: ours !== undefined, mark: markOf(job, ours) }
}

/** The refusal to put a file or link in the place of a directory from which `staying` may not be removed. */
export function holdsOwnFiles(path: string, { kind }: TreeEntry, staying: string): OutputFailure {
  return inTheWay(path, `it is a directory with files of this machine (${staying}), and the source has a ${NOUNS[kind]} of that name`)
}

/** The rights of an entry that is created. Only a link keeps the owner of the one that it replaces. */
export function newRights(job: Terms, { kind, mode }: TreeEntry, found?: Look): Rights {
  const before = kind === 'symlink' && found?.kind === 'symlink' ? found : undefined
  return rightsFor(job.rights, kind === 'directory' ? 'directory' : 'file', mode, before)
}

/** The mark that an interrupted output of the same content recorded for an existing entry. */
function markOf({ before, source }: Terms, ours: DeliveredEntry | undefined): Mark | undefined {
  return before?.isBegun === true && before.content === source.id ? ours?.mark : undefined
}

/** A directory that a delivery made follows the source's rights; one of the machine's own stays as it is. */
export function keepDirectory(job: Terms, planned: PlannedEntry, place: Place, found: Look, known: readonly DeliveredEntry[]): Step {
  const kept: Step = { ...makeNew(job, planned, place, found), action: 'keep' }
  const record = known.find(({ kind }) => kind === 'directory')
  if (record === undefined) return { ...kept, rights: asFound(found), record, isKnown: true }
  if (planned.index === 0 && job.attributes?.hasSeveralSources === true && !job.isRelease) {
    // The record goes on telling a later delivery of the whole directory which bits the machine has chosen.
    const ownMode = hasGivenMode('directory', found.mode, record) ? record.ownMode : found.mode
    return { ...kept, rights: { ...asFound(found), ownMode }, record, isKnown: true }
  }
  const rights = rightsOver(job, kept.entry, found)
  return {
    ...kept,
    rights,
    isKnown: record.mode === kept.entry.mode && record.givenMode === rights.mode && record.ownMode === rights.ownMode,
  }
}

/** The rights of a file or directory that takes the place of `found`, which is of the same kind. */
export function rightsOver(
  { rights, before, attributes }: Pick<Job, 'rights' | 'before' | 'attributes'>,
  { path, mode }: TreeEntry,
  found: Look,
): Rights {
  const kind = found.kind === 'directory' ? 'directory' : 'file'
  const known = before?.entries.get(path)?.filter((entry) => entry.kind === kind) ?? []
  // After an interrupted output the record has the old bits and the new ones.
  const delivered = known.find((entry) => hasGivenMode(kind, found.mode, entry)) ?? known[0]
  // A file from a URL has no mode of its own, and the default mode must not make a private file readable.
  const isDefault = path === '' && attributes === undefined
  const last = delivered && (isDefault ? { mode: delivered.mode } : delivered)
  if (!isWholeSource({ attributes }, path) || kind === 'file') return rightsFor(rights, kind, mode, found, last)
  // The directory of a whole source loses no bits. Sources are often made by `mktemp -d`, and must not close an open directory.
  const widened = (mode | found.mode) & 0o1777
  return rightsFor(rights, kind, widened, found, { ...last, mode: widened })
}

export function asFound({ mode, uid, gid }: Look): Rights {
  return { mode, uid, gid, isModeOrdered: false, isOwnerOrdered: false }
}

/** The step for a file that is there. It is kept if the record shows that it has the right bytes. */
export function planByRecord(
  job: Terms,
  { entry, index, offset }: PlannedEntry,
  place: Place,
  found: Look,
  known: readonly DeliveredEntry[],
): Step {
  const ours = findDelivered(known, found)
  const rangeId = job.source.rangeId(offset, entry.bytes)
  const isUntouched = ours?.stamp !== undefined && isSame(found, ours.stamp, job.before?.at ?? 0)
  const isRight = rangeId !== undefined && ours?.rangeId === rangeId && isUntouched && found.bytes === entry.bytes
  return {
    entry,
    index,
    offset,
    inner: 0,
    home: place.home,
    below: place.below,
    action: isRight ? 'keep' : 'make',
    rights: shared(rightsOver(job, entry, found)),
    found: isUntouched ? withTextsOf(ours.stamp, found) : found,
    // The range id of new bytes is made again when it is recorded, so that an update of many files need not hold it.
    record: isRight
      ? { kind: 'file', mode: entry.mode, rangeId, checksum: ours.checksum, hash: ours.hash }
      : { kind: 'file', mode: entry.mode },
    isInTheWay: false,
    isChangedHere: known.length > 0 && ours === undefined,
    isKnown: isRight && ours.mode === entry.mode,
    mark: markOf(job, ours),
  }
}

/** Returns the rights of the previous call if they are equal. Most files of an update have the same ones. */
function shared(rights: Rights): Rights {
  const last = lastRights
  return last !== undefined && RIGHTS_FIELDS.every((field) => last[field] === rights[field]) ? last : (lastRights = rights)
}

/** The same look, which holds the strings of an equal stamp in place of its own. That saves a tenth of the memory of a step. */
function withTextsOf({ inode, mtimeNs, ctimeNs }: Stamp, { kind, bytes, mode, uid, gid, dev, links }: Look): Look {
  return { kind, bytes, inode, mtimeNs, ctimeNs, mode, uid, gid, dev, links }
}
