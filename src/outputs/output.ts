/**
 * Writes a content to a path of this machine. At every moment each file has either its old bytes or its new ones, whole and verified: new
 * files are staged, synced and renamed. A directory is changed file by file, and keeps the machine's own files.
 * docs/operating/deliveries.md explains this for operators.
 *
 *   unchanged.ts  sets aside the files that are as the last delivery left them
 *   plan.ts       compares the content with the disk, and refuses changes that could not be finished
 *   staging.ts    writes the new files beside their destinations
 *   commit.ts     renames them into place, and removes the files of earlier deliveries that the content lacks
 *
 * The destination's parent directory is opened once, and everything happens relative to it (directory.ts). Links are followed below `roots`
 * and nowhere else. Without roots, the destination itself is never followed, and links inside a delivered directory may only lead to places
 * within its parent.
 */
import { basename, dirname, resolve } from 'node:path'
import { decodeTree, treeFileBytes, type TreeEntry } from '../core/content/tree.ts'
import { isWireError } from '../core/wire/wire-error.ts'
import { Commit } from './phases/commit.ts'
import { parseRecord } from './delivered.ts'
import { Directories, Directory, Roots } from './disk/directory.ts'
import { canCopyExtendedAttributes } from './disk/extended-attributes.ts'
import { errnoName, notWritable, OutputFailure } from './failures.ts'
import { shownPath, type Job, type OutputHost, type Step, type PlannedEntry } from './job.ts'
import { Mounts } from './disk/mounts.ts'
import type { NativePath } from './native-path.ts'
import type { OutputSource, Range } from './output-source.ts'
import type { OutputRequest, PlacedFiles } from './placing.ts'
import { followLinks } from './phases/entry-steps.ts'
import { checkRoom } from './phases/needed-room.ts'
import { checkFeasible, checkRemovalLimit, makePlan } from './phases/plan.ts'
import { plannedEntries } from './phases/planned-entries.ts'
import { ReadOnly } from './read-only.ts'
import { inherit, orderedRights } from './disk/rights.ts'
import { deliveredButSpared, withoutSpared } from './spared.ts'
import { setAttributes, Staging } from './phases/staging.ts'
import { Turns } from './place-turns.ts'
import { divideByChange } from './phases/unchanged.ts'

/** How a content is to be written out. */
export interface OutputOptions extends OutputRequest {
  /** Permission bits that new files don't get, as umask(2). */
  umask?: number
}

/** How the bytes came to the destination; `move`: the store's own copy became the file. */
export type OutputMethod = 'reflink' | 'move' | 'copy'

/** How an output ended. */
export interface Written {
  readonly method: OutputMethod
  readonly files: PlacedFiles
}

type Place = Pick<Job, 'parent' | 'name' | 'directories' | 'roots' | 'isRelease'>

const turns = new Turns()

/**
 * Writes `source` to `dest`, which is absolute or relative to the working directory. Rejects with an OutputFailure, an error of the source,
 * or an errno error.
 */
export async function writeOutput(source: OutputSource, dest: string, options: OutputOptions, host: OutputHost): Promise<Written> {
  const path = resolve(dest)
  if (basename(path) === '') throw OutputFailure.refused({ code: 'dest-exists-as-directory', params: { path } })
  return atDestination(path, options, (place) =>
    turns.at(shownPath(place, ''), async () => {
      const { job, entries } = await openJob(place, source, await readTree(source), options, host)
      return run(job, entries)
    }),
  )
}

/** Gathers the facts that a plan is made from. `entries` are those of the content that may need a step. */
export async function openJob(
  place: Place,
  source: OutputSource,
  tree: readonly TreeEntry[],
  options: OutputOptions,
  host: OutputHost,
): Promise<{ job: Job; entries: readonly PlannedEntry[] }> {
  const { placing: ordered = {}, spared = [], attributes } = options
  const path = shownPath(place, '')
  // Replacing the directory whole would lose the spared paths, so it is updated in place with `delete` instead.
  const placing = ordered.replace === true && spared.length > 0 ? { ...ordered, replace: false, delete: true } : ordered
  const known = { ...place, source, host, placing, attributes, spared, rights: await orderedRights(placing, options.umask ?? 0, path) }
  const all = withoutSpared(plannedEntries(known, tree), spared)
  const { unchanged, entries, record } = await divideByChange(known, all, await host.records?.readLines(path))
  const before = deliveredButSpared(record && parseRecord(record), spared)
  const readOnly = new ReadOnly(place.name, before, entries)
  return { job: { ...known, mayReplace: options.overwrite === true, mounts: await Mounts.read(), before, unchanged, readOnly }, entries }
}

