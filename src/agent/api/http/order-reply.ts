/** The three ways to answer a running order: with a stream of events, with its final result alone, or as soon as it has begun. */
import { z } from 'zod'
import { onAbort } from '../../../system/waiting.ts'
import { asPolycastError, deserialiseError, fail, serialiseError } from '../../../system/errors.ts'
import type { DeliveryEvent, DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import { isMadeId } from '../../deliveries/orders/ids.ts'
import { EventStream } from './event-stream.ts'
import type { RouteReply, RouteRequest } from './route.ts'
import { replacerFor } from './shown-sources.ts'

/** The query of routes that order something. */
export const replyQuery = z.strictObject({
  reply: z
    .enum(['stream', 'end', 'start'])
    .default('stream')
    .describe(
      'stream: JSON lines of events, to the end; end: one JSON document when it has ended; start: one JSON document once it runs without its client',
    ),
})

/** The query of such a route, checked. */
export type ReplyQuery = z.output<typeof replyQuery>

/** A running order of any kind. */
export interface Following<Event extends { event: string }, Info> {
  info(): Info
  follow(listener: (event: Event) => void): () => void
}

/**
 * A delivery as a repeated order sees it. If the user chose its id, `check` may refuse the order. That needs the delivery's content, so
 * while the source is still being read the check is put off, and holds back the event `done`. A client that detaches gets no such event,
 * so it waits for the content, and gets the error of a delivery that has failed.
 */
export async function joined(
  { query, closed }: RouteRequest<ReplyQuery, unknown>,
  delivery: Following<DeliveryEvent, DeliveryInfo>,
  check: (info: DeliveryInfo) => Promise<void>,
): Promise<Following<DeliveryEvent, DeliveryInfo>> {
  if (isMadeId(delivery.info().id)) return delivery
  if (query.reply === 'start') await untilContentKnown(delivery, closed)
  const info = delivery.info()
  if (isContentKnown(info)) {
    await check(info)
    if (query.reply === 'start' && info.endedAt !== undefined && info.error !== undefined) throw deserialiseError(info.error)
    return delivery
  }
  const checked = (event: Extract<DeliveryEvent, { event: 'done' }>): Promise<DeliveryEvent> =>
    check(event.delivery).then(
      () => event,
      (error: unknown) => ({ ...event, event: 'error', error: serialiseError(asPolycastError(error)) }),
    )
  return {
    info: () => delivery.info(),
    follow: (listener) => delivery.follow((event) => (event.event === 'done' ? void checked(event).then(listener) : listener(event))),
  }
}

function isContentKnown({ contentId, endedAt }: DeliveryInfo): boolean {
  return contentId !== undefined || endedAt !== undefined
}

/** Resolves when the delivery has read its source, or has ended. Errors: cancelled, and that of a delivery which stops before. */
async function untilContentKnown(delivery: Following<DeliveryEvent, DeliveryInfo>, closed: AbortSignal): Promise<void> {
  if (isContentKnown(delivery.info())) return
  const cleanups: (() => void)[] = []
  await new Promise<void>((resolve, reject) => {
    const hear = (event: DeliveryEvent): void => {
      if (isContentKnown(delivery.info()) || event.event === 'done') resolve()
      else if (event.event === 'error') reject(deserialiseError(event.error))
    }
    cleanups.push(
      onAbort(closed, () => reject(fail('cancelled', { reason: 'the client has left' }))),
      delivery.follow(hear),
    )
  }).finally(() => cleanups.forEach((clean) => clean()))
}

/** Answers with the order as the client wants it; `onClose` is called when the client went away before the end. */
export async function replyWith<Event extends { event: string }, Info>(
  request: RouteRequest<ReplyQuery, unknown>,
  order: Following<Event, Info>,
  onClose: () => void,
): Promise<RouteReply> {
  const { reply } = request.query
  if (reply === 'start') return { status: 202, json: order.info() }
  if (reply === 'end') return replyAtEnd(request, order, onClose)
  const stream = new EventStream(request.response, request.closed)
  let hasEnded = false
  const unfollow = order.follow((event) => {
    stream.write(event, replacerFor(request.caller))
    if (!isLast(event)) return
    hasEnded = true
    stream.end()
  })
  await stream.closed
  unfollow()
  if (!hasEnded) onClose()
  return undefined
}

async function replyAtEnd<Event extends { event: string }, Info>(
  request: RouteRequest<ReplyQuery, unknown>,
  order: Following<Event, Info>,
  onClose: () => void,
): Promise<RouteReply> {
  let unfollow = (): void => undefined
  const last = await new Promise<Event | undefined>((resolve) => {
    onAbort(request.closed, () => resolve(undefined))
    unfollow = order.follow((event) => {
      if (isLast(event)) resolve(event)
    })
  })
  unfollow()
  if (last === undefined) {
    onClose()
    throw fail('cancelled', { reason: 'the client closed the connection' })
  }
  if (!('error' in last)) return { status: 200, json: order.info() }
  const { event: _event, ...rest } = last
  // Rebuilt, so that its status is that of this version's table.
  return { status: deserialiseError(last.error).status, json: rest }
}

function isLast(event: { event: string }): boolean {
  return event.event === 'done' || event.event === 'error'
}
