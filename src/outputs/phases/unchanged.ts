/**
 * Finds the files of a large directory that an output has nothing to do with: the last delivery wrote the same bytes and rights, and
 * nobody has touched them since. They get no step, and their lines pass from the old record to the new one as they are.
 * So the other phases of an output do work only for the entries that have changed.
 */
import { needsChange } from './adjusting.ts'
import { parseLine, type RecordLines } from '../delivered.ts'
import { lookAtAll, MIN_BATCH_ENTRIES } from '../disk/file-batches.ts'
import { FileList } from '../disk/file-list.ts'
import { pathIn, shownPath, splitPath, type Job, type PlannedEntry, type Unchanged } from '../job.ts'
import { isReliable, type Look } from '../disk/look.ts'
import { fileStampOf, Looks } from '../disk/looks.ts'
import { PathIndexes } from '../disk/path-indexes.ts'
import { rightsFor } from '../disk/rights.ts'

export const NONE_UNCHANGED: Unchanged = { paths: [], lines: [], files: new FileList() }

/** The unchanged files, and the other entries and lines of the record. */
export interface Divided {
  readonly unchanged: Unchanged
  readonly entries: readonly PlannedEntry[]
  readonly record: RecordLines | undefined
}

type Place = Pick<Job, 'source' | 'host' | 'placing' | 'rights' | 'spared' | 'parent' | 'name'>

const LINES_PER_TURN = 8192

export async function divideByChange(job: Place, entries: readonly PlannedEntry[], record: RecordLines | undefined): Promise<Divided> {
  const isSettled = record?.isBegun === false && job.placing.replace !== true && job.spared.length === 0
  if (!isSettled || entries.length < MIN_BATCH_ENTRIES || job.host.runBatch === undefined)
    return { unchanged: NONE_UNCHANGED, entries, record }
  const paths = entries.map(({ entry }) => entry.path)
  const { lineOf, stamps } = await matchRecord(job, entries, new PathIndexes(paths), record)
  const looks = await lookAtMatches(job, entries, new PathIndexes(paths), lineOf)
  const prefix = `${shownPath(job, '')}/`
  const unchanged = { paths: [] as string[], lines: [] as string[], files: new FileList(entries.length) }
  const others: PlannedEntry[] = []
  const isTaken = new Uint8Array(record.lines.length)
  // A look that the source took may have followed a link, so a file counts only if its parent is a directory here.
  const directories = new Set<string>()
  for (const [index, planned] of entries.entries()) {
    const { entry, offset } = planned
    const line = lineOf[index]!
    if (entry.kind === 'directory' && (looks.at(index) || undefined)?.kind === 'directory') directories.add(entry.path)
    if (
      line < 0 ||
      !looks.isSame(index, stamps, index) ||
      !directories.has(splitPath(entry.path)[0]) ||
      isToAdjust(job, planned, looks, index)
    ) {
      others.push(planned)
      continue
    }
    isTaken[line] = 1
    unchanged.paths.push(entry.path)
    unchanged.lines.push(record.lines[line]!)
    unchanged.files.looks.copy(unchanged.files.add(prefix + entry.path, offset, entry.bytes), looks, index)
  }
  return { unchanged, entries: others, record: { ...record, lines: record.lines.filter((_, line) => isTaken[line] === 0) } }
}

/** For each file that the record has with the same bytes and mode: the number of its line, and its recorded stamp. Others have -1. */
async function matchRecord(
  { source }: Place,
  entries: readonly PlannedEntry[],
  indexes: PathIndexes,
  { lines, at }: RecordLines,
): Promise<{ lineOf: Int32Array; stamps: Looks }> {
  const lineOf = new Int32Array(entries.length).fill(-1)
  const stamps = new Looks(entries.length)
  for (let line = 0; line < lines.length; line++) {
    if (line % LINES_PER_TURN === LINES_PER_TURN - 1) await new Promise(setImmediate)
    const row = parseLine(lines[line]!)
    const index = row === undefined ? undefined : indexes.find(row.path)
    if (row?.stamp === undefined || index === undefined) continue
    const { entry, offset } = entries[index]!
    if (entry.kind !== 'file' || entry.mode !== row.mode || entry.bytes !== row.stamp.bytes || !isReliable(row.stamp, at)) continue
    if (row.rangeId === undefined || row.rangeId !== source.rangeId(offset, entry.bytes)) continue
    lineOf[index] = line
    stamps.setFile(index, fileStampOf(row.stamp))
  }
  return { lineOf, stamps }
}

/** Looks at the matched files and at all directories. Files that the source has looked at just now are not looked at again. */
async function lookAtMatches(job: Place, entries: readonly PlannedEntry[], indexes: PathIndexes, lineOf: Int32Array): Promise<Looks> {
  const looks = new Looks(entries.length)
  const isSeen = new Uint8Array(entries.length)
  const prefix = `${shownPath(job, '')}/`
  const recent = job.source.takeRecentLooks?.()
  for (const [row, path] of recent?.paths.entries() ?? []) {
    const index = path.startsWith(prefix) ? indexes.find(path.slice(prefix.length)) : undefined
    if (index === undefined || lineOf[index]! < 0) continue
    looks.copy(index, recent!.looks, row)
    isSeen[index] = 1
  }
  const wanted = [...entries.keys()].filter(
    (index) => entries[index]!.entry.kind === 'directory' || (lineOf[index]! >= 0 && isSeen[index] === 0),
  )
  const paths = wanted.map((index) => pathIn(job, entries[index]!.entry.path))
  const found = await lookAtAll(job.host.runBatch!, { ...job.parent.base, shown: shownPath(job, '') }, paths)
  for (const [row, index] of wanted.entries()) looks.copy(index, found, row)
  return looks
}

/** Whether the order asks for a mode, an owner or a time that an otherwise unchanged file lacks. */
function isToAdjust(job: Place, { entry }: PlannedEntry, looks: Looks, index: number): boolean {
  const { mode, uid, gid } = job.rights
  if (mode === undefined && uid === undefined && gid === undefined && job.placing.times !== true) return false
  const found = looks.at(index) as Look
  return needsChange(job, { action: 'keep', entry, found, rights: rightsFor(job.rights, 'file', entry.mode, found, entry) })
}
