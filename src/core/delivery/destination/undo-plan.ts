/**
 * Decides what an undo takes back, on which members, and to which release they return. docs/specs/18-releases.md §4.
 *
 * Several groups may use the same destination, such as staging and production. An undo is for one group, and looks only at the entries
 * that share a member with it.
 */
import type { ReleaseEntry } from './release-entry.ts'
import { contentOf, deliveriesOf, stepsOf } from './release-history.ts'
import type { Step } from './release-history.ts'

export interface UndoWish {
  /** The delivery to take back; by default the last release. */
  readonly undoes?: string
  /** The id of a delivery, or the beginning of a content id; by default the last good release. */
  readonly toRelease?: string
  /** By default that of the release which is taken back. */
  readonly selector?: string
}

export type UndoPlan<Entry extends ReleaseEntry> =
  | {
      readonly is: 'planned'
      readonly selector: string
      /** The release that is taken back. The undo goes in its batches. */
      readonly undone: Entry
      /** Undefined if the history has no earlier good release. Each member then goes back by its own history. */
      readonly target: Entry | undefined
      /** The releases between the two that have failed or were halted. */
      readonly skipped: readonly Entry[]
      /** The entries that the undo overrules. Those that still run or stand are to be cancelled. */
      readonly overruled: readonly Entry[]
    }
  | { readonly is: 'no-release' | 'no-such-target' }
  | { readonly is: 'several-groups'; readonly selectors: readonly string[] }
  | { readonly is: 'not-the-latest'; readonly newer: Entry }

/** The names of the known members that a selector matches, alive or not. */
export type MembersOf = (selector: string) => ReadonlySet<string>

export function planUndo<Entry extends ReleaseEntry>(all: readonly Entry[], wish: UndoWish, membersOf: MembersOf): UndoPlan<Entry> {
  const named = all.find(({ id }) => id === wish.undoes)
  const hint = wish.selector ?? (named ?? all.at(-1))?.selector
  const latest = hint === undefined ? undefined : stepsOf(groupOf(all, hint, membersOf)).at(-1)
  if (hint === undefined || (latest === undefined && wish.toRelease === undefined && named === undefined)) return { is: 'no-release' }
  // After a canary and a release to all, the undo is for all.
  const widest = (named === undefined ? (latest ?? []) : []).map(({ selector }) => selector)
  const selector = wish.selector ?? widest.reduce((a, b) => (membersOf(b).size > membersOf(a).size ? b : a), hint)
  const history = groupOf(all, selector, membersOf)
  // An old canary on other members is no group of its own once a release to all has followed it.
  const isReplaced = (other: Entry): boolean => groupOf(history, other.selector, membersOf).some(({ rank }) => rank > other.rank)
  const others = all.filter((entry) => !history.includes(entry) && membersOf(entry.selector).size > 0 && !isReplaced(entry))
  if (named === undefined && wish.selector === undefined && others.length > 0)
    return { is: 'several-groups', selectors: [...new Set([selector, ...others.map((entry) => entry.selector)])] }

  const steps = upTo(stepsOf(history), named)
  const top = steps.at(-1) ?? []
  const undone = named ?? top.findLast(({ undoes }) => undoes === undefined) ?? history.at(-1)
  if (undone === undefined) return { is: 'no-release' }
  const planned = (target: Entry | undefined, passed: readonly Step<Entry>[]): UndoPlan<Entry> => ({
    ...{ is: 'planned', selector, undone, target },
    skipped: passed.flatMap((step) => (isGood(step) || contentOf(step) === undone.contentId ? [] : step.slice(0, 1))),
    overruled: history.filter((entry) => entry.contentId !== target?.contentId || entry.undoes !== undefined || target === undefined),
  })

  if (wish.toRelease !== undefined) {
    const target = history.findLast((entry) => isNamedBy(entry, wish.toRelease!))
    return target === undefined ? { is: 'no-such-target' } : planned(target, [])
  }
  if (named !== undefined && !top.includes(named)) {
    // It was taken back already. Repeating that brings the members that were missed to the same release.
    const newer = history.findLast(({ undoes, id }) => undoes === undefined && top.some((entry) => entry.id === id))
    return newer !== undefined && newer.rank > named.rank ? { is: 'not-the-latest', newer } : planned(bestOf(top), [])
  }
  const unfinished = top.at(-1)
  if (unfinished?.undoes !== undefined && unfinished.contentId !== contentOf(top) && unfinished.contentId !== undefined)
    return planned(
      history.findLast(({ contentId, undoes }) => contentId === unfinished.contentId && undoes === undefined) ?? unfinished,
      [],
    )
  // A failed repeat of a good release has changed nothing, so taking it back keeps that release.
  if (named !== undefined && named.verdict !== 'good' && isGood(top.slice(0, top.indexOf(named)))) return planned(bestOf(top), [])

  const isEarlier = (step: Step<Entry>): boolean => isGood(step) && contentOf(step) !== contentOf(top)
  const covers = (step: Step<Entry>): boolean =>
    [...membersOf(selector)].every((name) => step.some((entry) => entry.verdict === 'good' && membersOf(entry.selector).has(name)))
  // A release that only a canary has run is not the one that the whole group returns to.
  const whole = steps.findLastIndex((step) => isEarlier(step) && covers(step))
  const index = whole >= 0 ? whole : steps.findLastIndex(isEarlier)
  return index < 0 ? planned(undefined, []) : planned(bestOf(steps[index]!), steps.slice(index + 1, -1))
}

/** The entries that share a member with a selector. */
export function groupOf<Entry extends ReleaseEntry>(all: readonly Entry[], selector: string, membersOf: MembersOf): Entry[] {
  const names = [...membersOf(selector)]
  const others = [...new Set(all.map((entry) => entry.selector))]
  const overlapping = new Set(others.filter((other) => other === selector || names.some((name) => membersOf(other).has(name))))
  return all.filter((entry) => overlapping.has(entry.selector))
}

/** Leaves out the steps above a delivery if they have all failed or were halted, so that the delivery counts as the latest. */
function upTo<Entry extends ReleaseEntry>(steps: Step<Entry>[], named: Entry | undefined): Step<Entry>[] {
  const count = steps.findIndex((step) => named !== undefined && step.includes(named)) + 1
  const counts = ({ verdict, isStanding }: Entry): boolean => verdict === 'good' || verdict === 'running' || isStanding
  return count === 0 || steps.slice(count).some((step) => step.some(counts)) ? steps : steps.slice(0, count)
}

function isGood(step: Step<ReleaseEntry>): boolean {
  return bestOf(step)?.verdict === 'good'
}

/** The delivery whose settings an undo repeats: the last good release of a step, else its last delivery. */
function bestOf<Entry extends ReleaseEntry>(step: Step<Entry>): Entry | undefined {
  const deliveries = deliveriesOf(step)
  const good = deliveries.filter(({ verdict }) => verdict === 'good')
  return good.findLast(({ undoes }) => undoes === undefined) ?? good.at(-1) ?? deliveries.at(-1)
}

const MIN_DIGITS = 8

function isNamedBy({ id, contentId, undoes }: ReleaseEntry, text: string): boolean {
  if (contentId === undefined) return false
  return id === text || (undoes === undefined && text.length >= MIN_DIGITS && contentId.startsWith(text.toLowerCase()))
}
