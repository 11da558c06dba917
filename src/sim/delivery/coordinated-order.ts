/** Drives one `Coordinator`, as the agent's `SentDelivery` does. The content is always there, and a new ticket is always found. */
import type { Answer, Call, CallResult, CoordinatorInput, CoordinatorOutput } from '../../core/delivery/coordinator/coordinator-types.ts'
import { Coordinator } from '../../core/delivery/coordinator/coordinator.ts'
import { toldLead } from '../../core/delivery/lead.ts'
import type { Job, Result } from '../../core/delivery/leadership/leadership-types.ts'
import { rankOf } from '../../core/delivery/order.ts'
import type { WorldChecks } from './delivery-checks.ts'
import { contentOf, failureOf, goesBackAlone, GRACE_MS, placeOf } from './delivery-model.ts'
import type { MemberAnswer, MemberCall, SimLife, SimOrder } from './delivery-model.ts'
import type { OrderLedger } from './order-ledger.ts'

export interface CoordinatingNode {
  readonly life: SimLife
  readonly ledger: OrderLedger
  readonly checks: WorldChecks
  job(id: string, job: Job, then: (result: Result<SimOrder>) => void): void
  doubt(id: string): void
}

type Request = (answer: Answer) => void

export class CoordinatedOrder {
  readonly order: SimOrder
  readonly machine: Coordinator<Request>
  readonly handle: (input: CoordinatorInput<Request>) => void
  readonly #node: CoordinatingNode
  /** Undefined once the delivery has ended, or no longer runs here. */
  #waiting: (() => void)[] | undefined
  #isOpening: boolean

  constructor(node: CoordinatingNode, order: SimOrder, isNew: boolean) {
    const { life } = node
    this.order = order
    this.#node = node
    this.#waiting = order.ended === undefined ? [] : undefined
    this.#isOpening = !isNew
    this.machine = new Coordinator<Request>({
      ...{ order, isNew, selfName: life.name, graceMs: GRACE_MS, random: life.cluster.random, describe: failureOf, clockAt: (now) => now },
      members: {
        get: (name) =>
          life.status(name) === 'unknown' ? undefined : { status: life.status(name) === 'live' ? 'alive' : 'dead', address: name },
        live: () => life.live(),
        isSelected: (name) => node.checks.selects(order, name),
        isNamed: () => false,
        goneForMs: () => 0,
      },
      supply: {
        state: () => (this.#isOpening ? 'opening' : 'open'),
        isRenewable: () => true,
        trackerAddress: () => undefined,
        sentBytes: () => 0,
      },
    })
    this.handle = life.drive(this.machine, (output) => this.#carryOut(output))
  }

  get isRunning(): boolean {
    return this.#waiting !== undefined
  }

  whenEnded(then: () => void): void {
    if (this.#waiting === undefined) then()
    else this.#waiting.push(then)
  }

  #carryOut(output: CoordinatorOutput<Request>): void {
    const { life, ledger, checks } = this.#node
    const { id } = this.order
    switch (output.type) {
      case 'record':
        ledger.record(output.change)
        if (output.change.t === 'order-through') checks.stood(this.order)
        return output.change.t === 'order-ended' ? checks.stored(this.order) : undefined
      case 'sync':
        return ledger.sync(() => this.handle({ type: 'synced' }))
      case 'copy':
        return this.#node.job(id, { type: 'flush' }, () => this.handle({ type: 'copied' }))
      case 'commit':
        return this.#commit()
      case 'call':
        return this.#call(output.call)
      case 'answer':
        return output.request(output.answer)
      case 'doubt':
        return this.#node.doubt(id)
      case 'reopen':
        return life.after(life.cluster.between(1, 500), () => {
          this.#isOpening = false
          this.handle({ type: 'supply' })
        })
      case 'renew':
        return life.after(life.cluster.between(1, 500), () => this.#renew())
      case 'end-replaced':
        return this.#endReplaced(this.order.replaces ?? [])
      case 'halted':
        return checks.halted(this.order)
      case 'ended':
      case 'finished':
        for (const then of this.#waiting ?? []) life.after(0, then)
        this.#waiting = undefined
        return
      default:
      // The other outputs are for followers, the log and the supply.
    }
  }

  #endReplaced([next, ...rest]: readonly string[]): void {
    if (next === undefined) this.#node.life.after(0, () => this.handle({ type: 'replaced-ended' }))
    else this.#node.job(next, { type: 'command', command: 'cancel' }, () => this.#endReplaced(rest))
  }

  #renew(): void {
    if (this.machine.phase !== 'running') return
    this.#node.ledger.record({ t: 'order-ticket', id: this.order.id })
    this.handle({ type: 'supply' })
    this.handle({ type: 'renewed' })
  }

  #commit(): void {
    const { life, ledger, checks } = this.#node
    const { id, rollout } = this.order
    ledger.sync(() => {
      const askedAt = life.cluster.now
      this.#node.job(id, { type: 'commit' }, (result) => {
        if (result.type === 'failed') return this.handle({ type: 'committed', hindrance: result.failure.code })
        if (this.machine.phase === 'running') checks.committed(id, rollout!, askedAt)
        this.handle({ type: 'committed' })
      })
    })
  }

  #call(call: Call): void {
    const { life, ledger } = this.#node
    const { order } = this
    const { id, attempt, steps, timeoutMs, lead, standing } = order
    if (ledger.orders.get(id) !== order && order.ended !== undefined) return this.handle({ type: 'close' })
    const ageMs = life.cluster.now - order.givenAt
    const params: MemberCall = {
      ...{ method: call.method, from: life.name, id, attempt, ...toldLead(order) },
      order: { series: lead!.series, number: lead!.number, ageMs },
      remainingMs: timeoutMs === 0 ? undefined : Math.max(0, timeoutMs - ageMs),
      retryOf: call.method === 'offer' ? call.retryOf : undefined,
      terms: {
        ...{ name: 'app', dest: placeOf(order), steps, isStanding: standing && true },
        isThrough: standing === 'through' ? true : undefined,
        ...rankOf(order),
        contentId: goesBackAlone(order) ? undefined : contentOf(order),
      },
    }
    life.call<MemberCall, MemberAnswer>(
      call.member,
      params,
      ({ receiving }, sent, reply) => receiving.serve(sent, reply),
      (reply) => {
        const result: CallResult = 'failure' in reply ? { state: 'failed', error: failureOf(reply.failure) } : resultOf(reply.value)
        this.handle({ type: 'called', call, result })
      },
    )
  }
}

function resultOf(answer: MemberAnswer): CallResult {
  if ('state' in answer) return answer
  return answer.receipt === undefined ? { state: 'unknown' } : { state: 'ended', receipt: answer.receipt }
}
