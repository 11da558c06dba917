/** Checks that the files of a plan fit on their disks. Files that stay need no room. Replaced ones give theirs back only afterwards. */
import { appendTo } from '../../core/lib/multimaps.ts'
import { OutputFailure } from '../../system/failures.ts'
import { solidBytes } from '../file-bytes.ts'
import { firstOfEachHome, shownPath, type Job, type Step } from '../job.ts'
import { sizeOf, withInner } from './inner-steps.ts'
import { MIN_SHARING_HOMES } from './stages.ts'
import { freeInodes } from '../mounts/inodes.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

/** Refuses only steps that certainly do not fit. A source without `roomAt` is not checked. Each stage takes an inode, unless it exists. */
export async function checkRoom(job: Job, steps: readonly Step[], hasStages: boolean = false): Promise<void> {
  const { source, directories, mounts } = job
  if (source.roomAt === undefined) return
  const points = new Map<string, string>()
  const byPoint = new Map<string, Step[]>()
  for (const step of steps) {
    if (step.action !== 'make') continue
    const point = points.get(step.home) ?? mounts.above(await directories.realPathOf(step.home))
    points.set(step.home, point)
    appendTo(byPoint, point, step)
  }
  for (const made of byPoint.values()) {
    const { count, bytes: neededBytes } = sizeOf(job, made)
    const { home } = made[0]!
    const homes = firstOfEachHome(made).length
    await checkInodes(job, home, count + (hasStages ? 0 : homes < MIN_SHARING_HOMES ? homes : 1))
    if (neededBytes === 0) continue
    const freeBytes = await source.roomAt(await directories.realPathOf(home))
    if (neededBytes <= freeBytes || (await fitWithHoles(job, withInner(job, made, 'file'), freeBytes))) continue
    throw OutputFailure.refused({ code: 'no-space', params: { path: shownPath(job, ''), neededBytes, freeBytes } })
  }
}

async function checkInodes(job: Job, home: string, count: number): Promise<void> {
  const free = freeInodes(await job.directories.in(home, (directory) => pooled.statfs(directory.at('.'))))
  if (count <= free) return
  const shortage = `: ${count} inodes are needed, and ${free} are free`
  throw OutputFailure.refused({ code: 'no-space', params: { path: shownPath(job, ''), shortage } })
}

/** Whether the files fit once their blocks of zeros become holes. It has to read the files to find those blocks. */
async function fitWithHoles({ source }: Job, files: Iterable<Step>, freeBytes: number): Promise<boolean> {
  let bytes = 0
  for (const { offset, entry } of files)
    for await (const more of solidBytes(source, { offset, bytes: entry.bytes })) if ((bytes += more) > freeBytes) return false
  return true
}
