/**
 * Serves the receivers of an outbound member's order whose agents know no outbound members (docs/specs/22-outbound.md §5).
 *
 * Such an agent can dial neither the coordinator nor its tracker. So it gets the ticket of an ordinary receiver that has the whole content,
 * and its offer is repeated until the answer has its receipt.
 */
import type { CallResult } from '../../../../core/delivery/coordinator/coordinator-types.ts'
import { isOutboundAddress } from '../../../../core/lib/outbound-address.ts'
import { fail } from '../../../base/errors.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { shunsOlderStandbys } from '../order-needs.ts'
import type { Supply, TicketSupplier } from './ticket-supplier.ts'

interface Parts {
  readonly calls: Calls
  readonly ticketSupplier: TicketSupplier
}

/** The most receivers that are asked for the content at a time. */
const MAX_ASKED = 8

export class OlderReceivers {
  readonly #parts: Parts
  readonly #order: OrderRecord
  readonly #signal: AbortSignal
  /** The search for a ticket, which all offers of an attempt share. */
  #search: { readonly attempt: number; readonly found: Promise<Supply | undefined> } | undefined

  constructor(parts: Parts, order: OrderRecord, signal: AbortSignal) {
    this.#parts = parts
    this.#order = order
    this.#signal = signal
  }

  has(member: string): boolean {
    const { calls } = this.#parts
    return calls.isLive(member) && !calls.supports(member, 'outbound-members') && shunsOlderStandbys(calls, this.#order)
  }

  /** Makes an offer by `offer`. Errors: member-outdated; `overloaded`, after which the coordinator offers again. */
  async offer(name: string, ticket: Ticket, offer: (ticket: Ticket) => Promise<CallResult>): Promise<CallResult> {
    // A member of a batch would have to ask for its turn.
    if (this.#order.rollout !== undefined) throw fail('member-outdated', { name, variant: 'from-outbound' })
    const result = await offer(ticket.trackers.some(isOutboundAddress) ? await this.#ordinaryTicket(name) : ticket)
    if (result.state === 'running') throw fail('overloaded', { reason: `${name} has no receipt yet` })
    return result
  }

  async #ordinaryTicket(name: string): Promise<Ticket> {
    const { calls, ticketSupplier } = this.#parts
    const { members, attempt } = this.#order
    if (this.#search?.attempt !== attempt) {
      const isOrdinary = (one: string): boolean => calls.isLive(one) && calls.member(one)!.outbound === undefined
      const names = Object.keys(members).filter(isOrdinary)
      const done = names.filter((one) => members[one]?.status === 'done')
      const fetching = names.filter((one) => members[one] === null && !this.has(one))
      const among = [...done, ...fetching].slice(0, MAX_ASKED).map((one) => calls.member(one)!)
      if (among.length === 0) throw fail('member-outdated', { name, variant: 'from-outbound' })
      this.#search = { attempt, found: ticketSupplier.openAtHolder(this.#order, this.#signal, among) }
    }
    const found = await this.#search.found
    if (found !== undefined) return found.ticket
    this.#search = undefined
    throw fail('overloaded', { reason: 'no ordinary member has the content yet' })
  }
}
