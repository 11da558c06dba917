/**
 * A delivery from the order to the last receipt: the coordinator's first two phases.
 *
 * Each member ends with a receipt. That is its own, or one written here if it refused the offer or stayed away. A member that is down or
 * unknown is waited for until the timeout. Without a timeout, the wait ends when it leaves or its grace period is over. A member that comes
 * to life before the end gets a new offer, and one whose transfer stalled gets another ticket. Members that have failed for lack
 * of a provider begin again when the first member is done. A standing order tries all failed members again.
 */
import { isAbsent, isHelpedByTicket, isLoss } from '../receipt.ts'
import type { Failure, MemberReceipt } from '../receipt.ts'
import type { CoordinatorContext } from './coordinator-context.ts'
import type { Call, CallResult, ReceiverRequest } from './coordinator-types.ts'
import { MemberDeadlines } from './member-deadlines.ts'
import { Offers } from './offers.ts'
import { Retries } from './retries.ts'
import { Roster } from './roster.ts'
import type { Recipient } from './roster.ts'
import { TurnPolicy } from './turn-policy.ts'
import { absentReceipt, failedReceipt, stalledReceipt, strayReceipt, unreachedReceipt, vanishedReceipt } from './written-receipts.ts'
import { takesReadyFirst } from '../order.ts'

const PROGRESS_EVERY_MS = 200
/** If a timer fires more than this much too late, the process must have been frozen. */
const FROZEN_MS = 3000
/** An upgraded member stops and starts its agent twice, beside the trial itself. */
const RESTARTS_MS = 180_000
const HELD_BACK = 'Most members have given this program up, so members that come later wait. A resume lets them go on.'

export class RunningDelivery<Request> {
  readonly roster: Roster = new Roster()
  readonly policy: TurnPolicy<Request>
  readonly #context: CoordinatorContext<Request>
  readonly #offers: Offers<Request>
  readonly #retries: Retries<Request>
  /** The ends of the grace periods of members that are dead or unknown. */
  readonly #graces = new MemberDeadlines()
  /** The members that wait for another ticket, with the receipts that they get if there is none. */
  readonly #stalled = new Map<Recipient, MemberReceipt>()
  /** The last attempt that was offered to all. Undefined until the supply of a resumed order is known. */
  #offeredAttempt: number | undefined
  #notice: string | undefined
  /** The notice that tells of another rollout to the same destination. */
  #rivalNotice: string | undefined
  /** The work that `flush` has to do. */
  readonly #due = { step: false, rescue: false, progress: false }
  #quietUntil = -Infinity
  #lacksTrials = false

  constructor(context: CoordinatorContext<Request>) {
    const { order, isNew } = context.options
    this.#context = context
    const turn = new Set(takesReadyFirst(order) ? order.rollout?.turn : [])
    for (const [name, receipt] of Object.entries(order.members)) {
      const recipient = this.roster.add(name, context.isLive(name), receipt ?? undefined)
      // After a resume, any unfinished member may be running the order: the ledger does not record which members were sent an offer.
      recipient.mayRun = !isNew && (receipt === null || isAbsent(receipt))
      if (receipt === null && turn.has(name)) this.roster.update(recipient, { hasBegun: true })
    }
    this.policy = new TurnPolicy(context, this.roster)
    this.#offers = new Offers(context)
    this.#retries = new Retries(context, this.roster)
  }

  get notice(): string | undefined {
    return this.#notice ?? this.#rivalNotice ?? (this.policy.isHeldBack ? HELD_BACK : undefined)
  }

  /** Whether the next step waits for nodes that do not answer. */
  get isHeldUp(): boolean {
    return !this.policy.isDecided && this.#notice !== undefined
  }

