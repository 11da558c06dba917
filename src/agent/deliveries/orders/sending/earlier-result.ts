/**
 * Checks that the delivery which a repeated id has found is a true answer to the order as it is given now. A job may use its id again with
 * another build, and an ended delivery says nothing about later ones.
 */
import { wasTooLate } from '../../../../core/delivery/receipt.ts'
import { placesOf } from '../../../../core/delivery/source-names.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import { fail } from '../../../../system/errors.ts'
import { refuseSecretSources } from '../../../credentials/keys/own-secrets.ts'
import { listOf } from '../../../cluster/membership/selector.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { orCancelled } from '../../contents/content-fetcher.ts'
import type { ContentPublisher } from '../../contents/content-publisher.ts'
import { loggable, parseSendSource } from '../../contents/source-name.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import type { Destinations } from '../destinations/destinations.ts'
import type { ShownOrder } from '../ledger/ledger-records.ts'
import type { SendOrder } from '../order-requests.ts'
import { untilSourceAnswers } from '../receiving/disk-waits.ts'
import { wantedPath } from '../receiving/wanted-path.ts'
import { packImages } from './image-orders.ts'
import { choiceOf } from './order-choice.ts'
import { receiversOf, type SendingParts } from './order-receivers.ts'
import type { SentDeliveries } from './sent-deliveries.ts'
import type { SentDeliveryParts } from './sent-delivery.ts'

interface Parts extends SendingParts, Pick<SentDeliveryParts, 'ledger' | 'ticketSupplier' | 'images'> {
  readonly publisher: Pick<ContentPublisher, 'want'>
  readonly sent: SentDeliveries
  readonly destinations: Destinations
  readonly dataDirectory: string
  readonly timeoutMs: number
}

/** Errors: usage, member-unreachable, and those of the order's source and selector. */
export async function checkEarlierResult(
  parts: Parts,
  order: SendOrder,
  earlier: DeliveryInfo,
  { signer, signal }: { readonly signer: OrderSigner | undefined; readonly signal: AbortSignal },
): Promise<void> {
  const { id, state, contentId } = earlier
  const refusal = (fact: string): Error =>
    fail('usage', { reason: `Nothing was sent: ${fact}. Use another id, or see that delivery with: polycast deliveries show ${id}` })
  const isRead = parseSendSource(order.source).kind !== 'id'
  if (isRead && contentId !== undefined && (await orCancelled(contentOf(parts, order, signal), signal)) !== contentId)
    throw refusal(`${loggable(order.source)} has another content than the delivery ${id} has sent`)
  if (state !== 'done' && state !== 'standing') return
  const later = await replacementOf(parts, id, signer)
  if (later !== undefined) throw refusal(`the delivery ${later.id} has replaced ${id} on ${later.member}`)
  if (state === 'standing') return
  const served = new Set([earlier.leftOut, ...earlier.members.map(({ name }) => name)])
  const lacking = (await receiversOf(parts, order, signer)).names.filter((name) => !served.has(name))
  if (lacking.length > 0) throw refusal(`the delivery ${id} has ended without ${listOf(lacking)}`)
}

/** Reads a path or a URL as the order would. Undefined if its reader is lost before the end. */
async function contentOf(parts: Parts, order: SendOrder, signal: AbortSignal): Promise<string | undefined> {
  const source = parseSendSource(order.source, order.headers, order.sourceKey, order.s3, order.hub)
  const secretsIn = parts.guard && parts.dataDirectory
  if (source.kind === 'path') await untilSourceAnswers(source.path, order.timeoutMs ?? parts.timeoutMs, signal)
  if (source.kind === 'path' && secretsIn !== undefined) await refuseSecretSources(secretsIn, source.path, order)
  if (order.asImage !== undefined) return (await packImages(parts, source, order, signal)).source.id
  // The reading reports a path that is missing.
  const found = source.kind === 'path' ? await pooled.stat(nativePath(source.path)).catch(() => undefined) : undefined
  const choice = await choiceOf(order, source, found?.isDirectory(), secretsIn)
  const freshness = { isFresh: order.fresh === true, mayBeStale: order.staleIfError === true }
  const { placing, priority } = order
  const { ticket, sealed } = await parts.ticketSupplier.open(source, { placing, choice, priority, freshness, signal })
  return (await sealed.finally(parts.publisher.want(ticket.swarmId)))?.contentId
}

/** A later delivery of another content that is the last at the same place on one of this delivery's members. */
async function replacementOf(
  parts: Parts,
  id: string,
  signer: OrderSigner | undefined,
): Promise<{ id: string; member: string } | undefined> {
  const orders = await parts.sent.cluster.ordersToMeet(signer)
  const earlier = orders.find((one) => one.id === id) ?? parts.ledger.orders.get(id)
  if (earlier === undefined) return undefined
  const rankOf = ({ rank, createdAt }: ShownOrder): number => rank ?? createdAt
  const later = orders.filter((one) => rankOf(one) > rankOf(earlier) && isSamePlace(parts.destinations, one, earlier))
  later.sort((a, b) => rankOf(b) - rankOf(a))
  for (const member of Object.keys(earlier.members)) {
    const last = later.find(({ members: { [member]: receipt } }) => receipt && wasTooLate(receipt))
    if (last !== undefined && last.contentId !== earlier.contentId) return { id: last.id, member }
  }
  return undefined
}

/** The place of an image is its name. */
function isSamePlace(destinations: Destinations, one: ShownOrder, other: ShownOrder): boolean {
  const imagesOf = ({ steps, image, name }: ShownOrder): string[] => steps?.images?.map(({ name }) => name) ?? (image ? [name] : [])
  const [images, otherImages] = [imagesOf(one), imagesOf(other)]
  if (images.length + otherImages.length > 0) return images.some((name) => otherImages.includes(name))
  const places = placesOf(other, wantedPath(other))
  const isEqual = (a: string, b: string): boolean => destinations.isWithin([a], b) && destinations.isWithin([b], a)
  return placesOf(one, wantedPath(one)).some((path) => places.some((place) => isEqual(path, place)))
}
