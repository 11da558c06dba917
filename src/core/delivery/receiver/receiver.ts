/**
 * The receiving side of all deliveries of a node. It takes offers, follows the coordinator with the highest term, runs each order
 * (reception.ts), and reports the receipts (receipt-reports.ts). docs/specs/03-deliveries.md §3 to §5.
 *
 * A change is recorded before any coordinator hears of it, so a node that dies at any point resumes after its restart. A repeated offer
 * changes nothing. An offer with a later attempt replaces the run, unless that has begun to change its destination.
 * desired-state.ts decides between the orders for one place.
 */
import { limitFor } from '../../lib/priority.ts'
import { assert } from '../../lib/assert.ts'
import { remember } from '../../lib/remember.ts'
import { rankOf } from '../order.ts'
import { isLoss, wasTooLate } from '../receipt.ts'
import { placesOf } from '../source-names.ts'
import { DesiredState } from './desired-state.ts'
import { ReceiptReports } from './receipt-reports.ts'
import { cancelled, ReceiverContext } from './receiver-context.ts'
import { coordinatorOf, givenOrderOf } from './receiver-ledger.ts'
import type { Inbound } from './receiver-ledger.ts'
import type {
  CoordinatorCall,
  Failure,
  Offer,
  OrderOutcome,
  OrderTerms,
  ReceiverInput,
  ReceiverOptions,
  ReceiverOutput,
  ReceiverState,
  RunStage,
} from './receiver-types.ts'
import { Reception } from './reception.ts'

/** The receiver's deadline is this much later than the coordinator's, because it is only needed if the coordinator is gone. */
const DEADLINE_GRACE_MS = 5_000
/** The most cancels that are remembered because they arrived before their offer. The oldest is forgotten first. */
const MAX_EARLY_CANCELS = 1_000

export class Receiver<Terms extends OrderTerms, Receipt extends OrderOutcome> {
  readonly #context: ReceiverContext<Terms, Receipt>
  readonly #inbounds: ReadonlyMap<string, Inbound<Terms, Receipt>>
  readonly #reports: ReceiptReports<Terms, Receipt>
  readonly #desired: DesiredState<Terms, Receipt>
  /** The runs by delivery, each with the cancels that wait for its end. */
  readonly #running: Map<string, { reception: Reception<Terms, Receipt>; cancels: number[] }> = new Map()
  /** The offers that are being checked, by request. */
  readonly #checking: Map<number, Offer<Terms>> = new Map()
  /** Orders that were cancelled before their offer was here, by id and origin, each with the latest cancel. */
  readonly #earlyCancels: Map<string, CoordinatorCall> = new Map()
  /** Orders that were cancelled after they were accepted. A delayed offer that arrives after the cancel must not start them again. */
  readonly #cancelled: WeakSet<object> = new WeakSet()
  /** The standing orders whose files are being checked, each with the calls that wait for the result. */
  readonly #audits: Map<string, CoordinatorCall[]> = new Map()

  constructor(options: ReceiverOptions<Terms, Receipt>) {
    this.#context = new ReceiverContext(options)
    this.#inbounds = options.ledger.inbounds
    this.#reports = new ReceiptReports(this.#context)
    this.#desired = new DesiredState(this.#context)
  }

