/**
 * Chooses the members that keep last answers for the time when no seed is alive (docs/specs/20-cache.md §5). They are the same for all
 * keys, so that a node with a thousand answers does not connect to a thousand members.
 */
import { weightOf } from '../../../cluster/membership/rendezvous.ts'
import type { Member } from '../../../cluster/membership/member.ts'

const STANDBYS = 2
const KEY = 'last answers'
/** Standbys are chosen for each answer, and hashing the names of thousands of members would cost more than the answer. */
const weights = new WeakMap<Member, bigint>()

/** The first candidates in rendezvous order that are not seeds. */
export function standbysAmong(candidates: readonly Member[]): Member[] {
  const first: { member: Member; weight: bigint }[] = []
  for (const member of candidates) {
    if (member.isSeed) continue
    const weight = weights.get(member) ?? weightOf(member.name, KEY)
    weights.set(member, weight)
    const rank = first.filter((one) => one.weight > weight).length
    first.splice(rank, 0, { member, weight })
    first.splice(STANDBYS)
  }
  return first.map(({ member }) => member)
}
