/**
 * Gives a new order all that its destination remembers: the standing order, and for a release the shared paths and the hooks.
 * docs/specs/18-releases.md §6.
 */
import { posix } from 'node:path'
import { placesOf } from '../../../../core/delivery/source-names.ts'
import { allows } from '../../../../core/lib/hazards/hazard-table.ts'
import { plainName } from '../../../../outputs/plain-name.ts'
import { fail } from '../../../../system/errors.ts'
import { isLive, type Calls } from '../../../cluster/calls/member-calls.ts'
import { noLiveMember, parseSelector } from '../../../cluster/membership/selector.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import type { ClusterDeliveries } from '../failover/cluster-deliveries.ts'
import type { OrderRecord, ShownOrder } from '../ledger/ledger-records.ts'
import type { SendOrder } from '../order-requests.ts'
import { wantedPath } from '../receiving/wanted-path.ts'
import { archivedOf, destOf, isRelease } from './archived-release.ts'
import type { Destinations } from './destinations.ts'
import { hookedOf, lastEntries, tellsHooks, tellsShared, withHooksOf, withSharedOf } from './inherited-steps.ts'
import { checkSlashByHistory, hasSlash, orderedDest } from './release-dest.ts'
import { isNarrower } from './selector-nesting.ts'

interface Parts {
  readonly calls: Calls
  readonly cluster: ClusterDeliveries
  readonly destinations: Destinations
  readonly signer: OrderSigner | undefined
}

export interface Inheritance {
  readonly order: SendOrder
  /** If the order stands only because earlier ones do: their selectors. */
  readonly inheritedFrom?: readonly string[]
  /**
   * The fields of the order's record, and the standing orders that it ends without replacing them. The names of images are known only once
   * they are packed, so the record decides. Errors: standing-outdated.
   */
  readonly standingOf: (record: OrderRecord) => { fields: Partial<OrderRecord>; ending: string[] }
}

type Placed = Pick<ShownOrder, 'dest' | 'name' | 'attributes' | 'placing' | 'steps'>

/** `name` is that of the order's content. Errors: usage, selector-…, hook-forgotten, standing-outdated. */
export async function inherit(parts: Parts, given: SendOrder, name: string): Promise<Inheritance> {
  const { cluster, destinations } = parts
  const alone: Inheritance = { order: given, standingOf: () => ({ fields: {}, ending: [] }) }
  // Over ssh no order stands, and the command has completed its order from the hosts' own histories.
  if (destinations.isTemporary || given.asProgram !== undefined) return alone
  parseSelector(given.selector)
  // The receivers refuse an order outside its token's places. It must not learn the hooks or the standing orders there first.
  const [places, dest] = [parts.signer?.identity.destinations, destOf({ dest: orderedDest(given), name })]
  // Only the receivers know their roots, so only they can compare a relative path with an absolute one.
  if (places?.every((place) => posix.isAbsolute(place) === posix.isAbsolute(dest)) === true && !destinations.isWithin(places, dest))
    return alone
  const asking = cluster.runningOrders(given.release === true, parts.signer)
  const order = given.release === true ? await withStepsOfHistory(parts, given, name, asking) : given
  const standing = (await asking).filter((one) => one.standing !== undefined && one.steps?.program === undefined)
  const standingOf: Inheritance['standingOf'] = (record) => {
    const { earlier, outdated } = meet(parts, given, record, standing)
    if (given.standing === false) return { fields: {}, ending: outdated.map(({ id }) => id) }
    if (given.standing === true || given.dryRun === true || earlier.length === 0) return { fields: {}, ending: [] }
    // The timeout of an order ends it. One that the user has given for this rollout must not end the standing order too.
    const { timeoutMs } = earlier.some((one) => one.timeoutMs === 0 || one.outlastsTimeout) ? { timeoutMs: 0 } : earlier.at(-1)!
    const limit = timeoutMs === 0 ? { outlastsTimeout: true as const } : { timeoutMs: given.timeoutMs ?? timeoutMs }
    return { fields: { standing: 'beginning', ...limit }, ending: [] }
  }
  if (given.asImage !== undefined) return { order, standingOf }
  const placed: Placed = {
    ...{
      dest: orderedDest(given),
      name,
      placing: { spare: given.exclude ?? [] },
      steps: given.release === true ? { isRelease: true } : {},
    },
    attributes: given.sources && { mode: 0, modifiedAtMs: 0, hasSeveralSources: true },
  }
  const { earlier } = meet(parts, given, placed, standing)
  const isStanding = given.standing ?? earlier.length > 0
  // A standing order may wait for its first member, but then nobody would run `once`.
  if (isStanding && given.once !== undefined && ![...destinations.membersOf()(given.selector)].some((one) => parts.calls.isLive(one)))
    throw noLiveMember(parseSelector(given.selector), [])
  if (earlier.length === 0 || !isStanding) return { order, standingOf }
  // Any member can write the record of a delivery, so its hooks are never run unasked.
  const hooked = given.release === true ? order : withHooksOf(order, earlier.filter((one) => !isRelease(one)).slice(-1), false)
  const inheritedFrom = earlier.map(({ selector }) => selector)
  return { order: { ...hooked, standing: true }, inheritedFrom: given.standing === undefined ? inheritedFrom : undefined, standingOf }
}

