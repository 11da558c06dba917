/**
 * Schedules reports to single nodes of a link. They are spread at random, so that many nodes do not report to one at the same time, and
 * their rate is limited.
 */
import type { Random } from '../../lib/random.ts'
import { TokenBucket } from '../packets/token-bucket.ts'

/** Reports are spread over this long per node of the link, ms. */
const SPREAD_MS = 5
const MAX_SPREAD_MS = 5000

export class DirectReports {
  readonly #perSec: number
  readonly #random: Random
  readonly #bucket: TokenBucket
  /** When it is due, by node. */
  readonly #due: Map<number, number> = new Map()
  readonly #toldAt: Map<number, number> = new Map()
  #nextAt = Infinity

  constructor(perSec: number, random: Random, now: number) {
    this.#perSec = perSec
    this.#random = random
    this.#bucket = new TokenBucket(perSec, perSec, now)
  }

  nextDeadline(): number {
    return this.#nextAt
  }

  /** How long ago a node was told; Infinity for never. */
  toldAgoMs(node: number, now: number): number {
    return now - (this.#toldAt.get(node) ?? -Infinity)
  }

  /** Schedules a report to a node, on a link with `population` nodes. */
  schedule(node: number, population: number, now: number): void {
    if (this.#due.has(node)) return
    const at = now + this.#random.float() * Math.min(MAX_SPREAD_MS, SPREAD_MS * (population + 1))
    this.#due.set(node, at)
    this.#nextAt = Math.min(this.#nextAt, at)
  }

  forget(node: number): void {
    this.#due.delete(node)
    this.#toldAt.delete(node)
  }

  /** Takes the nodes whose reports are due now. */
  takeDue(now: number): number[] {
    const taken: number[] = []
    this.#nextAt = Infinity
    for (const [node, at] of this.#due) {
      if (at > now) this.#nextAt = Math.min(this.#nextAt, at)
      else if (this.#bucket.take(now)) {
        this.#due.delete(node)
        this.#toldAt.set(node, now)
        taken.push(node)
      } else {
        // Do not use the bucket's `nextAt`. Rounding may leave slightly less than a token at that moment, and the clock must advance to get
        // more.
        this.#nextAt = Math.min(this.#nextAt, now + 1000 / this.#perSec)
      }
    }
    return taken
  }
}
