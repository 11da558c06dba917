/** Limits an output of several sources into one of the roots to the changes that an output of each source could make there. */
import { namesIn } from '../system/files/directory.ts'
import { notWritable } from '../system/failures.ts'
import { shownPath, type Job } from './job.ts'
import type { Entries } from './phases/planned-entries.ts'
import type { Placing } from './placing.ts'
import { isExcluded } from './spared.ts'

type Place = Pick<Job, 'parent' | 'name' | 'roots'>

/** Whether a destination is a root itself, so that its parent may not be written to. */
export function isRoot({ parent, roots }: Place): boolean {
  return !roots.has(parent.real)
}

/**
 * The root's entries that the order names and its content lacks. They stay, because a single source cannot remove its own destination.
 * Rejects if a source is a link, which no single source can be.
 */
export async function sparedInRoot(place: Place, entries: Entries, placing: Placing): Promise<string[]> {
  const link = entries.childrenOf(0).find((index) => entries.kindAt(index) === 'symlink')
  if (link !== undefined) throw notWritable(shownPath(place, entries.pathAt(link)), 'no delivery makes a symbolic link directly in a root')
  const names = await namesIn(place.parent.at(place.name))
  return names.filter((name) => entries.find(name) === undefined && !isExcluded(placing, name, true))
}
