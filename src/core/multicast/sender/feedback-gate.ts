/**
 * Limits how much incoming feedback is read. Opening a packet costs some ten microseconds, and anybody can send one. So each address that
 * has sent an authentic packet has its own budget, and all other addresses share one. A flood from strangers costs the sender no more than
 * that budget, and takes nothing from known receivers.
 */
import { TokenBucket } from '../packets/token-bucket.ts'

export class FeedbackGate {
  readonly #perReceiver: number
  readonly #maxAddresses: number
  readonly #unknown: TokenBucket
  readonly #known: Map<string, TokenBucket> = new Map()

  constructor(perReceiver: number, unknownTogether: number, maxAddresses: number, now: number) {
    this.#perReceiver = perReceiver
    this.#maxAddresses = maxAddresses
    this.#unknown = new TokenBucket(unknownTogether, unknownTogether, now)
  }

  /** Whether a packet from this address may be read. */
  admits(from: string, now: number): boolean {
    return (this.#known.get(from) ?? this.#unknown).take(now)
  }

  /** An authentic packet came from this address. If the table is full, the address stays on the shared budget. */
  learn(from: string, now: number): void {
    if (this.#known.has(from) || this.#known.size >= this.#maxAddresses) return
    this.#known.set(from, new TokenBucket(this.#perReceiver, this.#perReceiver, now))
  }
}
