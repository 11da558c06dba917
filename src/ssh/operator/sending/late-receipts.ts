/**
 * Waits for the receipts of relayed hosts that were running a hook when their delivery timed out or was cancelled. The coordinator counts
 * such a host as failed, but the hook goes on, and the command waits for it. So the command reports the host's own receipt, as on the
 * direct way.
 */
import { awakeClock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import type { DeliveryEvent, DeliveryInfo } from '../../../agent/deliveries/orders/delivery-info.ts'
import { lastEventOf } from '../../../agent/deliveries/orders/receivers.ts'
import { isUnconfirmed } from '../../../core/delivery/coordinator/written-receipts.ts'
import type { LastEvent } from './ssh-events.ts'

/** The temporary cluster's side of one delivery. */
export interface RelayedDelivery {
  readonly info: () => Promise<DeliveryInfo>
  readonly cancel: () => Promise<DeliveryInfo>
  /** Whether the order has `--before` or `--once`. */
  readonly hasEarlyHooks: boolean
  /** Waits for the hooks that run. */
  readonly settle: () => Promise<void>
  readonly isLost: (host: string) => boolean
}

/** May change the last event before it is shown. */
type Revise = (last: LastEvent) => LastEvent | Promise<LastEvent>

/** A host sends its receipt as soon as its hook has ended. */
const LOOKS = { count: 100, pauseMs: 50 }

export class LateReceipts {
  readonly #delivery: RelayedDelivery
  readonly #show: (event: DeliveryEvent) => void
  readonly #revise: Revise
  readonly #shown = new Set<string>()
  #last: LastEvent | undefined

  constructor(delivery: RelayedDelivery, show: (event: DeliveryEvent) => void, revise: Revise = (last) => last) {
    this.#revise = revise
    this.#delivery = delivery
    this.#show = show
  }

  /** Passes an event on, unless a late receipt may change it. */
  hear(event: DeliveryEvent): void {
    if (event.event === 'done' || event.event === 'error') this.#last = event
    else if (event.event !== 'receipt') this.#show(event)
    else if (!isUnconfirmed(event.receipt)) {
      this.#shown.add(event.receipt.member)
      this.#show(event)
    }
  }

  /**
   * Shows the remaining receipts and the last event. A delivery over ssh cannot be resumed later. If it has not ended, it is cancelled,
   * which tells the hosts that still await their turn. A rollout that failures have paused is still shown as paused.
   */
  async end(): Promise<LastEvent> {
    const { info, cancel, hasEarlyHooks, settle, isLost } = this.#delivery
    const heard = this.#last
    let ended = heard?.delivery.endedAt === undefined ? await cancel() : heard.delivery
    if (ended.state !== 'done' && (ended.hook !== undefined || hasEarlyHooks)) await settle()
    const isAwaited = (): boolean =>
      ended.members.some(({ name, receipt }) => receipt !== undefined && isUnconfirmed(receipt) && !isLost(name))
    for (let looks = 0; looks < LOOKS.count && isAwaited(); looks++) {
      await pause(awakeClock, LOOKS.pauseMs)
      ended = { ...(await info()), endedAt: Date.now() }
    }
    if (ended.state === 'cancelled' && ended.members.every(({ receipt }) => receipt?.status === 'done')) ended = withoutCancel(ended)
    const last = await this.#revise(heard !== undefined && heard.delivery.endedAt === undefined ? heard : (lastEventOf(ended) as LastEvent))
    for (const { name, receipt } of last.delivery.members)
      if (receipt !== undefined && !this.#shown.has(name)) this.#show({ event: 'receipt', id: ended.id, receipt })
    this.#show(last)
    return last
  }
}

/** The cancel has come too late for all hosts. */
function withoutCancel({ error: _error, ...delivery }: DeliveryInfo): DeliveryInfo {
  return { ...delivery, state: 'done' }
}
