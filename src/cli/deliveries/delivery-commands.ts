/** `polycast deliveries`: the commands that look at deliveries. */
import { yieldingText } from '../../core/lib/yielding-words.ts'
import type { DeliveryMember, TransferInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { Context } from '../client/context.ts'
import { noticeLine, readyLine, receiptLines, rolloutLine, stateText, summary, warningLines } from './delivery-view.ts'
import { explain } from '../client/failure.ts'
import { formatBytes, formatDuration, formatTable, formatTime, printable, shortSelector } from '../terminal/formatting.ts'
import { percent } from '../terminal/live-lines.ts'
import { findDelivery, listOf } from '../client/find-by-name.ts'
import { follow } from '../send/send.ts'

/** `deliveries ls`. */
export async function listDeliveries(context: Context, options: { readonly here?: boolean }): Promise<void> {
  const { deliveries, transfers, notice } = await listOf(context, options.here === true ? 'node' : 'cluster')
  if (context.isJson) return context.printJson({ deliveries, transfers })
  const hasPriorities = deliveries.some(({ priority }) => priority !== undefined)
  const rows = deliveries.map((delivery) => [
    delivery.id,
    stateText(delivery),
    `${delivery.members.filter(({ receipt }) => receipt?.status === 'done').length}/${delivery.members.length}`,
    delivery.totalBytes === undefined ? '' : formatBytes(delivery.totalBytes),
    formatTime(delivery.createdAt),
    shortSelector(delivery.selector),
    delivery.undoes === undefined ? delivery.source : `undo of ${delivery.undoes}`,
    delivery.orderedBy === undefined ? (delivery.origin ?? '') : `${delivery.origin ?? ''} (token ${delivery.orderedBy})`.trim(),
    ...(hasPriorities ? [delivery.priority ?? ''] : []),
  ])
  const titles = ['DELIVERY', 'STATE', '>DONE', '>SIZE', 'ORDERED', 'TO', 'SOURCE', 'FROM', ...(hasPriorities ? ['PRIORITY'] : [])]
  context.print(formatTable(titles, rows))
  if (transfers.length > 0) context.print(`\nBeing transferred now:\n${transferTable(transfers)}`)
  if (notice !== undefined) context.note(`polycast: ${printable(notice)}\n`)
}

function transferTable(transfers: readonly TransferInfo[]): string {
  const rows = transfers.map(({ kind, id, from, name, haveBytes, totalBytes, sentBytesPerSec, receivedBytesPerSec, leftMs, yielding }) => [
    `${KINDS[kind]}${from === undefined ? '' : `, from ${from}`}${yielding === undefined ? '' : ', yielding'}`,
    name,
    percent(haveBytes, totalBytes).trim(),
    rateText(receivedBytesPerSec),
    rateText(sentBytesPerSec),
    leftMs === undefined ? '' : formatDuration(Math.ceil(leftMs / 1000) * 1000),
    id ?? '',
  ])
  return formatTable(['WHAT', 'NAME', '>HERE', '>RECEIVING', '>SENDING', '>TIME LEFT', 'DELIVERY'], rows)
}

const KINDS: Readonly<Record<TransferInfo['kind'], string>> = {
  send: 'sent',
  receive: 'received',
  get: 'fetched',
  relay: 'passed on',
}

function rateText(bytesPerSec: number): string {
  return bytesPerSec === 0 ? '' : `${formatBytes(bytesPerSec)}/s`
}

/** Runs `deliveries show`, and returns the exit code that `send` had for the delivery. */
export async function showDelivery(context: Context, given: string | undefined): Promise<number> {
  const delivery = await findDelivery(context, given)
  const exitCode = delivery.error?.exitCode ?? (delivery.endedAt === undefined || delivery.state === 'done' ? 0 : 3)
  if (context.isJson) {
    context.printJson(delivery)
    return exitCode
  }
  const limit = delivery.rateBytesPerSec === undefined ? '' : `, at most ${formatBytes(delivery.rateBytesPerSec)}/s from each machine`
  const priority = delivery.priority === undefined ? '' : `, ${delivery.priority} priority`
  const what = delivery.undoes === undefined ? delivery.source : `undo of ${delivery.undoes}`
  const driver = delivery.driver === undefined ? '' : `; ${delivery.driver} has taken it over from ${delivery.origin}`
  const by = delivery.orderedBy === undefined ? '' : `; ordered with the token ${delivery.orderedBy}`
  context.print(
    `${printable(what)} to ${printable(shortSelector(delivery.selector))}: ${stateText(delivery)}${priority}${limit}${printable(by + driver)}\n`,
  )
  if (delivery.endedAt === undefined) context.print(rolloutLine(delivery.rollout))
  if (delivery.yielding !== undefined) context.print(`${printable(yieldingText(delivery.yielding))}\n`)
  // Members that lack the content come first, because the user looks for them.
  const isDone = ({ receipt }: DeliveryMember): number => (receipt?.status === 'done' ? 1 : 0)
  const receiptLine = receiptLines(context.isVerbose, delivery)
  for (const { name, state, haveBytes, windowAt, receipt } of delivery.members.toSorted((a, b) => isDone(a) - isDone(b))) {
    if (windowAt !== undefined) context.print(readyLine({ name, windowAt }))
    else context.print(receipt === undefined ? `${printable(name)}: ${state}, has ${formatBytes(haveBytes)}\n` : receiptLine(receipt))
  }
  context.note(warningLines(delivery) + noticeLine(delivery.notice))
  context.print(summary(delivery, context.isVerbose))
  if (delivery.error !== undefined) context.note(explain(delivery.error))
  return exitCode
}

/** Runs `deliveries follow`, which shows a delivery that is already running in the same way as `send`. */
export async function followDelivery(context: Context, given: string | undefined): Promise<number> {
  return follow(context, (await findDelivery(context, given)).id)
}
