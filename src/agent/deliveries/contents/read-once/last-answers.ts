/**
 * The members that remember the last answers of registries and upstreams, for the time of an outage (docs/specs/12-images.md §3).
 * They are the first coordinators of a query.
 */
import type { Clock } from '../../../base/time/clock.ts'
import { within } from '../../../base/waiting.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { Member } from '../../../cluster/membership/member.ts'

/** The coordinators that are asked for a last answer, and how long they are waited for, ms. */
const MAX_ASKED = 3
const TIMEOUT_MS = 1000

/** The members that may coordinate a query: the live seeds, or without seeds all live members. */
export function queryCandidates(calls: Calls): Member[] {
  return calls.seeds().length > 0 ? calls.seeds() : [calls.self, ...calls.live()]
}

/** The last answers that the first coordinators give in time, the newest first. `ask` must not reject. */
export async function lastAnswersOf<Last extends { readonly ageMs: number }>(
  clock: Pick<Clock, 'schedule'>,
  coordinators: readonly Member[],
  ask: (name: string) => Promise<Last | undefined>,
): Promise<Last[]> {
  const answers = await Promise.all(coordinators.slice(0, MAX_ASKED).map(({ name }) => within(clock, TIMEOUT_MS, ask(name))))
  return answers.filter((answer) => answer !== undefined).toSorted((a, b) => a.ageMs - b.ageMs)
}
