/**
 * The deliveries of the whole cluster, as any node shows and steers them. It joins the parts of this folder. A method's `signer` is the
 * token that it asks for, and decides what is seen (sight/viewers.ts).
 */
import { rankOf } from '../../../../core/delivery/order.ts'
import type { Command } from '../../../../core/delivery/leadership/leadership-types.ts'
import { isOwn } from '../../../../core/delivery/lead.ts'
import { isAbsent, isHelpedByTicket } from '../../../../core/delivery/receipt.ts'
import { covers } from '../../../../core/delivery/source-names.ts'
import { formatAddress, isLoopback } from '../../../../system/network/addresses.ts'
import { onAbort } from '../../../../system/waiting.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { DeliveryInfo, LapsedOrder } from '../delivery-info.ts'
import { isNarrower } from '../destinations/selector-nesting.ts'
import type { OrderRecord, ShownOrder } from '../ledger/ledger-records.ts'
import { wantedPath } from '../receiving/wanted-path.ts'
import { infoOf } from '../receivers.ts'
import { NODE_API } from './failover-messages.ts'
import type { ApiPlace, Listed } from './failover-messages.ts'
import { LeadershipDriver } from './leadership-driver.ts'
import type { LeadershipParts } from './leadership-driver.ts'
import { Lookup, type SeenOrder } from './lookup.ts'
import { subjectOf } from './order-records.ts'
import { Listing } from './delivery-listing.ts'
import type { Viewers } from '../sight/viewers.ts'
import { WatchedDelivery } from './watched-delivery.ts'

interface Parts extends LeadershipParts {
  readonly viewers: Viewers
  /** Where this node's HTTP API listens. */
  readonly apiPlace?: () => ApiPlace
}

export class ClusterDeliveries {
  readonly leadership: LeadershipDriver
  readonly #parts: Parts
  readonly #lookup: Lookup
  /** The cached answers of `node.api`, by member. An answer is valid until its member changes, as it does when its agent restarts. */
  readonly #apiPlaces = new Map<string, ApiPlace>()

