/**
 * Runs the leadership machine (core/delivery/leadership) on this node's ledger, records and calls, and on etcd. In a secured cluster it
 * signs replicated orders and commands, and checks the signer of a command. docs/specs/17-records.md §8.
 */
import type { Command, EtcdEntry, Failure, Job, LeadershipInput } from '../../../../core/delivery/leadership/leadership-types.ts'
import type { LeadershipOutput, LeadershipView, Request, Result } from '../../../../core/delivery/leadership/leadership-types.ts'
import { awaitsVoter } from '../../../../core/delivery/leadership/voters.ts'
import { Leadership } from '../../../../core/delivery/leadership/leadership.ts'
import { DONE, resultOf } from '../../../../core/delivery/leadership/procedure.ts'
import { Random } from '../../../../core/lib/random.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import type { OrderSignature, OrderWords } from '../../../security/access/signed-order.ts'
import type { ErrorCode } from '../../../../system/error-table.ts'
import { asPolycastError, fail, isPolycastError, PolycastError, serialiseError } from '../../../../system/errors.ts'
import { MachineDriver } from '../../../../system/time/machine-driver.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { Decisions } from '../../../cluster/etcd/decisions.ts'
import { SEED_KEY } from '../../../cluster/records/record-kinds.ts'
import { ballotOf } from '../../../cluster/records/record.ts'
import type { Change, Written } from '../../../cluster/records/records.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { Ledger } from '../ledger/ledger.ts'
import { termsOf, wordsOf } from '../order-words.ts'
import { partialError } from '../receivers.ts'
import { DELIVERY_COMMAND, DELIVERY_DRIVES } from './failover-messages.ts'
import type { CommandParams } from './failover-messages.ts'
import { inheritedRights } from './inherited-rights.ts'
import type { Found } from './lookup.ts'
import { CLAIM_KEY, etcdEntryOf, headOf, idOf, memberChange, ORDER_KEY, orderChanges, orderOf } from './order-records.ts'
import { missingMembersOf, namesIn, ownerChange, subjectOf } from './order-records.ts'
import type { LedOrder } from './order-records.ts'

/** A delivery that this node coordinates. */
export interface Coordinated {
  info(): DeliveryInfo
  /** Whether its next step waits for nodes that do not answer. */
  readonly isHeldUp: boolean
  readonly ended: Promise<void>
  cancel(reason: string): void
  pause(): Promise<void>
  resume(): Promise<void>
}

export interface LeadershipParts extends Pick<Node, 'records' | 'calls' | 'clock' | 'time' | 'log' | 'closing'> {
  readonly ledger: Ledger
  readonly guard?: OrderGuard
  readonly decisions?: Decisions
  readonly graceMs: number
  readonly callTimeoutMs: number
  readonly running: (id: string) => Coordinated | undefined
  /** Starts to coordinate an order of the ledger. */
  readonly drive: (order: OrderRecord) => void
  /** Stops coordinating an order, if this node does. */
  readonly stepDown: (id: string) => void
}

type RequestOf<Type extends Request['type']> = Extract<Request<OrderRecord>, { type: Type }>

/** A command can take long: claiming the delivery takes three rounds of calls, and a cancel waits for the members. */
const COMMAND_TIMEOUT_MS = 30_000

export class LeadershipDriver {
  readonly #parts: LeadershipParts
  readonly #find: (id: string) => Promise<Found | undefined>
  readonly #driver: MachineDriver<LeadershipInput<OrderRecord>, LeadershipOutput<OrderRecord>, Leadership<OrderRecord>>
  readonly #callers = new Map<number, (result: Result) => void>()
  readonly #unwatch: (() => void)[] = []
  #lastToken = 0

