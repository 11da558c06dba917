/** The two ways to give an order and follow it to its end: the API, and a command. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ErrorBody } from '#src/system/errors.js'
import { onAbort } from '#src/system/waiting.js'
import type { DeliveryInfo, Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import { NO_ANSWER } from '../checks/excuses.ts'
import type { Failure, Order } from '../history.ts'
import type { Command } from '../world/commands.ts'
import type { Member } from '../world/member.ts'

/** The fields that the storm reads of the events of deliveries and gets, and of the answers that refuse them. */
export interface OrderEvent {
  readonly event?: string
  readonly delivery?: DeliveryInfo
  readonly receipt?: Receipt
  readonly members?: readonly { readonly name: string; readonly state: string; readonly haveBytes: number }[]
  readonly haveBytes?: number
  readonly error?: Failure
}

export type LastEvent = OrderEvent & { readonly exitCode?: number }

/** Gives an order, passes its events to `hear`, and resolves with the last one. It stops when the signal aborts. */
export type Giving = (order: Order, hear: (event: OrderEvent) => void, signal: AbortSignal) => Promise<LastEvent | undefined>

const RETRY_PAUSE_MS = 300
const PASSING: readonly ErrorBody['code'][] = ['shutting-down', 'delivery-moved']

/** Gives the order again if the agent is lost before it answers. After that it follows the delivery over the agent's restarts. */
export function byApi(member: Member, route: string, body: object): Giving {
  return async (order, hear, signal) => {
    // The answer to `reply=start` is the delivery itself.
    const hearLine = (line: OrderEvent): void => hear('selector' in line ? { event: 'started', delivery: line as DeliveryInfo } : line)
    for (; !signal.aborted; await sleep(RETRY_PAUSE_MS)) {
      const last = await (order.acceptedAt === undefined || order.kind === 'get'
        ? member.call('POST', route, { body, hear: hearLine, signal })
        : member.call('GET', `/v1/deliveries/${order.id}/events`, { hear: hearLine, signal }))
      const hasFailed = last?.error !== undefined && !('selector' in last) && !PASSING.includes(last.error.code)
      if (last?.event === 'done' || hasFailed) return last
      if (order.kind === 'undo' && order.acceptedAt === undefined)
        return { error: { code: NO_ANSWER, message: 'The agent has not answered.' } }
    }
    return undefined
  }
}

export function byCommand(start: (hear: (event: OrderEvent) => void) => Command): Giving {
  return async (_, hear, signal) => {
    let last: OrderEvent = {}
    const command = start((event) => hear((last = event)))
    const unlisten = onAbort(signal, () => command.kill('SIGKILL'))
    const { exitCode, complaint } = await command.ended
    unlisten()
    const hasResult = last.event === 'done' || last.error !== undefined
    return { ...(hasResult ? last : { error: { code: 'no result', message: complaint } }), exitCode: exitCode ?? -1 }
  }
}
