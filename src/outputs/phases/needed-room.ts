/** Checks that the files of a plan fit on their disks. Files that stay need no room. Replaced ones give theirs back only afterwards. */
import { appendTo } from '../../core/lib/multimaps.ts'
import { OutputFailure } from '../failures.ts'
import { solidBytes } from '../file-bytes.ts'
import { shownPath, type Job, type Step } from '../job.ts'

/** Refuses only steps that certainly do not fit. A source without `roomAt` is not checked. */
export async function checkRoom(job: Job, steps: readonly Step[]): Promise<void> {
  const { source, directories, mounts } = job
  if (source.roomAt === undefined) return
  const points = new Map<string, string>()
  const byPoint = new Map<string, Step[]>()
  for (const step of steps) {
    if (step.action !== 'make' || step.entry.bytes === 0) continue
    const point = points.get(step.home) ?? mounts.above(await directories.realPathOf(step.home))
    points.set(step.home, point)
    appendTo(byPoint, point, step)
  }
  for (const files of byPoint.values()) {
    const freeBytes = await source.roomAt(await directories.realPathOf(files[0]!.home))
    const neededBytes = files.reduce((sum, { entry }) => sum + entry.bytes, 0)
    if (neededBytes <= freeBytes || (await fitWithHoles(job, files, freeBytes))) continue
    throw OutputFailure.refused({ code: 'no-space', params: { path: shownPath(job, ''), neededBytes, freeBytes } })
  }
}

/** Zeros become holes, and only reading finds them. */
async function fitWithHoles({ source }: Job, files: readonly Step[], freeBytes: number): Promise<boolean> {
  let bytes = 0
  for (const { offset, entry } of files)
    for await (const more of solidBytes(source, { offset, bytes: entry.bytes })) if ((bytes += more) > freeBytes) return false
  return true
}
