/** Changes of seeds at a node of the fake cluster, which is not secured. */
import { systemClock } from '../../../../system/time/clock.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { withSeedMark } from '../../../cluster/membership/member.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import type { Records } from '../../../cluster/records/records.ts'
import type { SeedChanges } from '../seed-changes.ts'
import { serveSeedChanges } from '../serve-seed-changes.ts'

/** `cluster.change` tells all nodes of a member's new tags. */
export function testSeeds(
  cluster: { change(member: Member): void },
  { calls, records }: { readonly calls: Calls; readonly records: Records },
): () => Promise<SeedChanges> {
  const announce = async (isSeed: boolean): Promise<void> =>
    cluster.change({ ...calls.self, isSeed, tags: withSeedMark(calls.self.tags, isSeed) })
  return serveSeedChanges(
    calls,
    { calls, records, renewer: undefined, announce, isHandedTo: () => Promise.resolve(true), ordersOfSeed: () => [] },
    systemClock,
  )
}