async function withStepsOfHistory(
  { destinations, signer }: Parts,
  order: SendOrder,
  name: string,
  asking: Promise<ShownOrder[]>,
): Promise<SendOrder> {
  const dest = destOf({ dest: orderedDest(order), name })
  const reading = hasSlash(order) ? destinations.recent(posix.join(dest, plainName(name)), signer) : []
  const [archived, inside, running] = await Promise.all([destinations.recent(dest, signer), reading, asking])
  if (hasSlash(order)) checkSlashByHistory(dest, name, archived, inside)
  // The archive does not count the receipts of a running release. One that has paused at its first member is nobody's release.
  const untried = new Set(running.filter((one) => one.standing !== 'through' && archivedOf(one).doneCount === 0).map(({ id }) => id))
  const history = archived.filter(({ id }) => !untried.has(id))
  const membersOf = destinations.membersOf()
  const sharing = history.filter(tellsShared)
  const last = lastEntries(sharing, order.selector, membersOf)
  // Machines that have had no release here get the shared paths of the same application on others.
  const shared = withSharedOf(order, last.length > 0 ? last : sharing.filter(({ settings }) => settings.name === name).slice(-1))
  return withHooksOf(shared, lastEntries(history.filter(tellsHooks), order.selector, membersOf).map(hookedOf), true)
}

/**
 * Finds the standing orders that write to a place of this order, and may select one of its members (`earlier`, oldest first). Those are
 * `outdated` whose content no member will have afterwards. If such an order could still select a machine that this one does not, that
 * machine would get an older version than its group runs. Errors: standing-outdated.
 */
function meet(
  { calls, destinations }: Parts,
  order: SendOrder,
  placed: Placed,
  standing: readonly ShownOrder[],
): { earlier: ShownOrder[]; outdated: ShownOrder[] } {
  const placesIn = (one: Placed): string[] =>
    one.steps?.images?.map(({ name }) => name) ?? placesOf(one, wantedPath(one)).map((path) => destinations.placeOf(path))
  const places = new Set(placesIn(placed))
  const here = standing.filter((one) => placesIn(one).some((place) => places.has(place)))
  if (here.length === 0 || (allows(order, 'standing-outdated') && order.standing !== false)) return { earlier: [], outdated: [] }
  const membersOf = destinations.membersOf()
  const members = [calls.self, ...calls.others()]
  const live = new Set(members.filter(isLive).map(({ name }) => name))
  const isInside = (inner: string, outer: string): boolean => isNarrower(inner, outer, members)
  const overlaps = ({ selector }: ShownOrder): boolean =>
    isInside(selector, order.selector) ||
    isInside(order.selector, selector) ||
    [...membersOf(selector)].some((name) => membersOf(order.selector).has(name))
  // A watch sends its version again to the members that have missed it, and its order for the whole group stays in force.
  const earlier = here.filter((one) => overlaps(one) && (order.checkedAt === undefined || isInside(one.selector, order.selector)))
  const isLeftByAll = (one: ShownOrder): boolean => {
    const later = [order, ...here.slice(here.indexOf(one) + 1)]
    const present = [...membersOf(one.selector)].filter((name) => live.has(name) && name !== one.leftOut)
    return present.length > 0 && present.every((name) => later.some(({ selector }) => membersOf(selector).has(name)))
  }
  const wider = earlier.filter((one) => !isInside(one.selector, order.selector) && isLeftByAll(one))
  const [first] = wider
  if (first !== undefined && order.standing === undefined) throw fail('standing-outdated', { id: first.id, selector: first.selector })
  const isCovered = (one: ShownOrder): boolean => placesIn(one).every((place) => places.has(place))
  return { earlier, outdated: earlier.filter((one) => isCovered(one) && (isInside(one.selector, order.selector) || wider.includes(one))) }
}
