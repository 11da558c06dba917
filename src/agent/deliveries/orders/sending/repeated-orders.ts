/** Compares an order with the delivery that already has its id. The same order gets that delivery, and any other is refused. */
import { isSameData } from '../../../../core/lib/json/optional-fields.ts'
import { fail } from '../../../../system/errors.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { loggable, parseSendSource, withoutHeaders } from '../../contents/source-name.ts'
import { placingOf } from '../allowed-hazards.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import type { Destinations } from '../destinations/destinations.ts'
import { asRecorded } from '../destinations/inherited-steps.ts'
import { orderedDest } from '../destinations/release-dest.ts'
import { sourceText } from '../getting/get-run.ts'
import { isMadeId } from '../ids.ts'
import type { SendOrder } from '../order-requests.ts'
import { isSameChoice, isSameHubChoice } from './order-choice.ts'
import { courseOf } from './order-course.ts'
import { requiresAllOf } from './order-receivers.ts'
import { takenText, type Delivery, type SentDeliveries } from './sent-deliveries.ts'
import type { SentDeliveryParts } from './sent-delivery.ts'

interface Parts extends Pick<SentDeliveryParts, 'ledger'> {
  readonly sent: SentDeliveries
  readonly destinations: Destinations
}

/** See `Orders.findSame`. */
export async function findRepeated(parts: Parts, order: SendOrder, id: string, signer?: OrderSigner): Promise<DeliveryInfo | undefined> {
  const here = parts.sent.find(id)
  if (here !== undefined) await sameOrder(parts, here, order, id)
  // After a restart a standby may coordinate an order of this node's ledger.
  if (here === undefined ? isMadeId(id) && !parts.ledger.orders.has(id) : here.order.ended === undefined) return undefined
  const known = await parts.sent.cluster.findById(id, signer)
  if (known === undefined) return undefined
  if (!isSameTarget(known, order)) throw fail('bad-request', { reason: takenText(known) })
  if (known.isRelease === true && known.endedAt !== undefined && (await parts.destinations.isUndone(id, signer)))
    throw fail('usage', { reason: `Nothing was sent: the release ${id} has been undone. To send it again, use another id.` })
  const warning = `Nothing was sent: the delivery ${id} has already ended, and this is its earlier result. To send again, use another id.`
  return known.endedAt === undefined ? known : { ...known, warnings: [...(known.warnings ?? []), warning] }
}

/** Returns the delivery of this node that has the id, if the order is the same. Errors: bad-request. */
export async function sameOrder(parts: Parts, known: Delivery | Promise<Delivery>, order: SendOrder, id: string): Promise<Delivery> {
  const delivery = await known
  const info = delivery.info()
  const other = takenText(info)
  const laxity = requiresAllOf(order) && info.requiresAll !== true ? ', without --require-all' : ''
  if (!isSameTarget(info, order)) throw fail('bad-request', { reason: other + laxity })
  const { placing: recorded = {}, choice, name, createDirectories, rateBytesPerSec = 0, steps, archive } = parts.ledger.orders.get(id) ?? {}
  if ((order.rateBytesPerSec ?? 0) !== rateBytesPerSec) throw fail('bad-request', { reason: `${other}, at another rate` })
  if (order.priority !== undefined && order.priority !== (info.priority ?? 'normal'))
    throw fail('bad-request', { reason: `${other}, with another priority` })
  const {
    spare: _spare,
    dryRun: _dryRun,
    hasSlash: _hasSlash,
    unshared: _unshared,
    sourceId: _sourceId,
    typedName: _typedName,
    hasNoModes: _hasNoModes,
    isPrivate: _isPrivate,
    ...placing
  } = recorded
  if (!isSameChoice(order, choice) || !isSameHubChoice(order.hub, parts.ledger.orders.get(id)?.source))
    throw fail('bad-request', { reason: `${other}, with other excluded files` })
  const isSameName =
    archive === undefined ? (order.name ?? name) === name : order.asImage?.name === archive.name && order.asImage?.pick === archive.pick
  const isSame = isSameName && (order.createDirectories === true) === createDirectories
  const { images: _images, ...wished } = steps ?? {}
  if (
    isSame &&
    isSameData([placing, wished], [placingOf(order) ?? {}, courseOf(asRecorded(order, { steps, isStanding: false })).steps ?? {}])
  )
    return delivery
  throw fail('bad-request', { reason: `${other}, with other options for the destination` })
}

/** Whether an order brings the same source to the same place in the same steps. */
export function isSameTarget(info: DeliveryInfo, given: SendOrder): boolean {
  const order = asRecorded(given, { steps: info.hook === undefined ? {} : { hook: info.hook }, isStanding: info.isStanding === true })
  const source = sourceText({ source: withoutHeaders(parseSendSource(order.source)) })
  const { rollout, isStanding } = courseOf(order)
  const isDryRun = order.dryRun === true
  // An order that requires all members cannot reuse the result of a delivery that may have excused some.
  if (requiresAllOf(order) && info.requiresAll !== true) return false
  if (order.dryRun !== true && (order.window !== info.window || rollout?.skipsAbsent !== info.rollout?.skipsAbsent)) return false
  if ((order.asImage === undefined) !== (info.images === undefined)) return false
  const asked = [source, order.selector, orderedDest(order), isDryRun, order.release === true && !isDryRun, order.hook, isStanding]
  const known = [
    // The key of an object may have a question mark too, and other nodes of a secured cluster show it only up to there.
    info.source === loggable(source) || loggable(info.source) === source ? source : info.source,
    info.selector,
    info.dest,
    info.isDryRun === true,
    info.isRelease === true,
    info.hook,
    info.isStanding === true,
  ]
  return isSameData([...asked, rollout?.batches, rollout?.maxFailed], [...known, info.rollout?.batches, info.rollout?.maxFailed])
}