  /** The deliveries that are being received. */
  get running(): Inbound<Terms, Receipt>[] {
    return [...this.#running.values()].map(({ reception }) => reception.record)
  }

  /**
   * Counts the deliveries that would fail if this node left now: the running ones, and those whose receipt is about to be sent.
   * A wait for a window does not count, since it may last for days.
   */
  get unfinished(): number {
    return [...this.#running.values()].filter(({ reception }) => reception.stage !== 'window').length + this.#reports.untried
  }

  /** The deliveries that run a hook or change a destination. An upgrade does not count, because a restart is a part of its switch. */
  get switching(): string[] {
    const receptions = [...this.#running.values()].map(({ reception }) => reception)
    return receptions.flatMap(({ isSwitching, record }) => (isSwitching && record.steps?.program === undefined ? record.id : []))
  }

  /** The stage of a delivery that is being received. `behind` is the delivery that it waits for. */
  stageOf(id: string): { run: number; stage: RunStage; behind: string | undefined } | undefined {
    const reception = this.#running.get(id)?.reception
    if (reception === undefined) return undefined
    const first = this.#context.writeOrder.firstFor(reception.run)
    const [behind] = [...this.#running].find(([, other]) => other.reception.run === first) ?? []
    return { run: reception.run, stage: reception.stage, behind: behind ?? this.#desired.newerThan(reception.record)?.record.id }
  }

  handle(input: ReceiverInput<Terms, Receipt>, now: number): void {
    this.#context.now = now
    this.#take(input)
    this.handleTimeout(now)
  }

  handleTimeout(now: number): void {
    this.#context.now = now
    for (const { reception, cancels } of this.#running.values()) {
      reception.expire()
      if (reception.end !== undefined) this.#ended(reception, reception.end.receipt, cancels)
    }
    for (const { reception } of this.#running.values()) reception.advance()
    this.#reports.advance()
  }

  nextDeadline(): number {
    let earliest = this.#reports.nextDeadline()
    for (const { reception } of this.#running.values()) earliest = Math.min(earliest, reception.nextDeadline())
    return earliest
  }

  drain(): ReceiverOutput<Terms, Receipt>[] {
    return this.#context.outputs.splice(0)
  }

  #take(input: ReceiverInput<Terms, Receipt>): void {
    const receptions = [...this.#running.values()].map(({ reception }) => reception)
    switch (input.type) {
      case 'start':
        return this.#resume()
      case 'offer':
        return this.#offer(input)
      case 'checked':
        return this.#checked(input.request, input.result)
      case 'ask':
        return this.#ask(input)
      case 'cancel':
        return this.#cancel(input, input.error)
      case 'recorded':
        return this.#context.recorded(input.write, input.failure)
      case 'audited':
        return this.#audited(input.id, input.loss)
      case 'step-done': {
        const reception = receptions.find(({ run }) => run === input.run)
        if (reception?.stage === 'fetch' && input.result.isInconclusive === true) return this.#startOver(reception)
        return reception?.stepDone(input.step, input.result)
      }
      case 'step-failed':
        return receptions.find(({ run }) => run === input.run)?.stepFailed(input.step, input.failure)
      case 'answered':
        for (const reception of receptions) reception.answered(input.call, input.consent, input.failure)
        this.#desired.answered(input.call, input.consent, input.failure)
        return this.#reports.answered(input.call, input.failure)
      case 'member-alive':
        for (const reception of receptions) reception.memberAlive()
        return this.#reports.wake()
      case 'retagged':
        return this.#correctOutdated()
      case 'hold':
        this.#context.isHeld = true
        return
      case 'close':
        this.#context.isClosing = true
        for (const reception of receptions) reception.close()
    }
  }

  #resume(): void {
    this.#context.startedAt = this.#context.now
    this.#correctOutdated()
    for (const record of this.#inbounds.values()) {
      if (this.#isOwed(record)) this.#audit(record)
      if (record.isAcknowledged) continue
      if (record.receipt === undefined) this.#begin(record.id, true)
      // While an order is being audited, its `done` receipt is held back. It could otherwise cross with a receipt that reports a loss.
      else if (!this.#audits.has(record.id)) this.#reports.add(record.id)
    }
    for (const record of this.running) this.#takeOver(record)
  }

  /** Whether a standing order is done here, and no later order has written another content to its destination. */
  #isOwed(record: Inbound<Terms, Receipt>): boolean {
    const { isStanding, receipt, path } = record
    if (isStanding !== true || receipt?.status !== 'done' || path === undefined) return false
    return this.#context.writeOrder.newerAtAll(placesOf(record, path), givenOrderOf(record), receipt.contentId)?.isSame !== false
  }

  #audit(record: Inbound<Terms, Receipt>, failure?: Failure): void {
    if (this.#audits.has(record.id)) return
    this.#audits.set(record.id, [])
    this.#context.outputs.push({ type: 'audit', record, failure })
  }

  #correctOutdated(): void {
    for (const [record, failure] of this.#desired.outdated()) this.#audit(record, failure)
  }

  #audited(id: string, loss: Receipt | undefined): void {
    const calls = this.#audits.get(id) ?? []
    const record = this.#inbounds.get(id)
    this.#audits.delete(id)
    if (loss !== undefined && record !== undefined && this.#isOwed(record))
      this.#context.record(id, { t: 'inbound-receipt', id, receipt: loss, endedAt: this.#context.now, isCorrection: true })
    if (record?.receipt !== undefined && !record.isAcknowledged) this.#reports.add(id)
    for (const call of calls) this.#tellState(call)
  }

  /** Ends the older orders that give way to this one. Returns one of them. */
  #takeOver(record: Inbound<Terms, Receipt>): string | undefined {
    const older = this.#desired.olderThan(record, this.running)
    for (const other of older) this.#running.get(other.id)?.reception.yieldTo(this.#desired.supersede(other, record))
    return older.find(({ id }) => id !== record.steps?.undoes)?.id
  }

  /** The reason why an order cannot be taken now: a newer one is here, or an older one is switching. */
  #hindranceOf(record: Inbound<Terms, Receipt>): Failure | undefined {
    const newer = this.#desired.newerThan(record)
    if (newer?.isFinal === true) return this.#desired.supersede(record, newer.record)
    const busy = this.#desired.olderThan(record, this.running).find(({ id }) => this.#running.get(id)?.reception.isSwitching === true)
    return busy && { code: 'overloaded', params: { reason: `it is still switching for ${busy.id}`, rival: busy.id } }
  }

  /**
   * Refuses the call of an earlier coordinator, and records a later one. In a secured cluster only a seed may speak for another node: a new
   * coordinator chooses the content, and a captured member could repeat an order that it has seen.
   */
  #follow(call: CoordinatorCall): boolean {
    const { id, from } = call
    if (originOf(call) !== from.name && this.#context.options.isSecured && from.hasSeedRole !== true)
      return this.#refuse(call, { code: 'not-a-seed', params: { name: from.name } })
    const record = this.#recordOf(call)
    if (record === undefined) return true
    const present = coordinatorOf(record)
    const term = termOf(call)
    if (term === present.term && from.name === present.name) return true
    if (term < present.term || (term === present.term && from.name < present.name))
      return this.#refuse(call, { code: 'delivery-moved', params: { id, driver: present.name } })
    this.#context.record(id, { t: 'inbound-driver', id, driver: { name: from.name, address: from.address, term } })
    // The earlier coordinator may have cancelled the order here only because it gave up on this member. The new one may try again.
    this.#cancelled.delete(record)
    return true
  }

  #offer(offer: Offer<Terms>): void {
    if (!this.#isToBeRun(offer)) return
    if (!this.#inbounds.has(offer.id) && this.#running.size >= limitFor(offer.terms.priority, this.#context.options.maxInbound))
      return void this.#refuse(offer, { code: 'overloaded', params: { reason: `it receives ${this.#running.size} deliveries already` } })
    this.#checking.set(offer.request, offer)
    this.#context.outputs.push({ type: 'check', offer, origin: originOf(offer) })
  }

  /** Returns whether an offer starts a run. If not, the offer is answered here. This is called both before and after the offer's check. */
  #isToBeRun(offer: Offer<Terms>): boolean {
    const { id, attempt, anewFrom = 0 } = offer
    if (this.#context.isClosing) return this.#refuse(offer, { code: 'shutting-down', params: {} })
    if (!this.#follow(offer)) return false
    const known = this.#inbounds.get(id)
    if (known === undefined) return this.#outlivesEarlyCancel(offer)
    if (known.origin.name !== originOf(offer))
      return this.#refuse(offer, { code: 'bad-request', params: { reason: `the delivery ${id} belongs to another node` } })
    this.#running.get(id)?.reception.confirmed()
    const { receipt, isPlacing = false } = known
    const isSwitching = isPlacing || this.#running.get(id)?.reception.isSwitching === true
    const isReplaceable = receipt === undefined ? !isSwitching : !wasTooLate(receipt) || known.attempt < anewFrom
    const isRetry = receipt?.status === 'failed' && receipt.at === offer.retryOf
    if ((isRetry || (attempt > known.attempt && isReplaceable)) && !this.#cancelled.has(known)) return true
    this.#tellState(offer)
    return false
  }

  /**
   * When a cancel has arrived before its offer, the offer is accepted only if it has a later term. An offer with an earlier term is refused
   * with the name of the new coordinator.
   */
  #outlivesEarlyCancel(offer: Offer<Terms>): boolean {
    const cancel = this.#earlyCancels.get(keyOf(offer))
    if (cancel === undefined || termOf(offer) > termOf(cancel)) return true
    if (termOf(offer) === termOf(cancel)) return this.#refuse(offer, cancelled('before it was offered'))
    return this.#refuse(offer, { code: 'delivery-moved', params: { id: offer.id, driver: cancel.from.name } })
  }

  #checked(request: number, result: { terms: Terms } | { failure: Failure }): void {
    const offer = this.#checking.get(request)
    this.#checking.delete(request)
    if (offer === undefined) return
    if ('failure' in result) this.#desired.refused(offer.id, originOf(offer), result.failure)
    if ('failure' in result) this.#refuse(offer, result.failure)
    else if (this.#isToBeRun(offer)) this.#accept(offer, result.terms)
  }

  #accept(offer: Offer<Terms>, terms: Terms): void {
    const context = this.#context
    const { id, request } = offer
    const inbound = inboundOf(offer, terms, this.#inbounds.get(id), context.now)
    const hindrance = this.#hindranceOf(inbound)
    if (hindrance !== undefined) {
      if (hindrance.code === 'overloaded' || inbound.isStanding === true) this.#desired.turnAway(inbound)
      return void this.#refuse(offer, hindrance)
    }
    this.#desired.forget(id, inbound.origin.name)
    const tookOver = this.#takeOver(inbound)
    context.record(id, { t: 'inbound', inbound }, (failure) => {
      if (failure !== undefined) this.#refuse(offer, failure)
      else context.outputs.push({ type: 'answer', request, result: { state: 'running', tookOver } })
    })
    this.#running.get(id)?.reception.drop()
    this.#reports.delete(id)
    this.#begin(id, false)
  }

  #begin(id: string, isResumed: boolean, cancels: number[] = []): void {
    const record = this.#inbounds.get(id)
    assert(record !== undefined, 'the ledger keeps an unacknowledged delivery')
    this.#running.set(id, { reception: new Reception(this.#context, this.#desired, record, isResumed), cancels })
  }

  /** The new run waits for its turn and its window again, and can be cancelled. */
  #startOver(reception: Reception<Terms, Receipt>): void {
    const inbound = { ...reception.record }
    delete inbound.isPlacing
    reception.drop()
    this.#context.record(inbound.id, { t: 'inbound', inbound })
    this.#begin(inbound.id, true, this.#running.get(inbound.id)?.cancels)
  }

  /** A coordinator asks only while its order stands, so the call counts as a confirmation. */
  #ask(call: CoordinatorCall): void {
    if (!this.#follow(call)) return
    if (this.#recordOf(call) !== undefined) this.#running.get(call.id)?.reception.confirmed()
    this.#tellState(call)
  }

  #cancel(call: CoordinatorCall, why: Failure): void {
    if (!this.#follow(call)) return
    const { id, request } = call
    this.#desired.forget(id, originOf(call))
    if (!this.#inbounds.has(id) && termOf(call) >= termOf(this.#earlyCancels.get(keyOf(call)) ?? call))
      remember(this.#earlyCancels, keyOf(call), call, MAX_EARLY_CANCELS)
    const record = this.#recordOf(call)
    if (record === undefined) return void this.#context.outputs.push({ type: 'answer', request, result: {} })
    this.#cancelled.add(record)
    const running = this.#running.get(id)
    if (running === undefined) return this.#answerCancel(request, record)
    running.cancels.push(request)
    running.reception.callOff(why)
  }

  /** The answer has the receipt, because the cancel may have come too late. */
  #answerCancel(request: number, { id, receipt }: Inbound<Terms, Receipt>): void {
    // A completed delivery is also reported as usual, because this answer may get lost.
    if (receipt !== undefined && !wasTooLate(receipt)) this.#context.acknowledge(id)
    this.#answer(id, request, receipt === undefined ? {} : { receipt })
  }

  #ended({ record, isCalledOff }: Reception<Terms, Receipt>, receipt: Receipt | undefined, cancels: readonly number[]): void {
    const { id } = record
    this.#running.delete(id)
    if (receipt !== undefined) {
      this.#context.record(id, { t: 'inbound-receipt', id, receipt, endedAt: this.#context.now })
      if (isCalledOff) this.#context.acknowledge(id)
      else this.#reports.add(id)
    }
    if (receipt?.status === 'done') for (const { reception } of this.#running.values()) reception.checkSuperseded()
    if (receipt?.status === 'done' && record.isStanding === true) this.#correctOutdated()
    for (const request of cancels) this.#answerCancel(request, record)
  }

  /** A node answers about a delivery only to a caller that speaks for its origin. */
  #recordOf(call: CoordinatorCall): Inbound<Terms, Receipt> | undefined {
    const record = this.#inbounds.get(call.id)
    return record?.origin.name === originOf(call) ? record : undefined
  }

  #tellState(call: CoordinatorCall): void {
    if (this.#audits.has(call.id)) return void this.#audits.get(call.id)?.push(call)
    const record = this.#recordOf(call)
    const receipt = record?.receipt
    const state = record === undefined ? 'unknown' : 'running'
    this.#answer(call.id, call.request, receipt === undefined ? { state } : { state: 'ended', receipt })
  }

  #answer(id: string, request: number, result: ReceiverState<Receipt> | { receipt?: Receipt }): void {
    this.#context.whenRecorded(id, () => this.#context.outputs.push({ type: 'answer', request, result }))
  }

  #refuse({ request }: CoordinatorCall, failure: Failure): false {
    this.#context.outputs.push({ type: 'refuse', request, failure })
    return false
  }
}

function originOf({ from, lead }: CoordinatorCall): string {
  return lead?.origin ?? from.name
}

function termOf({ lead }: CoordinatorCall): number {
  return lead?.term ?? 1
}

function keyOf(call: CoordinatorCall): string {
  return JSON.stringify([call.id, originOf(call)])
}

/** The record of an offer. A later attempt keeps the times and the rank of the first. */
function inboundOf<Terms extends OrderTerms, Receipt extends OrderOutcome>(
  offer: Offer<Terms>,
  terms: Terms,
  known: Inbound<Terms, Receipt> | undefined,
  now: number,
): Inbound<Terms, Receipt> {
  const { id, from, lead, attempt, order, remainingMs, retryOf } = offer
  return {
    ...terms,
    ...rankOf(known),
    id,
    origin: known?.origin ?? { name: originOf(offer), address: from.address },
    ...(lead === undefined ? {} : { driver: { name: from.name, address: from.address, term: lead.term } }),
    attempt,
    ...(order === undefined ? {} : { order: { series: order.series, number: order.number }, givenAt: known?.givenAt ?? now - order.ageMs }),
    receivedAt: known?.receivedAt ?? now,
    ...(remainingMs === undefined ? {} : { deadline: now + remainingMs + DEADLINE_GRACE_MS }),
    ...(retryOf !== undefined && terms.isStanding === true && { isRetry: true }),
    ...((known?.isRepair === true || isLoss(known?.receipt ?? {})) && { isRepair: true }),
    isAcknowledged: false,
  }
}
