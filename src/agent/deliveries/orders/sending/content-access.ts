/**
 * Decides which members of a secured cluster may fetch a content by its id: those that a delivery of it names, and the ordering node. A
 * content that was never delivered, and that everybody can read at its source, is open to all. docs/specs/14-access.md §4.
 */
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { MayHave } from '../../contents/content-locator.ts'
import type { Ledger } from '../ledger/ledger.ts'
import { matches, parseSelector } from '../../../cluster/membership/selector.ts'

const ID_DIGITS = 64

export function mayHaveBy(ledger: Ledger, calls: Calls): MayHave {
  return ({ contentId, ticket: { swarmId } }, asked, name, fixedTags) => {
    const announced = calls.member(name)
    if (announced === undefined) return 'no'
    const member = { ...announced, tags: { ...announced.tags, ...fixedTags } }
    const selectors = [...ledger.givenTo(contentId ?? swarmId), ...underWay(ledger, calls.selfName, swarmId)]
    // Only members that were told the id of a growing content know it. A prefix of that id must not find the content.
    if (selectors.length === 0) return contentId !== undefined || asked.length === ID_DIGITS ? 'open' : 'no'
    return selectors.some((text) => text !== '' && matches(parseSelector(text), member)) ? 'private' : 'no'
  }
}

/** The selectors of the deliveries of this swarm that this node sends or receives. */
function* underWay(ledger: Ledger, self: string, swarmId: string): Generator<string> {
  for (const { ticket, selector } of ledger.orders.values()) if (ticket.swarmId === swarmId) yield* [selector, `name=${self}`]
  for (const { ticket, signed, origin } of ledger.inbounds.values())
    if (ticket.swarmId === swarmId) yield* [signed?.selector ?? '', `name=${origin.name}`]
}
