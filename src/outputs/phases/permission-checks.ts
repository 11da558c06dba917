/** Finds the steps of a plan that would fail for a lack of permission. Without this, some would fail after others have changed files. */
import * as fs from 'node:fs'
import { allows } from '../../core/lib/hazards/hazard-table.ts'
import type { Directory } from '../../system/files/directory.ts'
import type { Look } from '../../system/files/look.ts'
import { isOwn, unlinkingIn, whyUnchangeable } from '../disk/permissions.ts'
import { about, errnoName, NOT_TO_THEM, notWritable, OutputFailure } from '../../system/failures.ts'
import { batchesOf, firstOfEachHome, shownPath, type Job, type Step } from '../job.ts'
import { isGiven, needsChange } from './adjusting.ts'
import { inBatchesOr } from './step-batches.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants

export async function checkPermissions(job: Job, steps: readonly Step[]): Promise<void> {
  const check = (step: Step, work: (home: Directory) => Promise<void>): Promise<void> =>
    about(shownPath(job, step.entry.path), () => job.directories.in(step.home, work))
  const homes = firstOfEachHome(steps)
  await inBatchesOr(
    job,
    homes,
    async (base, some, homeOf) => {
      const asked = some.map((step) => ({ home: homeOf(step) }))
      return (await batchesOf(job, homes.length)('mayChange', base, asked)).count
    },
    (step) => check(step, (directory) => checkHome(job, directory, step)),
  )
  for (const step of steps) {
    const { action, below, found, isInTheWay } = step
    if (found === undefined) continue
    // A file that cannot be replaced is written in place, which its step has already checked.
    if (action === 'make' && !below.includes('/') && (isInTheWay || found.kind !== 'file'))
      await check(step, (directory) => checkReplaceable(job, directory, step, found))
    if (needsChange(job, step) && !isOwn(found) && process.geteuid?.() !== 0)
      await check(step, (directory) => checkAdjustable(job, directory, step, found))
  }
}

/**
 * Checks that a step's home is writable. With `--replace`, the rename happens in the parent directory, so the error names the parent.
 * Naming only the destination would send the operator to the wrong place.
 */
async function checkHome(job: Job, directory: Directory, { home }: Step): Promise<void> {
  await checkChangeable(directory, job.readOnly.mayOpen(home)).catch((error: unknown) => {
    if (job.old === undefined || errnoName(error) !== 'EACCES') throw error
    const reason = `--replace swaps it in its parent directory ${directory.real}, which the user that runs the agent may not write`
    throw notWritable(shownPath(job, ''), `${reason}; --delete updates it in place`, error)
  })
}

async function checkChangeable(directory: Directory, mayOpenUp: boolean): Promise<void> {
  const error = await whyUnchangeable(directory, mayOpenUp)
  if (error !== undefined) throw error as Error
}

async function checkReplaceable(job: Job, directory: Directory, { entry, home, below }: Step, found: Look): Promise<void> {
  const mayUnlink = await unlinkingIn(directory, job.readOnly.mayOpen(home))
  if (!(await mayUnlink(below, found))) throw notWritable(shownPath(job, entry.path), 'the user that runs the agent may not replace it')
  // A directory must itself be writable to be moved, because the move rewrites its `..` entry.
  if (found.kind === 'directory') {
    await using old = await directory.child(below)
    await checkChangeable(old, true)
  }
}

/** Some file servers let others than the owner set rights. So this sets the rights that the entry has already, and sees if that works. */
async function checkAdjustable(job: Job, directory: Directory, { entry, below, rights }: Step, found: Look): Promise<void> {
  const path = directory.at(below)
  const needsMode = rights.isModeOrdered && entry.kind !== 'symlink' && rights.mode !== (found.mode & ~0o2000)
  const refusing = (reason: string) => (error: unknown) => {
    throw errnoName(error) === 'EPERM' ? notWritable(shownPath(job, entry.path), reason, error) : error
  }
  if (rights.isOwnerOrdered && (rights.uid !== found.uid || rights.gid !== found.gid))
    await pooled.lchown(path, found.uid, found.gid).catch(refusing(NOT_TO_THEM))
  if (entry.kind === 'symlink' || (!needsMode && allows(job.placing, 'access-lost'))) return
  // Only a user who may change the permissions may set the time.
  try {
    await using handle = await pooled.open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    await handle.chmod(found.mode)
  } catch (error) {
    if (needsMode || errnoName(error) !== 'EPERM')
      return refusing('it belongs to another user, so the user that runs the agent may not change its permissions')(error)
    const lost = isGiven(rights, found) ? 'its new time' : 'its new permissions'
    throw OutputFailure.refused({ code: 'access-lost', params: { files: shownPath(job, entry.path), lost, variant: 'unadjusted' } }, error)
  }
}
