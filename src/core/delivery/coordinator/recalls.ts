/**
 * Tells the members that may still carry out a delivery that it has ended: members that were down or cut off, or did not answer. Each is
 * told when it is live, also after a restart of this node. docs/specs/03-deliveries.md §5.
 */
import { backoffMs } from '../../lib/backoff.ts'
import type { Failure } from '../receipt.ts'
import type { CoordinatorContext } from './coordinator-context.ts'
import type { Call, CallResult, CoordinatorOptions } from './coordinator-types.ts'
import { MemberDeadlines } from './member-deadlines.ts'

const RECALL_BACKOFF = { firstMs: 500, maxMs: 60_000 }
/** Receivers end by themselves some seconds after their deadline, so later recalls are needless. */
const DEADLINE_MARGIN_MS = 60_000

export class Recalls<Request> {
  readonly #context: CoordinatorContext<Request>
  readonly #untold = new Map<string, { isCalling: boolean; failures: number }>()
  /** The members whose answer is worth waiting for. A suspect member is told, but not waited for. */
  readonly #awaited = new Set<string>()
  readonly #pauses = new MemberDeadlines()
  readonly #expiresAt: number
  #stage: 'unstarted' | 'telling' | 'over' = 'unstarted'

  constructor(context: CoordinatorContext<Request>, untold: readonly string[]) {
    const { order } = context.options
    this.#context = context
    for (const name of untold) this.#untold.set(name, { isCalling: false, failures: 0 })
    this.#expiresAt = order.timeoutMs === 0 ? Infinity : order.givenAt + order.timeoutMs + DEADLINE_MARGIN_MS
  }

  get untold(): string[] {
    return [...this.#untold.keys()]
  }

  get isAwaitingAnswers(): boolean {
    return this.#awaited.size > 0
  }

  get isFinished(): boolean {
    return this.#stage === 'over' || this.#untold.size === 0
  }

  get nextDeadline(): number {
    return this.#stage === 'telling' && !this.isFinished ? Math.min(this.#pauses.earliest(), this.#expiresAt) : Infinity
  }

  start(): void {
    if (this.#stage !== 'unstarted') return
    if (this.#context.now >= this.#expiresAt) return this.close()
    this.#stage = 'telling'
    for (const name of this.#untold.keys()) {
      if (this.#context.options.members.get(name)?.status === 'alive') this.#awaited.add(name)
      this.tell(name)
    }
  }

  close(): void {
    this.#stage = 'over'
    this.#awaited.clear()
  }

  retry(): void {
    if (this.#context.now >= this.#expiresAt) return this.close()
    for (const name of this.#pauses.takeDue(this.#context.now)) this.tell(name)
  }

  /** Calls a member now, if it is untold and live. */
  tell(member: string): void {
    const recall = this.#untold.get(member)
    if (this.#stage !== 'telling' || recall === undefined) return
    if (!this.#context.isLive(member)) return void this.#awaited.delete(member)
    if (recall.isCalling) return
    recall.isCalling = true
    this.#pauses.delete(member)
    this.#context.emit({ type: 'call', call: { member, method: 'cancel', error: whyOver(this.#context.options, member) } })
  }

  /** A member that follows another coordinator is told by that one. */
  called({ member }: Call, result: CallResult): void {
    const recall = this.#untold.get(member)
    if (recall === undefined) return
    if (result.state !== 'failed' || result.error.code === 'delivery-moved') return this.told(member)
    const { now, options } = this.#context
    recall.isCalling = false
    this.#pauses.set(member, now + backoffMs(RECALL_BACKOFF, ++recall.failures, options.random))
  }

  told(member: string): void {
    this.#awaited.delete(member)
    this.#pauses.delete(member)
    if (this.#untold.delete(member)) this.#context.record({ t: 'order-told', member })
  }
}

/** The reason why a member must no longer carry an order out. */
export function whyOver({ order, selfName, describe }: CoordinatorOptions, member: string): Failure {
  const code = order.members[member]?.error?.code
  const isCancelled = order.ended?.isCancelled === true || code === 'cancelled'
  const without = `it ended at ${selfName} without this machine${code === undefined ? '' : ` (${code})`}`
  return describe({ code: 'cancelled', params: { reason: isCancelled ? `it was cancelled at ${selfName}` : without } })
}