  constructor(parts: Parts) {
    const { calls, apiPlace } = parts
    this.#parts = parts
    this.leadership = new LeadershipDriver(parts, (id) => this.#lookup.find(id))
    const listing = new Listing({
      ...parts,
      driven: (id) => this.#here(id),
      hindranceOf: (id) => this.leadership.hindranceOf(id),
    })
    this.#lookup = new Lookup({ ...parts, listing })
    onAbort(
      parts.closing,
      calls.onChange(({ name }) => this.#apiPlaces.delete(name)),
    )
    if (apiPlace !== undefined) calls.handle(NODE_API, () => Promise.resolve(apiPlace()))
  }

  /** Oldest first. Errors: member-unreachable. */
  async list(signer?: OrderSigner): Promise<DeliveryInfo[]> {
    const listed = await this.#lookup.list({ signer })
    return [...this.#unlisted(listed, signer).flatMap(({ id }) => this.#here(id) ?? []), ...listed].toSorted(
      (a, b) => a.createdAt - b.createdAt,
    )
  }

  /** The orders of `list`. Errors: member-unreachable. */
  orders(signer?: OrderSigner): Promise<SeenOrder[]> {
    return this.#lookup.orders({ signer })
  }

  /** As `orders`, with the outlines of those that a new order of the signer may meet. They must not be shown. */
  ordersToMeet(signer: OrderSigner | undefined): Promise<SeenOrder[]> {
    return this.#lookup.orders({ signer, isForOrder: true })
  }

  /** The ids and stamps of the deliveries of `list`, which are far cheaper to get than their members. Errors: member-unreachable. */
  async index(signer?: OrderSigner): Promise<Pick<Listed, 'id' | 'isRunning' | 'orderStamp' | 'stamp'>[]> {
    const listed = await this.#lookup.index({ signer })
    const alone = this.#unlisted(listed, signer).map(({ id, ended, createdAt }) => ({
      id,
      isRunning: !ended,
      orderStamp: createdAt,
      stamp: 0,
    }))
    return [...alone, ...listed]
  }

  /** Errors: member-unreachable. */
  async find(id: string, signer?: OrderSigner): Promise<DeliveryInfo | undefined> {
    const found = await this.#find(id, signer)
    return found === 'hidden' ? undefined : found
  }

  /** Finds the delivery that has the id of a new order. If no replica answers, the id counts as free. Errors: bad-request. */
  async findById(id: string, signer: OrderSigner | undefined): Promise<DeliveryInfo | undefined> {
    const found = await this.#find(id, signer).catch(() => undefined)
    if (found === 'hidden') throw idTaken(id)
    return found
  }

  /** Whether this node's ledger has an order of this id that a token may not see. */
  isHiddenHere(id: string, signer: OrderSigner | undefined): boolean {
    const { ledger, viewers } = this.#parts
    const order = ledger.orders.get(id)
    return order !== undefined && viewers.sightOf(viewers.here({ signer }), order, () => false) === 'none'
  }

  async #find(id: string, signer: OrderSigner | undefined): Promise<DeliveryInfo | 'hidden' | undefined> {
    const info = this.isHiddenHere(id, signer) ? 'hidden' : (this.#here(id) ?? (await this.#lookup.show(id, { signer })))
    if (info === 'hidden') return info
    const own = this.#parts.ledger.orders.get(id)
    const isUndecided = own !== undefined && own.ended === undefined && isOwn(own, this.#parts.calls.selfName)
    // When a standby has ended a delivery, its origin may still take the order back and try again. Until the origin has decided, it shows
    // its own state, so that the caller does not hear of a failure that is then undone.
    return isUndecided && info !== undefined && mayBeTakenBack(info) ? (this.#here(id) ?? infoOf(own)) : info
  }

  /** Errors: delivery-not-found, member-unreachable. */
  async show(id: string, signer?: OrderSigner): Promise<DeliveryInfo> {
    const info = await this.find(id, signer)
    if (info === undefined) throw fail('delivery-not-found', { id })
    return info
  }

  /** Follows a delivery from the state `info` on, at whichever node drives it. */
  watch(info: DeliveryInfo, signer?: OrderSigner): WatchedDelivery {
    return new WatchedDelivery({ ...this.#parts, here: (id) => this.#here(id), show: (id) => this.find(id, signer) }, info)
  }

  /** Gives a command, and returns the delivery's state afterwards. Errors: as `LeadershipDriver.command`. */
  async command(id: string, command: Command, signer?: OrderSigner): Promise<DeliveryInfo> {
    await this.leadership.command(id, command, signer)
    return this.show(id, signer)
  }

  /** Whether another node drives a delivery, or will. Never rejects. */
  async runsElsewhere(id: string): Promise<boolean> {
    // If no replica answers, the delivery must be assumed to be running.
    return this.#lookup.find(id).then(
      (found) => found?.isRunning === true,
      () => true,
    )
  }

  /** The standing orders, and `withReleases` the running releases; oldest first. Version 0.6.0 adds its other running orders. */
  async runningOrders(withReleases: boolean, signer?: OrderSigner): Promise<ShownOrder[]> {
    // If no replica answers, none are found. A new order itself then reports that it has no copy.
    const only = withReleases ? 'releases' : 'standing'
    const found = await this.#lookup.orders({ isRunningOnly: true, only, signer, isForOrder: true }).catch(() => [])
    // A replica that has missed the end of an order still lists it.
    return found.filter(({ ended }) => ended === undefined)
  }

  /**
   * The older standing orders for none but this order's members that write only to its places, or bring only images that it brings too.
   * A newer order may have been recorded first, if its source was quicker to open.
   */
  async standingLike(order: OrderRecord, signer?: OrderSigner): Promise<string[]> {
    const running = await this.runningOrders(false, signer)
    const members = [this.#parts.calls.self, ...this.#parts.calls.others()]
    const images = order.steps?.images?.map((image) => image.name)
    const placed = { ...order, path: wantedPath(order) }
    // Another node's standing order may name several sources in the same way, but lack the mark for that.
    const isCovered = (one: ShownOrder): boolean =>
      [one.attributes, order.attributes].some((attributes) => covers(placed, { ...one, attributes, path: wantedPath(one) }))
    const isSame = (one: ShownOrder): boolean =>
      (order.steps?.program === undefined ? isNarrower(one.selector, order.selector, members) : one.selector === order.selector) &&
      one.steps?.program?.processor === order.steps?.program?.processor &&
      (images || one.steps?.images
        ? one.steps?.images?.every(({ name }) => images?.includes(name)) === true
        : order.steps?.program !== undefined || isCovered(one))
    const isNewer = (one: ShownOrder): boolean => (rankOf(one)?.rank ?? 0) > (rankOf(order)?.rank ?? Infinity)
    return running.filter((one) => one.id !== order.id && one.standing !== undefined && isSame(one) && !isNewer(one)).map((one) => one.id)
  }

  /** Errors: member-unreachable. */
  async standing(signer?: OrderSigner): Promise<DeliveryInfo[]> {
    return (await this.#lookup.list({ isRunningOnly: true, signer })).filter(({ isStanding }) => isStanding)
  }

  /** The standing orders that later members do not get. Errors: member-unreachable. */
  async lapsed(signer?: OrderSigner): Promise<LapsedOrder[]> {
    const running = await this.#lookup.list({ isRunningOnly: true, signer })
    return running.flatMap(({ id, name, selector, dest, lapse }) => (lapse === undefined ? [] : { id, name, selector, dest, lapse }))
  }

  /** Ends the standing orders that an order replaces. Returns a warning about any that could not be ended. Never rejects. */
  async endReplaced(order: OrderRecord, signer?: OrderSigner): Promise<string | undefined> {
    const { replaces = [] } = order
    const ends = await Promise.allSettled(replaces.map((id) => this.leadership.endReplaced(id, order, signer)))
    const left = replaces.filter(
      (_, index) => ends[index]?.status === 'rejected' && !isPolycastError(ends[index].reason, 'delivery-not-found'),
    )
    return left.length === 0 ? undefined : `An older standing order could not be ended: polycast deliveries cancel ${left.join(' ')}`
  }

  /** The HTTP APIs of a delivery's replicas, as far as this machine can reach them. */
  async apisOf(id: string): Promise<string[]> {
    const { calls, records, callTimeoutMs: timeoutMs, closing: signal } = this.#parts
    const others = records.replicas.of(subjectOf(id)).filter(({ name }) => name !== calls.selfName)
    const urls = others.map(async (member) => {
      // A replica that does not answer is left out.
      const place =
        this.#apiPlaces.get(member.name) ?? (await calls.call(member, NODE_API, {}, { timeoutMs, signal }).catch(() => undefined))
      if (place !== undefined) this.#apiPlaces.set(member.name, place)
      const isNear = place !== undefined && isLoopback(place.host) && isLoopback(member.address)
      if (place === undefined || (place.host !== 'member' && !isNear)) return []
      return [`${place.isTls ? 'https' : 'http'}://${formatAddress(isNear ? place.host : member.address, place.port)}`]
    })
    return (await Promise.all(urls)).flat()
  }

  /** This node's orders without copies, such as dry runs. */
  #unlisted(listed: readonly { id: string }[], signer: OrderSigner | undefined): OrderRecord[] {
    const ids = new Set(listed.map(({ id }) => id))
    return [...this.#parts.ledger.orders.values()].filter(
      ({ id, lead }) => lead === undefined && !ids.has(id) && !this.isHiddenHere(id, signer),
    )
  }

  /** A delivery that this node drives, or knows the end of. */
  #here(id: string): DeliveryInfo | undefined {
    const order = this.#parts.ledger.orders.get(id)
    return this.#parts.running(id)?.info() ?? (order?.ended === undefined ? undefined : infoOf(order))
  }
}

/** The refusal of an order whose id belongs to a delivery that its sender may not see. */
export function idTaken(id: string): Error {
  return fail('bad-request', { reason: `the id ${id} belongs to another delivery` })
}

/** Whether a delivery has ended without members that its origin would try again (`reopened` in leadership/inherit.ts). */
function mayBeTakenBack({ state, rollout, members }: DeliveryInfo): boolean {
  if ((state !== 'failed' && state !== 'partial') || rollout !== undefined) return false
  return members.some(({ receipt }) => receipt !== undefined && (isAbsent(receipt) || isHelpedByTicket(receipt)))
}
