/**
 * Says whose turn it is. The kinds of order differ only in this policy:
 *
 *     plain      all members at once; with a timeout, absent members are waited for until then
 *     rolling    one batch after the other
 *     standing   either of these, and after the last receipt each member that comes, at once
 *     undo       any of these; without a known target, only for the members that got the release
 *
 * A step of a rollout counts once half of the order's voters have it, or etcd has. A standby needs more than half, so it always learns of
 * the last step, and a coordinator that was cut off can make no further one. docs/specs/17-records.md §8.
 */
import { backoffMs } from '../../lib/backoff.ts'
import { hasWorked } from '../destination/release-entry.ts'
import { takesReadyFirst, type Rollout } from '../order.ts'
import { isLoss } from '../receipt.ts'
import { Batches } from './batches.ts'
import type { CoordinatorContext } from './coordinator-context.ts'
import type { Roster } from './roster.ts'

/** The state of the rollout's last step. `due` means that the step is not known to be committed, for example after a restart. */
type Step =
  | { readonly is: 'due' | 'decided' }
  | { readonly is: 'committing'; readonly rollout: Rollout; readonly failures: number }
  | { readonly is: 'held-up'; readonly failures: number; readonly retryAt: number }

const COMMIT_BACKOFF = { firstMs: 500, maxMs: 5_000 }

export class TurnPolicy<Request> {
  /** Whether members that match the selector can still join while the order runs. */
  readonly admitsNewcomers: boolean
  /** Whether the order waits for absent members until its timeout. Rolling and standing orders do so only with `requiresAll`. */
  readonly waitsUntilTimeout: boolean
  /** Whether the order goes on after the last receipt. */
  readonly isStanding: boolean
  readonly takesReadyFirst: boolean
  readonly #context: CoordinatorContext<Request>
  readonly #roster: Roster
  /** Undefined if all members go at once. */
  readonly #rolling: { readonly batches: Batches; rollout: Rollout } | undefined
  #isThrough: boolean
  #step: Step
  /** The members of the last committed batch. */
  #turn: ReadonlySet<string> = new Set()
  /** True while the end of the delivery is being committed, in the same way as a step. */
  #isEnding = false
  /** The `pause` and `resume` requests that wait for their step to be committed. */
  readonly #commands: Request[] = []

  constructor(context: CoordinatorContext<Request>, roster: Roster) {
    const { order, members, selfName } = context.options
    const { steps, returnsTo, timeoutMs, rollout, standing, requiresAll } = order
    this.#context = context
    this.#roster = roster
    this.admitsNewcomers = steps?.undoes === undefined || returnsTo !== undefined
    this.waitsUntilTimeout = timeoutMs > 0 && (requiresAll === true || (rollout === undefined && standing === undefined))
    this.isStanding = standing !== undefined
    this.takesReadyFirst = takesReadyFirst(order)
    const rules = {
      skipsAbsent: steps?.undoes !== undefined || rollout?.skipsAbsent === true,
      takesReadyFirst: this.takesReadyFirst,
      needsFirst: steps?.once !== undefined,
      hasWindow: steps?.window !== undefined,
      // An upgrade restarts the agents. The others need a seed to prove theirs, and this node's restart interrupts the rollout.
      lastRankOf: steps?.program && ((name: string) => (name === selfName ? 2 : Number(members.get(name)?.isSeed === true))),
    }
    this.#rolling = rollout && { batches: new Batches(roster, rules), rollout }
    this.#isThrough = standing === 'through'
    this.#step = { is: rollout === undefined ? 'decided' : 'due' }
  }

  /** Whether a standing order has served its first members. */
  get isThrough(): boolean {
    return this.#isThrough
  }

  /** Whether the last step has been committed. */
  get isDecided(): boolean {
    return this.#step.is === 'decided'
  }

  get isPausedByFailures(): boolean {
    return this.#rolling?.rollout.pausedBy === 'failures'
  }

  /** Whether a standing order waits for absent members before it serves latecomers without batches. */
  get lacksTrials(): boolean {
    return this.isStanding && !this.#isThrough && this.#rolling?.batches.lacksTrials(this.#rolling.rollout) === true
  }

  /** Whether the member that has the turn is to run the hook `once`. A latecomer never is, also if all earlier members have gone. */
  get isFirstDue(): boolean {
    return !this.#isThrough && this.#rolling?.batches.isFirstDue === true
  }

  get retryAt(): number {
    return this.#step.is === 'held-up' ? this.#step.retryAt : Infinity
  }

