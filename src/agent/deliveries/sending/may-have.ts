/**
 * Whom this node gives a content that is asked for by its id, in a secured cluster: the members that a delivery of it names, and the one that ordered it.
 * What nobody has delivered, and everybody can read at its source, is for all. docs/specs/14-access.md §4.
 */
import type { Calls } from '../../calls/member-calls.ts'
import type { MayHave } from '../../contents/openings.ts'
import type { Catalog } from '../ledger/catalog.ts'
import { matches, parseSelector } from '../../membership/selector.ts'

const ID_DIGITS = 64

export function mayHaveBy(catalog: Catalog, calls: Calls): MayHave {
  return ({ contentId, ticket: { swarmId } }, asked, name) => {
    const member = calls.member(name)
    if (member === undefined) return 'no'
    const selectors = [...catalog.givenTo(contentId ?? swarmId), ...underWay(catalog, calls.selfName, swarmId)]
    // While a content grows, its id is known to those alone who were told it, and nobody finds it by a part of that.
    if (selectors.length === 0) return contentId !== undefined || asked.length === ID_DIGITS ? 'open' : 'no'
    return selectors.some((text) => text !== '' && matches(parseSelector(text), member)) ? 'private' : 'no'
  }
}

/** For whom the deliveries are that this node gives or gets. */
function* underWay(catalog: Catalog, self: string, swarmId: string): Generator<string> {
  for (const { ticket, selector } of catalog.orders.values()) if (ticket.swarmId === swarmId) yield* [selector, `name=${self}`]
  for (const { ticket, signed, origin } of catalog.inbounds.values())
    if (ticket.swarmId === swarmId) yield* [signed?.selector ?? '', `name=${origin.name}`]
}
