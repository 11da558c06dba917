/**
 * The members that remember the last answers of registries and upstreams, for the time of an outage (docs/specs/12-images.md §3).
 * They are the first coordinators of a query.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import { whenAborted, within } from '../../../../system/waiting.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { Member } from '../../../cluster/membership/member.ts'

/** The coordinators that are asked for a last answer. */
const MAX_ASKED = 3
/** Once there is an answer, the other coordinators have this long to give a newer one, ms. */
const NEWER_MS = 1000

/** The members that may coordinate a query: the live seeds, or without seeds all live members. */
export function queryCandidates(calls: Calls): Member[] {
  return calls.seeds().length > 0 ? calls.seeds() : [calls.self, ...calls.live()]
}

/**
 * The last answers that the first coordinators give, the newest first. A slow coordinator is left out only if there is an answer without
 * it, from another one or from this node (`hasOwn`). `ask` must have a timeout, and must not reject. `others` are asked too.
 */
export async function lastAnswersOf<Last extends { readonly ageMs: number }>(
  clock: Pick<Clock, 'schedule'>,
  coordinators: readonly Member[],
  ask: (name: string) => Promise<Last | undefined>,
  hasOwn: boolean,
  others: readonly Member[] = [],
): Promise<Last[]> {
  const names = new Set([...coordinators.slice(0, MAX_ASKED), ...others].map(({ name }) => name))
  const answers: Last[] = []
  const answered = new AbortController()
  const all = Promise.all(
    [...names].map(async (name) => {
      const answer = await ask(name)
      if (answer === undefined) return
      answers.push(answer)
      answered.abort()
    }),
  )
  if (!hasOwn) await Promise.race([all, whenAborted(answered.signal)])
  await within(clock, NEWER_MS, all)
  return answers.toSorted((a, b) => a.ageMs - b.ageMs)
}
