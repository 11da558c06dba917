/**
 * Finds the rate that transfers of a higher priority leave to a lower one, in one direction of a node. docs/specs/24-sharing.md.
 *
 * Sending the higher one first is not enough, because the queues are in the kernel and the network, and other nodes fill them too.
 * Stopping the lower one would idle the links whenever the higher one is slow. So the lower one gets a rate: the most that the node has
 * carried lately, less the need of the higher ones. While their rate changes, they get room to grow. While it is steady, the lower one
 * may try for more, because the links may never have been full.
 */

/** The lower priority keeps this share of the capacity, and at least this rate, so that none of its timeouts fires. */
const TRICKLE_SHARE = 1 / 20
const MIN_TRICKLE_BYTES_PER_SEC = 32 * 1024
/** The shares of the capacity and of the need that are remembered after a second. */
const CAPACITY_KEPT = 0.98
const NEED_KEPT = 0.5
/** A rate is steady if it differs from the need by less than this share of the capacity. */
const STEADY_SHARE = 0.1
/** The factor by which either side may grow in one period. */
const GROWTH = 1.6

export class Leftover {
  /** The last measured rate of the higher priorities. */
  higherBytesPerSec = 0
  #capacity = 0
  #need = 0
  #isSteady = false

  /** Infinity while the higher priorities need next to nothing. */
  get bytesPerSec(): number {
    if (this.#need <= TRICKLE_SHARE * this.#trickle) return Infinity
    return Math.max(this.#trickle, this.#isSteady ? GROWTH * (this.#capacity - this.#need) : this.#capacity - GROWTH * this.#need)
  }

  /** A higher transfer begins, which could use up to this rate. It gets its room before its first byte, so that the queues drain. */
  expect(bytesPerSec: number): void {
    this.#need = Math.min(this.#need + bytesPerSec, GROWTH * Math.max(this.#capacity, this.#trickle))
    this.#isSteady = false
  }

  /** All higher transfers have ended. */
  release(): void {
    this.#need = 0
  }

  /** Takes the bytes of a period: of the higher priorities, and of all. */
  measured(higherBytes: number, allBytes: number, periodMs: number): void {
    const seconds = periodMs / 1000
    const higher = (this.higherBytesPerSec = higherBytes / seconds)
    this.#capacity = Math.max(allBytes / seconds, this.#capacity * CAPACITY_KEPT ** seconds)
    this.#isSteady = Math.abs(higher - this.#need) < STEADY_SHARE * this.#capacity
    this.#need = Math.max(higher, this.#need * NEED_KEPT ** seconds)
  }

  get #trickle(): number {
    return Math.max(MIN_TRICKLE_BYTES_PER_SEC, TRICKLE_SHARE * this.#capacity)
  }
}
