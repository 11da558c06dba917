/**
 * Writes a content to a path of this machine. At every moment each file has either its old bytes or its new ones, whole and verified: new
 * files are staged, synced and renamed. A directory is changed file by file, and keeps the machine's own files.
 * docs/operating/deliveries.md explains this for operators.
 *
 *   unchanged.ts    sets aside the files that are as the last delivery left them
 *   plan.ts         compares the content with the disk, and refuses changes that could not be finished
 *   output-lock.ts  keeps other members away from a destination that they share
 *   staging.ts      writes the new files beside their destinations
 *   early-stage.ts  does that while the content still arrives, for a new destination
 *   rescue.ts       saves the machine's own and edited files that would be lost
 *   commit.ts       renames them into place, and removes the files of earlier deliveries that the content lacks
 *
 * The destination's parent directory is opened once, and everything happens relative to it (directory.ts). Links are followed below `roots`
 * and nowhere else. Without roots, the destination itself is never followed, and links inside a delivered directory may only lead to places
 * within its parent.
 */
import { basename, resolve } from 'node:path'
import type { Tree } from '../core/content/tree.ts'
import { LockLost } from './locks/destination-lock.ts'
import { OutputLock } from './locks/output-lock.ts'
import { Commit } from './phases/commit.ts'
import { canCopyExtendedAttributes } from '../system/files/extended-attributes.ts'
import { EarlyStage } from './early-stage.ts'
import { errnoName, isDisturbed, OutputFailure, overtaken } from '../system/failures.ts'
import { shownPath, type Job, type OutputHost, type Step } from './job.ts'
import type { NativePath } from '../system/files/native-path.ts'
import { atDestination, inPlace, readTree, withJob, type Destination, type OutputOptions } from './open-job.ts'
import type { OutputSource, Range } from './output-source.ts'
import type { PlacedFiles, Rescued } from './placing.ts'
import { rescue } from './rescue/rescue.ts'
import { checkRoom } from './phases/needed-room.ts'
import { checkFeasible, checkRemovalLimit, hasChanges, isCurrent, makePlan, meetsOthersFiles, type Plan } from './phases/plan.ts'
import { factsOf } from './hazards/job-facts.ts'
import { checkHazards } from './hazards/plan-hazards.ts'
import { inherit } from './disk/rights.ts'
import { finishFile, Staging } from './phases/staging.ts'
import { outputTurns } from './locks/place-turns.ts'
import { runInPool } from '../system/mounts/call-series.ts'

export type { OutputOptions } from './open-job.ts'

/** How often an output stages its files if another program removes them. */
const MAX_TRIES = 3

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
        return await new Output(place, source, options, host, early).write()
      } finally {
        await early?.drop()
      }
    }),
  )
}

/** One output, with all its tries. */
class Output {
  readonly #place: Destination
  readonly #source: OutputSource
  readonly #host: OutputHost
  readonly #lock: OutputLock
  #options: OutputOptions
  #early: EarlyStage | undefined
  #tree: Tree | undefined

  constructor(place: Destination, source: OutputSource, options: OutputOptions, host: OutputHost, early: EarlyStage | undefined) {
    this.#place = place
    this.#source = source
    this.#host = host
    this.#lock = new OutputLock(place, options, host)
    this.#options = options
    this.#early = early
  }

