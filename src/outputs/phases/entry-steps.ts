/**
 * Compares the content's entries with the disk, and decides a step for each. Nothing is written yet. Impossible changes are refused here,
 * with their reason.
 *
 * The source's entry normally replaces any existing entry of the same name. There are two exceptions: the machine's own directory
 * with its files, and anything that is not a file, directory or link. The machine's own links that lead out of the destination are never
 * replaced, because they were put there on purpose. They are followed if they stay below the roots, and refused otherwise.
 * Links in a release are never followed: the release's own output replaces them, and any other output is refused.
 * An entry that another user may have planted in a directory like /tmp is refused. Root replaces another user's link, unless it leads to
 * that user's own files.
 */
import * as fs from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { IN_DOUBT, MIN_BATCH_ENTRIES, REPLACEABLE } from '../disk/file-batches.ts'
import { checksumIfEqual } from '../file-bytes.ts'
import { findDelivered, type DeliveredEntry } from '../delivered.ts'
import { Directory, isWithin, readLink, type Roots } from '../../system/files/directory.ts'
import { checkKind } from '../early-checks.ts'
import { about, AGENTS_OWN, errnoName, notWritable, TAKEN_FOR_ANOTHER } from '../../system/failures.ts'
import { pathIn, shownPath, splitPath, type Job, type Step } from '../job.ts'
import { isSame, lookAt, type Look } from '../../system/files/look.ts'
import type { Looks } from '../disk/looks.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { forEachOf, isTurnDue } from '../parallel.ts'
import { checkOwner } from './handed-over.ts'
import { inspectFiles } from './inspection.ts'
import type { PlannedEntry } from './planned-entries.ts'
import {
  asFound,
  checkMayReplace,
  givesWayWhole,
  holdsOwnFiles,
  isWholeSource,
  keepDirectory,
  keepLink,
  keptWith,
  makeInstead,
  makeNew,
  mayStay,
  NOUNS,
  planByRecord,
  type Place,
} from './step-rules.ts'
import { lookAtEntries } from './unchanged.ts'
import { findStaying, type MayGo } from '../removal.ts'
import { compareWithRecord } from '../local-changes.ts'
import { STICKY, unlinkingIn } from '../disk/permissions.ts'
import { isToBeReplaced, linkIn, trustedRealPath } from '../disk/planted.ts'
import { checkNoReleaseLink } from '../release-links.ts'
import { isRoot } from '../root-output.ts'
import { isExcluded, isSpared } from '../spared.ts'
import { findOneName, foldedPath } from '../spelling.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

const LOOKS_AT_A_TIME = 16
const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK } = fs.constants

/** A step for each planned entry, in their order. The entries below a new directory are the inner ones of its step. */
export async function planSteps(job: Job): Promise<Step[]> {
  const { entries } = job
  const steps: Step[] = []
  let looks: Looks | undefined
  let verdicts = new Map<number, number>()
  /**
   * Plans the entries of one directory. `real` is the directory's path, and is set only if that path has no link in it. Only then can the
   * batched looks of its entries be used.
   */
  const visit = async (siblings: readonly number[], home: string, real?: string): Promise<void> => {
    const own: Step[] = []
    const others: [PlannedEntry, Place][] = []
    for (const index of siblings.filter((one) => entries.isPlanned(one))) {
      if (isTurnDue(index)) await new Promise(setImmediate)
      const planned = entries.at(index)
      const at = { home, below: index === 0 ? job.name : splitPath(planned.entry.path)[1] }
      const isLookedAt = real !== undefined && looks !== undefined && !job.host.isReserved(real, at.below)
      const step = isLookedAt ? planByLook(job, planned, at, looks!.at(index), verdicts.get(index)) : undefined
      if (step === undefined) others.push([planned, at])
      else own.push(step)
    }
    await forEachOf(others, LOOKS_AT_A_TIME, async ([planned, at]) => {
      const plan = (directory: Directory): Promise<Step> => planOne(job, planned, directory, at)
      own.push(await about(shownPath(job, planned.entry.path), () => job.directories.in(home, plan)))
    })
    for (const step of own.sort((a, b) => a.index - b.index)) {
      const { entry, index, action, record } = step
      const inside = entries.endOf(index) - index - 1
      steps.push(inside > 0 && action !== 'keep' ? { ...step, inner: inside } : step)
      if (inside === 0 || action !== 'keep') continue
      if (index === 0 && entries.countPlanned() >= MIN_BATCH_ENTRIES && job.host.runBatch !== undefined) {
        looks = await lookAtEntries(job, (one) => entries.isPlanned(one))
        verdicts = await inspectFiles(job, looks, (file, found) => isToInspect(job, file, found))
      }
      // The entries of a sticky directory are planned one by one, because their owners have to be checked.
      const isPlain = (index === 0 || real !== undefined) && record?.kind !== 'entered' && ((step.found?.mode ?? 0) & STICKY) === 0
      await visit(entries.childrenOf(index), pathIn(job, entry.path), isPlain ? shownPath(job, entry.path) : undefined)
    }
  }
  await visit([0], '')
  looks?.free()
  await checkSpellings(job, steps)
  return steps
}

