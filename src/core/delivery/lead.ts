/** The leadership of a delivery: which node coordinates it, and which nodes decide on a failover. docs/specs/17-records.md §8. */

export interface Lead {
  /** The node that took the order. Receivers compare orders by this node's series and number, even under another coordinator. */
  readonly origin: string
  readonly series: string
  readonly number: number
  /** The coordinator. */
  readonly driver: string
  /** 1 at the origin, and higher with each change of the coordinator. */
  readonly term: number
  /** Three nodes at most. A failover needs more than half of them; a step of a rolling delivery needs half. */
  readonly voters: readonly string[]
  /** etcd decides in place of the voters. */
  readonly isInEtcd?: true
}

/** Tells a receiver that another node coordinates the delivery, or the origin again. */
export type ToldLead = Pick<Lead, 'origin' | 'term'>

/** The field `lead` of a call to a receiver. In the first term it is left out. */
export function toldLead({ lead }: { readonly lead?: Lead }): { lead?: ToldLead } {
  return lead === undefined || lead.term === 1 ? {} : { lead: { origin: lead.origin, term: lead.term } }
}

/** Whether the order was given to this node. */
export function isOwn({ lead }: { readonly lead?: Lead }, self: string): boolean {
  return lead === undefined || lead.origin === self
}
