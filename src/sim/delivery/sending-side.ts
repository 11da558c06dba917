/** Drives the `Leadership` of a simulated node and keeps its coordinators, as the agent's `LeadershipDriver` and `SentDeliveries` do. */
import type { Answer, ReceiverRequest } from '../../core/delivery/coordinator/coordinator-types.ts'
import type { Job, LeadershipInput, LeadershipOutput, Request, Result } from '../../core/delivery/leadership/leadership-types.ts'
import { Leadership } from '../../core/delivery/leadership/leadership.ts'
import { DONE, resultOf } from '../../core/delivery/leadership/procedure.ts'
import { CoordinatedOrder } from './coordinated-order.ts'
import type { WorldChecks } from './delivery-checks.ts'
import { GRACE_MS, isSeed } from './delivery-model.ts'
import type { SimLife, SimOrder } from './delivery-model.ts'
import type { OrderLedger } from './order-ledger.ts'
import type { ReplicaModel } from './replica-model.ts'
import type { Reply } from './delivery-cluster.ts'

type Then = (result: Result<SimOrder>) => void

const COMMAND_TIMEOUT_MS = 30_000

export class SendingSide {
  readonly life: SimLife
  readonly ledger: OrderLedger
  readonly checks: WorldChecks
  readonly #replicas: ReplicaModel
  readonly #handle: (input: LeadershipInput<SimOrder>) => void
  readonly #callers = new Map<number, Then>()
  readonly #coordinated = new Map<string, CoordinatedOrder>()
  #lastToken = 0

  constructor(life: SimLife, ledger: OrderLedger, replicas: ReplicaModel, checks: WorldChecks) {
    this.life = life
    this.ledger = ledger
    this.checks = checks
    this.#replicas = replicas
    const machine = new Leadership<SimOrder>(
      { self: life.name, series: life.name, graceMs: GRACE_MS, hasEtcd: false },
      {
        own: (id) => ledger.orders.get(id),
        head: (id) => replicas.head(id),
        replica: (id) => replicas.order(id),
        ballot: (id) => replicas.ballot(id),
        isPinned: (id) => replicas.isPinned(id),
        writtenAt: (id) => replicas.writtenAt(id),
        replicaNodes: () => replicas.nodes().map((name) => ({ name, isSeed: isSeed(name) })),
        status: (name) => life.status(name),
        mayStandBy: () => true,
        coordinator: (id) => this.#running(id) && (this.#running(id)!.machine.isHeldUp ? 'held-up' : 'running'),
      },
      life.cluster.random,
    )
    this.#handle = life.drive(machine, (output) => this.#carryOut(output))
    ledger.onChange = (id, member) => this.#handle({ type: 'order-changed', id, member })
    replicas.onChange = (id) => this.#handle({ type: 'replica-changed', id })
    for (const order of ledger.orders.values()) this.#coordinate(order, false)
  }

  /** The members are known. */
  start(): void {
    for (const [id, coordinated] of this.#coordinated) {
      const start = (): void => coordinated.handle({ type: 'start' })
      if (coordinated.order.ended !== undefined) start()
      else this.job(id, { type: 'resume' }, (result) => resultOf('resumed', result).fate === 'driven' && start())
    }
    this.#handle({ type: 'start', pinned: this.#replicas.pinned() })
  }

