/** Sums up which machines of the inventory run the desired releases, for the metrics and the dashboard. It asks no member. */
import type { InventoryMachine } from '../../cluster/inventory/inventory.ts'
import type { Deliveries } from '../../deliveries/orders/deliveries.ts'
import type { Asker } from '../../deliveries/orders/sight/viewers.ts'
import type { ReleaseRow } from './board-data.ts'

export interface FleetFigures {
  readonly machines: readonly InventoryMachine[]
  /** By destination. */
  readonly releases: Record<string, ReleaseRow>
}

/** Each destination is a series of the metrics, so their number is limited. */
const MAX_DESTINATIONS = 100
const MAX_NAMED = 10

/** Errors: member-unreachable. */
export async function readFleet({ destinations }: Deliveries, signer?: Asker['signer']): Promise<FleetFigures> {
  const machines = await destinations.machines(signer)
  // Reading the histories takes calls to other seeds, which a cluster without releases is spared.
  const found = machines.some(({ releases }) => releases !== undefined) ? await destinations.list(undefined, 'reported', signer) : []
  const rows = found.slice(0, MAX_DESTINATIONS).map(({ dest, releases, members = [] }): [string, ReleaseRow] => {
    const lacking = members.filter(({ lacksSince }) => lacksSince !== undefined)
    const desiredCount = members.filter(({ state }) => state === 'desired').length
    const since = lacking.reduce((earliest, { lacksSince }) => Math.min(earliest, lacksSince!), Infinity)
    const row = {
      desired: releases.flatMap(({ id, isDesired }) => (isDesired ? id : [])).join(', '),
      ...{ desiredCount, lackingCount: lacking.length, unknownCount: members.length - desiredCount - lacking.length },
      lackingNames: lacking.slice(0, MAX_NAMED).map(({ name }) => name),
    }
    return [dest, { ...row, lacksSince: since < Infinity ? since : undefined }]
  })
  return { machines, releases: Object.fromEntries(rows) }
}