  /** Whether more members have given an upgrade's program up than run it. Members that come later then get no turn. */
  get isHeldBack(): boolean {
    if (!this.#isThrough || this.#context.options.order.steps?.program === undefined) return false
    const { done, failed } = this.#roster.counts
    const limit = Math.max(done, this.#rolling?.rollout.accepted ?? 0)
    return failed > limit && this.#roster.all().filter(({ receipt }) => receipt !== undefined && isLoss(receipt)).length > limit
  }

  isTurnOf(name: string): boolean {
    return this.#rolling === undefined || (this.#isThrough ? !this.isHeldBack : this.#turn.has(name))
  }

  /** Takes the next step if it is due. Returns whether all members have had their turn, so that the order may end or begin to stand. */
  advance(): boolean {
    if (this.#isThrough) return false
    const rolling = this.#rolling
    if (rolling === undefined) return this.#roster.open.size === 0
    // A standing order gives each member that returns its turn at once, so it must not begin to stand during a pause.
    const holdsAbsent = this.isStanding && rolling.rollout.pausedBy !== undefined && this.#roster.counts.absent > 0
    if (this.#roster.open.size > 0 || this.lacksTrials || holdsAbsent) {
      this.#isEnding = false
      const next = this.isDecided ? rolling.batches.nextStep(rolling.rollout) : undefined
      if (next === undefined) this.commit()
      else this.#take(next)
      return false
    }
    if (!this.#isEnding && this.#roster.counts.absent > 0) {
      // When members are absent, it may be this node that is cut off. So it commits the end like a step, which proves that it still leads,
      // before it ends the delivery without them.
      this.#isEnding = true
      rolling.rollout = { ...rolling.rollout }
      if (this.isDecided) this.#step = { is: 'due' }
      this.commit()
    }
    return !this.#isEnding || this.isDecided
  }

  /** Records that a standing order has served its first members. From now on no member has to wait for its turn. */
  stand(): void {
    this.#isThrough = true
    const members = Object.fromEntries(this.#roster.all().map(({ name, receipt }) => [name, receipt ?? null]))
    const isWell = hasWorked({ ...this.#context.options.order, members })
    this.#context.record({ t: 'order-through', hasStoodWell: isWell ? true : undefined })
  }

  /** Carries out an operator's command. */
  steer(command: 'pause' | 'resume', request: Request): void {
    const rolling = this.#rolling
    if (command === 'pause' && (rolling === undefined || this.#isThrough))
      return this.#context.answer(request, { state: 'refused', reason: 'no-batches' })
    if (rolling === undefined) return this.#context.answer(request, { state: 'recorded' })
    const { batches, rollout } = rolling
    this.#commands.push(request)
    if (this.isHeldBack) return this.#take(batches.resumed({ ...rollout, pausedBy: 'failures' }))
    this.#take(command === 'pause' ? { ...rollout, pausedBy: rollout.pausedBy ?? 'operator' } : batches.resumed(rollout))
  }

  /** Commits the last step now, unless it is committed already or a commit is under way. */
  commit(): void {
    const step = this.#step
    if (this.#rolling === undefined || step.is === 'decided' || step.is === 'committing') return
    this.#step = { is: 'committing', rollout: this.#rolling.rollout, failures: step.is === 'held-up' ? step.failures : 0 }
    this.#context.emit({ type: 'commit' })
  }

  /** Takes the result of a commit. Returns the members whose turn begins with it. */
  committed(isAccepted: boolean): string[] {
    const step = this.#step
    if (step.is !== 'committing') return []
    if (!isAccepted) {
      const failures = step.failures + 1
      const { now, options } = this.#context
      this.#step = { is: 'held-up', failures, retryAt: now + backoffMs(COMMIT_BACKOFF, failures, options.random) }
      this.answerCommands()
      return []
    }
    const before = this.#turn
    this.#turn = new Set(step.rollout.turn)
    // While the voters were being asked, a command or the end of the delivery may have made a newer step. That needs its own commit.
    this.#step = { is: step.rollout === this.#rolling?.rollout ? 'decided' : 'due' }
    if (this.isDecided) this.answerCommands()
    else this.commit()
    return step.rollout.turn.filter((name) => !before.has(name))
  }

  answerCommands(): void {
    for (const request of this.#commands.splice(0)) this.#context.answer(request, { state: 'recorded' })
  }

  #take(rollout: Rollout): void {
    // A member of the last batch whose window opens just now must not switch beside the next batch.
    if (this.takesReadyFirst && rollout.turn !== this.#rolling!.rollout.turn) this.#turn = new Set()
    this.#rolling!.rollout = rollout
    this.#context.record({ t: 'order-rollout', rollout })
    if (this.isDecided) this.#step = { is: 'due' }
    this.commit()
  }
}