/**
 * Whether a file has to be inspected, because the record alone does not decide its step. Mounted files, and edits that only a checksum
 * shows, are left to `planFile`.
 */
function isToInspect(job: Job, file: PlannedEntry, found: Look): boolean {
  const { path, bytes } = file.entry
  const ours = findDelivered(job.before?.entries.get(path) ?? [], found)
  if (job.mounts.has(shownPath(job, path))) return false
  if (ours?.stamp === undefined) return true
  return (
    isSame(found, ours.stamp, job.before?.at ?? 0) &&
    (ours.rangeId === undefined || ours.rangeId !== job.source.rangeId(file.offset, bytes))
  )
}

/**
 * The step for an entry that is missing, a directory, or a file that is untouched or has the `verdict` of an inspection. Undefined for any
 * other entry, which has to be checked individually.
 */
function planByLook(job: Job, planned: PlannedEntry, place: Place, found: Look | undefined | false, verdict = IN_DOUBT): Step | undefined {
  if (found === undefined) return makeNew(job, planned, place, undefined)
  if (found === false || found.kind !== planned.entry.kind) return undefined
  const known = job.before?.entries.get(planned.entry.path) ?? []
  if (found.kind === 'directory') return keepDirectory(job, planned, place, found, known)
  if (found.kind !== 'file') return undefined
  const byRecord = planByRecord(job, planned, place, found, known)
  if (verdict === REPLACEABLE) return byRecord
  const step = verdict === IN_DOUBT ? byRecord : keptWith(byRecord, verdict)
  return step.action === 'keep' && mayStay(job, step) ? step : undefined
}

/** Refuses two names of the content that the file system treats as one. This check needs an existing file; otherwise staging finds it. */
async function checkSpellings(job: Job, steps: readonly Step[]): Promise<void> {
  const known = new Map<string, Place>()
  // Only new names need checking: if two names were both delivered before, the file system tells them apart.
  const newNames = steps.filter(({ found, entry }) => found !== undefined && job.before?.entries.has(entry.path) !== true)
  const directories = new Set(newNames.map(({ entry }) => splitPath(entry.path)[0]))
  const { entries } = job
  for (const index of [...directories].flatMap((path) => entries.childrenOf(entries.find(path)!))) {
    if (!entries.isUnchanged(index)) continue
    const [home, below] = splitPath(pathIn(job, entries.pathAt(index)))
    known.set(foldedPath(`${home}/${below}`), { home, below })
  }
  for (const step of steps) {
    const { found, home, below, entry } = step
    if (found === undefined) continue
    const key = foldedPath(`${home}/${below}`)
    const other = known.get(key)
    known.set(key, step)
    if (other === undefined || other.home !== home) continue
    const isOne = (await job.directories.in(home, (directory) => findOneName(directory, below, other.below))) !== undefined
    if (isOne) throw notWritable(shownPath(job, entry.path), TAKEN_FOR_ANOTHER)
  }
}

