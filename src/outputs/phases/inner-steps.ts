/**
 * The steps of the entries below a new directory. Nothing is in their way, so each follows from its entry, and from the columns of
 * `Job.old` if the directory replaces another. They are made whenever a phase needs them, so millions of files keep one step in memory.
 */
import type { TreeEntry } from '../../core/content/tree.ts'
import type { Rights } from '../disk/rights.ts'
import { pathBelow, type Job, type Step } from '../job.ts'
import { makeNew, newRights } from './step-rules.ts'
import { stepOverOld } from './whole-directory.ts'

/** The steps with their inner ones, in the content's order or backwards. With `kind`, only those of that kind. */
export function* withInner(job: Job, steps: readonly Step[], kind?: TreeEntry['kind'], isBackwards = false): Generator<Step, void> {
  const { entries } = job
  // Steps with the same mode share one `Rights` object, which makes them much faster to send to another thread.
  const rightsByMode = new Map<number, Rights>()
  for (const step of isBackwards ? steps.toReversed() : steps) {
    for (let count = 0; count <= step.inner; count++) {
      const index = step.index + (isBackwards ? step.inner - count : count)
      if (!entries.isPlanned(index) || (kind !== undefined && entries.kindAt(index) !== kind)) continue
      if (index === step.index) {
        yield step
        continue
      }
      const planned = entries.at(index)
      const { entry } = planned
      const key = 2 * entry.mode + Number(entry.kind === 'directory')
      if (!rightsByMode.has(key)) rightsByMode.set(key, newRights(job, entry))
      const place = { home: step.home, below: step.below + pathBelow(step, entry.path) }
      yield stepOverOld(job, planned, place) ?? makeNew(job, planned, place, undefined, rightsByMode.get(key))
    }
  }
}

/** The number of the steps with their inner ones, and the bytes of their files. */
export function sizeOf({ entries }: Job, steps: readonly Step[]): { count: number; directories: number; bytes: number } {
  const size = { count: 0, directories: 0, bytes: 0 }
  for (const step of steps) {
    for (let index = step.index; index <= step.index + step.inner; index++) {
      if (!entries.isPlanned(index)) continue
      size.count++
      size.bytes += entries.bytesAt(index)
      if (entries.kindAt(index) === 'directory') size.directories++
    }
  }
  return size
}
