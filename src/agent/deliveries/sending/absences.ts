/** Handles the absent receivers of one delivery: how long each is waited for, and the receipt that it gets afterwards. */
import type { Clock } from '../../base/clock.ts'
import { isLive } from '../../calls/member-calls.ts'
import type { Calls } from '../../calls/member-calls.ts'
import type { SteadyTime } from '../../base/steady-time.ts'
import { fail } from '../../base/errors.ts'
import type { PolycastError } from '../../base/errors.ts'
import type { Member } from '../../membership/member.ts'
import type { OrderRecord } from '../ledger/catalog.ts'
import type { Receipt } from '../delivery-info.ts'
import { receiptFor } from '../receivers.ts'
import type { Receiver } from '../receivers.ts'
import { namesOf } from '../../membership/selector.ts'
import type { Selector } from '../../membership/selector.ts'

interface Parts {
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly graceMs: number
}

export class Absences {
  readonly #parts: Parts
  readonly #order: OrderRecord
  readonly #selector: Selector
  readonly #giveUp: (receiver: Receiver, receipt: Receipt) => void

  constructor(parts: Parts, order: OrderRecord, selector: Selector, giveUp: (receiver: Receiver, receipt: Receipt) => void) {
    this.#parts = parts
    this.#order = order
    this.#selector = selector
    this.#giveUp = giveUp
  }

  /** Handles a receiver that is absent at the start. A new order does not wait for a member that is long dead, unless it names it. */
  isMissing(receiver: Receiver, isNewOrder: boolean): void {
    const { calls, graceMs } = this.#parts
    const { name } = receiver
    const isLongGone = calls.member(name)?.status === 'dead' && !namesOf(this.#selector).includes(name) && calls.goneForMs(name) >= graceMs
    if (isNewOrder && isLongGone) this.#giveUp(receiver, this.receiptOf(receiver))
    else this.#startGrace(receiver)
  }

  /**
   * Handles a receiver that died or left without a receipt. An order with a timeout also waits for one that left, as it may be rebooting.
   */
  hasGone(receiver: Receiver, { status }: Member): void {
    if (status === 'left' && !this.#isWaitedFor) this.#giveUp(receiver, this.receiptOf(receiver))
    else this.#startGrace(receiver)
  }

  /** The receipt of a member that is not there. */
  receiptOf(receiver: Receiver): Receipt {
    const { calls, time } = this.#parts
    const member = calls.member(receiver.name)
    if (member?.status === 'left') return receiptFor(receiver, 'left', fail('member-left', { name: member.name }), this.#order, time)
    const address = member === undefined ? receiver.name : this.#whereabouts(member)
    const reason = member === undefined ? 'no member has that name' : 'it is dead'
    return receiptFor(receiver, 'unreachable', fail('member-unreachable', { address, reason }), this.#order, time)
  }

  /** The receipt of a live member whose swarm port does not answer; undefined if the member is not live any more. */
  unreachedReceiptOf(receiver: Receiver, error: PolycastError): Receipt | undefined {
    const { calls, time } = this.#parts
    const member = calls.member(receiver.name)
    if (member === undefined || !isLive(member)) return undefined
    const address = this.#whereabouts(member)
    const reason = `it is alive, and its TCP port for deliveries does not answer (${String(error.params['reason'] ?? error.message)})`
    return receiptFor(receiver, 'unreachable', fail('member-unreachable', { address, reason }, error), this.#order, time)
  }

  /** Whether absent receivers are waited for until the order's time is over. Batches cannot wait so long, and a standing order need not. */
  get #isWaitedFor(): boolean {
    const { timeoutMs, rollout, standing } = this.#order
    return timeoutMs > 0 && rollout === undefined && standing === undefined
  }

  #startGrace(receiver: Receiver): void {
    if (this.#isWaitedFor || receiver.receipt !== undefined || receiver.endGrace !== undefined) return
    receiver.endGrace = this.#parts.clock.schedule(this.#parts.graceMs, () => {
      receiver.endGrace = undefined
      if (receiver.receipt === undefined && !this.#parts.calls.isLive(receiver.name)) this.#giveUp(receiver, this.receiptOf(receiver))
    })
  }

  #whereabouts(member: Member): string {
    return `${member.name} (${this.#parts.calls.addressOf(member)})`
  }
}
