/**
 * The history of a destination as a stack of steps, and the release that is desired there. docs/specs/18-releases.md §3.
 *
 * A release adds a step, unless it has the content of the top step. An undo that has reached all members removes the steps above its
 * target. Until then it stays on top, so that repeating it finishes it instead of going back further.
 */
import type { ReleaseEntry } from './release-entry.ts'

/** Consecutive deliveries of one content, and the unfinished undos of it; oldest first. */
export type Step<Entry extends ReleaseEntry> = readonly Entry[]

/** The most entries of one destination. The latest good ones are kept beyond that, so that failures never push them all out. */
const MAX_ENTRIES = 100
const MAX_OLD_GOOD = 10

/** Sorts entries, oldest first, and drops those beyond the limits. */
export function historyOf<Entry extends ReleaseEntry>(entries: Iterable<Entry>): Entry[] {
  const sorted = [...entries].toSorted((a, b) => a.rank - b.rank || (a.id < b.id ? -1 : 1))
  const good = new Set(sorted.filter(({ verdict, undoes }) => verdict === 'good' && undoes === undefined).slice(-MAX_OLD_GOOD))
  return sorted.filter((entry, index) => index >= sorted.length - MAX_ENTRIES || good.has(entry))
}

/** The lowest rank that is above all entries. Early releases have ranked theirs by clocks that may be wrong. */
export function nextRank(history: readonly Pick<ReleaseEntry, 'rank'>[]): number {
  return Math.max(0, ...history.map(({ rank }) => rank + 1))
}

export function stepsOf<Entry extends ReleaseEntry>(history: readonly Entry[]): Step<Entry>[] {
  const steps: Entry[][] = []
  for (const entry of history) {
    const { contentId, undoes, isComplete, verdict } = entry
    const top = steps.at(-1)
    if (undoes === undefined) {
      if (top !== undefined && contentId !== undefined && contentOf(top) === contentId) top.push(entry)
      else steps.push([entry])
    } else if (!isComplete || verdict !== 'good') top?.push(entry)
    else {
      const target = steps.findLastIndex((step) => contentId !== undefined && contentOf(step) === contentId)
      const undone = steps.findIndex((step) => step.some(({ id }) => id === undoes))
      steps.length = target >= 0 ? target + 1 : undone >= 0 ? undone : steps.length
      if (target >= 0) steps[target]!.push(entry)
      else if (contentId !== undefined) steps.push([entry])
    }
  }
  return steps
}

export function contentOf(step: Step<ReleaseEntry>): string | undefined {
  return step[0]?.contentId
}

/** The deliveries of a step's own content, without the unfinished undos of it. */
export function deliveriesOf<Entry extends ReleaseEntry>(step: Step<Entry>): Entry[] {
  return step.filter(({ undoes, contentId }) => undoes === undefined || (contentId !== undefined && contentId === contentOf(step)))
}

/** The entry whose content the members are to run: the last one that is under way, stands, has worked, or is an undo. */
export function desiredOf<Entry extends ReleaseEntry>(history: readonly Entry[]): Entry | undefined {
  return history.findLast(
    ({ verdict, isStanding, undoes }) =>
      verdict === 'good' || verdict === 'running' || isStanding || (undoes !== undefined && verdict !== 'halted'),
  )
}
