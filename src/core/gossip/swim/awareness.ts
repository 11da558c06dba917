/**
 * Local health awareness: a member's doubt about itself. Lifeguard §IV-A (arXiv 1707.00788).
 *
 * If many members do not answer, it is more likely that this member is slow than that they are all dead. Each sign of that raises the
 * score, and each successful probe lowers it. The higher the score, the longer this member's probes wait before they accuse.
 */
import { assert } from '../../lib/assert.ts'

export class Awareness {
  readonly #most: number
  #score = 0

  /** The score stays below `maxMultiplier`. */
  constructor(maxMultiplier: number) {
    assert(maxMultiplier >= 1, 'a multiplier of at least 1')
    this.#most = maxMultiplier - 1
  }

  /** 0 for healthy. */
  get score(): number {
    return this.#score
  }

  apply(delta: number): void {
    this.#score = Math.min(Math.max(this.#score + delta, 0), this.#most)
  }

  /** Scales a time up by the score. */
  scale(ms: number): number {
    return ms * (this.#score + 1)
  }
}