  get nextDeadline(): number {
    const progressAt = this.#due.progress || this.roster.hasChanges ? this.#quietUntil : Infinity
    return Math.min(this.#offers.retryAt, this.#graces.earliest(), this.policy.retryAt, this.#retries.nextAt, progressAt)
  }

  start(): void {
    const context = this.#context
    const { members, isNew, graceMs, order } = context.options
    for (const name of members.live()) this.#include(name)
    for (const recipient of this.roster.all()) {
      const { name } = recipient
      this.roster.update(recipient, { isLive: context.isLive(name) })
      // A new order does not wait for a member that is long dead.
      const { status } = members.get(name) ?? {}
      const isSkipped = order.rollout?.skipsAbsent === true && order.requiresAll !== true && (status === 'dead' || status === 'left')
      if (isNew && (isSkipped || (status === 'dead' && members.goneForMs(name) >= graceMs))) this.#settleAbsent(recipient)
      else if (!recipient.isLive) this.#beginGrace(recipient)
      else if (this.policy.isStanding) this.#arrived(recipient)
    }
    // The last coordinator may have stopped before it ended the replaced orders.
    if (this.policy.isThrough) this.#stand()
    if (isNew) this.#offeredAttempt = order.attempt
    else context.emit({ type: 'reopen' })
    for (const recipient of this.roster.open) this.#offers.offer(recipient)
    this.#due.step = true
  }

  /** Does the work that the last input has made due. Returns whether the delivery is complete. */
  flush(): boolean {
    const context = this.#context
    const { step, rescue } = this.#due
    this.#due.step = this.#due.rescue = false
    if (step && this.policy.advance()) {
      const { failed, declined, done } = this.roster.counts
      // A standing order must not replace one that works if it has failed everywhere, or if nobody has run its hook `once`.
      if (!this.policy.isStanding || (failed + declined > 0 && done === 0) || this.policy.isFirstDue) return true
      // If the group is empty, the source may still fail to open. The order must not replace one that works until the source has answered.
      if (context.options.order.opening === undefined) {
        this.policy.stand()
        this.#stand()
      }
    }
    if (step && this.#lacksTrials !== this.policy.lacksTrials) {
      this.#lacksTrials = !this.#lacksTrials
      this.#due.progress = true
    }
    if (rescue && this.roster.isContentAwaited) context.emit({ type: 'rescue' })
    this.#offers.send()
    if ((this.#due.progress || this.roster.hasChanges) && context.now >= this.#quietUntil) {
      this.#due.progress = false
      this.#quietUntil = context.now + PROGRESS_EVERY_MS
      context.emit({ type: 'progress', members: this.roster.takeChanges() })
    }
    return false
  }

  handleTimeout(): void {
    const { now } = this.#context
    // If this node was frozen, it has not heard yet which members have come back, so their grace periods begin again.
    const wasFrozen = now - this.#graces.earliest() > FROZEN_MS
    for (const name of this.#graces.takeDue(now)) {
      if (wasFrozen) this.#beginGrace(this.roster.get(name)!)
      else this.#settleAbsent(this.roster.get(name)!)
    }
    this.#offers.retry()
    for (const recipient of this.#retries.takeDue()) this.#retry(recipient)
    if (this.policy.retryAt <= now) this.policy.commit()
  }

  memberChanged(name: string): void {
    const { members, supply, order } = this.#context.options
    const member = members.get(name)
    const isLive = this.#context.isLive(name)
    if (!isLive && member?.address === supply.trackerAddress()) this.rescue()
    const recipient = isLive ? this.#include(name) : this.roster.get(name)
    if (recipient === undefined) return
    // When a dead member comes back, its calls start afresh. Those that failed while it was dead say nothing about its port.
    if (!recipient.isLive && member?.status === 'alive' && recipient.receipt === undefined) this.#offers.drop(recipient)
    this.roster.update(recipient, { isLive })
    this.#due.step = true
    if (member?.status === 'left' && member.isStopped !== true) this.retired(name)
    if (isLive) this.#arrived(recipient)
    else if (this.roster.get(name) === undefined) return
    else if (recipient.hasBegun === true && recipient.receipt === undefined) this.#beginGrace(recipient)
    else if (this.policy.isThrough) this.#forget(recipient)
    else if (recipient.receipt !== undefined) return
    else if (member?.isStopped === true && (order.requiresAll === true || !this.#goesOnWithoutOff)) this.#beginGrace(recipient)
    // An order with a timeout also waits for a member that has left, as it may be rebooting.
    else if (member?.status === 'left' && !this.policy.waitsUntilTimeout) this.#settleAbsent(recipient)
    else this.#beginGrace(recipient)
  }

  /** The order stops counting a member that will not return. One that has had its turn keeps its result. */
  retired(name: string): void {
    const recipient = this.roster.get(name)
    const { order, members } = this.#context.options
    if (recipient === undefined || recipient.isLive) return
    const isStandingRollout = order.rollout !== undefined && this.policy.isStanding
    const isDispensable = isStandingRollout || (!members.isNamed(name) && this.#mayLeaveOut(recipient))
    if (order.rollout?.skipsAbsent !== true && (order.requiresAll === true || !isDispensable)) return
    if (recipient.receipt === undefined ? recipient.hasBegun !== true : isAbsent(recipient.receipt)) this.#forget(recipient)
  }

  /** Asks the supply to look for another provider now, without waiting for a member to stall. */
  rescue(): void {
    this.#due.rescue = true
  }

  supplyChanged(): void {
    const { attempt, anewFrom, contentId } = this.#context.options.order
    if (this.#offeredAttempt === undefined) this.rescue()
    // A member may have reported the earlier version while the source was being read again.
    for (const recipient of this.#offeredAttempt !== attempt && anewFrom === attempt ? this.roster.all() : [])
      if (recipient.receipt?.status === 'done' && recipient.receipt.contentId !== contentId) this.#reopen(recipient)
    if (this.#offeredAttempt !== attempt) for (const recipient of this.roster.open) this.#offers.offer(recipient)
    this.#offeredAttempt = attempt
    this.#due.step ||= this.policy.isStanding
  }

  renewed(error: Failure | undefined): void {
    const stalled = [...this.#stalled]
    this.#stalled.clear()
    for (const [recipient, receipt] of stalled) {
      if (!this.roster.open.has(recipient)) continue
      if (error === undefined) this.#offers.offer(recipient)
      else {
        this.#context.emit({ type: 'stalled', member: recipient.name, reason: error.message })
        this.#settleStalled(recipient, receipt, error)
      }
    }
  }

  called(call: Call, result: CallResult): void {
    const outcome = this.#offers.called(call, result)
    if (outcome === undefined) return
    const { recipient } = outcome
    switch (outcome.is) {
      case 'taken':
        if (recipient.state === 'waiting') this.roster.update(recipient, { state: 'receiving' })
        this.#due.step = true
        if (outcome.tookOver !== undefined)
          this.#noteRival(`It takes over from ${outcome.tookOver}, an older rollout to the same destination.`)
        return
      case 'occupied':
        return this.#noteRival(`It waits for members that are still switching for ${outcome.rival}, and then takes over.`)
      case 'ended':
        return this.receipt(recipient, outcome.attempt, outcome.receipt)
      case 'refused':
        recipient.mayRun = false
        // Another order has the executable for that member.
        if (outcome.error.code === 'other-processor') return this.#forget(recipient)
        return this.#settle(recipient, failedReceipt(this.#context, recipient, outcome.error))
      case 'unreached':
        this.#settle(recipient, unreachedReceipt(this.#context, recipient, outcome.error))
        return this.#offers.probe(recipient)
      case 'wanting':
        return this.offer(recipient)
    }
  }

  committed(hindrance: string | undefined): void {
    const context = this.#context
    if (hindrance !== undefined && hindrance !== this.#notice) context.emit({ type: 'held-up', reason: hindrance })
    this.notify(hindrance)
    for (const name of this.policy.committed(hindrance === undefined)) {
      const recipient = this.roster.get(name)
      if (recipient === undefined || recipient.receipt !== undefined) continue
      if (recipient.windowAt === undefined) this.roster.update(recipient, { state: 'switching' })
      this.#offers.offer(recipient)
    }
    if (hindrance !== undefined) return
    this.#due.step = true
    if (this.policy.isPausedByFailures && this.roster.open.size > 0) context.emit({ type: 'at-rest' })
  }

  /** Handles a member's report that it has the content of a rolling delivery. Returns whether the member's turn has come. */
  ready(recipient: Recipient, { attempt, opensInMs }: Extract<ReceiverRequest, { type: 'ready' }>): boolean {
    const { now, options } = this.#context
    const { anewFrom = 0, totalBytes = recipient.haveBytes } = options.order
    if (recipient.receipt?.status === 'done') return true
    if (recipient.receipt !== undefined || attempt < anewFrom) {
      this.offer(recipient)
      return false
    }
    const isTurn = opensInMs === undefined && this.policy.isTurnOf(recipient.name)
    // Windows open at full minutes. Rounding keeps the delay of each report from showing as a change.
    const windowAt = opensInMs === undefined ? undefined : 60_000 * Math.round(options.clockAt(now + opensInMs) / 60_000)
    const hasBegun = isTurn && this.policy.takesReadyFirst
    this.roster.update(recipient, { state: isTurn ? 'switching' : 'ready', haveBytes: totalBytes, windowAt, hasBegun })
    this.#due.step = true
    return isTurn
  }

  /** Handles a receipt that a member has sent. A receipt for an earlier attempt counts only if it is `done` and has the current content. */
  receipt(recipient: Recipient, attempt: number, receipt: MemberReceipt): void {
    const { order, supply } = this.#context.options
    // A new coordinator may have missed the report of a loss, and hear only of the failed try to repair it.
    const hasFailedSince = recipient.receipt?.status === 'done' && receipt.status === 'failed' && receipt.at > recipient.receipt.at
    if (this.policy.isStanding && (isLoss(receipt) || hasFailedSince)) return this.#settle(recipient, receipt)
    if (recipient.receipt?.status === 'done') return
    const isOutdated = attempt < (order.anewFrom ?? 0) && receipt.contentId !== order.contentId
    if (attempt < order.attempt && (receipt.status !== 'done' || isOutdated)) return this.offer(recipient)
    recipient.mayRun = false
    if (!isHelpedByTicket(receipt)) return this.#settle(recipient, strayReceipt(this.#context, receipt) ?? receipt)
    if (!supply.isRenewable()) return this.#settleStalled(recipient, receipt, supply.state())
    if (recipient.receipt !== undefined) return
    this.roster.update(recipient, { state: 'waiting' })
    // Members that stall together share one renewal.
    if (this.#stalled.size === 0) this.#context.emit({ type: 'renew' })
    this.#stalled.set(recipient, receipt)
  }

  progress(members: readonly { readonly name: string; readonly haveBytes: number }[]): void {
    for (const { name, haveBytes } of members) {
      const recipient = this.roster.get(name)
      const isFetching = recipient?.state === 'waiting' || recipient?.state === 'receiving'
      if (isFetching && recipient.haveBytes !== haveBytes) this.roster.update(recipient, { state: 'receiving', haveBytes })
    }
    this.#due.progress = true
  }

  notify(notice: string | undefined): void {
    this.#notice = notice
    this.#due.progress = true
  }

  /** Clears a member's receipt, if it has one, and sends it an offer. */
  offer(recipient: Recipient): void {
    if (recipient.receipt !== undefined) this.#reopen(recipient)
    this.#offers.offer(recipient)
  }

  /** Offers the order again to a member that has failed. */
  #retry(recipient: Recipient): void {
    recipient.retryOf = recipient.receipt!.at
    this.offer(recipient)
  }

  #reopen(recipient: Recipient): void {
    this.roster.reopen(recipient)
    this.#context.record({ t: 'order-again', member: recipient.name })
    if (!recipient.isLive) this.#beginGrace(recipient)
  }

  /** Records a member's receipt. */
  write(recipient: Recipient, receipt: MemberReceipt): void {
    const { contentId, totalBytes } = receipt
    this.roster.end(recipient, receipt)
    this.#release(recipient)
    const { order } = this.#context.options
    // When an undo fails, the receipt names the content that the member has kept. That must not become the content of the order.
    if (contentId !== undefined && order.contentId === undefined && (receipt.status === 'done' || order.steps?.undoes === undefined))
      this.#context.record({ t: 'order-sealed', contentId, totalBytes })
    this.#context.record({ t: 'order-receipt', receipt })
  }

  #stand(): void {
    this.#rivalNotice = undefined
    this.#context.emit({ type: 'end-replaced' })
    for (const recipient of this.roster.all()) this.#retries.settled(recipient)
  }

  #noteRival(notice: string): void {
    if (this.#rivalNotice !== undefined || this.policy.isThrough) return
    this.#rivalNotice = notice
    // The notice must reach the followers even if the delivery ends at once.
    this.#quietUntil = -Infinity
    this.#due.progress = true
  }

  /** Finds a live member in the roster, and adds it if the order is for it. */
  #include(name: string): Recipient | undefined {
    const known = this.roster.get(name)
    if (known !== undefined || !this.policy.admitsNewcomers || !this.#context.options.members.isSelected(name)) return known
    this.#context.record({ t: 'order-member', member: name })
    return this.roster.add(name, true)
  }

  #arrived(recipient: Recipient): void {
    const { name, receipt } = recipient
    const isAlive = this.#context.options.members.get(name)?.status === 'alive'
    this.#graces.delete(name)
    if (receipt === undefined ? isAlive : isAbsent(receipt)) this.offer(recipient)
    if (!this.policy.isStanding) return
    // The member may have the content, or need it from a provider that is long gone.
    this.rescue()
    if (receipt?.status === 'done') this.#offers.check(recipient)
  }

  #beginGrace(recipient: Recipient): void {
    const { now, options } = this.#context
    const { name, receipt } = recipient
    const member = options.members.get(name)
    if (member?.isAwaited === true) return
    // A member that only seems dead may answer within its grace period, so a standing order waits for it.
    const isSure = options.order.skipsOff === true || member?.isStopped === true
    if (receipt === undefined && (member?.loss !== undefined || (isSure && this.#isExcused(recipient))))
      return this.#settleAbsent(recipient)
    const program = recipient.hasBegun === true ? options.order.steps?.program : undefined
    const graceMs = program === undefined ? options.graceMs : program.trialMs + RESTARTS_MS
    if (!this.policy.waitsUntilTimeout && receipt === undefined && !this.#graces.has(name)) this.#graces.set(name, now + graceMs)
  }

  get #goesOnWithoutOff(): boolean {
    return this.policy.isStanding || this.#context.options.order.rollout?.skipsAbsent === true
  }

  /** A member that has gone in its turn keeps its receipt, since the content may be the cause. So does the last member of all. */
  #mayLeaveOut({ name }: Recipient): boolean {
    const hasTurn = this.#context.options.order.rollout !== undefined && this.policy.isTurnOf(name)
    return !hasTurn && (this.roster.size > 1 || this.policy.isStanding)
  }

  /**
   * Whether a member that is off is left out, and only named. A standing rollout still counts the dead ones: it may be this node that is
   * cut off, and they would all get an untried content at once.
   */
  #isExcused(recipient: Recipient): boolean {
    const { order, members } = this.#context.options
    const { requiresAll, skipsOff, rollout } = order
    if (requiresAll === true || this.policy.isThrough || !this.#mayLeaveOut(recipient)) return false
    if (!this.policy.isStanding) return skipsOff === true
    return rollout === undefined || (rollout.skipsAbsent !== true && members.get(recipient.name)?.isStopped === true)
  }

  /**
   * Removes an absent member from the order. The list of a standing order would otherwise grow without end, because the machines of an
   * auto-scaling group come and go by the thousand. With `isOff` the order names the member as left out.
   */
  #forget(recipient: Recipient, isOff = false): void {
    this.roster.remove(recipient)
    this.#release(recipient)
    this.#context.record({ t: 'order-member-gone', member: recipient.name, isOff: isOff || undefined })
    this.#due.step = true
  }

  #release(recipient: Recipient): void {
    this.#graces.delete(recipient.name)
    this.#offers.drop(recipient)
  }

  #settleAbsent(recipient: Recipient): void {
    if (recipient.hasBegun !== true && this.#isExcused(recipient)) return this.#forget(recipient, true)
    this.#settle(recipient, (recipient.hasBegun === true ? vanishedReceipt : absentReceipt)(this.#context, recipient))
  }

  #settleStalled(recipient: Recipient, receipt: MemberReceipt, why: Failure | string): void {
    this.#settle(recipient, typeof why === 'string' ? receipt : stalledReceipt(this.#context, recipient, receipt, why))
  }

  /**
   * In an undo without a target, the first receipt that names a content decides which release all members must run. Members that have
   * already reported `done` without a content do not run that release, so their receipts become failures.
   */
  #failStrays(contentId: string | undefined): void {
    if (contentId === undefined) return
    for (const recipient of this.roster.all()) {
      const stray = recipient.receipt && strayReceipt(this.#context, recipient.receipt, contentId)
      if (stray !== undefined) this.#settle(recipient, stray)
    }
  }

  /** In a secured cluster an order fails on a member whose tags have changed. It is just not for that member any more. */
  #hasLeftSelector({ name, isLive }: Recipient, { error }: MemberReceipt): boolean {
    const isRefused = error?.code === 'order-refused' || error?.code === 'tag-not-certified'
    return isRefused && isLive && !this.#context.options.members.isSelected(name)
  }

  #settle(recipient: Recipient, receipt: MemberReceipt): void {
    if ((this.policy.isThrough && !recipient.isLive) || this.#hasLeftSelector(recipient, receipt)) return this.#forget(recipient)
    const { steps, contentId } = this.#context.options.order
    if (steps?.undoes !== undefined && contentId === undefined && receipt.status === 'done') this.#failStrays(receipt.contentId)
    this.write(recipient, receipt)
    this.#context.emit({ type: 'receipt', receipt })
    this.#due.step = true
    if (this.policy.isThrough) this.#retries.settled(recipient)
    if (receipt.status !== 'done') return
    if (this.policy.isStanding) this.#context.emit({ type: 'served' })
    // This member can provide the content for the others, also for those that have failed because nobody had it.
    this.rescue()
    if (this.roster.counts.done > 1 || this.policy.isThrough || this.#context.options.order.rollout !== undefined) return
    for (const other of this.roster.all())
      if (other.isLive && other.receipt !== undefined && isHelpedByTicket(other.receipt)) this.#retry(other)
  }
}
