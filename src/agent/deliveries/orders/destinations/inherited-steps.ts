/**
 * Completes a release with the shared paths and the hooks of the releases that its machines run, because a forgotten flag would lose
 * uploads, or leave the old program running. docs/specs/18-releases.md §6.
 */
import { barePath, isAmong, withEarlier } from '../../../../core/delivery/destination/shared-names.ts'
import type { MembersOf } from '../../../../core/delivery/destination/undo-plan.ts'
import { allows } from '../../../../core/lib/hazards/hazard-table.ts'
import { fail } from '../../../../system/errors.ts'
import type { SendOrder } from '../order-requests.ts'
import { MAX_SHARED, sharedPaths, type Steps } from '../rolling/steps.ts'
import type { ArchivedRelease, History } from './archived-release.ts'

/** The hooks that belong to a destination: the field of each, its flag, and the field that says that none is meant. */
const HOOKS = [
  { field: 'hook', flag: 'then', none: 'noHook' },
  { field: 'before', flag: 'before', none: 'noBefore' },
  { field: 'check', flag: 'check', none: 'noCheck' },
] as const

/** An earlier order for the same place. */
export interface Hooked {
  readonly id: string
  readonly steps?: Steps
}

/** Whether a machine may run an entry's content. A release that has failed everywhere passes nothing on. */
export function mayBeInUse({ verdict, isStanding, doneCount }: ArchivedRelease): boolean {
  return verdict === 'good' || verdict === 'running' || isStanding || doneCount > 0
}

/** An undo without a target has no shared paths of its own. */
export function tellsShared(entry: ArchivedRelease): boolean {
  return mayBeInUse(entry) && (entry.undoes === undefined || entry.settings.steps?.shared !== undefined)
}

/** An undo repeats the hook `before` of its target, which the next build may need although the target did not. */
export function tellsHooks(entry: ArchivedRelease): boolean {
  return mayBeInUse(entry) && entry.undoes === undefined
}

/** The entries that are the last one for some member of a selector, or for that selector itself; newest first. */
export function lastEntries(history: History, selector: string, membersOf: MembersOf): ArchivedRelease[] {
  const open = new Set(membersOf(selector))
  const found: ArchivedRelease[] = []
  for (const entry of history.toReversed()) {
    const before = open.size
    for (const name of membersOf(entry.selector)) open.delete(name)
    if (open.size < before || (entry.selector === selector && found.length === 0)) found.push(entry)
    if (open.size === 0 && found.length > 0) break
  }
  return found
}

/**
 * Adds the shared paths of the `last` releases, and their `keep`. The paths that are not shared any more are passed on too, for machines
 * that have missed that release and still have their links. Errors: usage.
 */
export function withSharedOf(order: SendOrder, last: History): SendOrder {
  const [own, named] = [sharedPaths(order.shared ?? []), sharedPaths(order.noShared ?? [], '--no-shared')]
  const earlier = last.flatMap(({ settings }) => settings.steps?.shared ?? [])
  const ended = last.flatMap(({ settings }) => settings.placing?.unshared ?? [])
  const known = [...earlier, ...ended]
  const idle = named.find((path) => !known.some((one) => isAmong([path], one)))
  if (idle !== undefined && earlier.length > 0)
    throw fail('usage', { reason: `--no-shared ${idle} names no shared path. These are shared: ${[...new Set(earlier)].join(', ')}.` })
  // With several groups, a path stays ended only if none of them shares it.
  const shared = withEarlier(own, earlier, named)
  const noShared = [
    ...new Set([...named, ...ended.filter((path) => !shared.some((one) => isAmong([one], path) || isAmong([path], one)))].map(barePath)),
  ].slice(0, MAX_SHARED)
  const inside = named.find((path) => isAmong(shared, path))
  if (inside !== undefined)
    throw fail('usage', { reason: `--no-shared ${inside} names a path that stays shared, because it lies in a shared directory.` })
  const keep = order.keep ?? Math.max(0, ...last.map(({ settings }) => settings.steps?.keep ?? 0))
  return { ...order, ...(keep > 0 && { keep }), ...(shared.length > 0 && { shared }), ...(noShared.length > 0 && { noShared }) }
}

/**
 * Adds the hooks of the `last` orders that this one does not mention. That takes `mayInherit`, and the same hook in all of them.
 * Errors: hook-forgotten.
 */
export function withHooksOf(order: SendOrder, last: readonly Hooked[], mayInherit: boolean): SendOrder {
  const completed = { ...order }
  for (const { field, flag, none } of HOOKS) {
    const earlier = last.find(({ steps }) => steps?.[field] !== undefined)
    const name = earlier?.steps?.[field]
    if (earlier === undefined || name === undefined || order[field] !== undefined || order[none] === true) continue
    if (mayInherit && last.every(({ steps }) => steps?.[field] === name)) completed[field] = name
    else if (!allows(order, 'hook-forgotten')) throw fail('hook-forgotten', { id: earlier.id, flag })
  }
  return completed
}

export function hookedOf({ id, settings }: ArchivedRelease): Hooked {
  return { id, steps: settings.steps }
}

/** An order that is given again under its id, completed as it was the first time. */
export function asRecorded(order: SendOrder, { steps = {}, isStanding }: { steps?: Steps; isStanding: boolean }): SendOrder {
  const standing = order.standing ?? isStanding
  if (order.release !== true) return { ...order, standing }
  const shared = withEarlier(sharedPaths(order.shared ?? []), steps.shared ?? [], order.noShared)
  return withHooksOf({ ...order, keep: order.keep ?? steps.keep, standing, shared }, [{ id: '', steps }], true)
}
