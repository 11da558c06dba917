/**
 * Divides the limits of the downlink among those that send to this node (docs/specs/24-sharing.md §4).
 *
 * All senders get the same pace. It rises while their sum is below the limit, so the share that one leaves unused goes to the others.
 * A neighbour that sends nothing gets only an equal share, because many may begin at once.
 */
import { PRIORITIES, type Priority } from '../lib/priority.ts'
import { LAPSE_MS } from './frame-pacer.ts'
import { byPriority, MIN_BYTES_PER_SEC, NO_LIMITS, type Limits } from './priority-limits.ts'

/** A limit for each priority, and the rate that has counted against it in the last round. */
export interface Allowance {
  readonly limits: Limits
  readonly used: Limits
}

/** The rates at which the links to all neighbours have received in a round, and at which sources were read, bytes/s. */
export interface Intake<Link> {
  readonly received: ReadonlyMap<Link, number>
  readonly sourceBytesPerSec: number
  /** The lowest priority of the node's transfers. */
  readonly lowest: Priority
}

/** A sender is told at once of a pace that has changed by this factor. */
const TOLD_CHANGE = 1.05

export class SenderPaces<Link> {
  pace: Limits = NO_LIMITS
  /** The paces for neighbours that send, and for those that do not. */
  #toTell = { sender: NO_LIMITS, idle: NO_LIMITS }
  #senders = 0
  /** For each allowance, its limits in the last round, and the pace that they gave. */
  #divided: readonly { readonly limits: Limits; readonly pace: Limits }[] = []
  #neighbours: ReadonlyMap<Link, { sentAt: number; told: Limits; toldAt: number }> = new Map()

  /**
   * Sets the pace so that all allowances are kept. They must come in the same order in each round. Returns the links that must be told,
   * with their paces.
   */
  divide(allowances: readonly Allowance[], { received, sourceBytesPerSec, lowest }: Intake<Link>, now: number): Map<Link, Limits> {
    const rates = sourceBytesPerSec > 0 ? [sourceBytesPerSec] : []
    const neighbours = Array.from(received, ([link, bytesPerSec]) => {
      const neighbour = this.#neighbours.get(link) ?? { sentAt: -Infinity, told: NO_LIMITS, toldAt: -Infinity }
      if (bytesPerSec > MIN_BYTES_PER_SEC) neighbour.sentAt = now
      if (now - neighbour.sentAt < LAPSE_MS) rates.push(bytesPerSec)
      return [link, neighbour] as const
    })
    this.#neighbours = new Map(neighbours)
    this.#divided = allowances.map((allowance, index) => ({ limits: allowance.limits, pace: this.#paceOf(allowance, index, rates) }))
    this.pace = byPriority((priority) => Math.min(...this.#divided.map(({ pace }) => pace[priority])))
    this.#senders = rates.length
    const idleShare = 1 / (received.size + 1)
    const idle = byPriority((priority) => Math.ceil(idleShare * Math.min(...allowances.map(({ limits }) => limits[priority]))))
    // Every `normal` transfer causes a limit for `low` that keeps changing. If the node has no `low` transfer, sending that limit would
    // only cost calls.
    const inUse = (limits: Limits): Limits =>
      byPriority((priority) => limits[PRIORITIES.indexOf(priority) < PRIORITIES.indexOf(lowest) ? lowest : priority])
    this.#toTell = { sender: inUse(this.pace), idle: inUse(idle) }
    return this.#untold(now)
  }

  /** The pace for a neighbour that is new since the last round, if it needs one. */
  firstPace(link: Link): Limits | undefined {
    return this.#isPacing && !this.#neighbours.has(link) ? this.#toTell.idle : undefined
  }

  get #isPacing(): boolean {
    return this.#senders > 0 && PRIORITIES.some((priority) => this.#toTell.sender[priority] < Infinity)
  }

  #paceOf({ limits, used }: Allowance, index: number, rates: readonly number[]): Limits {
    const before = this.#divided[index] ?? { limits: NO_LIMITS, pace: NO_LIMITS }
    return byPriority((priority) => {
      const last = before.limits[priority]
      const spare = last / Math.max(last / 2, used[priority])
      // The square root roughly halves an increase, because a new pace takes effect only after the data under way has arrived. When senders
      // are added, the pace is reduced at once to make room for them.
      const change = Math.min(spare, Math.sqrt(spare)) * (rates.length > this.#senders ? this.#senders / rates.length : 1)
      const share = last === Infinity ? Math.max(0, ...rates) / Math.max(1, used[priority]) : (before.pace[priority] / last) * change
      return Math.ceil(limits[priority] * Math.min(1, Math.max(1 / rates.length, share)))
    })
  }

  /** Neighbours that send nothing are told only often enough to keep their pace from lapsing, and when it ends. */
  #untold(now: number): Map<Link, Limits> {
    const isPacing = this.#isPacing
    const links = new Map<Link, Limits>()
    for (const [link, neighbour] of this.#neighbours) {
      const { sentAt, told, toldAt } = neighbour
      const isSender = now - sentAt < LAPSE_MS
      const pace = !isPacing ? NO_LIMITS : isSender ? this.#toTell.sender : this.#toTell.idle
      const hasEnded = PRIORITIES.some((one) => pace[one] === Infinity && told[one] < Infinity)
      const hasChanged = PRIORITIES.some((one) => pace[one] > TOLD_CHANGE * told[one] || told[one] > TOLD_CHANGE * pace[one])
      const isDue = isPacing && now - toldAt > LAPSE_MS / 2
      if (!isDue && !(isSender ? hasChanged : hasEnded)) continue
      Object.assign(neighbour, { told: pace, toldAt: now })
      links.set(link, pace)
    }
    return links
  }
}
