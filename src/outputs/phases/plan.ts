/**
 * The plan for one destination: all that an output will write and remove there. It is made and checked before the first change. The dry
 * run, the check for room and the commit use the same plan, so they cannot disagree.
 *
 *   entry-steps.ts        a step for each entry of the content
 *   inner-steps.ts        the steps below a new directory, which are made on demand
 *   whole-directory.ts    the steps for a directory that is replaced in one step
 *   removals.ts           the entries that go
 *   permission-checks.ts  refuses steps that this user may not take
 *   needed-room.ts        refuses steps that do not fit on their disk
 */
import { amountOf } from '../../core/lib/amount.ts'
import { notWritable, OutputFailure } from '../failures.ts'
import { shownPath, type Job, type Step } from '../job.ts'
import { planSteps } from './entry-steps.ts'
import { checkPermissions } from './permission-checks.ts'
import { planRemovals, type Removals } from './removals.ts'
import { planWhole } from './whole-directory.ts'

export interface Plan {
  readonly steps: readonly Step[]
  readonly removals: Removals
  /** An existing directory is replaced in one step. */
  readonly isWhole: boolean
}

/** Changes nothing. Rejects if the content cannot take the place of something that is there. */
export async function makePlan(job: Job): Promise<Plan> {
  const whole = job.source.treeBytes > 0 && job.placing.replace === true ? await planWhole(job) : undefined
  const steps = whole ?? (await planSteps(job))
  const isWhole = whole !== undefined
  return { steps, removals: await planRemovals(job, steps, isWhole), isWhole }
}

/** Refuses a plan that removes more files and links than the order allows. A share refers to these together with those that stay. */
export function checkRemovalLimit(job: Job, { steps, removals }: Plan): void {
  const limit = job.placing.maxDelete
  if (limit === undefined) return
  const removed = removals.files.count
  const planned = steps.filter(({ entry, found }) => entry.kind !== 'directory' && found !== undefined && found.kind !== 'directory')
  const files = removed + planned.length + job.unchanged.files
  if (removed > amountOf(limit, files))
    throw OutputFailure.refused({ code: 'too-many-removals', params: { path: shownPath(job, ''), removed, files, limit } })
}

/** Refuses a plan that this user could not finish. */
export async function checkFeasible(job: Job, { steps, removals: { obstacle } }: Plan): Promise<void> {
  await checkPermissions(job, steps)
  if (obstacle === undefined) return
  const reason = `the source lacks ${obstacle}, and the user that runs the agent may not remove it (--exclude spares it)`
  throw notWritable(shownPath(job, ''), reason)
}
