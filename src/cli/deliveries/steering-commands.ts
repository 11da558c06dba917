/** The commands that change a delivery: cancel, pause, resume and undo. They work at any node. */
import type { DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { Hazard } from '../../core/lib/hazards/hazard-table.ts'
import type { Context } from '../client/context.ts'
import { noticeLine, summary } from './delivery-view.ts'
import { milliseconds } from '../arguments/duration.ts'
import { withNamed } from '../client/find-by-name.ts'
import { follow } from '../send/send.ts'
import { tellWhoRunsWhat } from './release-commands.ts'

interface ResumeOptions {
  readonly force?: boolean
  readonly detach?: boolean
}

export interface UndoOptions {
  readonly toRelease?: string
  readonly to?: string
  readonly batch?: string
  readonly maxFailed?: string
  readonly timeout?: string
  readonly allow?: readonly Hazard[]
  readonly detach?: boolean
}

/** `deliveries cancel`. */
export async function cancelDelivery(context: Context, given: string): Promise<void> {
  const delivery = await withNamed(context, given, (id) => context.api.json('DELETE /v1/deliveries/{id}', { path: { id } }))
  tell(context, delivery)
  if (delivery.state === 'cancelled') await tellWhoRunsWhat(context, delivery)
}

/** `deliveries pause`. */
export async function pauseDelivery(context: Context, given: string): Promise<void> {
  tell(context, await withNamed(context, given, (id) => context.api.json('POST /v1/deliveries/{id}/pause', { path: { id } })))
}

/** `deliveries resume`; the exit code is that of `send`. */
export async function resumeDelivery(context: Context, given: string, { force, detach }: ResumeOptions): Promise<number | void> {
  const delivery = await withNamed(context, given, (id) =>
    context.api.json('POST /v1/deliveries/{id}/resume', { path: { id }, query: { force } }),
  )
  return detach === true ? tell(context, delivery) : follow(context, delivery.id)
}

/** `undo`; the exit code is that of `send`. */
export async function undo(context: Context, id: string, options: UndoOptions): Promise<number | void> {
  const begun = await orderUndo(context, id, options)
  return options.detach === true ? context.report(begun, () => `${begun.id}\n`) : follow(context, begun.id)
}

export async function orderUndo(context: Context, id: string, options: UndoOptions): Promise<DeliveryInfo> {
  const { toRelease, to: selector, batch, maxFailed, timeout, allow } = options
  const body = { toRelease, selector, batch, maxFailed, allow, timeoutMs: await milliseconds('--timeout', timeout) }
  return context.api.json('POST /v1/deliveries/{id}/undo', { path: { id }, query: { reply: 'start' }, body })
}

function tell(context: Context, delivery: DeliveryInfo): void {
  context.report(delivery, () => `${delivery.state}\n${summary(delivery, context.isVerbose)}`)
  if (!context.isJson) context.note(noticeLine(delivery.notice))
}
