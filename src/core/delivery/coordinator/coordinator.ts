/**
 * The coordinator of one delivery: it offers the order to its members, gathers their receipts, and ends it. docs/specs/03-deliveries.md.
 *
 *     restored ─▶ running ─▶ completing ───────────────────────▶ ended
 *         │          ├─────▶ stopping ─▶ telling ─▶ correcting ─▶ ended
 *         └──────────┴─────▶ closed
 *
 * After a restart or a failover a new machine resumes from the order in the ledger. An input about one member costs the same however many
 * members there are, apart from a logarithm. Only the start, the end, a new ticket and a new batch touch each member that they concern.
 */
import { hasTimeout } from '../order.ts'
import { shortfallOf, wasTooLate } from '../receipt.ts'
import type { Failure, MemberReceipt } from '../receipt.ts'
import { CoordinatorContext } from './coordinator-context.ts'
import type {
  Answer,
  CoordinatorInput,
  CoordinatorOptions,
  CoordinatorOutput,
  MemberProgress,
  ReceiverRequest,
} from './coordinator-types.ts'
import { Recalls, whyOver } from './recalls.ts'
import type { Recipient, Roster } from './roster.ts'
import { RunningDelivery } from './running-delivery.ts'
import { failedReceipt, strayReceipt, timeoutReceipt, unconfirmedReceipt } from './written-receipts.ts'

type Phase<Request> = Unended<Request> | Ended<Request> | { readonly is: 'closed' }

/** `restored`: it is not known yet whether this node still leads the order, so no member is called or answered. */
interface Unended<Request> {
  readonly is: 'restored' | 'running'
  readonly run: RunningDelivery<Request>
}

type Ended<Request> = { readonly recalls: Recalls<Request> } & (
  | { readonly is: 'completing' | 'ended' }
  /** The end of a delivery that was cut short goes to the disk: for the first time, or again with late receipts. */
  | { readonly is: 'stopping' | 'correcting'; readonly stop: Stop }
  /** The standbys and the members are told. A standby must not resume a cancelled delivery, so the copy is always waited for. */
  | { readonly is: 'telling'; readonly stop: Stop; isCopied: boolean; patienceEndsAt: number }
)

/** A delivery that was cancelled, has failed or has run out of time. */
interface Stop {
  readonly roster: Roster
  /** The members that had no receipt. */
  readonly stopped: readonly Recipient[]
  /** Those of them that may have begun a switch or a hook, which a recall does not stop. */
  readonly inTurn: readonly Recipient[]
  readonly isCancelled: boolean
  readonly error: Failure | undefined
}

/** How long the end of a delivery waits for its members' answers. */
const PATIENCE_MS = 2_000

export class Coordinator<Request> {
  readonly #context: CoordinatorContext<Request>
  #phase: Phase<Request>
  #isFinished = false

  constructor(options: CoordinatorOptions) {
    const context = new CoordinatorContext<Request>(options)
    const { ended, untold = [] } = options.order
    this.#context = context
    this.#phase =
      ended === undefined ? { is: 'restored', run: new RunningDelivery(context) } : { is: 'ended', recalls: new Recalls(context, untold) }
  }

  get phase(): 'restored' | 'running' | 'completing' | 'stopping' | 'telling' | 'correcting' | 'ended' | 'closed' {
    return this.#phase.is
  }

  /** Whether a standing rollout can only go on when absent members return. */
  get lacksTrials(): boolean {
    return this.#run?.policy.lacksTrials === true
  }

  /** The sentence that is shown with a running delivery. */
  get notice(): string | undefined {
    return this.#run?.notice
  }

  /** Whether the next step waits for nodes that do not answer. */
  get isHeldUp(): boolean {
    return this.#run?.isHeldUp === true
  }

  /** Whether a member still waits for the content. */
  get isContentAwaited(): boolean {
    return this.#run?.roster.isContentAwaited === true
  }

  /** The members of a running delivery that have no receipt. */
  get openMembers(): Iterable<MemberProgress> {
    return this.#run?.roster.open ?? []
  }

