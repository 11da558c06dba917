/** The three ways to answer a running order: with a stream of events, with its final result alone, or as soon as it has begun. */
import { z } from 'zod'
import { onAbort } from '../../base/waiting.ts'
import { deserialiseError, fail } from '../../base/errors.ts'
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

/** A delivery as a repeated order sees it. If the user chose its id and it still runs, a warning says that no new one began. */
export function joined(delivery: Following<DeliveryEvent, DeliveryInfo>): Following<DeliveryEvent, DeliveryInfo> {
  const { id, endedAt } = delivery.info()
  if (isMadeId(id) || endedAt !== undefined) return delivery
  const warning = `This order has joined the delivery ${id}, which was already running. To send a changed source, use another id.`
  const warned = (info: DeliveryInfo): DeliveryInfo => ({ ...info, warnings: [...(info.warnings ?? []), warning] })
  return {
    info: () => warned(delivery.info()),
    follow: (listener) =>
      delivery.follow((event) => listener('delivery' in event ? { ...event, delivery: warned(event.delivery) } : event)),
  }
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
