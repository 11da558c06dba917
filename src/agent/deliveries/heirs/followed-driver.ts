/** The driver of a delivery as a receiver sees it: the origin, until another node calls with a higher term. docs/specs/17-records.md §8. */
import type { Caller } from '../../data-plane/data-plane.ts'
import { fail } from '../../base/errors.ts'
import { compareBallots } from '../../records/record.ts'
import type { InboundRecord } from '../ledger/catalog.ts'
import type { ToldLead } from './lead.ts'

export type Driver = NonNullable<InboundRecord['driver']>

export function driverOf({ driver, origin }: InboundRecord): Driver {
  return driver ?? { ...origin, term: 1 }
}

/**
 * The origin that a caller speaks for. In a secured cluster only a seed may speak for another node: an heir chooses the content, and a
 * captured member could repeat an order that it has seen. Errors: not-a-seed.
 */
export function originOf(from: Caller, lead: ToldLead | undefined, isSecured: boolean): string {
  if (lead !== undefined && lead.origin !== from.name && isSecured && from.hasSeedRole !== true)
    throw fail('not-a-seed', { name: from.name })
  return lead?.origin ?? from.name
}

/** Returns the caller as the new driver, or undefined if it is the current one. Errors: delivery-moved, for an earlier driver. */
export function newDriver(record: InboundRecord, { name, address }: Caller, lead: ToldLead | undefined): Driver | undefined {
  const present = driverOf(record)
  const term = lead?.term ?? 1
  const order = compareBallots({ term, by: name }, { term: present.term, by: present.name })
  if (order < 0) throw fail('delivery-moved', { id: record.id, driver: present.name })
  return order === 0 ? undefined : { name, address, term }
}