  progressOf(member: string): MemberProgress | undefined {
    return this.#run?.roster.get(member)
  }

  handle(input: CoordinatorInput<Request>, now: number): void {
    const phase = this.#phase
    this.#context.now = now
    if (input.type === 'confirm' || input.type === 'ready' || input.type === 'receipt')
      this.#context.answer(input.request, this.#answer(input))
    else if ('run' in phase) this.#handleUnended(phase, input)
    else if (input.type === 'pause' || input.type === 'resume') this.#context.answer(input.request, { state: 'recorded' })
    else if ('recalls' in phase) this.#handleEnded(phase, input)
    this.#advance()
  }

  handleTimeout(now: number): void {
    const phase = this.#phase
    this.#context.now = now
    if (phase.is === 'running') {
      if (now < this.#timeoutAt) phase.run.handleTimeout()
      else this.#stop(phase.run, (recipient) => timeoutReceipt(this.#context, recipient), false)
    }
    if ('recalls' in phase) phase.recalls.retry()
    if (phase.is === 'telling' && now >= phase.patienceEndsAt) phase.patienceEndsAt = Infinity
    this.#advance()
  }

  nextDeadline(): number {
    const phase = this.#phase
    if (phase.is === 'running') return Math.min(phase.run.nextDeadline, this.#timeoutAt)
    return 'recalls' in phase ? Math.min(phase.recalls.nextDeadline, phase.is === 'telling' ? phase.patienceEndsAt : Infinity) : Infinity
  }

  drain(): CoordinatorOutput<Request>[] {
    return this.#context.drain()
  }

  get #run(): RunningDelivery<Request> | undefined {
    return 'run' in this.#phase ? this.#phase.run : undefined
  }

  get #timeoutAt(): number {
    const { order } = this.#context.options
    return hasTimeout(order) ? order.givenAt + order.timeoutMs : Infinity
  }