  async write(): Promise<Written> {
    const staged = await this.#early?.whenStaged()
    if (staged === undefined) this.#early = undefined
    this.#tree = staged?.tree ?? (await readTree(this.#source))
    try {
      for (let disturbances = 0; ; await this.#place.directories.close()) {
        if (await this.#lock.isTaken()) await this.#lock.take()
        try {
          const written = await this.#withJob(this.#options, (job) => this.#try(job))
          if (written !== undefined) return written
        } catch (error) {
          // If the plan was made without the lock, the error may come from another member's changes at the same time.
          const isOvertaken = error instanceof LockLost || (await this.#lock.isTaken())
          // A member that has taken the lock over may also have removed this one's stage.
          if (isDisturbed(error)) await this.#lock.confirm().catch(() => undefined)
          if (!isOvertaken && !(isDisturbed(error) && ++disturbances < MAX_TRIES)) throw error
        }
        await this.#early?.drop()
        this.#early = undefined
      }
    } finally {
      await this.#lock.release()
    }
  }

  #withJob<T>(options: OutputOptions, work: (job: Job) => Promise<T>): Promise<T> {
    return withJob(this.#place, this.#source, this.#tree, options, this.#host, work)
  }

  /** Undefined if the destination has to be planned again. */
  async #try(job: Job): Promise<Written | undefined> {
    const found = job.old?.mayBeEqual === true && this.#options.writer !== undefined ? await this.#keepIfEqual() : undefined
    if (found !== undefined) return found
    const plan = await makePlan(job)
    const staged = await this.#early?.take(job, plan.steps)
    // If the early stage could not be used, the plan may have counted it as part of the destination. So the plan is made again without it.
    if (this.#early !== undefined && staged === undefined) return undefined
    checkRemovalLimit(job, plan)
    await checkHazards(await factsOf(job, plan))
    await checkFeasible(job, plan)
    // A delivery that changes nothing takes no lock, so programs that watch the destination notice nothing.
    if (hasChanges(job, plan) && (await this.#lock.take())) {
      // An early stage makes the whole directory, so the names that it writes to tell all.
      const isDoubted = this.#lock.hasWaited || (this.#lock.mayHaveMissed && staged === undefined)
      if (isDoubted || !(await isCurrent(job, plan))) return undefined
    }
    const awaySince = hasChanges(job, plan) ? await this.#lock.awaySince(job.old === undefined) : undefined
    if (awaySince !== undefined && meetsOthersFiles(job, plan, awaySince)) throw overtaken(shownPath(job, ''))
    try {
      return await carryOut(job, plan, this.#lock, staged)
    } catch (error) {
      // Overlay file systems cannot rename a directory of a lower layer.
      if (job.old === undefined || errnoName(error) !== 'EXDEV') throw error
      this.#options = { ...this.#options, placing: inPlace(job.placing) }
      return undefined
    }
  }

  /**
   * Keeps the directory if it already equals the content, so that members that share a destination do not each replace it. Returns
   * undefined if it differs in any way.
   */
  #keepIfEqual(): Promise<Written | undefined> {
    return this.#withJob({ ...this.#options, placing: { ...inPlace(this.#options.placing), spare: [] } }, async (job) => {
      // This plan can fail on an entry that is in the way. That is no error here, because the directory can still be replaced whole.
      const plan = await makePlan(job).catch(() => undefined)
      return plan === undefined || hasChanges(job, plan) ? undefined : carryOut(job, plan, this.#lock)
    })
  }
}

async function carryOut(job: Job, plan: Plan, lock: OutputLock, staged?: Staging): Promise<Written> {
  const { source } = job
  const { steps } = plan
  if (job.old !== undefined) job.host.tell({ what: 'replacing', path: shownPath(job, ''), removes: plan.removals.files.count })
  const staging = staged ?? new Staging(job)
  const commit = (final: Plan = plan, rescued?: Rescued): Promise<PlacedFiles> => new Commit(job, final, staging, lock, rescued).run()
  try {
    await staging.prepare(steps)
    if (staged === undefined) await source.detach?.(rangesOf(job, steps, 'make'), false)
    // The bytes of files that are overwritten in place are read while the destination is already changing.
    await source.detach?.(rangesOf(job, steps, 'fill'), true)
    const [first] = steps
    // A single file is cloned or moved from the store if possible. Neither takes disk space, so this comes before the check for room.
    if (staged === undefined && source.treeBytes === 0 && first?.action === 'make') {
      if (await staging.cloneFile(first)) return { method: 'reflink', files: await commit() }
      // A move replaces the old file at once. If the move is not possible, the commit finds this copy and makes no second one.
      const rescued = await rescue(job, plan)
      if (await takeCopy(job, first, staging))
        return { method: 'move', files: await commit({ ...plan, steps: [{ ...first, action: 'given' }] }, rescued) }
    }
    if (staged === undefined) await checkRoom(job, steps, true).then(() => staging.make(steps))
    return { method: 'copy', files: await commit() }
  } finally {
    await staging.close()
    await job.readOnly.close(job.directories)
  }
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
      if (model !== undefined) await runInPool(fd, inherit(fd, model))
      await finishFile(job, step, fd, job.parent)
    })
  try {
    if (step.found !== undefined) return await give()
    // The moved file must get the attributes that its directory hands down. If these cannot be copied, write a new file instead.
    return canCopyExtendedAttributes() && (await staging.withModel(step, give))
  } catch (error) {
    // A cleaner may have removed the model. The copying path will succeed, or report the error.
    if (['EBUSY', 'EPERM', 'EACCES', 'ENOENT'].includes(errnoName(error) ?? '')) return false
    if (errnoName(error) !== 'EEXIST') throw error
    throw OutputFailure.refused({ code: 'dest-exists', params: { path: shownPath(job, '') } }, error)
  }
}
