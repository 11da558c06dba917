/** Judges the outcomes of an event or a query. The API's answer and the exit code of the commands both come from this rule. */
import type { MemberOutcome } from '../gossip-schemas.ts'

const GOOD: ReadonlySet<MemberOutcome['outcome']> = new Set(['answered', 'done', 'received'])

/**
 * The names of the members that have not got an event or a query, or whose handlers have not succeeded. `needsHandler` is false for an
 * event to all members, since most events concern only some of them.
 */
export function failedOf(members: readonly MemberOutcome[], needsHandler: boolean): string[] {
  return members.flatMap(({ name, outcome }) => (GOOD.has(outcome) || (outcome === 'no-handler' && !needsHandler) ? [] : name))
}
