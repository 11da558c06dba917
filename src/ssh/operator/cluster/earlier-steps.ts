/** Completes a release over ssh from the histories of its hosts (docs/specs/18-releases.md §6). */
import type { History } from '../../../agent/deliveries/orders/destinations/archived-release.ts'
import {
  hookedOf,
  tellsHooks,
  tellsShared,
  withHooksOf,
  withSharedOf,
} from '../../../agent/deliveries/orders/destinations/inherited-steps.ts'
import { checkSlashByHistory, hasSlash } from '../../../agent/deliveries/orders/destinations/release-dest.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { isAmong } from '../../../core/delivery/destination/shared-names.ts'
import type { LastSwitch } from '../../host/last-switch.ts'

/** The facts that a `TemporaryCluster` has from its hosts. */
interface Known {
  readonly logs: readonly History[]
  readonly unlisted: readonly LastSwitch[]
}

/**
 * Adds the shared paths of the hosts' last releases, for hosts that are new. A path needs half of the hosts that have a history, so that a
 * few cannot invent one for the others. Each host keeps its own shared paths anyway. A hook is a command that another operator may have
 * typed, so it is never run unasked. `place` is the destination, and the name of the content. Errors: usage, hook-forgotten.
 */
export function withEarlierSteps(order: SendOrder, place: { dest: string; name: string }, { logs, unlisted }: Known): SendOrder {
  if (hasSlash(order)) for (const log of logs) checkSlashByHistory(place.dest, place.name, log, [])
  const last = logs.flatMap((log) => log.findLast(tellsShared) ?? [])
  const { shared = [], ...completed } = withSharedOf(order, last)
  const votesFor = (path: string): number => last.filter(({ settings }) => isAmong(settings.steps?.shared ?? [], path)).length
  const agreed = [...(order.shared ?? []), ...shared.filter((path) => 2 * votesFor(path) >= Math.max(1, last.length))]
  const hooked = logs.flatMap((log) => log.findLast(tellsHooks) ?? []).map(hookedOf)
  for (const { id, hook } of unlisted) if (hook !== undefined) hooked.push({ id, steps: { hook } })
  return withHooksOf({ ...completed, shared: agreed.length > 0 ? [...new Set(agreed)] : undefined }, hooked, false)
}
