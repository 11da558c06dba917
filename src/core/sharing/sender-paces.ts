/**
 * Divides the limits of the downlink among those that send to this node (docs/specs/24-sharing.md §4).
 *
 * All senders get the same pace. It rises while their sum is below the limit, so the share that one leaves unused goes to the others.
 */
import { PRIORITIES } from '../lib/priority.ts'
import { LAPSE_MS } from './pacer.ts'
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
}

/** A sender is told at once of a pace that has changed by this factor. */
const TOLD_CHANGE = 1.05

export class SenderPaces<Link> {
  pace: Limits = NO_LIMITS
  /** For each allowance, its limits in the last round, and the pace that they gave. */
  #divided: readonly { readonly limits: Limits; readonly pace: Limits }[] = []
  #neighbours: ReadonlyMap<Link, { sentAt: number; told: Limits; toldAt: number }> = new Map()

  /** Sets the pace that keeps all allowances, which come in the same order in each round. Returns the links that must be told. */
  divide(allowances: readonly Allowance[], { received, sourceBytesPerSec }: Intake<Link>, now: number): Link[] {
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
    return this.#untold(rates.length > 0, now)
  }

  #paceOf({ limits, used }: Allowance, index: number, rates: readonly number[]): Limits {
    const before = this.#divided[index] ?? { limits: NO_LIMITS, pace: NO_LIMITS }
    return byPriority((priority) => {
      const last = before.limits[priority]
      // The root halves each correction, because a pace takes effect only after the data under way.
      const share =
        last === Infinity
          ? Math.max(0, ...rates) / Math.max(1, used[priority])
          : (before.pace[priority] / last) * Math.sqrt(last / Math.max(last / 2, used[priority]))
      return Math.ceil(limits[priority] * Math.min(1, Math.max(1 / rates.length, share)))
    })
  }

  /** While the node receives, neighbours that send nothing are told too, but less often. Any of them may begin at full speed. */
  #untold(isReceiving: boolean, now: number): Link[] {
    const { pace } = this
    const isPacing = PRIORITIES.some((priority) => pace[priority] < Infinity)
    const links: Link[] = []
    for (const [link, neighbour] of this.#neighbours) {
      const { sentAt, told, toldAt } = neighbour
      const hasChanged = PRIORITIES.some((one) => pace[one] > TOLD_CHANGE * told[one] || told[one] > TOLD_CHANGE * pace[one])
      const isDue = isPacing && isReceiving && now - toldAt > LAPSE_MS / 2
      if (!isDue && !(hasChanged && now - sentAt < LAPSE_MS)) continue
      Object.assign(neighbour, { told: pace, toldAt: now })
      links.push(link)
    }
    return links
  }
}
