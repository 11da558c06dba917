/**
 * Tells when some peers have much that others still lack, as in a repeated delivery. In trees a peer gets a stripe from one parent, however
 * slow that is and however many others could send it. docs/specs/02-swarm.md §6.
 */
import type { ForestNode } from '../planning/stripe-forest.ts'
import { PERIODS, TAIL_RUNS } from './measures.ts'

/** A peer that closes this share of its gap in `PERIODS` periods will catch up before a mesh would pay. */
const CLOSED_SHARE = 1 / 4

export class HeadStarts {
  readonly #aheadBytes: number
  /** The mark that peers are compared with: all bytes of a complete peer, or half the bytes of a peer that found them on its own disk. */
  #sourceBytes = 0
  /** When each peer that is behind was last judged, and its bytes then. */
  readonly #behind: Map<string, { readonly at: number; readonly bytes: number }> = new Map()

  constructor(runBytes: number) {
    this.#aheadBytes = TAIL_RUNS * runBytes
  }

  /**
   * Notes a peer's progress, and returns whether it stays far behind a peer with a head start. `sentBytes` are those of the origin, and
   * `periodMs` is that of `TreeLag`, which is long on long paths.
   */
  isBehind({ id, haveBytes, isComplete }: ForestNode, sentBytes: number, periodMs: number, now: number): boolean {
    if (isComplete || haveBytes > sentBytes) this.#sourceBytes = Math.max(this.#sourceBytes, isComplete ? haveBytes : haveBytes / 2)
    const last = this.#behind.get(id)
    if (haveBytes + this.#aheadBytes >= this.#sourceBytes || now - (last?.at ?? -Infinity) < PERIODS * periodMs) return false
    this.#behind.set(id, { at: now, bytes: haveBytes })
    return last !== undefined && haveBytes - last.bytes < CLOSED_SHARE * (this.#sourceBytes - last.bytes)
  }

  forget(id: string): void {
    this.#behind.delete(id)
  }
}
