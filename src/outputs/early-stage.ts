/**
 * Stages a directory while its content still arrives, if the destination is missing or empty. Nothing at such a destination depends on the
 * content's bytes, so the plan is known as soon as the tree is.
 * A single file is staged too, once it is known to differ from the old one.
 *
 * The output makes its own plan later, and takes the staged entries only if the two plans agree. So an early stage decides nothing:
 * whenever it fails or is dropped, the output does all the work itself, and reports the errors.
 */
import { join, resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Tree } from '../core/content/tree.ts'
import { isWithin, namesIn } from '../system/files/directory.ts'
import { lookAt } from '../system/files/look.ts'
import { shownPath, type Job, type OutputHost, type Step } from './job.ts'
import { atDestination, readTree, withJob, type Destination, type OutputOptions } from './open-job.ts'
import { OutputLock } from './locks/output-lock.ts'
import type { OutputSource } from './output-source.ts'
import { checkRoom } from './phases/needed-room.ts'
import { checkFeasible, makePlan } from './phases/plan.ts'
import { Staging } from './phases/staging.ts'
import { outputTurns } from './locks/place-turns.ts'

/** A content whose `readBytes` waits for the bytes. */
export interface ArrivingSource extends OutputSource {
  /** Called before the first file is written, with the real paths of the staged directory and the destination. */
  stagesAt?(tree: Tree, roots: readonly string[]): Promise<void>
  /** Makes all reads reject, also those that wait. */
  stop(): void
}

export interface RoomForStages {
  /** Whether the disk of a path can spare `bytes` for a stage. The stage may be told to `giveWay` later. */
  admit(stage: EarlyStage, path: string, bytes: number): Promise<boolean>
}

interface Staged {
  readonly job: Job
  readonly tree: Tree | undefined
  readonly steps: readonly Step[]
  readonly staging: Staging
}

/** An entry may take this much room besides its bytes. */
const BLOCK_BYTES = 4096

export class EarlyStage {
  /** The stages that have had their turn, with the real paths of their destinations. */
  static readonly #begun: Map<EarlyStage, string> = new Map()
  /** Resolves once its files are removed, or left to the source. Rejects with its error, unless it was stopped. */
  readonly ended: Promise<void>
  readonly #source: ArrivingSource
  readonly #room: RoomForStages
  readonly #staged: Promise<Staged | undefined>
  #isStopped = false
  #isTaken = false
  #letGo: () => void = () => undefined

  constructor(source: ArrivingSource, dest: string, options: OutputOptions, host: OutputHost, room: RoomForStages) {
    let onStaged: (staged: Staged | undefined) => void
    this.#source = source
    this.#room = room
    this.#staged = new Promise((settle) => (onStaged = settle))
    const keep = async (staged: Staged): Promise<void> => {
      onStaged(staged)
      if (!this.#isStopped) await new Promise<void>((letGo) => (this.#letGo = letGo))
    }
    this.ended = this.#run(resolve(dest), options, host, keep)
      .catch((error: unknown) => {
        if (!this.#isStopped) throw error
      })
      .finally(() => {
        onStaged(undefined)
        EarlyStage.#begun.delete(this)
      })
  }

  /**
   * Called when an output gets its turn at a path. Drops the early stages that the output could mistake for the machine's own files, and
   * returns the output's `own` stage if it was made for this path.
   */
  static async clearWay(path: string, own: EarlyStage | undefined): Promise<EarlyStage | undefined> {
    const isUsable = own !== undefined && EarlyStage.#begun.get(own) === path
    // An unusable stage is stopped first, because the output may truncate the source's copy while the stage is still reading it.
    if (!isUsable) own?.stop()
    for (const [stage, at] of EarlyStage.#begun) if (stage === own ? !isUsable : isWithin(path, at)) await stage.drop()
    return isUsable ? own : undefined
  }

  /** Waits until all is staged, and gives the content's tree. Undefined if the stage has failed. */
  whenStaged(): Promise<Pick<Staged, 'tree'> | undefined> {
    return this.#staged
  }

  /** The staged entries, if they are exactly those that an output's steps make. */
  async take(job: Job, steps: readonly Step[]): Promise<Staging | undefined> {
    const staged = await this.#staged
    if (staged === undefined || this.#isStopped) return undefined
    const { staging } = staged
    const termsOf = ({ rights, placing, spared }: Job): unknown => [rights, placing.times, placing.delete === true, spared]
    const [made, wanted] = [staged.steps, steps].map((all) => all.filter(({ action }) => action === 'make').map(withoutRecord)) as [
      Step[],
      Step[],
    ]
    if (made.length === 0 || !isDeepStrictEqual([termsOf(staged.job), made], [termsOf(job), wanted])) return undefined
    this.#isTaken = true
    return staging
  }

  /** Ends the stage soon. An output that has taken it goes on, and drops it afterwards. */
  stop(): void {
    if (this.#isTaken) return
    this.#isStopped = true
    this.#source.stop()
    this.#letGo()
  }

  /** Ends the stage and frees its room, unless an output has taken it. */
  async giveWay(): Promise<void> {
    if (!this.#isTaken) await this.drop()
  }

  /** For an output: ends the stage, and removes what is left of it. */
  drop(): Promise<void> {
    this.#isTaken = false
    this.stop()
    // The output will hit the same error and report it.
    return this.ended.catch(() => undefined)
  }

  async #run(dest: string, options: OutputOptions, host: OutputHost, keep: (staged: Staged) => Promise<void>): Promise<void> {
    const tree = await readTree(this.#source)
    await atDestination(dest, options, async (place) => {
      const path = shownPath(place, '')
      await outputTurns.at(path, async () => void EarlyStage.#begun.set(this, path))
      if (this.#isStopped || (tree !== undefined && !(await isVacant(place, options)))) return
      await withJob(place, this.#source, tree, options, host, async (job) => {
        const plan = await makePlan(job)
        const { steps } = plan
        if (tree === undefined && steps[0]?.action !== 'make') return
        const bytes = job.source.totalBytes + BLOCK_BYTES * job.entries.count
        if (!(await this.#room.admit(this, steps[0]!.action === 'make' ? place.parent.real : path, bytes))) return
        await checkFeasible(job, plan)
        await checkRoom(job, steps)
        const [staging, lock] = [new Staging(job), new OutputLock(place, options, host)]
        try {
          if (!(await lock.takeIfFree())) return
          await staging.prepare(steps)
          const home = steps.find(({ action }) => action === 'make')?.home
          if (tree !== undefined && home !== undefined)
            await this.#source.stagesAt?.(tree, [join(await job.directories.realPathOf(home), staging.prefixIn(home)), path])
          await staging.make(steps, true)
          await keep({ job, tree, steps, staging })
        } finally {
          await staging.close().finally(() => lock.release())
        }
      })
    })
  }
}

/**
 * Strips a step's record so that steps can be compared. The record has ids that are unknown while the content is arriving, and it does not
 * affect the staged entry.
 */
function withoutRecord(step: Step): Step {
  return { ...step, record: undefined }
}

/**
 * Whether the destination is missing, or is an empty writable directory. With `delete` or `replace`, an empty directory does not count,
 * because the order would mistake the stage in it for the machine's own files and remove it.
 */
async function isVacant({ parent, name }: Destination, { placing = {} }: OutputOptions): Promise<boolean> {
  const found = await lookAt(parent.at(name))
  if (found === undefined) return true
  const isOpen = found.kind === 'directory' && (found.mode & 0o200) !== 0 && placing.delete !== true && placing.replace !== true
  return isOpen && (await namesIn(parent.at(name))).length === 0
}
