/**
 * The steps of the entries below a new directory. Nothing is in their way, so each follows from its entry, and from the columns of
 * `Job.old` if the directory replaces another. They are made whenever a phase needs them, so millions of files keep one step in memory.
 */
import type { TreeEntry } from '../../core/content/tree.ts'
import type { Rights } from '../disk/rights.ts'
import { pathBelow, type Job, type Step } from '../job.ts'
import type { PlannedEntry } from './planned-entries.ts'
import { makeNew, newRights } from './step-rules.ts'
import { stepOverOld } from './whole-directory.ts'

/** Entries of one directory that follow each other in the content. */
export interface InnerSiblings {
  /** The index of the first. */
  readonly first: number
  readonly count: number
  /** The path of their directory below the step's home. */
  readonly below: string
  /** Joined by slashes. */
  readonly names: string
}

/** A batch shows a sign of life only between such groups, so a slow disk has to finish one well within the time of a stall. */
const MAX_SIBLINGS = 32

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
      yield innerStep(job, step, planned, rightsByMode.get(key))
    }
  }
}

/** The step of an entry below the new directory of `outer`. */
export function innerStep(job: Job, outer: Step, planned: PlannedEntry, rights?: Rights): Step {
  const place = { home: outer.home, below: outer.below + pathBelow(outer, planned.entry.path) }
  return stepOverOld(job, planned, place) ?? makeNew(job, planned, place, undefined, rights)
}

/** The inner entries of a step, in the content's order. With `kind`, only those of that kind. A phase that needs only names saves steps. */
export function* innerSiblings({ entries }: Job, step: Step, kind?: TreeEntry['kind']): Generator<InnerSiblings, void> {
  const isWanted = (index: number): boolean => entries.isPlanned(index) && (kind === undefined || entries.kindAt(index) === kind)
  const open = [{ below: step.below, end: step.index + step.inner + 1 }]
  for (let first = step.index + 1; first < open[0]!.end;) {
    while (open.at(-1)!.end <= first) open.pop()
    const { below, end: last } = open.at(-1)!
    let end = first + 1
    if (isWanted(first)) {
      // The entries after a directory that is not empty are its own.
      while (end < last && end - first < MAX_SIBLINGS && entries.endOf(end - 1) === end && isWanted(end)) end++
      yield { first, count: end - first, below, names: entries.namesAt(first, end) }
    }
    if (entries.endOf(end - 1) > end)
      open.push({ below: step.below + pathBelow(step, entries.pathAt(end - 1)), end: entries.endOf(end - 1) })
    first = end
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