async function planOne(job: Job, planned: PlannedEntry, directory: Directory, place: Place): Promise<Step> {
  const { entry } = planned
  const name = place.below
  const path = join(directory.real, name)
  if (job.host.isReserved(directory.real, name)) throw notWritable(path, AGENTS_OWN)
  const found = await lookAt(directory.at(name))
  if (found === undefined) return makeNew(job, planned, place, undefined)
  const known = job.before?.entries.get(entry.path) ?? []
  checkKind(path, found, entry.path === '' ? entry.kind === 'directory' : undefined)
  checkMayReplace(job, planned, path, found, known.length > 0)
  const target = found.kind === 'symlink' ? await readLink(directory.at(name)) : undefined
  const ours = findDelivered(known, found, target)
  // A directory's line in the record would also match one that was created again under its name.
  if (ours === undefined || found.kind === 'directory') await checkOwner(job, path, found.uid)
  if (found.kind === 'symlink' && entry.kind !== 'symlink' && ours === undefined) {
    const behind = await behindLink(job, planned, directory, name)
    if (behind !== undefined) return behind
  }
  if (found.kind === entry.kind) {
    if (found.kind === 'directory') return keepDirectory(job, planned, place, found, known)
    if (found.kind === 'symlink' && target === entry.target) return keepLink(job, planned, place, found, ours)
    if (found.kind === 'file') return planFile(job, planned, directory, place, found, known)
  }
  if (found.kind === 'directory') await checkCanGo(job, planned, directory, name, found)
  if (job.mounts.has(path)) throw notWritable(path, `something is mounted there, and the source has a ${NOUNS[entry.kind]} of that name`)
  return makeInstead(job, planned, place, found, known.length > 0 && ours === undefined)
}

async function planFile(
  job: Job,
  planned: PlannedEntry,
  directory: Directory,
  place: Place,
  found: Look,
  known: readonly DeliveredEntry[],
): Promise<Step> {
  const name = place.below
  const byRecord = planByRecord(job, planned, place, found, known)
  const { entry } = planned
  const isToCompare = byRecord.action !== 'keep' && found.bytes === entry.bytes
  const checksum = isToCompare ? await checksumIfRight(directory, name, job, planned) : byRecord.record?.checksum
  const isRight = byRecord.action === 'keep' || checksum !== undefined
  const kept = keptWith(byRecord, checksum)
  if (isRight && mayStay(job, kept)) return kept
  const isChangedHere =
    byRecord.isChangedHere || (known.length > 0 && (await compareWithRecord(job.before, entry.path, directory.at(name), found)) === 'other')
  const step: Step = { ...kept, action: 'make', isKnown: false, isChangedHere }
  // Write in place if the file is a mount point, where a new file would not reach the mount's source. Do the same if this user may write
  // the file but not rename in its directory.
  const mayUnlink = await unlinkingIn(directory, job.readOnly.mayOpen(place.home))
  const isFilled = job.mounts.has(join(directory.real, name)) || !(await mayUnlink(name, found))
  try {
    // Avoid opening a program for writing: starting it at that moment would fail with ETXTBSY.
    if (!isFilled && (found.mode & 0o111) !== 0) await pooled.access(directory.at(name), fs.constants.W_OK)
    else await (await pooled.open(directory.at(name), O_RDWR | O_NOFOLLOW | O_NONBLOCK)).close()
  } catch (error) {
    if (errnoName(error) === 'EPERM')
      throw notWritable(join(directory.real, name), 'it is protected from changes (lsattr shows how)', error)
    // A running program or a read-only file can still be replaced by a rename.
    if (isFilled) throw error
  }
  return isFilled ? { ...step, action: 'fill' } : step
}

