/**
 * The figures with which the sender steers its group's feedback: the group's size and round trip, the back-off before a request, and the
 * interval of reports. docs/specs/07-multicast.md §7.
 */
import { FeedbackBudget } from './feedback-budget.ts'
import { GroupSize } from './group-size.ts'
import { Grtt } from '../packets/grtt.ts'
import type { SenderLimits } from '../packets/session-machine-types.ts'

/** The size of a report on the wire, from which the report interval of a large group is computed. */
const REPORT_WIRE_BYTES = 140

/** Longer round trips are discarded as invalid, ms. */
const MAX_RTT_MS = 10_000

/** The target share of blocks that need no request: normally, and when the back-off has reached its limit. */
const FEW_UNASKED = 0.15
const MANY_UNASKED = 0.7

export class FeedbackSteering {
  readonly #limits: SenderLimits
  readonly #grtt: Grtt
  readonly #size: GroupSize = new GroupSize()
  readonly #budget: FeedbackBudget

  constructor(limits: SenderLimits, now: number) {
    this.#limits = limits
    this.#grtt = new Grtt(limits.initialGrttMs, limits.minGrttMs, limits.maxGrttMs)
    this.#budget = new FeedbackBudget(limits.feedbackBytesPerSec, now)
  }

  get grttMs(): number {
    return this.#grtt.valueMs
  }

  get groupSize(): number {
    return this.#size.value
  }

  /** The longest back-off, ms; 0 in a small group. */
  get backoffMs(): number {
    const { smallGroup, backoffFactor, minBackoffMs, maxBackoffMs } = this.#limits
    if (this.#size.value <= smallGroup) return 0
    return Math.min(maxBackoffMs, Math.max(minBackoffMs, backoffFactor * this.grttMs) * this.#budget.stretch)
  }

  /** How long requests are gathered, ms. Without back-off it only covers simultaneous requests; with it, most of the drawn delays. */
  get aggregateMs(): number {
    const { minAggregateMs, maxAggregateMs } = this.#limits
    const { backoffMs, grttMs } = this
    return Math.min(maxAggregateMs, Math.max(minAggregateMs, backoffMs > 0 ? grttMs + backoffMs / 2 : grttMs / 4))
  }

  /** Time between two reports of a receiver, ms. All reports together take half of the feedback budget. */
  get reportMs(): number {
    const { reportMs, feedbackBytesPerSec } = this.#limits
    return Math.max(reportMs, Math.ceil((this.#size.value * REPORT_WIRE_BYTES * 2000) / feedbackBytesPerSec))
  }

  /** In a large group, a block counts as done when it has had no request for this long, ms. */
  get quietMs(): number {
    return 4 * (this.backoffMs + this.grttMs + this.aggregateMs) + this.#limits.minStatusMs
  }

  /** How long requests for a block take to come, ms; 0 in a small group. */
  get requestsWithinMs(): number {
    return this.backoffMs === 0 ? 0 : 1.5 * (this.backoffMs + this.grttMs + this.aggregateMs)
  }

  /** The share of blocks for which the parity sent ahead should make requests unnecessary. */
  get unaskedShare(): number {
    return this.backoffMs < this.#limits.maxBackoffMs ? FEW_UNASKED : MANY_UNASKED
  }

  /** The session begins with its current members. */
  begin(): void {
    this.#budget.begin(this.#size.value)
  }

  setMembers(count: number): void {
    this.#size.setMembers(count)
  }

  /** Counts a feedback packet with `bytes` of UDP payload. */
  count(bytes: number, now: number): void {
    this.#budget.add(bytes + this.#limits.packetOverheadBytes, now)
  }

  /** The first request of a round came. */
  sampleFirst(backoff: number): void {
    if (this.backoffMs > 0) this.#size.sampleFirst(backoff, this.#size.value)
  }

  /** Measures a round trip from a timestamp that a receiver held and then echoed, ms. Undefined if the result is implausible. */
  sampleRtt(sentUs: number, heldUs: number, nowUs: number, now: number): number | undefined {
    const rttMs = ((nowUs - sentUs - heldUs) | 0) / 1000
    if (rttMs < 0 || rttMs > MAX_RTT_MS) return undefined
    this.#grtt.sample(rttMs, now)
    return rttMs
  }
}
