/**
 * A member's own leave, from the intent to the end. docs/specs/04-gossip.md §7.2.
 *
 * The leave is announced twice: first as an intent, which gets time to spread, and then to membership. If both came in one packet, Serf
 * agents might handle them in the wrong order and consider the member failed. Afterwards the member stays for a moment, since not all have
 * heard the news yet and some may still have questions.
 *
 * The intent can only be sent to members that are present. If the last of them goes, as when a whole cluster stops, the leave continues
 * without it.
 */
import type { MemberRules } from './member-rules.ts'
import type { SwimMachine } from '../swim/swim.ts'
import type { SerfState } from './serf-state.ts'

export class Leaving {
  readonly #state: SerfState
  readonly #rules: MemberRules
  readonly #membership: SwimMachine
  /** The deadline for telling membership; Infinity if there is no leave, or membership was told. */
  #leaveAt = Infinity
  #departure: { readonly at: number; readonly isTold: boolean } | undefined
  /** Whether there was any member to tell. */
  #isHeard = false

  constructor(state: SerfState, rules: MemberRules, membership: SwimMachine) {
    this.#state = state
    this.#rules = rules
    this.#membership = membership
  }

  nextDeadline(): number {
    return Math.min(this.#leaveAt, this.#departure?.at ?? Infinity)
  }

  handleTimeout(now: number): void {
    if (now >= this.#leaveAt) this.#tellMembership(now)
    if (this.#departure !== undefined && now >= this.#departure.at) this.#end(this.#departure.isTold)
  }

  /** Begins the leave. If the member only stops, no `leave` line is written to its snapshot, so that it rejoins at its next start. */
  start(isStop: boolean, now: number): void {
    if (this.#state.isLeaving) return
    this.#state.isLeaving = true
    if (!isStop) this.#state.emit({ type: 'snapshot', line: 'leave' })
    this.#isHeard = this.#rules.announceLeave(isStop, now)
    if (this.#isHeard) this.#leaveAt = now + this.#state.times.broadcastTimeoutMs
    else this.#tellMembership(now)
  }

  /** Tells membership once the intent was sent often enough, or no member is left to hear it. Returns whether it did so now. */
  goOn(now: number): boolean {
    const { queues, self } = this.#state
    if (this.#leaveAt === Infinity || (queues.intents.has(self.name) && this.#membership.hasOthers())) return false
    this.#tellMembership(now)
    return true
  }

  /** Membership has spread the leave, or has run out of time. */
  departed(isTold: boolean, now: number): void {
    const { self, times } = this.#state
    self.status = 'left'
    self.changedAt = now
    this.#state.changed('left', self)
    if (this.#isHeard) this.#departure = { at: now + times.leavePropagateDelayMs, isTold }
    else this.#end(isTold)
  }

  #tellMembership(now: number): void {
    this.#leaveAt = Infinity
    this.#membership.handle({ type: 'leave' }, now)
  }

  #end(isTold: boolean): void {
    this.#departure = undefined
    this.#state.emit({ type: 'departed', isTold })
  }
}
