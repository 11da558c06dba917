/** Finds the delivery or the image that a question means. */
import { fail } from '../base/errors.ts'
import type { BoardSources } from '../board/board-sources.ts'
import type { DeliveryInfo } from '../deliveries/delivery-info.ts'
import { formatImage, parseImage } from '../images/reference.ts'
import type { Subject, WhyQuestion } from './why-report.ts'

/** The newest deliveries that are searched for a name or a member. */
export const MAX_SEARCHED = 50

export interface Found {
  readonly subject: Subject
  readonly delivery?: DeliveryInfo
  /** The image whose blobs were transferred. */
  readonly image?: string
}

type Sources = Pick<BoardSources, 'index' | 'delivery' | 'members'>

/**
 * Tries the subject as a delivery's id, a member, a delivery's name and an image, in that order. Whether any member has pulled the image
 * is not known yet. Errors: subject-not-found, member-unreachable.
 */
export async function findSubject(sources: Sources, { subject: name, kind }: WhyQuestion): Promise<Found> {
  const mayBe = (one: Subject['kind']): boolean => kind === undefined || kind === one
  if (name === undefined) {
    const last = await newest(sources, () => true)
    if (last === undefined) throw fail('subject-not-found', { subject: 'delivery yet' })
    return ofDelivery(last)
  }
  const byId = mayBe('delivery') ? await sources.delivery(name) : undefined
  if (byId !== undefined) return ofDelivery(byId)
  if (mayBe('member') && sources.members().some((member) => member.name === name)) {
    const last = await newest(sources, ({ origin, members }) => origin === name || members.some((member) => member.name === name))
    if (last === undefined) throw fail('subject-not-found', { subject: `delivery to or from ${name} among the last ${MAX_SEARCHED}` })
    return ofDelivery(last, { kind: 'member', name })
  }
  const named = mayBe('delivery') ? await newest(sources, (delivery) => delivery.name === name) : undefined
  if (named !== undefined) return ofDelivery(named)
  const image = mayBe('image') ? parseImage(name) : 'not meant'
  if (typeof image === 'string') throw notFound({ subject: name, kind })
  const subject = { kind: 'image', name } as const
  const ordered = await newest(sources, (delivery) => isPull(delivery) && delivery.name === formatImage(image))
  return ordered === undefined ? { subject, image: name } : ofDelivery(ordered, subject)
}

export function notFound({ subject, kind }: WhyQuestion): Error {
  return fail('subject-not-found', { subject: `${kind ?? 'delivery, member or image'} called ${subject}` })
}

function ofDelivery(delivery: DeliveryInfo, subject: Subject = { kind: 'delivery', name: delivery.name }): Found {
  return { subject: { ...subject, delivery: delivery.id }, delivery, ...(isPull(delivery) && { image: delivery.source }) }
}

/** An order to pull an image has no destination, and names the image by its digest. */
function isPull({ dest, source }: DeliveryInfo): boolean {
  return dest === '' && /^[^/]+\/[^:@]+@sha\d+:[0-9a-f]+$/.test(source)
}

async function newest(sources: Sources, isMeant: (delivery: DeliveryInfo) => boolean): Promise<DeliveryInfo | undefined> {
  for (const { id } of (await sources.index()).toSorted((a, b) => b.orderStamp - a.orderStamp).slice(0, MAX_SEARCHED)) {
    const delivery = await sources.delivery(id)
    if (delivery !== undefined && isMeant(delivery)) return delivery
  }
  return undefined
}
