/**
 * Decides which members of a secured cluster may fetch a content by its id: those that a delivery of it names, and the ordering node. A
 * content that was never delivered, and that everybody can read at its source, is open to all. docs/specs/14-access.md §4.
 */
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { MayHave } from '../../contents/content-locator.ts'
import { identityIn, type OrderSignature } from '../../../security/access/signed-order.ts'
import { isLimited } from '../../../security/access/token-limits.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { Ledger } from '../ledger/ledger.ts'
import { withProvenTags } from '../../../cluster/membership/member.ts'
import { matches, parseSelector } from '../../../cluster/membership/selector.ts'

const ID_DIGITS = 64

export function mayHaveBy(ledger: Ledger, calls: Calls): MayHave {
  return ({ contentId, ticket: { swarmId } }, asked, name, fixedTags) => {
    const announced = fixedTags === 'unknown' ? { ...calls.self, name, tags: {} } : calls.member(name)
    if (announced === undefined) return 'no'
    const member = fixedTags === 'unknown' ? announced : withProvenTags(announced, fixedTags)
    const { sure, claimed } = underWay(ledger, calls.selfName, swarmId)
    const given = [...ledger.givenTo(contentId ?? swarmId), ...sure]
    // An order that has only claimed a content must not open one that is here for others.
    const selectors = given.length > 0 ? given : claimed
    // Only members that were told the id of a growing content know it. A prefix of that id must not find the content.
    if (selectors.length === 0) return contentId !== undefined || asked.length === ID_DIGITS ? 'open' : 'no'
    return selectors.some((text) => text !== '' && matches(parseSelector(text), member)) ? 'private' : 'no'
  }
}

/** Whether this node may believe that an order of its ledger has a right to its content. */
export function isVouchedFor({ broughtBy }: Pick<OrderRecord, 'broughtBy'>, self: string): boolean {
  return broughtBy === undefined || broughtBy === self
}

/** Whether the signer of a received order may send only contents that it has: it is a limited token, or a member that is no seed. */
export function mustBringContent(signed: OrderSignature | undefined): boolean {
  const signer = identityIn(signed)
  return signer !== undefined && (signer.role === 'node' || isLimited(signer))
}

/** The selectors of the deliveries of this swarm that this node sends or receives. */
function underWay(ledger: Ledger, self: string, swarmId: string): Record<'sure' | 'claimed', string[]> {
  const found = { sure: [] as string[], claimed: [] as string[] }
  for (const order of ledger.orders.values())
    if (order.ticket.swarmId === swarmId)
      found[isVouchedFor(order, self) ? 'sure' : 'claimed'].push(order.selector, `name=${self}`, `name=${order.broughtBy ?? self}`)
  for (const { ticket, signed, origin } of ledger.inbounds.values())
    if (ticket.swarmId === swarmId) found[mustBringContent(signed) ? 'claimed' : 'sure'].push(signed?.selector ?? '', `name=${origin.name}`)
  return found
}
