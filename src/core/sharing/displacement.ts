/** Notices that foreign traffic has taken the place of transfers, as it does when TCP gives way (docs/specs/24-sharing.md §4). */
import type { Traffic } from './interface-share.ts'
import { MIN_BYTES_PER_SEC } from './priority-limits.ts'

/**
 * Transfers count as displaced if they have lost the share `lost` of their highest rate, and foreign traffic has taken the share `gained`
 * of that loss.
 */
const DISPLACED = { lost: 0.3, gained: 0.7 } as const
/** The highest rate is forgotten after a pause of this length, because the next transfer may be slow for its own reasons. */
const PAUSE_MS = 3000

export class Displacement {
  /** The rate of the foreign traffic, while it displaces transfers. */
  bytesPerSec: number | undefined
  /** The traffic when transfers were quickest. */
  #best: Traffic = { own: 0, foreign: 0 }
  #movedAt = -Infinity

  measured({ own, foreign }: Traffic, now: number): void {
    if (own >= this.#best.own || now - this.#movedAt > PAUSE_MS) this.#best = { own, foreign }
    if (own > MIN_BYTES_PER_SEC) this.#movedAt = now
    const lost = this.#best.own - own
    const isDisplaced = lost > DISPLACED.lost * this.#best.own && foreign - this.#best.foreign > DISPLACED.gained * lost
    this.bytesPerSec = isDisplaced ? foreign : undefined
  }
}
