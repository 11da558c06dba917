/** Compares two selectors, also for the machines that will join later. */
import type { Member } from '../../../cluster/membership/member.ts'
import { matches, namesOf, parseSelector } from '../../../cluster/membership/selector.ts'

/** Whether `outer` selects every machine that `inner` can. A machine that `inner` names is judged by its tags among `members`. */
export function isNarrower(inner: string, outer: string, members: readonly Member[]): boolean {
  if (inner === outer) return true
  const [narrow, wide] = [parseSelector(inner), parseSelector(outer)]
  if ([...wide.terms].every(([key, values]) => [...(narrow.terms.get(key) ?? [''])].every((value) => values.has(value)))) return true
  const selected = new Set(members.filter((member) => matches(wide, member)).map(({ name }) => name))
  return narrow.terms.has('name') && namesOf(narrow).every((name) => selected.has(name))
}
