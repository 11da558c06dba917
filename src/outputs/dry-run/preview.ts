/** A dry run at one destination. It makes and checks the plan of a real output from the content's fingerprints. Nothing there changes. */
import type { DeliveredRecords } from '../delivered.ts'
import type { Directory } from '../../system/files/directory.ts'
import type { Stamp } from '../../system/files/look.ts'
import { mayGiveAway } from '../disk/permissions.ts'
import { NOT_TO_THEM, notWritable, OutputFailure } from '../../system/failures.ts'
import { shownPath, type Job, type OutputHost } from '../job.ts'
import { isDamaged } from '../local-changes.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { atDestination, withJob } from '../open-job.ts'
import { isTurnDue } from '../parallel.ts'
import { MAX_LEFT_BYTES, PathTally } from '../path-tally.ts'
import { withInner } from '../phases/inner-steps.ts'
import { checkRoom } from '../phases/needed-room.ts'
import { checkFeasible, checkRemovalLimit, makePlan, type Plan } from '../phases/plan.ts'
import { PreviewLists } from '../phases/step-counts.ts'
import type { OutputRequest, Preview } from '../placing.ts'
import { foreseeRescue } from '../rescue/rescue.ts'
import type { Fingerprints } from './fingerprints.ts'
import { PresentBytes } from './present-bytes.ts'
import { factsOf } from '../hazards/job-facts.ts'
import { checkHazards } from '../hazards/plan-hazards.ts'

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
  await doubtDamaged(job, plan, request)
  const preview = await previewOf(job, source, plan, request)
  try {
    checkRemovalLimit(job, plan)
    await checkHazards(await factsOf(job, plan))
    if (request.isComparison === true) return await checkOwner(job, job.parent).then(() => ({ preview }))
    await checkFeasible(job, plan)
    const made = plan.steps.find(({ action }) => action === 'make')
    if (made !== undefined) await job.directories.in(made.home, (home) => checkOwner(job, home))
    await checkRoom(job, plan.steps)
    const rescued = await foreseeRescue(job, plan)
    return { preview: { ...preview, ...(rescued && { rescued }) } }
  } catch (error) {
    if (!(error instanceof OutputFailure)) throw error
    return { preview, refusal: error }
  }
}

/** A dry run reads the files that an output would believe by their stamps. The output must replace the damaged ones as foreseen. */
async function doubtDamaged(job: Job, { steps }: Plan, { isComparison }: PreviewRequest): Promise<void> {
  const damaged: Stamp[] = []
  for (const { entry, action, found } of steps) {
    if (action === 'keep' || found?.kind !== 'file' || found.bytes !== entry.bytes) continue
    // A file without a checksum may just be another version. A doubt about it would keep an undo from returning to its release.
    const trusted = (job.before?.entries.get(entry.path) ?? []).filter(
      ({ stamp, isDoubted, checksum }) =>
        stamp?.ctimeNs === found.ctimeNs && isDoubted !== true && (checksum !== undefined || isComparison !== true),
    )
    if (await isDamaged(trusted, nativePath(shownPath(job, entry.path)), found)) damaged.push(found)
  }
  // The forecast is still true of the files if the data directory is full.
  if (damaged.length > 0) await job.host.records?.doubt(damaged).catch(() => undefined)
}

/** Refuses an owner or group that this user may not give files to. A real output finds that out when it begins to stage. */
async function checkOwner(job: Job, directory: Directory): Promise<void> {
  if (!(await mayGiveAway(directory, job.rights.uid, job.rights.gid))) throw notWritable(shownPath(job, ''), NOT_TO_THEM)
}

async function previewOf(job: Job, source: PresentBytes, { steps, removals }: Plan, request: PreviewRequest): Promise<Preview> {
  const [sorted, left] = [new PreviewLists(job), new PathTally(MAX_LEFT_BYTES)]
  let lackingBytes = 0
  // The equal parts of a file would confirm a guess at them, so for a limited token only whole files count.
  const countsParts = request.placing?.isUnprivileged !== true
  for (const step of withInner(job, steps)) {
    const { entry, index, offset, found, action } = step
    if (isTurnDue(index)) await new Promise(setImmediate)
    sorted.add(step, entry.path || (request.name ?? job.name), request.isComparison)
    if (entry.kind !== 'directory' && action !== 'keep')
      lackingBytes += countsParts && found?.kind === 'file' ? await source.lacking(offset, entry.bytes) : entry.bytes
  }
  for (const path of request.isComparison === true ? [] : removals.stranded) left.add(path)
  return { ...sorted.lists, removed: removals.files, lackingBytes, left: left.count > 0 ? left.list() : undefined }
}
