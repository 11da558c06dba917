/**
 * A long line with a drop-tail buffer, and connections whose windows move as CUBIC's do while they are small. A step is a round trip.
 * `ConnectionCount` decides how many of them are ours. It needs congestion windows and buffers that overflow, which `network.ts` lacks.
 */
import type { Random } from '../../core/lib/random.ts'
import { ConnectionCount } from '../../core/paths/connection-count.ts'

const DELAY_MS = 100

export interface Conditions {
  /** The packets that the line carries in a round trip, and that its buffer holds. */
  readonly packets: number
  readonly buffer: number
  /** The share of packets that are lost at random. */
  readonly loss?: number
  /** Connections of other programs. */
  readonly others?: number
  /** These two are passed on to `ConnectionCount.sampled`. */
  readonly limitedShare?: number
  readonly allowed?: number
}

export class LongLine {
  readonly count: ConnectionCount = new ConnectionCount()
  readonly #random: Random
  #ours: number[] = []
  #theirs: number[] = []
  #now = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** Returns our share of the line, and the average number of our connections. */
  run(
    { packets, buffer, loss = 0, others = 0, limitedShare = 1, allowed }: Conditions,
    seconds: number,
  ): { share: number; connections: number } {
    const steps = (1000 * seconds) / DELAY_MS
    const result = { share: 0, connections: 0 }
    for (let step = 0; step < steps; step++) {
      const ours = Array.from({ length: this.count.wanted }, (_, at) => this.#ours[at] ?? 10)
      const theirs = Array.from({ length: others }, (_, at) => this.#theirs[at] ?? packets / others)
      const load = sum(ours) + sum(theirs)
      const lost = loss + Math.max(0, load - packets - buffer) / load
      const next = (window: number): number => (this.#random.float() < (1 - lost) ** window ? window + 0.53 : 0.7 * window)
      this.#ours = ours.map(next)
      this.#theirs = theirs.map(next)
      const losses = ours.filter((window, at) => this.#ours[at]! < window).length
      const queueMs = (DELAY_MS * Math.max(0, Math.min(buffer, load - packets))) / packets + 3 * this.#random.float()
      this.count.sampled({ packets: sum(ours), losses, limitedShare, delayMs: DELAY_MS, queueMs }, (this.#now += DELAY_MS), allowed)
      result.share += sum(ours) / Math.max(load, packets) / steps
      result.connections += ours.length / steps
    }
    return result
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0)
}
