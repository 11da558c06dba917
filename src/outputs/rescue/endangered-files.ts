/**
 * Finds the files and links that a plan would lose: those that it replaces or removes, and whose bytes neither a delivery has written nor
 * the content has at their path. It takes new looks, because a file may have been edited while the new ones were staged.
 */
import { hash } from 'node:crypto'
import { join } from 'node:path'
import type { Delivered, RecordLine } from '../delivered.ts'
import { namesIn, readLink } from '../../system/files/directory.ts'
import { isReliable, lookAt, type Look, type Stamp } from '../../system/files/look.ts'
import { Looks } from '../disk/looks.ts'
import { isOwn } from '../disk/permissions.ts'
import { errnoName, goneOrThrow } from '../../system/failures.ts'
import { replaceableOf } from '../hazards/source-lineage.ts'
import { batchesOf, pathIn, shownPath, splitPath, type Job } from '../job.ts'
import { hasDeliveredBytes, hasRecordedTimes, isUntouched } from '../local-changes.ts'
import { forEachOf } from '../parallel.ts'
import { checksumIfRight, mayGoWith } from '../phases/entry-steps.ts'
import type { Plan } from '../phases/plan.ts'
import { inBatches } from '../phases/step-batches.ts'
import { isInStage } from '../stage-name.ts'
import { UNREADABLE, unrescuable } from './rescue-terms.ts'

interface Spot {
  /** Below the destination, as the record has it. */
  readonly path: string
  /** Its directory, as a path for `Directories`, and its name there. */
  readonly home: string
  readonly name: string
  /** It is overwritten in place. */
  readonly isFilled?: boolean
  /** It is one of `Removals.others`, or lies in one. Excluded entries and mounts stay there. */
  readonly isSwept?: boolean
}

export interface EndangeredFile extends Spot {
  readonly found: Look
}

const FILES_AT_A_TIME = 16

/** Sorted by path. Errors: own-files, for a directory that cannot be searched. */
export async function findEndangered(job: Job, { steps, removals }: Plan): Promise<EndangeredFile[]> {
  const [before, recorded] = [replaceableOf(job), await stampsOfOld(job)]
  const doubted: EndangeredFile[] = []
  const visit = async (spots: readonly Spot[]): Promise<void> => {
    const directories: EndangeredFile[] = []
    await lookAtSpots(job, spots, async (spot, found) => {
      if (spot.isSwept === true && !(await isSwept(job, spot, found))) return
      if (found.kind === 'directory') directories.push({ ...spot, found })
      else if (found.kind !== 'other' && !isUntouched(before, spot.path, found) && recorded?.has(keyOf(found)) !== true)
        doubted.push({ ...spot, found })
    })
    for (const directory of directories) await visit(await spotsIn(job, directory))
  }
  const written = steps.filter(({ action }) => action !== 'keep')
  await visit(written.map(({ entry, home, below, action }) => ({ path: entry.path, home, name: below, isFilled: action === 'fill' })))
  await visit(removals.others.map((path) => ({ path, home: splitPath(pathIn(job, path))[0], name: splitPath(path)[1], isSwept: true })))
  const record = doubted.length === 0 || job.old === undefined ? before : await recordOfOld(job, doubted)
  const endangered: EndangeredFile[] = []
  await forEachOf(doubted, FILES_AT_A_TIME, async (file) => {
    if ((await isSafe(job, record, file).catch(goneOrThrow)) === false) endangered.push(file)
  })
  return endangered.sort((a, b) => (a.path < b.path ? -1 : 1))
}

/** Calls `each` for the spots that exist. */
function lookAtSpots(job: Job, spots: readonly Spot[], each: (spot: Spot, found: Look) => Promise<void>): Promise<void> {
  return inBatches(job, spots, async (base, some, homeOf) => {
    const places = some.map((spot) => ({ home: homeOf(spot), path: spot.name }))
    const looks = new Looks(await batchesOf(job, spots.length)('lookIn', base, places))
    for (const [row, spot] of some.entries()) {
      const batched = looks.at(row)
      const found = batched === false ? await lookAgain(job, spot) : batched
      if (found !== undefined) await each(spot, found)
    }
  })
}

