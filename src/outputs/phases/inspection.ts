/**
 * Inspects the existing files of an update in batches: whether each has the right bytes already, and if not, whether a rename can replace
 * it. Doing that for each file by itself takes eight calls of the thread pool, which cost more than writing the file.
 */
import type { DeliveredEntry } from '../delivered.ts'
import { MIN_BATCH_ENTRIES, REPLACEABLE } from '../disk/file-batches.ts'
import { isSame, type Look } from '../../system/files/look.ts'
import { Looks } from '../disk/looks.ts'
import { batchesOf, pathIn, shownPath, splitPath, type Job } from '../job.ts'
import type { PlannedEntry } from './planned-entries.ts'
import { gather, GROUP_BYTES, groupsOf, inBatches, MAX_BATCHED_FILE_BYTES } from './step-batches.ts'

/** The verdicts of `FileBatches.inspect`, by the indexes of the entries. `isWanted` picks among the files that `looks` has. */
export async function inspectFiles(
  job: Job,
  looks: Looks,
  isWanted: (file: PlannedEntry, found: Look) => boolean,
): Promise<Map<number, number>> {
  const { entries, source } = job
  const verdicts = new Map<number, number>()
  function* files(): Generator<PlannedEntry & { home: string; path: string; found: Look }, void> {
    for (let index = 1; index < entries.count; index++) {
      if (!entries.isPlanned(index) || entries.kindAt(index) !== 'file' || !looks.isFile(index)) continue
      const [{ entry, offset }, found] = [entries.at(index), looks.at(index) as Look]
      if (entry.bytes > MAX_BATCHED_FILE_BYTES || !isWanted({ entry, index, offset }, found)) continue
      const [home, path] = splitPath(pathIn(job, entry.path))
      yield { entry, index, offset, home, path, found }
    }
  }
  let buffer: Uint8Array | undefined
  for (const group of groupsOf(files())) {
    buffer ??= new Uint8Array(new SharedArrayBuffer(GROUP_BYTES))
    const compared = group.filter(({ entry, found }) => entry.bytes === found.bytes)
    const places = new Map((await gather(source, compared, buffer)).map((at, row) => [compared[row]!.index, at]))
    const asked = group.map(({ home, path, index, found }) => ({
      home,
      path,
      at: places.get(index) ?? 0,
      bytes: places.has(index) ? found.bytes : -1,
      isProgram: (found.mode & 0o111) !== 0,
    }))
    const answers = await batchesOf(job, entries.count)('inspect', { ...job.parent.base, shown: shownPath(job, '') }, asked, buffer)
    for (const [row, verdict] of answers.entries()) verdicts.set(group[row]!.index, verdict)
  }
  return verdicts
}

/** The looks of those stale files that nobody has touched since their delivery, and that this user may remove. */
export async function inspectStale(job: Job, stale: ReadonlyMap<string, readonly DeliveredEntry[]>): Promise<Map<string, Look>> {
  const removable = new Map<string, Look>()
  const files = [...stale].flatMap(([inDest, [entry, ...others]]) => {
    const [home, path] = splitPath(pathIn(job, inDest))
    const isBehindLink = job.directories.anchorOf(home)[0] !== ''
    return entry?.stamp === undefined || isBehindLink || others.length > 0 || job.mounts.has(shownPath(job, inDest))
      ? []
      : { inDest, home, path, stamp: entry.stamp }
  })
  if (files.length < MIN_BATCH_ENTRIES) return removable
  const runBatch = batchesOf(job, files.length)
  await inBatches(job, files, async (base, some, homeOf) => {
    // The only question is whether each name may be removed. So every file is passed as a program, which `inspect` does not open.
    const asked = some.map((file) => ({ home: homeOf(file), path: file.path, at: 0, bytes: -1, isProgram: true }))
    const [looks, verdicts] = [new Looks(await runBatch('lookIn', base, asked)), await runBatch('inspect', base, asked, new Uint8Array(0))]
    for (const [row, { inDest, stamp }] of some.entries()) {
      const found = looks.isFile(row) && verdicts[row] === REPLACEABLE ? (looks.at(row) as Look) : undefined
      if (found !== undefined && isSame(found, stamp, job.before?.at ?? 0)) removable.set(inDest, found)
    }
  })
  return removable
}
