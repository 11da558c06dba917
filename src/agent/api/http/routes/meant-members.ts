/** Checks the selector of an event or a query, and finds the machines that it means and that gossip has forgotten. */
import { allows, type Allowing } from '../../../../core/lib/hazards/hazard-table.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { MemberOutcome } from '../../../cluster/gossip/gossip-schemas.ts'
import {
  isExpected,
  matches,
  namesOf,
  noLiveMember,
  refuseOperators,
  refuseUnmatched,
  shownSelector,
} from '../../../cluster/membership/selector.ts'
import type { Selector } from '../../../cluster/membership/selector.ts'
import type { ApiParts } from '../route.ts'

interface Wishes extends Allowing {
  readonly requireAll?: boolean
}

/** The value of `requireAll`, for which `--allow absent-members` means false. */
export function requiresAllOf(wishes: Wishes): boolean | undefined {
  return wishes.requireAll ?? (allows(wishes, 'absent-members') ? false : undefined)
}

/**
 * Returns the names of the selected machines that only the inventory has, unless absent ones are to be left out.
 * Errors: selector-invalid, selector-empty, selector-unmatched, absent-members.
 */
export async function checkMeant(parts: ApiParts, selector: Selector, wishes: Wishes): Promise<string[]> {
  await parts.decided(selector.text)
  const members = parts.gossip.members()
  refuseOperators(selector, members)
  const skipsOff = requiresAllOf(wishes) === false
  const names = namesOf(selector)
  const listed = new Set(members.filter(isExpected).map(({ name }) => name))
  const isAllListed = names.length > 0 && names.every((name) => listed.has(name))
  const unlisted = await (isAllListed ? Promise.resolve([]) : parts.deliveries.inventory.unlisted()).catch((error: unknown) => {
    // `all` also means the silent seeds, so its report fails anyway. A member without the right to ask is refused when it sends.
    if (skipsOff || selector.terms.size === 0 || !isPolycastError(error, 'member-unreachable')) return []
    throw fail('absent-members', { selector: shownSelector(selector) }, error)
  })
  const known = [...members.filter(isExpected), ...unlisted]
  if (!known.some((member) => matches(selector, member)) && !allows(wishes, 'selector-unmatched')) throw noLiveMember(selector, members)
  refuseUnmatched(selector, known, wishes)
  return skipsOff ? [] : unlisted.flatMap((member) => (matches(selector, member) ? member.name : []))
}

/** Adds the forgotten machines to the outcomes, as dead ones. One that has come back meanwhile keeps its own outcome. */
export function withForgotten(members: readonly MemberOutcome[], forgotten: readonly string[]): MemberOutcome[] {
  const outcomes = new Map(members.map((member) => [member.name, member]))
  for (const name of forgotten) if ((outcomes.get(name)?.outcome ?? 'unknown') === 'unknown') outcomes.set(name, { name, outcome: 'dead' })
  return [...outcomes.values()]
}
