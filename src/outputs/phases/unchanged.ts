/**
 * Finds the entries of a large directory that an output can skip: the last delivery wrote the same bytes and rights, and
 * nobody has touched them since. They get no step, and their lines pass from the old record to the new one as they are.
 * So the other phases of an output do work only for the entries that have changed, and for the directories above those.
 */
import { isTime, needsChange } from './adjusting.ts'
import type { Delivered, OpenRecord, RecordLine } from '../delivered.ts'
import { lookAtAll, MIN_BATCH_ENTRIES } from '../disk/file-batches.ts'
import { batchesOf, pathIn, shownPath, splitPath, type Job, type Unchanged } from '../job.ts'
import { isReliable, lookAt, type Look } from '../../system/files/look.ts'
import { fileStampOf, Looks } from '../disk/looks.ts'
import { rightsFor } from '../disk/rights.ts'
import { isTurnDue } from '../parallel.ts'

export const NONE_UNCHANGED: Unchanged = { files: 0, looks: new Looks(), lines: () => [] }

/** The times of files lag behind the clock by at most this. */
const KERNEL_TICK_MS = 10

type Place = Pick<Job, 'source' | 'host' | 'placing' | 'rights' | 'spared' | 'parent' | 'name' | 'entries'>

/** Sets the unchanged entries aside. `before` is the rest of the record. */
export async function divideByChange(
  job: Place,
  record: OpenRecord | undefined,
): Promise<{ unchanged: Unchanged; before: Delivered | undefined }> {
  const { entries } = job
  const isSettled = record?.head.isBegun === false && job.placing.replace !== true && job.spared.length === 0
  if (!isSettled || entries.count < MIN_BATCH_ENTRIES || job.host.runBatch === undefined)
    return { unchanged: NONE_UNCHANGED, before: await record?.parse() }
  const looks = await lookWithSource(job)
  const isSame = new Uint8Array(entries.count)
  const recorded = new Looks(1)
  const rest: RecordLine[] = []
  const directories = new Map<number, RecordLine>()
  /** The paths that the content lacks. */
  const stale: string[] = []
  let files = 0
  const isTrusted = await record.forEach((line) => {
    const index = entries.find(line.path)
    if (index === undefined) stale.push(line.path)
    if (line.isForeign === true) return void rest.push(line)
    const isAlike = index !== undefined && isSame[index] === 0 && line.kind === entries.kindAt(index) && line.mode === entries.modeAt(index)
    if (isAlike && line.kind === 'file' && isFileSame(job, index, line, record.head.at, looks, recorded)) files++
    else if (isAlike && line.kind === 'directory' && isDirectorySame(job, index, line, looks)) directories.set(index, line)
    else return void rest.push(line)
    isSame[index] = 1
  })
  if (!isTrusted) return { unchanged: NONE_UNCHANGED, before: undefined }
  for (const path of stale) isSame[directoryAbove(job, path)] = 0
  for (let index = entries.count - 1, changed = entries.count; index >= 0; index--) {
    if (isSame[index] === 1 && entries.endOf(index) <= changed) {
      entries.setUnchanged(index)
      continue
    }
    changed = index
    if (directories.has(index)) rest.push(directories.get(index)!)
  }
  rest.sort((a, b) => a.start - b.start)
  return { unchanged: { files, looks, lines: () => record.without(rest) }, before: record.only(rest) }
}

/** Looks at the entries that are wanted, by their indexes. See `FileBatches.look`. */
export function lookAtEntries(job: Place, isWanted: (index: number) => boolean, looks?: Looks): Promise<Looks> {
  const { entries } = job
  const paths = { count: entries.count, pathAt: (index: number) => pathIn(job, entries.pathAt(index)) }
  return lookAtAll(batchesOf(job, entries.count), { ...job.parent.base, shown: shownPath(job, '') }, paths, isWanted, looks)
}

/** Looks at all files and directories. Files that the source has looked at just now are not looked at again. */
async function lookWithSource(job: Place): Promise<Looks> {
  const { entries } = job
  const looks = new Looks(entries.count)
  const prefix = `${shownPath(job, '')}/`
  const recent = job.source.takeRecentLooks?.()
  // Another writer's lock changes the directory, and that writer may have replaced any file since.
  const top = recent && (await lookAt(job.parent.at(job.name)))
  const isCurrent = recent !== undefined && top !== undefined && Number(top.ctimeNs) / 1e6 < recent.begunAt - KERNEL_TICK_MS
  for (let row = 0; isCurrent && row < recent.paths.count; row++) {
    if (isTurnDue(row)) await new Promise(setImmediate)
    const path = recent.paths.pathAt(row)
    const index = path.startsWith(prefix) ? entries.find(path.slice(prefix.length)) : undefined
    if (index !== undefined && entries.kindAt(index) === 'file') looks.copy(index, recent.looks, row)
  }
  recent?.looks.free()
  await lookAtEntries(job, (index) => !looks.isFile(index) && entries.kindAt(index) !== 'symlink', looks)
  // The source's looks may have followed a link. So where a directory of the content is not a directory on the disk, all looks below it are
  // discarded.
  for (let index = 0; index < entries.count; index++) {
    if (entries.kindAt(index) !== 'directory' || looks.isDirectory(index)) continue
    for (const end = entries.endOf(index); index + 1 < end;) looks.set(++index, false)
  }
  return looks
}

/** `at` is the time of the record, and `recorded` has room for one stamp. */
function isFileSame(job: Place, index: number, { stamp, rangeId }: RecordLine, at: number, looks: Looks, recorded: Looks): boolean {
  const { entries, source, rights } = job
  if (stamp?.bytes !== entries.bytesAt(index) || !isReliable(stamp, at)) return false
  if (rangeId === undefined || rangeId !== source.rangeId(entries.offsetAt(index), stamp.bytes)) return false
  recorded.setFile(0, fileStampOf(stamp))
  if (!looks.isSame(index, recorded, 0)) return false
  // The order may ask for a mode, an owner or a time that the file lacks.
  if (rights.mode === undefined && rights.uid === undefined && rights.gid === undefined && job.placing.times !== true) return true
  const [{ entry }, found] = [entries.at(index), looks.at(index) as Look]
  return !needsChange(job, { action: 'keep', entry, found, rights: rightsFor(rights, 'file', entry.mode, found, entry) })
}

/**
 * Whether a directory itself is unchanged, regardless of the entries inside. With `delete` this is never true, because every directory has
 * to be searched and so needs a step.
 */
function isDirectorySame(job: Place, index: number, line: RecordLine, looks: Looks): boolean {
  if (index === 0 || job.placing.delete === true || !looks.isDirectory(index)) return false
  const [{ entry }, found] = [job.entries.at(index), looks.at(index) as Look]
  if (job.placing.times === true && entry.modifiedAtUs !== undefined && !isTime(found, entry.modifiedAtUs)) return false
  const rights = rightsFor(job.rights, 'directory', entry.mode, found, line)
  return line.givenMode === rights.mode && line.ownMode === rights.ownMode && !needsChange(job, { action: 'keep', entry, found, rights })
}

/** The index of the content's innermost directory above a path. */
function directoryAbove(job: Place, path: string): number {
  const [directory] = splitPath(path)
  const index = job.entries.find(directory)
  return index !== undefined && job.entries.kindAt(index) === 'directory' ? index : directoryAbove(job, directory)
}
