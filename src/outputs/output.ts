/**
 * Writes a content to a path of this machine. At every moment each file has either its old bytes or its new ones, whole and verified: new
 * files are staged, synced and renamed. A directory is changed file by file, and keeps the machine's own files.
 * docs/operating/deliveries.md explains this for operators.
 *
 *   unchanged.ts    sets aside the files that are as the last delivery left them
 *   plan.ts         compares the content with the disk, and refuses changes that could not be finished
 *   staging.ts      writes the new files beside their destinations
 *   early-stage.ts  does that while the content still arrives, for a new destination
 *   commit.ts       renames them into place, and removes the files of earlier deliveries that the content lacks
 *
 * The destination's parent directory is opened once, and everything happens relative to it (directory.ts). Links are followed below `roots`
 * and nowhere else. Without roots, the destination itself is never followed, and links inside a delivered directory may only lead to places
 * within its parent.
 */
import { basename, resolve } from 'node:path'
import { Commit } from './phases/commit.ts'
import { canCopyExtendedAttributes } from './disk/extended-attributes.ts'
import { EarlyStage } from './early-stage.ts'
import { errnoName, OutputFailure } from './failures.ts'
import { shownPath, type Job, type OutputHost, type Step } from './job.ts'
import type { NativePath } from './native-path.ts'
import { atDestination, readTree, withJob, type OutputOptions } from './open-job.ts'
import type { OutputSource, Range } from './output-source.ts'
import type { PlacedFiles } from './placing.ts'
import { checkRoom } from './phases/needed-room.ts'
import { checkFeasible, checkRemovalLimit, makePlan } from './phases/plan.ts'
import { inherit } from './disk/rights.ts'
import { setAttributes, Staging } from './phases/staging.ts'
import { outputTurns } from './place-turns.ts'

export type { OutputOptions } from './open-job.ts'

/** How the bytes came to the destination; `move`: the store's own copy became the file. */
export type OutputMethod = 'reflink' | 'move' | 'copy'

/** How an output ended. */
export interface Written {
  readonly method: OutputMethod
  readonly files: PlacedFiles
}

/**
 * Writes `source` to `dest`, which is absolute or relative to the working directory. Rejects with an OutputFailure, an error of the source,
 * or an errno error. `own` is the early stage of the same content, and ends with this call.
 */
export async function writeOutput(
  source: OutputSource,
  dest: string,
  options: OutputOptions,
  host: OutputHost,
  own?: EarlyStage,
): Promise<Written> {
  const path = resolve(dest)
  if (basename(path) === '') throw OutputFailure.refused({ code: 'dest-exists-as-directory', params: { path } })
  return atDestination(path, options, (place) =>
    outputTurns.at(shownPath(place, ''), async () => {
      const early = await EarlyStage.clearWay(shownPath(place, ''), own)
      try {
        const tree = await early?.tree()
        const work = (job: Job): Promise<Written> => run(job, tree && early)
        return await withJob(place, source, tree ?? (await readTree(source)), options, host, work)
      } finally {
        await early?.drop()
      }
    }),
  )
}

async function run(job: Job, early?: EarlyStage): Promise<Written> {
  const { source } = job
  const plan = await makePlan(job)
  const { steps } = plan
  const staged = await early?.take(job, steps)
  if (early !== undefined && staged === undefined) {
    // The plan may have met the staging directory.
    await early.drop()
    return run(job)
  }
  checkRemovalLimit(job, plan)
  await checkFeasible(job, plan)
  if (plan.isWhole) job.host.tell({ what: 'replacing', path: shownPath(job, ''), removes: plan.removals.files.count })
  const staging = staged ?? new Staging(job)
  try {
    await staging.prepare(steps)
    if (staged === undefined) await source.detach?.(rangesOf(job, steps, 'make'), false)
    // These are read while the destination changes.
    await source.detach?.(rangesOf(job, steps, 'fill'), true)
    const [first] = steps
    // Neither of these ways takes room.
    if (source.treeBytes === 0 && first?.action === 'make') {
      if (await staging.cloneFile(first)) return { method: 'reflink', files: await new Commit(job, plan, staging).run() }
      if (await takeCopy(job, first, staging))
        return { method: 'move', files: await new Commit(job, { ...plan, steps: [{ ...first, action: 'given' }] }, staging).run() }
    }
    if (staged === undefined) await checkRoom(job, steps).then(() => staging.make(steps))
    return { method: 'copy', files: await new Commit(job, plan, staging).run() }
  } catch (error) {
    // Overlay file systems cannot rename a directory of a lower layer. It is then updated in place with `delete`.
    if (!plan.isWhole || errnoName(error) !== 'EXDEV') throw error
  } finally {
    await staging.close()
    await job.readOnly.close(job.directories)
  }
  return run({ ...job, placing: { ...job.placing, replace: false, delete: true } })
}

function rangesOf({ entries }: Job, steps: readonly Step[], action: Step['action']): Range[] {
  const rangeOf = ({ offset, index, inner }: Step): Range => ({ offset, bytes: entries.offsetAt(index + inner + 1) - offset })
  return steps.filter((step) => step.action === action).map(rangeOf)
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