  #handleUnended({ is, run }: Unended<Request>, input: Exclude<CoordinatorInput<Request>, ReceiverRequest>): void {
    const context = this.#context
    switch (input.type) {
      case 'start':
        this.#phase = { is: 'running', run }
        return is === 'restored' ? run.start() : undefined
      case 'member':
        // The start looks at all members.
        return is === 'running' ? run.memberChanged(input.name) : undefined
      case 'retired':
        return is === 'running' ? run.retired(input.name) : undefined
      case 'supply':
        return run.supplyChanged()
      case 'provider-lost':
        return run.rescue()
      case 'renewed':
        return run.renewed(input.error)
      case 'called':
        return run.called(input.call, input.result)
      case 'committed':
        return run.committed(input.hindrance)
      case 'replaced-ended':
        if (input.notice !== undefined) run.notify(input.notice)
        return context.emit({ type: 'at-rest' })
      case 'progress':
        return run.progress(input.members)
      case 'hung-disk': {
        const recipient = run.roster.get(input.member)
        if (recipient !== undefined) recipient.hungDisk = input.point
        return
      }
      case 'notice':
        return run.notify(input.notice)
      case 'offer-again': {
        const recipient = run.roster.get(input.member)
        return recipient !== undefined && recipient.receipt === undefined ? run.offer(recipient) : undefined
      }
      case 'cancel': {
        const error = context.options.describe({ code: 'cancelled', params: { reason: input.reason } })
        return this.#stop(run, (recipient) => failedReceipt(context, recipient, error), true, error)
      }
      case 'fail':
        // By its receipts a standing order that has served its first members would be `done`, although later members get nothing.
        return this.#stop(run, (recipient) => failedReceipt(context, recipient, input.error), run.policy.isThrough, input.error)
      case 'pause':
      case 'resume':
        return run.policy.steer(input.type, input.request)
      case 'step-down':
      case 'close':
        this.#phase = { is: 'closed' }
        return this.#halt(run)
      case 'synced':
      case 'copied':
        return
    }
  }

  /** Results of the work of earlier phases are ignored. */
  #handleEnded(phase: Ended<Request>, input: CoordinatorInput<Request>): void {
    const { recalls } = phase
    switch (input.type) {
      case 'start':
        return phase.is === 'ended' ? recalls.start() : undefined
      case 'member':
        return recalls.tell(input.name)
      case 'called':
        if (input.call.method !== 'cancel') return
        if (input.result.state === 'ended' && wasTooLate(input.result.receipt))
          this.#correct(phase, { ...input.result.receipt, member: input.call.member })
        return recalls.called(input.call, input.result)
      case 'synced':
        return this.#synced(phase)
      case 'copied':
        if (phase.is === 'telling') phase.isCopied = true
        return
      case 'close':
        return recalls.close()
      default:
    }
  }

  #answer(request: ReceiverRequest): Answer {
    const phase = this.#phase
    const { options, now } = this.#context
    const { order } = options
    const { member } = request
    if (phase.is === 'restored' || phase.is === 'closed') return { state: 'refused', reason: 'not-leading' }
    const recipient = this.#run?.roster.get(member)
    if (phase.is === 'running' ? recipient === undefined : !Object.hasOwn(order.members, member)) {
      const isLeftOut = this.#context.isLive(member) && !options.members.isSelected(member)
      const isForgotten = this.#run?.policy.isStanding === true && request.type !== 'receipt' && !isLeftOut
      return { state: 'refused', reason: isForgotten ? 'not-back-yet' : 'not-a-member' }
    }
    const status = (phase.is === 'running' ? recipient?.receipt : order.members[member])?.status
    if (request.type === 'receipt') {
      // The name in the message is not trusted.
      const receipt = { ...request.receipt, member }
      if ('run' in phase) phase.run.receipt(recipient!, request.attempt, receipt)
      else {
        if (status !== 'done' && (!('stop' in phase) || wasTooLate(receipt))) this.#correct(phase, receipt)
        phase.recalls.told(member)
      }
      return { state: 'recorded' }
    }
    // The failed receipt may be that of an earlier try, which has crossed with the offer of this one.
    if (status === 'failed' && this.#run?.policy.isThrough === true) return { state: 'standing', ageMs: Math.max(0, now - order.givenAt) }
    if (status === 'failed' || (phase.is !== 'running' && status !== 'done')) return { state: 'over', error: whyOver(options, member) }
    if (request.type === 'ready' && this.#run?.ready(recipient!, request) !== true) return { state: 'waiting' }
    const isFirst = request.type === 'ready' && this.#run?.policy.isFirstDue === true
    return { state: 'standing', ageMs: Math.max(0, now - order.givenAt), isFirst: isFirst || undefined }
  }

  /** Makes the changes of phase that follow from the state. */
  #advance(): void {
    const before = this.#phase
    if (before.is === 'running' && before.run.flush()) {
      this.#phase = { is: 'completing', recalls: this.#end(before.run, false, undefined) }
      this.#context.emit({ type: 'ended' })
    }
    if (before.is === 'telling' && before.isCopied && (!before.recalls.isAwaitingAnswers || before.patienceEndsAt === Infinity))
      this.#conclude(before.stop, before.recalls)
    const phase = this.#phase
    if (this.#isFinished || !(phase.is === 'closed' || (phase.is === 'ended' && phase.recalls.isFinished))) return
    this.#isFinished = true
    this.#context.emit({ type: 'finished' })
  }

  /** Ends the delivery for all members without a receipt. */
  #stop(run: RunningDelivery<Request>, receiptFor: (recipient: Recipient) => MemberReceipt, isCancelled: boolean, error?: Failure): void {
    const { roster } = run
    const stopped = [...roster.open]
    const { options, now } = this.#context
    const maySwitch = ({ name, mayRun, windowAt = 0 }: Recipient): boolean =>
      mayRun && run.policy.isTurnOf(name) && windowAt <= options.clockAt(now)
    const inTurn = options.order.steps === undefined ? [] : stopped.filter(maySwitch)
    for (const recipient of stopped) run.write(recipient, receiptFor(recipient))
    this.#phase = { is: 'stopping', stop: { roster, stopped, inTurn, isCancelled, error }, recalls: this.#end(run, isCancelled, error) }
  }

  #end(run: RunningDelivery<Request>, isCancelled: boolean, error: Failure | undefined): Recalls<Request> {
    const untold = run.roster.all().flatMap(({ name, mayRun }) => (mayRun ? [name] : []))
    this.#recordEnd(isCancelled, error ?? this.#partialError(run.roster), untold)
    this.#halt(run)
    return new Recalls(this.#context, untold)
  }

  #halt(run: RunningDelivery<Request>): void {
    run.policy.answerCommands()
    this.#context.emit({ type: 'halted' })
  }

  /** Nobody is told of an end before it is on the disk, so a restart never resumes an order that members have given up. */
  #synced(phase: Ended<Request>): void {
    const { recalls } = phase
    if (phase.is === 'correcting') return this.#announce(phase.stop, recalls)
    if (phase.is !== 'stopping' && phase.is !== 'completing') return
    this.#context.emit({ type: 'copy' })
    recalls.start()
    const patienceEndsAt = this.#context.now + PATIENCE_MS
    this.#phase = 'stop' in phase ? { is: 'telling', stop: phase.stop, recalls, isCopied: false, patienceEndsAt } : { is: 'ended', recalls }
  }

  /** Records a receipt that crossed with the end of the delivery. */
  #correct(phase: Ended<Request>, late: MemberReceipt): void {
    const { anewFrom, contentId = late.contentId } = this.#context.options.order
    // The member has the version from before the source was read again.
    if (anewFrom !== undefined && late.status === 'done' && late.contentId !== contentId) return
    const receipt = strayReceipt(this.#context, late) ?? late
    if ('stop' in phase) phase.stop.roster.end(phase.stop.roster.get(receipt.member)!, receipt)
    this.#context.record({ t: 'order-receipt', receipt })
  }

  /** Late receipts may complete a delivery, but not a standing order that was stopped. */
  #conclude(stop: Stop, recalls: Recalls<Request>): void {
    const { roster, stopped, isCancelled, error } = stop
    const isStanding = this.#context.options.order.standing !== undefined
    const untold = new Set(recalls.untold)
    for (const recipient of stop.inTurn.filter(({ name, receipt }) => untold.has(name) && !wasTooLate(receipt!))) {
      const receipt = unconfirmedReceipt(recipient.receipt!)
      roster.end(recipient, receipt)
      this.#context.record({ t: 'order-receipt', receipt })
    }
    if (!stopped.some(({ receipt }) => receipt?.status === 'done') || (isCancelled && isStanding)) return this.#announce(stop, recalls)
    const rest = this.#partialError(roster)
    this.#recordEnd(isCancelled && rest !== undefined, rest && (error ?? rest), recalls.untold)
    this.#phase = { is: 'correcting', stop, recalls }
  }

  #announce({ stopped }: Stop, recalls: Recalls<Request>): void {
    for (const { receipt } of stopped) this.#context.emit({ type: 'receipt', receipt: receipt! })
    this.#context.emit({ type: 'ended' })
    this.#phase = { is: 'ended', recalls }
  }

  #recordEnd(isCancelled: boolean, error: Failure | undefined, untold: string[]): void {
    const { options, now } = this.#context
    const { order, supply } = options
    this.#context.record({
      t: 'order-ended',
      // The end is computed from the start, so that their difference is the duration even if the clock was set.
      at: order.createdAt + Math.max(0, now - order.givenAt),
      isCancelled,
      sentBytes: supply.sentBytes(),
      error,
      untold: untold.length === 0 ? undefined : untold,
    })
    this.#context.emit({ type: 'sync' })
  }

  #partialError(roster: Roster): Failure | undefined {
    const params = shortfallOf(roster.all().map(({ name, receipt }) => [name, receipt]))
    return params && this.#context.options.describe({ code: 'delivery-partial', params })
  }
}