  memberChanged(name: string): void {
    this.#handle({ type: 'member-changed', name })
    for (const { handle } of this.#coordinated.values()) handle({ type: 'member', name })
  }

  /** The inventory says that a machine is retired. */
  retired(name: string): void {
    for (const { handle } of this.#coordinated.values()) handle({ type: 'retired', name })
  }

  /** Takes a new order. */
  give(order: SimOrder): void {
    const { id } = order
    this.checks.given(order)
    this.job(id, { type: 'lead', order }, (led) => {
      const coordinated = this.#store({ ...order, lead: resultOf('led', led).lead }, true)
      this.job(id, { type: 'replicate' }, (written) => {
        if (resultOf('written', written).by.length >= 2) this.ledger.sync(() => this.checks.accepted(id))
      })
      coordinated.handle({ type: 'start' })
    })
  }

  job(id: string, job: Job, then: Then): void {
    this.#callers.set(++this.#lastToken, then)
    this.#handle({ type: 'job', token: this.#lastToken, id, job })
  }

  doubt(id: string): void {
    this.#handle({ type: 'doubt', id })
  }

  /** Answers a receiver. */
  serve(id: string, request: ReceiverRequest, reply: (reply: Reply<Answer>) => void): void {
    const refuse = (code: string): void => reply({ failure: { code, params: {} } })
    const answered = (answer: Answer): void => {
      if (answer.state === 'standing') this.checks.consented(this.life.name, id, request.member)
      if (answer.state === 'recorded') this.ledger.sync(() => reply({ value: answer }))
      else if (answer.state !== 'refused') reply({ value: answer })
      else
        refuse(answer.reason === 'not-a-member' ? 'delivery-not-found' : answer.reason === 'not-back-yet' ? 'overloaded' : 'delivery-moved')
    }
    if (this.ledger.orders.has(id)) return this.#coordinated.get(id)!.handle({ ...request, request: answered })
    this.#replicas.find(id, (result) => {
      refuse(result.type === 'found' && result.found?.isRunning !== true ? 'delivery-not-found' : 'delivery-moved')
    })
  }

  #running(id: string): CoordinatedOrder | undefined {
    const coordinated = this.#coordinated.get(id)
    return coordinated?.isRunning === true ? coordinated : undefined
  }

  #store(order: SimOrder, isNew: boolean): CoordinatedOrder {
    this.ledger.record({ t: 'order', order })
    this.checks.stored(order)
    return this.#coordinate(this.ledger.orders.get(order.id)!, isNew)
  }

  #coordinate(order: SimOrder, isNew: boolean): CoordinatedOrder {
    const coordinated = new CoordinatedOrder(this, order, isNew)
    this.#coordinated.get(order.id)?.handle({ type: 'close' })
    this.#coordinated.set(order.id, coordinated)
    return coordinated
  }

  #carryOut(output: LeadershipOutput<SimOrder>): void {
    // The agent passes results on by promises, so they never arrive in the middle of other outputs.
    const later = (action: () => void): void => this.life.after(0, action)
    if (output.type === 'request') {
      const { id, token, request } = output
      this.#perform(id, request, (result) => later(() => this.#handle({ type: 'result', token, result })))
    } else if (output.type === 'answer') {
      const then = this.#callers.get(output.token)!
      this.#callers.delete(output.token)
      later(() => then(output.result))
    } else if (output.type === 'step-down') this.#running(output.id)?.handle({ type: 'step-down' })
  }

  #perform(id: string, request: Request<SimOrder>, then: Then): void {
    switch (request.type) {
      case 'read':
        return this.#replicas.read(id, request.quorum, then)
      case 'write':
        return this.#replicas.write(request, then)
      case 'fence':
        return this.#replicas.fence(id, request.term, request.quorum, then)
      case 'find':
        return this.#replicas.find(id, then)
      case 'store': {
        const { handle, order } = this.#store(request.order, false)
        if (request.isToRun || order.ended !== undefined) handle({ type: 'start' })
        return then(DONE)
      }
      case 'drop':
        this.ledger.record({ t: 'order-moved', id })
        return then(DONE)
      case 'probe':
        return this.#delegate(request.to, id, { type: 'answer-probe', isBelowFloor: false }, then)
      case 'forward':
        return this.#delegate(request.to, id, { type: 'obey', command: request.command, mayTakeOver: request.mayTakeOver }, then)
      case 'steer': {
        const running = this.#running(id)
        if (running === undefined) return then(DONE)
        if (request.command !== 'cancel') return running.handle({ type: request.command, request: () => then(DONE) })
        running.handle({ type: 'cancel', reason: 'by the operator' })
        return running.whenEnded(() => then(DONE))
      }
      case 'swap':
        throw new Error('the simulation has no etcd')
    }
  }

  /** Gives a job to a node, which may be this one. */
  #delegate(to: string, id: string, job: Job, then: Then): void {
    if (to === this.life.name) return this.job(id, job, then)
    this.life.call<Job, Result<SimOrder>>(
      to,
      job,
      ({ sending }, sent, reply) => sending.job(id, sent, (value) => reply({ value })),
      (reply) => then('value' in reply ? reply.value : { type: 'failed', failure: reply.failure }),
      job.type === 'obey' ? COMMAND_TIMEOUT_MS : undefined,
    )
  }
}
