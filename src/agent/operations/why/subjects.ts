/** Finds the delivery or the image that a question means. */
import { fail } from '../../../system/errors.ts'
import type { BoardSources } from '../board/board-sources.ts'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import { formatImage, parseImage } from '../../images/distribution/reference.ts'
import type { Subject, WhyQuestion } from './why-report.ts'

/** The newest deliveries that are searched for a name or a member. */
export const MAX_SEARCHED = 50
/** Each read waits for seconds where a replica hangs. So all but the newest delivery are read in groups. */
const READ_TOGETHER = 17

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
  const newest = searchIn(sources)
  if (name === undefined) {
    const last = await newest(() => true)
    if (last === undefined) throw fail('subject-not-found', { subject: 'delivery yet' })
    return ofDelivery(last)
  }
  const byId = mayBe('delivery') ? await sources.delivery(name) : undefined
  if (byId !== undefined) return ofDelivery(byId)
  if (mayBe('member') && sources.members().some((member) => member.name === name)) {
    const last = await newest(({ origin, members }) => origin === name || members.some((member) => member.name === name))
    if (last === undefined) throw fail('subject-not-found', { subject: `delivery to or from ${name} among the last ${MAX_SEARCHED}` })
    return ofDelivery(last, { kind: 'member', name })
  }
  const named = mayBe('delivery') ? await newest((delivery) => delivery.name === name) : undefined
  if (named !== undefined) return ofDelivery(named)
  const image = mayBe('image') ? parseImage(name) : 'not meant'
  if (typeof image === 'string') throw notFound({ subject: name, kind })
  const subject = { kind: 'image', name } as const
  const ordered = await newest((delivery) => isPull(delivery) && delivery.name === formatImage(image))
  return ordered === undefined ? { subject, image: name } : ofDelivery(ordered, subject)
}

export function notFound({ subject, kind }: WhyQuestion): Error {
  return fail('subject-not-found', { subject: `${kind ?? 'delivery, member or image'} called ${subject}` })
}

function ofDelivery(delivery: DeliveryInfo, subject: Subject = { kind: 'delivery', name: delivery.name }): Found {
  return { subject: { ...subject, delivery: delivery.id }, delivery, image: isPull(delivery) ? delivery.source : undefined }
}

/** An order to pull an image has no destination, and names the image by its digest. */
function isPull({ dest, source }: DeliveryInfo): boolean {
  return dest === '' && /^[^/]+\/[^:@]+@sha\d+:[0-9a-f]+$/.test(source)
}

/** Searches the newest deliveries, and reads each at most once. */
function searchIn(sources: Sources): (isMeant: (delivery: DeliveryInfo) => boolean) => Promise<DeliveryInfo | undefined> {
  const read: (DeliveryInfo | undefined)[] = []
  let ids: string[] | undefined
  return async (isMeant) => {
    ids ??= (await sources.index())
      .toSorted((a, b) => b.orderStamp - a.orderStamp)
      .slice(0, MAX_SEARCHED)
      .map(({ id }) => id)
    for (;;) {
      const found = read.find((delivery) => delivery !== undefined && isMeant(delivery))
      if (found !== undefined || read.length === ids.length) return found
      const next = ids.slice(read.length, read.length === 0 ? 1 : read.length + READ_TOGETHER)
      read.push(...(await Promise.all(next.map((id) => sources.delivery(id)))))
    }
  }
}