/** Runs `work` while the destination's parent and the directories below it are open. */
export async function atDestination<T>(path: string, request: OutputRequest, work: (place: Place) => Promise<T>): Promise<T> {
  const given = request.roots && (await Roots.find(request.roots))
  const isRelease = request.isRelease === true
  const { parent, name } = await findDestination(path, given, isRelease)
  const roots = given ?? Roots.only(parent.real)
  const directories = new Directories(parent, roots)
  try {
    return await work({ parent, name, directories, roots, isRelease })
  } finally {
    await directories.close()
    await parent.close()
  }
}

/** Opens the destination's parent and returns it with the destination's name. With roots a link is followed, except for a release. */
export async function findDestination(
  path: string,
  roots: Roots | undefined,
  isRelease: boolean,
): Promise<{ parent: Directory; name: string }> {
  const parent = await Directory.open(dirname(path))
  try {
    roots?.check(parent.real, path)
    if (isRelease && parent.real !== dirname(path)) throw notWritable(path, 'a link has taken the place of a directory on the way')
    if (roots === undefined || isRelease) return { parent, name: basename(path) }
    const end = await followLinks(parent, basename(path), roots)
    await parent.close()
    return { parent: end.directory, name: end.name }
  } catch (error) {
    await parent.close()
    throw error
  }
}

/** The entries of a directory; none for a single file. */
async function readTree(source: OutputSource): Promise<readonly TreeEntry[]> {
  const { id, totalBytes, treeBytes } = source
  if (treeBytes === 0) return []
  const tree = decodeTree(await source.readBytes(0, treeBytes))
  const damaged = (reason: string): OutputFailure => OutputFailure.refused({ code: 'content-damaged', params: { id, reason } })
  if (isWireError(tree)) throw damaged(`its author made a directory that cannot be written: ${tree.message}`)
  if (treeBytes + treeFileBytes(tree) !== totalBytes) throw damaged('its author listed files of another length than there are bytes')
  return tree
}

async function run(job: Job, entries: readonly PlannedEntry[]): Promise<Written> {
  const { source } = job
  const plan = await makePlan(job, entries)
  const { steps } = plan
  checkRemovalLimit(job, plan)
  await checkFeasible(job, plan)
  if (plan.isWhole) job.host.tell({ what: 'replacing', path: shownPath(job, ''), removes: plan.removals.files.count })
  const staging = new Staging(job)
  try {
    await staging.prepare(steps)
    await source.detach?.(rangesOf(steps, 'make'), false)
    // These are read while the destination changes.
    await source.detach?.(rangesOf(steps, 'fill'), true)
    const [first] = steps
    // Neither of these ways takes room.
    if (source.treeBytes === 0 && first?.action === 'make') {
      if (await staging.cloneFile(first)) return { method: 'reflink', files: await new Commit(job, plan, staging).run() }
      if (await takeCopy(job, first, staging))
        return { method: 'move', files: await new Commit(job, { ...plan, steps: [{ ...first, action: 'given' }] }, staging).run() }
    }
    await checkRoom(job, steps)
    source.staysIn?.(job.unchanged.files)
    await staging.make(steps)
    return { method: 'copy', files: await new Commit(job, plan, staging).run() }
  } catch (error) {
    // Overlay file systems cannot rename a directory of a lower layer. It is then updated in place with `delete`.
    if (!plan.isWhole || errnoName(error) !== 'EXDEV') throw error
  } finally {
    await staging.syncs.close()
    await staging.clear()
    await job.readOnly.close(job.directories)
  }
  return run({ ...job, placing: { ...job.placing, replace: false, delete: true } }, entries)
}

function rangesOf(steps: readonly Step[], action: Step['action']): Range[] {
  return steps.flatMap((step) => (step.action === action ? { offset: step.offset, bytes: step.entry.bytes } : []))
}

/** Asks the source to give its own copy away as the output file. */
async function takeCopy(job: Job, step: Step, staging: Staging): Promise<boolean> {
  const path = job.parent.textAt(job.name)
  const give = (model?: NativePath): Promise<boolean> =>
    job.source.giveTo(path, job.mayReplace, async (fd) => {
      if (model !== undefined) inherit(fd, model)
      setAttributes(job, step, fd, job.parent)
    })
  try {
    if (step.found !== undefined) return await give()
    // The moved file must get the attributes that its directory hands down. If these cannot be copied, write a new file instead.
    return canCopyExtendedAttributes() && (await staging.withModel(step, give))
  } catch (error) {
    if (['EBUSY', 'EPERM', 'EACCES'].includes(errnoName(error) ?? '')) return false // the copying path will succeed or report the error
    if (errnoName(error) !== 'EEXIST') throw error
    throw OutputFailure.refused({ code: 'dest-exists', params: { path: shownPath(job, '') } }, error)
  }
}