  constructor(parts: LeadershipParts, find: (id: string) => Promise<Found | undefined>) {
    const { calls, ledger, clock, time, graceMs, decisions } = parts
    const options = { self: calls.selfName, series: ledger.series, graceMs, hasEtcd: decisions !== undefined }
    const machine = new Leadership(options, viewOf(parts), new Random(Math.random()))
    this.#parts = parts
    this.#find = find
    this.#driver = new MachineDriver(machine, time, (output) => this.#carryOut(output), { timers: clock })
    ledger.onOrderChange((id, member) => this.#driver.handle({ type: 'order-changed', id, member }))
    calls.handle(DELIVERY_COMMAND, async (params, from) => (await this.#obey(params, from.name), {}))
    calls.handle(DELIVERY_DRIVES, async ({ id, isBelowFloor = false }) => ({
      drives: resultOf('probed', await this.#ask(id, { type: 'answer-probe', isBelowFloor })).isCoordinator,
    }))
  }

  /** To be called once the members are known. */
  start(): void {
    const { records, calls, closing } = this.#parts
    if (closing.aborted) return
    this.#unwatch.push(
      records.onChange((subject) => {
        const id = idOf(subject)
        if (id !== undefined) this.#driver.handle({ type: 'replica-changed', id })
      }),
      calls.onChange(({ name }) => this.#driver.handle({ type: 'member-changed', name })),
    )
    const pinned = [...records.subjects('delivery')].filter((subject) => records.isPinned(subject))
    this.#driver.handle({ type: 'start', pinned: pinned.map((subject) => idOf(subject)!) })
  }

  /** Writes the pending changes. A replica that does not answer at once gets them after the next start. */
  close(): void {
    for (const end of this.#unwatch.splice(0)) end()
    this.#driver.handle({ type: 'stop' })
  }

  /** The number of orders that have no coordinator, as far as this node knows. */
  get withoutDriver(): number {
    return this.#driver.machine.withoutCoordinator
  }

  /** Why an order has no coordinator, as far as this node knows. */
  hindranceOf(id: string): string | undefined {
    const obstacle = this.#driver.machine.obstacleOf(id)
    if (obstacle === undefined) return undefined
    if (obstacle.type === 'failed') return `${errorOf(obstacle.failure).message} ${errorOf(obstacle.failure).advice}`
    const { coordinator } = obstacle
    const advice = `It resumes when ${coordinator} is back, or with: polycast deliveries resume ${id}`
    return `Its coordinator ${coordinator} has not updated it for a week. ${advice}`
  }

  /** Returns the order with the lead of its first term. Errors: those of etcd, if etcd decides the steps of a rolling delivery. */
  async lead(order: OrderRecord): Promise<LedOrder> {
    return { ...order, lead: resultOf('led', await this.#ask(order.id, { type: 'lead', order })).lead }
  }

  /** Writes all of an order, with its members. Never rejects. */
  async copyAll({ id }: Pick<OrderRecord, 'id'>): Promise<Written> {
    return resultOf('written', await this.#ask(id, { type: 'replicate' }))
  }

  /** Writes an order and its changes now. Never rejects. */
  async flush(id: string): Promise<Written> {
    return resultOf('written', await this.#ask(id, { type: 'flush' }))
  }

  /** Whether a new seed could take over the standing orders that this node coordinates. */
  async isHandedTo(seed: string): Promise<boolean> {
    const { ledger, calls } = this.#parts
    const led = [...ledger.orders.values()].filter((order): order is LedOrder => order.lead?.driver === calls.selfName)
    const standing = led.filter((order) => order.standing !== undefined && order.ended === undefined)
    const isSeed = (name: string): boolean => calls.member(name)?.isSeed === true && calls.member(name)?.status !== 'left'
    if (standing.some((order) => awaitsVoter(order, seed, isSeed))) return false
    await Promise.all(standing.map(({ id }) => this.flush(id)))
    return true
  }

  /** Commits the current step of a rolling delivery. Errors: delivery-undecided, delivery-moved, those of etcd and of the disk. */
  async decide({ id }: Pick<OrderRecord, 'id'>): Promise<void> {
    await this.#ask(id, { type: 'commit' })
  }

  /** Finds out after a start whether this node still coordinates an order of its ledger. Never rejects. */
  async fateOf({ id }: Pick<OrderRecord, 'id'>): Promise<'driven' | 'moved' | 'forgotten'> {
    return resultOf('resumed', await this.#ask(id, { type: 'resume' })).fate
  }

  /** Called when a receiver says that another node coordinates the order. */
  doubt(id: string): void {
    this.#driver.handle({ type: 'doubt', id })
  }

  /**
   * Resolves when the coordinator has obeyed. Errors: delivery-not-found, delivery-undecided, cancel-unconfirmed, order-refused, usage,
   * member-unreachable.
   */
  async command(id: string, command: Command, signer?: OrderSigner): Promise<void> {
    const { calls, guard } = this.#parts
    const signed = guard?.sign(commandWords(id, command, calls.selfName), { selector: 'all' }, signer)
    await this.#ask(id, { type: 'command', command, signed })
  }

  /** Cancels an order that `newer` replaces, with the rights of the signer of `newer`. Errors: those of `command`. */
  async endReplaced(id: string, newer: OrderRecord, signer: OrderSigner | undefined): Promise<void> {
    const { calls, ledger, records, guard } = this.#parts
    // The cancel cannot always be signed by the signer of `newer`: a token's key is available only in the process that took the order, and
    // another node's key never is. This node then checks that signer's rights itself.
    if (guard !== undefined && signer === undefined && newer.signed !== undefined) {
      const order = ledger.orders.get(id) ?? headOf((await records.read(subjectOf(id))).records)
      if (order === undefined && (await this.#find(id)) === undefined) throw fail('delivery-not-found', { id })
      // An order that this node cannot read counts as somebody else's.
      const steered = { origin: order === undefined ? '' : this.#originOf(order), signed: order?.signed }
      guard.checkReplacing(wordsOf(newer, this.#originOf(newer)), newer.signed, calls.self, steered)
    }
    await this.command(id, 'cancel', signer)
  }

  #originOf({ lead }: Pick<OrderRecord, 'lead'>): string {
    return lead?.origin ?? this.#parts.calls.selfName
  }

  async #obey({ id, command, mayTakeOver, signed }: CommandParams, from: string): Promise<void> {
    const { calls, ledger, records, guard } = this.#parts
    const order = ledger.orders.get(id) ?? headOf(records.held(subjectOf(id)))
    if (order === undefined) throw fail('delivery-not-found', { id })
    guard?.checkCommand(commandWords(id, command, from), signed, calls.self, { origin: this.#originOf(order), signed: order.signed })
    await this.#ask(id, { type: 'obey', command, mayTakeOver })
  }

  #ask(id: string, job: Job): Promise<Result> {
    return new Promise((resolve, reject) => {
      const token = ++this.#lastToken
      this.#callers.set(token, (result) => (result.type === 'failed' ? reject(errorOf(result.failure)) : resolve(result)))
      this.#driver.handle({ type: 'job', token, id, job })
    })
  }

  #carryOut(output: LeadershipOutput<OrderRecord>): void {
    const { log, stepDown } = this.#parts
    switch (output.type) {
      case 'request':
        return void this.#perform(output.id, output.request)
          .catch((error: unknown): Result<OrderRecord> => ({ type: 'failed', failure: asPolycastError(error) }))
          .then((result) => this.#driver.handle({ type: 'result', token: output.token, result }))
      case 'answer':
        this.#callers.get(output.token)?.(output.result)
        return void this.#callers.delete(output.token)
      case 'step-down':
        return stepDown(output.id)
      case 'taking-over':
        return log.info({ delivery: output.id, origin: output.lead.origin, term: output.lead.term }, 'taking over a delivery')
      case 'no-coordinator':
        return log.warn(
          { logCode: 'delivery-without-driver', delivery: output.id, reason: errorOf(output.failure).message },
          'a delivery is waiting for a coordinator',
        )
      case 'not-replicated':
        return log.error(
          { logCode: 'order-not-copied', delivery: output.id, reason: errorOf(output.failure).message },
          'a delivery cannot be replicated, so it cannot fail over',
        )
    }
  }

  async #perform(id: string, request: Request<OrderRecord>): Promise<Result<OrderRecord>> {
    const { ledger, records, calls, running, drive, callTimeoutMs, closing: signal } = this.#parts
    const subject = subjectOf(id)
    switch (request.type) {
      case 'read': {
        const { records: newest, ...read } = await records.read(subject, request.quorum)
        return {
          type: 'read',
          ...read,
          ballot: ballotOf(newest),
          order: () => orderOf(newest),
          missingMembers: () => missingMembersOf(newest),
        }
      }
      case 'write': {
        const options = { ...request.quorum, term: request.order.lead.term }
        return { type: 'written', ...(await records.write(subject, this.#changesOf(request), options)) }
      }
      case 'fence': {
        const claim = { key: CLAIM_KEY, value: request.warrant, isPinned: true }
        return { type: 'written', ...(await records.write(subject, [claim], { ...request.quorum, term: request.term })) }
      }
      case 'swap':
        return this.#swap(`deliveries/${id}`, request)
      case 'store': {
        const written = ledger.put(request.isInherited ? this.#adapted(request.order) : request.order)
        if (request.isToRun) drive(ledger.orders.get(id)!)
        await written
        break
      }
      case 'drop':
        await ledger.record({ t: 'order-moved', id })
        break
      case 'probe': {
        const params = { id, isBelowFloor: records.isBelowFloor(subject) }
        const answer = await calls.call({ name: request.to }, DELIVERY_DRIVES, params, { timeoutMs: callTimeoutMs, signal })
        return { type: 'probed', isCoordinator: answer.drives }
      }
      case 'find':
        return { type: 'found', found: await this.#find(id) }
      case 'forward': {
        const { to: name, command, mayTakeOver, signed } = request
        const params = { id, command, mayTakeOver, signed: signed as OrderSignature | undefined }
        if (name === calls.selfName) await this.#obey(params, name)
        else await calls.call({ name }, DELIVERY_COMMAND, params, { timeoutMs: COMMAND_TIMEOUT_MS, signal })
        break
      }
      case 'steer': {
        const delivery = running(id)
        // The command does not say who has sent it.
        const isReplaceable = this.#parts.ledger.orders.get(id)?.standing !== undefined
        if (request.command === 'cancel')
          delivery?.cancel(
            isReplaceable ? 'a newer standing order has replaced it, or it was cancelled' : 'it was cancelled through the API',
          )
        await (request.command === 'cancel' ? delivery?.ended : delivery?.[request.command]())
      }
    }
    return DONE
  }

  #changesOf({ order, members, hasOrder }: RequestOf<'write'>): Change[] {
    const { records, calls, time, guard } = this.#parts
    const held = records.held(subjectOf(order.id))
    const receiptsOf = (names: readonly string[]): Change[] => [ownerChange(order.lead), ...names.map((name) => memberChange(order, name))]
    // The order has the number of its members, which must fall when one is taken off.
    if (!hasOrder && members.every((name) => Object.hasOwn(order.members, name))) return receiptsOf(members)
    const signed = order.signed ?? guard?.sign(wordsOf(order, order.lead.origin), termsOf(order))
    const isOfSeed = guard?.isSeed === true && order.lead.origin === calls.selfName
    const hasClaim = held?.get(CLAIM_KEY)?.isPinned === true
    // A replica may have missed an earlier write, and would then show a wrong result. So the end comes after all receipts, in one write.
    return [
      ...receiptsOf(order.ended === undefined ? members : [...new Set([...members, ...Object.keys(order.members), ...namesIn(held)])]),
      ...(isOfSeed ? [{ key: SEED_KEY, value: true }] : []),
      ...orderChanges(signed === undefined ? order : { ...order, signed }, time.now()),
      ...(hasClaim ? [{ key: CLAIM_KEY, value: undefined }] : []),
    ]
  }

  async #swap(key: string, { next }: RequestOf<'swap'>): Promise<Result<OrderRecord>> {
    const decisions = this.#parts.decisions!
    const found = await decisions.get(key)
    const known: EtcdEntry | undefined = found && etcdEntryOf(found.value)
    const entry = next(known)
    return {
      type: 'swapped',
      known,
      isSwapped: entry !== 'keep' && (await decisions.swap(key, found?.revision ?? 0, JSON.stringify(entry))),
    }
  }

  /** Sets the fields of an inherited order that the machine only passes on: its rights, the tracker and the text of the error. */
  #adapted(inherited: OrderRecord): OrderRecord {
    const { ledger, calls, records, guard } = this.#parts
    const { signed: replicated, ended, ...order } = inherited
    const isOthers = order.lead !== undefined && order.lead.origin !== calls.selfName
    const own = order.lead?.origin === calls.selfName ? ledger.orders.get(order.id) : undefined
    // An origin signs its operator's orders anew each time.
    const signed = own === undefined ? replicated : own.signed
    const isTracker = order.ticket.trackers[0] === calls.selfAddress
    const adapted = {
      ...order,
      ...(isOthers && inheritedRights(guard, inherited as LedOrder, records.held(subjectOf(order.id)))),
      signed,
      ...(order.isTracker && !isTracker && { orphanedAttempt: order.attempt }),
      isTracker,
    }
    if (ended === undefined) return adapted
    const { error: before, ...end } = ended
    const missing = partialError(order)
    const error = missing && (before === undefined || before.code === 'delivery-partial' ? serialiseError(missing) : before)
    return { ...adapted, ended: error === undefined ? end : { ...end, error } }
  }
}

function viewOf({ ledger, records, calls, guard, running }: LeadershipParts): LeadershipView<OrderRecord> {
  return {
    own: (id) => ledger.orders.get(id),
    head: (id) => headOf(records.held(subjectOf(id))),
    replica: (id) => orderOf(records.held(subjectOf(id))),
    ballot: (id) => ballotOf(records.held(subjectOf(id))),
    isPinned: (id) => records.isPinned(subjectOf(id)),
    writtenAt: (id) => records.held(subjectOf(id))?.get(ORDER_KEY)?.at ?? 0,
    replicaNodes: (id) => records.replicas.of(subjectOf(id)),
    status(name) {
      const status = calls.member(name)?.status
      return calls.isLive(name) ? 'live' : status === undefined ? 'unknown' : status === 'left' ? status : 'dead'
    },
    mayStandBy: (name) => guard === undefined || calls.member(name)?.isSeed !== false,
    coordinator: (id) => running(id) && (running(id)!.isHeldUp ? 'held-up' : 'running'),
  }
}

function errorOf(failure: Failure): PolycastError {
  return isPolycastError(failure) ? failure : new PolycastError(failure.code as ErrorCode, failure.params)
}

function commandWords(id: string, command: Command, origin: string): OrderWords {
  return { kind: 'command', id, origin, name: command, dest: '', createDirectories: false }
}
