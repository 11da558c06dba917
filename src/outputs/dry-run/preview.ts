/** A dry run at one destination. It makes and checks the plan of a real output from the content's fingerprints. Nothing is written. */
import type { DeliveredRecords } from '../delivered.ts'
import type { Directory } from '../disk/directory.ts'
import { mayGiveAway } from '../disk/permissions.ts'
import { NOT_TO_THEM, notWritable, OutputFailure } from '../failures.ts'
import { shownPath, type Job, type OutputHost } from '../job.ts'
import { atDestination, withJob } from '../open-job.ts'
import { isTurnDue } from '../parallel.ts'
import { MAX_LEFT_BYTES, PathTally } from '../path-tally.ts'
import { isOpenedUp, needsChange } from '../phases/adjusting.ts'
import { withInner } from '../phases/inner-steps.ts'
import { checkRoom } from '../phases/needed-room.ts'
import { checkFeasible, checkRemovalLimit, makePlan, warningOfRemovals, type Plan } from '../phases/plan.ts'
import type { OutputRequest, Preview } from '../placing.ts'
import type { Fingerprints } from './fingerprints.ts'
import { PresentBytes } from './present-bytes.ts'

export interface PreviewRequest extends OutputRequest {
  /** The name under which a single file is listed, if not that of the destination. */
  readonly name?: string
  /** The content will be written elsewhere, as a release is. So permissions and room at this destination do not matter. */
  readonly isComparison?: boolean
}

/** The agent's knowledge of its machine. */
export interface PreviewHost extends Pick<OutputHost, 'isReserved'> {
  readonly records: DeliveredRecords
  /** See `OutputSource.roomAt`. */
  readonly roomAt: (path: string) => Promise<number>
}

/**
 * Rejects as the output would if no plan can be made. A plan that the output would refuse comes with that `refusal`. The destination's
 * parent must exist.
 */
export function previewOutput(
  prints: Fingerprints,
  dest: string,
  request: PreviewRequest,
  { roomAt, ...known }: PreviewHost,
): Promise<{ preview: Preview; refusal?: OutputFailure }> {
  const host = { ...known, begin: () => Promise.resolve(), end: () => Promise.resolve(), tell: () => undefined }
  return atDestination(dest, request, (place) => {
    const source = new PresentBytes(prints, shownPath(place, ''), roomAt)
    return withJob(place, source, prints.tree, { ...request, overwrite: true }, host, (job) => foresee(job, source, request))
  })
}

async function foresee(job: Job, source: PresentBytes, request: PreviewRequest): ReturnType<typeof previewOutput> {
  const plan = await makePlan(job)
  const warning = request.isComparison === true ? undefined : warningOfRemovals(job, plan)
  const preview = { ...(await previewOf(job, source, plan, request)), ...(warning !== undefined && { warning }) }
  try {
    checkRemovalLimit(job, plan)
    if (request.isComparison === true) return await checkOwner(job, job.parent).then(() => ({ preview }))
    await checkFeasible(job, plan)
    const made = plan.steps.find(({ action }) => action === 'make')
    if (made !== undefined) await job.directories.in(made.home, (home) => checkOwner(job, home))
    await checkRoom(job, plan.steps)
    return { preview }
  } catch (error) {
    if (!(error instanceof OutputFailure)) throw error
    return { preview, refusal: error }
  }
}

/** Refuses an owner or group that this user may not give files to. A real output finds that out when it begins to stage. */
async function checkOwner(job: Job, directory: Directory): Promise<void> {
  if (!(await mayGiveAway(directory, job.rights.uid, job.rights.gid))) throw notWritable(shownPath(job, ''), NOT_TO_THEM)
}

async function previewOf(job: Job, source: PresentBytes, { steps, removals }: Plan, request: PreviewRequest): Promise<Preview> {
  const [written, replaced, adjusted, left] = [new PathTally(), new PathTally(), new PathTally(), new PathTally(MAX_LEFT_BYTES)]
  const opened = new PathTally(MAX_LEFT_BYTES)
  let [unchanged, lackingBytes] = [0, 0]
  for (const step of withInner(job, steps)) {
    const { entry, index, offset, found, action } = step
    if (isTurnDue(index)) await new Promise(setImmediate)
    const path = entry.path || (request.name ?? job.name)
    if (isOpenedUp(step) && request.isComparison !== true) opened.add(path)
    if (entry.kind === 'directory') continue
    if (action !== 'keep') {
      ;(found === undefined || found.kind === 'directory' ? written : replaced).add(path)
      lackingBytes += found?.kind === 'file' ? await source.lacking(offset, entry.bytes) : entry.bytes
    } else if (needsChange(job, step)) adjusted.add(path)
    else unchanged++
  }
  for (const path of request.isComparison === true ? [] : [...removals.stuck, ...removals.stranded]) left.add(path)
  const lists = { written: written.list(), replaced: replaced.list(), adjusted: adjusted.list(), removed: removals.files }
  return {
    ...lists,
    unchanged,
    lackingBytes,
    ...(left.count > 0 && { left: left.list() }),
    ...(opened.count > 0 && { opened: opened.list() }),
  }
}
