/**
 * The plan for one destination: all that an output will write and remove there. It is made and checked before the first change. The dry
 * run, the check for room and the commit use the same plan, so they cannot disagree.
 *
 *   entry-steps.ts        a step for each entry of the content
 *   step-rules.ts         the rules for a step, which need no disk
 *   inspection.ts         checks many existing files at once, for those steps
 *   inner-steps.ts        the steps below a new directory, which are made on demand
 *   whole-directory.ts    the steps for a directory that is replaced in one step
 *   removals.ts           the entries that go
 *   ../hazards            refuses a plan that would do harm
 *   permission-checks.ts  refuses steps that this user may not take
 *   needed-room.ts        refuses steps that do not fit on their disk
 */
import { findDelivered } from '../delivered.ts'
import { Looks } from '../disk/looks.ts'
import { cannotRemove } from '../../system/failures.ts'
import { batchesOf, shownPath, type Job, type Step } from '../job.ts'
import { needsChange } from './adjusting.ts'
import { planSteps } from './entry-steps.ts'
import { withInner } from './inner-steps.ts'
import { checkPermissions } from './permission-checks.ts'
import { planRemovals, type Removals } from './removals.ts'
import { inBatches } from './step-batches.ts'
import { checkRemovedShare, removedShare, type RemovedShare } from './step-counts.ts'
import { planWhole } from './whole-directory.ts'

export interface Plan {
  readonly steps: readonly Step[]
  readonly removals: Removals
}

/** Makes the plan without changing anything. Rejects if an existing entry cannot be replaced by the content's entry of that name. */
export async function makePlan(job: Job): Promise<Plan> {
  const steps = await (job.old === undefined ? planSteps(job) : planWhole(job))
  return { steps, removals: await planRemovals(job, steps) }
}

/** Whether a plan writes, adjusts or removes anything. */
export function hasChanges(job: Job, { steps, removals: { stale, others, respellings } }: Plan): boolean {
  return stale.length + others.length + respellings.length > 0 || steps.some((step) => step.action !== 'keep' || needsChange(job, step))
}

/** Whether the destination has a file of the content that another writer has changed since a time, in milliseconds. */
export function meetsOthersFiles({ old, before, entries }: Job, { steps }: Plan, since: number): boolean {
  const isOthers = ({ entry, found }: Step): boolean =>
    found?.kind === 'file' &&
    Number(found.ctimeNs) / 1e6 >= since &&
    findDelivered(before?.entries.get(entry.path) ?? [], found) === undefined
  if (old === undefined) return steps.some(isOthers)
  // The directory itself does not count, because taking the lock changes it.
  let isNewer = since === 0
  for (let index = 1; index < entries.count; index++) isNewer ||= Number((old.looks.at(index) || undefined)?.ctimeNs) / 1e6 >= since
  return isNewer && !old.hasOwnFiles
}

/** Whether the names that a plan writes to are still as it has found them. */
export async function isCurrent(job: Job, { steps }: Plan): Promise<boolean> {
  const written = steps.filter(({ action }) => action !== 'keep')
  let isSame = true
  await inBatches(job, written, async (base, some, homeOf) => {
    const places = some.map((step) => ({ home: homeOf(step), path: step.below }))
    const looks = new Looks(await batchesOf(job, written.length)('lookIn', base, places))
    isSame &&= some.every(({ found }, row) => {
      const now = looks.at(row) || undefined
      // The mtimes of directories are not compared, because taking the lock changes them.
      return now?.kind === found?.kind && now?.inode === found?.inode && (now?.kind !== 'file' || now.mtimeNs === found?.mtimeNs)
    })
  })
  return isSame
}

/** Refuses a plan that removes more files and links than the order allows. */
export function checkRemovalLimit(job: Job, plan: Plan): void {
  checkRemovedShare(job.placing, shownPath(job, ''), () => shareOf(job, plan))
}

function shareOf(job: Job, { steps, removals }: Plan): RemovedShare {
  return removedShare(job.old === undefined ? steps : withInner(job, steps), removals.files.count, job.unchanged.files)
}

/** Refuses a plan that this user could not finish. */
export async function checkFeasible(job: Job, { steps, removals: { obstacle } }: Plan): Promise<void> {
  await checkPermissions(job, steps)
  if (obstacle !== undefined) throw cannotRemove(shownPath(job, ''), obstacle)
}