/** Returns the checksum of an existing file if it has the entry's bytes, and undefined otherwise. */
export async function checksumIfRight(
  directory: Directory,
  name: string,
  { source }: Job,
  { entry, offset }: PlannedEntry,
): Promise<number | undefined> {
  try {
    await using handle = await pooled.open(directory.at(name), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    return await checksumIfEqual(handle, source, { offset, bytes: entry.bytes })
  } catch (error) {
    if (errnoName(error) === 'EACCES' || errnoName(error) === 'EIO') return undefined // an unreadable file is replaced
    throw error
  }
}

/** Refuses to replace a directory with a file or link, if something in it has to stay. */
async function checkCanGo(job: Job, { entry }: PlannedEntry, parent: Directory, name: string, found: Look): Promise<void> {
  const path = join(parent.real, name)
  const staying = await findStaying(parent, name, found, mayGoWith(job, entry.path, path, givesWayWhole(job, entry.path)))
  if (staying !== undefined) throw holdsOwnFiles(path, entry, staying)
}

/**
 * Decides which entries of a directory may be removed when the source lacks it. Delivered entries may go. With `delete` or `isWhole`,
 * everything may go except mounts, excluded paths and the agent's own files.
 */
export function mayGoWith(job: Job, entryPath: string, path: string, isWhole: boolean = false): MayGo {
  return async (inside, found) => {
    const below = `${entryPath}${inside.slice(path.length)}`
    if (isSpared(job.spared, below) || isExcluded(job.placing, below, found.kind === 'directory')) return false
    if (job.mounts.has(inside) || job.host.isReserved(dirname(inside), splitPath(inside)[1])) return false
    if (isWhole || job.placing.delete === true || found.kind === 'directory') return true
    return (await compareWithRecord(job.before, below, nativePath(inside), found)) === 'same'
  }
}

/** The step for the target of one of the machine's links. Undefined if the link is to be replaced. */
async function behindLink(job: Job, planned: PlannedEntry, directory: Directory, name: string): Promise<Step | undefined> {
  const { entry } = planned
  const path = join(directory.real, name)
  if (entry.path === '' || job.isRelease) return undefined
  const link = await linkIn(directory, name)
  // One of several sources is treated as if it were sent alone, with the link as its destination.
  const isWhole = isWholeSource(job, entry.path)
  if (link === undefined || (!isWhole && (await isToBeReplaced(path, link)))) return undefined
  const mayBeRoot = entry.kind === 'directory' && !(isWhole && isRoot(job))
  const end = await followLinks(directory, name, job.roots, mayBeRoot).catch(async (error: unknown) => {
    // A link that loops within the destination cannot lead out of it, so it is simply replaced.
    const isInside = isWithin(shownPath(job, ''), resolve(directory.real, link.target))
    if (errnoName(error) !== 'ELOOP' || !isInside) throw error
  })
  if (end === undefined) return undefined
  try {
    const top = shownPath(job, '')
    const target = join(end.directory.real, end.name)
    if (isWithin(top, target) && (!isWhole || job.entries.find(relative(top, target)) !== undefined)) return undefined
    await checkNoReleaseLink(directory.real, name)
    if (entry.kind === 'file') {
      const place = { home: end.directory.real, below: end.name }
      if (end.found === undefined) return makeNew(job, planned, place, undefined)
      if (end.found.kind !== 'file') throw notWritable(path, 'there is a link to something that is not a file')
      return await planFile(job, planned, end.directory, place, end.found, job.before?.entries.get(entry.path) ?? [])
    }
    if (end.found?.kind !== 'directory') throw notWritable(path, 'there is a link that leads to no directory')
    job.directories.follow(pathIn(job, entry.path), join(end.directory.real, end.name))
    const place = { home: '', below: '' } // never used: the directory exists and stays as it is
    return { ...makeNew(job, planned, place, end.found), action: 'keep', rights: asFound(end.found), record: { kind: 'entered', mode: 0 } }
  } finally {
    await end.directory.close()
  }
}

/**
 * Follows a name through any links. The returned directory is open and below a root, and the caller must close it. With `mayBeRoot`, a link
 * may lead to a root itself.
 */
export async function followLinks(
  start: Directory,
  startName: string,
  roots: Roots,
  mayBeRoot: boolean = false,
): Promise<{ directory: Directory; name: string; found: Look | undefined }> {
  const given = join(start.real, startName)
  const found = await lookAt(start.at(startName))
  if (found?.kind !== 'symlink') return { directory: await Directory.open(start.textAt('')), name: startName, found }
  const path = await trustedRealPath(given)
  const directory = await about(path, () => Directory.openReal(dirname(path)))
  try {
    roots.check(mayBeRoot ? path : directory.real, given)
    return { directory, name: basename(path), found: await lookAt(directory.at(basename(path))) }
  } catch (error) {
    await directory.close()
    throw error
  }
}
