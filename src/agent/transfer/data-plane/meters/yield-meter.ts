/** Adds up the time during which a transfer has yielded, by cause. It works from periodic samples of the transfer's state. */
import type { Yielding } from '../../../../core/lib/priority.ts'
import type { TransferFacts } from './transfer-facts.ts'

export class YieldMeter {
  /** `ratedMs` is the part of `ms` in which the other traffic had a known rate, and `bytes` is that traffic. */
  readonly #sums: Map<Yielding['to'], { ms: number; ratedMs: number; bytes: number }> = new Map()

  /** Adds a sample: the transfer has been in this state for `ms`. */
  read(yielding: Yielding | undefined, ms: number): void {
    if (yielding === undefined || ms <= 0) return
    const sum = this.#sums.get(yielding.to) ?? { ms: 0, ratedMs: 0, bytes: 0 }
    sum.ms += ms
    if (yielding.bytesPerSec > 0) sum.ratedMs += ms
    sum.bytes += (yielding.bytesPerSec * ms) / 1000
    this.#sums.set(yielding.to, sum)
  }

  facts(): Pick<TransferFacts, 'yielded'> {
    const yielded = Array.from(this.#sums, ([to, { ms, ratedMs, bytes }]) => ({ to, ms, bytesPerSec: (1000 * bytes) / (ratedMs || 1) }))
    return yielded.length === 0 ? {} : { yielded: yielded.toSorted((a, b) => b.ms - a.ms) }
  }
}

/** A transfer that has yielded for this share of its time says nothing about the speed of its links. */
export const MIN_YIELDED_SHARE = 0.2

/** The time during which a transfer has yielded, for any cause. */
export function yieldedMs({ yielded = [] }: TransferFacts): number {
  return yielded.reduce((sum, { ms }) => sum + ms, 0)
}