/** For an entry at which a batch could not look. An entry that this user cannot look at cannot be replaced or removed either. */
function lookAgain(job: Job, { home, name }: Spot): Promise<Look | undefined> {
  return job.directories
    .in(home, (directory) => lookAt(directory.at(name)))
    .catch((error: unknown) => void (errnoName(error) === 'EACCES' || goneOrThrow(error)))
}

function isSwept(job: Job, { path }: Spot, found: Look): Promise<boolean> {
  const real = shownPath(job, path)
  return mayGoWith(job, path, real)(real, found)
}

async function spotsIn(job: Job, { path, home: above, name, found, isSwept = false }: EndangeredFile): Promise<Spot[]> {
  const home = above === '' ? name : `${above}/${name}`
  // The removal opens up a closed directory of this user, and so would remove files that nobody has seen. That of another user stays.
  const isClosed = (found.mode & 0o500) !== 0o500 && isOwn(found) && process.getuid?.() !== 0
  if (isClosed && job.before?.entries.has(path) !== true && job.entries.find(path) === undefined)
    throw unrescuable(shownPath(job, path), UNREADABLE)
  const names = await job.directories
    .in(home, (directory) => namesIn(directory.at('.')))
    .catch((error: unknown) => void (errnoName(error) === 'EACCES' || goneOrThrow(error)))
  return (names ?? []).filter((one) => !isInStage(one)).map((one) => ({ path: join(path, one), home, name: one, isSwept }))
}

/** Whether a delivery has written a file's bytes, or the content has them at the same path. */
function isSafe(job: Job, record: Delivered | undefined, { path, home, name, found }: EndangeredFile): Promise<boolean> {
  return job.directories.in(home, async (directory) => {
    const at = directory.at(name)
    // A large single file that was moved into place has no checksum.
    const single = path === '' && found.kind === 'file' ? (record?.entries.get(path) ?? []) : []
    const unsummed = single.filter(({ stamp, checksum }) => stamp?.bytes === found.bytes && checksum === undefined)
    const isContent =
      unsummed.length === 0
        ? undefined
        : ((await job.host.isContent?.(record!.content, at)) ?? unsummed.some((entry) => hasRecordedTimes(entry, found)))
    if (isContent ?? (await hasDeliveredBytes(record, path, at, found))) return true
    const index = job.entries.find(path)
    const planned = index === undefined ? undefined : job.entries.at(index)
    if (planned?.entry.kind !== found.kind) return false
    if (found.kind === 'symlink') return planned.entry.target === (await readLink(at))
    return planned.entry.bytes === found.bytes && (await checksumIfRight(directory, name, job, planned)) !== undefined
  })
}

/** For a directory that is replaced whole: the keys of its delivered files. Its record may be too long to be held in memory. */
async function stampsOfOld({ old }: Job): Promise<ReadonlySet<number> | undefined> {
  const keys = new Set<number>()
  const isTrusted = await old?.record?.forEach(({ stamp }) => {
    if (stamp !== undefined && isReliable(stamp, old.record!.head.at)) keys.add(keyOf(stamp))
  })
  return isTrusted === true ? keys : undefined
}

/** The lines of some files in the record of a directory that is replaced whole. */
async function recordOfOld({ old }: Job, files: readonly Spot[]): Promise<Delivered | undefined> {
  const paths = new Set(files.map(({ path }) => path))
  const lines: RecordLine[] = []
  const isTrusted = await old?.record?.forEach((line) => void (paths.has(line.path) && lines.push(line)))
  return isTrusted === true ? old!.record!.only(lines) : undefined
}

/** 52 bits of a hash, which take less memory than the stamp. */
function keyOf({ inode, bytes, mtimeNs, ctimeNs }: Stamp): number {
  return Number.parseInt(hash('sha256', `${inode} ${bytes} ${mtimeNs} ${ctimeNs}`).slice(0, 13), 16)
}
