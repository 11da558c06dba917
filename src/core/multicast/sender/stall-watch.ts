/**
 * Decides whether the oldest block of a full window must stay, and tracks which receivers hold up the session.
 *
 * In a group of up to `exactGroup` members, their reports show which of them lack the block. In a larger group, a block is done when it has
 * had no request for a while. No receiver may hold up the others for long: each gets `stallMs`, plus a small share of the elapsed time.
 * After that its block is given up, and it gets the data by another route.
 */
import type { FeedbackSteering } from './feedback-steering.ts'
import type { Member, MemberTable } from './receiver-table.ts'
import type { SenderBlock } from './sender-block.ts'
import type { SenderLimits } from '../packets/session-machine-types.ts'
import type { RateControl } from '../packets/session-types.ts'

/** The share of time for which a member may hold the session up in the long run. */
const STALL_SHARE = 0.05

/** The session does not wait for a member that has left a poll unanswered for this long, ms. That allows for some lost packets. */
const ANSWER_MS = 60

/** Time between two polls while the session is not stalled, ms. */
const POLL_EVERY_MS = 100

export class StallWatch {
  /** Blocks that left the window while a receiver lacked them. */
  givenUpBlocks = 0
  stalledMs = 0
  readonly #limits: SenderLimits
  readonly #members: MemberTable
  readonly #steering: FeedbackSteering
  /** The start of the current stall, and how far it has been accounted for; Infinity without one. */
  #since = Infinity
  #countedAt = Infinity
  #isToPoll = false
  #polledAt = -Infinity
  readonly #rate: RateControl

  constructor(limits: SenderLimits, members: MemberTable, steering: FeedbackSteering, rate: RateControl) {
    this.#rate = rate
    this.#limits = limits
    this.#members = members
    this.#steering = steering
  }

  get isStalled(): boolean {
    return this.#since !== Infinity
  }

  /** Whether the oldest block of a full window must stay. Call it whenever only the full window keeps a new block from starting. */
  isNeeded(block: SenderBlock, now: number): boolean {
    this.#count(block.block, now)
    const isNeeded = this.#members.count <= this.#limits.exactGroup ? this.#isLacked(block, now) : this.#isAskedFor(block, now)
    if (isNeeded && this.#since === Infinity) {
      this.#since = now
      this.#countedAt = now
      this.#isToPoll = true
    }
    return isNeeded
  }

  /** The window has a place again. */
  end(): void {
    this.#since = Infinity
    this.#countedAt = Infinity
  }

  /** Whether a stall has begun since the previous call. The members are then polled, because their positions may be outdated. */
  takePoll(): boolean {
    const isToPoll = this.#isToPoll
    this.#isToPoll = false
    return isToPoll
  }

  /** All members are asked for a report. */
  polled(now: number): void {
    this.#polledAt = now
    for (const member of this.#members.active.values()) if (member.hearsAt >= member.polledAt) member.polledAt = now
  }

  /** Whether to poll before the window is full, because a member's last known position is far behind. It may be outdated. */
  isBehind(firstBlock: number, sentBlocks: number, windowBlocks: number, now: number): boolean {
    if (this.#members.count > this.#limits.exactGroup || now - this.#polledAt < POLL_EVERY_MS) return false
    if (sentBlocks - firstBlock < windowBlocks / 2) return false
    for (const { firstMissing } of this.#members.active.values()) if (firstMissing < (firstBlock + sentBlocks) / 2) return true
    return false
  }

  /** Reduces each member's `heldUpMs` by its allowance for the elapsed time. */
  forgive(elapsedMs: number): void {
    for (const member of this.#members.active.values()) member.heldUpMs = Math.max(0, member.heldUpMs - STALL_SHARE * elapsedMs)
  }

  /** Charges the time spent with a full window to the members that lack the block, whether or not repairs were sent. */
  #count(block: number, now: number): void {
    if (this.#countedAt === Infinity) return
    const elapsedMs = now - this.#countedAt
    this.#countedAt = now
    this.stalledMs += elapsedMs
    for (const member of this.#members.active.values()) if (member.firstMissing <= block) member.heldUpMs += elapsedMs
  }

  #isLacked({ block }: SenderBlock, now: number): boolean {
    let isLacked = false
    for (const member of this.#members.active.values()) {
      if (member.firstMissing > block) continue
      if (member.heldUpMs < this.#limits.stallMs && !this.#isDeaf(member, now)) return true
      isLacked = true
    }
    if (isLacked) this.givenUpBlocks++
    return false
  }

  /** Whether a member is not worth waiting for: it has not answered a poll, or it is about to be expelled. */
  #isDeaf({ hearsAt, polledAt, receiver }: Member, now: number): boolean {
    return (hearsAt < polledAt && now - polledAt > ANSWER_MS) || this.#rate.isSlow(receiver)
  }

  #isAskedFor(block: SenderBlock, now: number): boolean {
    const isAsked = block.repairAt !== Infinity
    if (!isAsked && now - block.activeAt >= this.#steering.quietMs) return false
    if (now - Math.min(this.#since, now) < this.#limits.stallMs) return true
    if (isAsked) this.givenUpBlocks++
    return false
  }
}
