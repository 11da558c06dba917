/**
 * Finds the rate that transfers of a higher priority leave to a lower one, in one direction of a node. docs/specs/24-sharing.md.
 *
 * Sending the higher one first is not enough, because the queues are in the kernel and the network, and other nodes fill them too.
 * Stopping the lower one would idle the links whenever the higher one is slow. So the lower one gets a rate: the most that the node has
 * carried lately, less the need of the higher ones. A margin stays free as well. Behind full queues, a higher transfer that is being
 * squeezed would look like one that needs little. Now and then the lower one may try for more, because the links may never have been full.
 */
import type { Capacity } from './capacity.ts'

/** The lower priority keeps this share of the capacity, and at least this rate, so that none of its timeouts fires. */
const TRICKLE_SHARE = 1 / 20
const MIN_TRICKLE_BYTES_PER_SEC = 32 * 1024
/** The need of the higher priorities decays over time. This share of it is left after one second. */
const NEED_KEPT = 0.5
/**
 * The margin that stays free is `MARGIN_SHARE` of the capacity, or `MARGIN_NEEDS` times the need of the higher priorities if that is less.
 */
const MARGIN_SHARE = 0.2
const MARGIN_NEEDS = 2
/** The need of a new transfer is overstated by this factor, so that it keeps its room until its swarm has formed. */
const HEAD_START = 3
/** A probe offers a multiple of the spare rate. It goes on for as long as it finds more. */
const PROBE = { everyMs: 5000, forMs: 500, gain: 2 } as const

/** The rates of a period, bytes/s: of the higher priorities, and of all others. */
export interface PeriodRates {
  readonly higher: number
  readonly lower: number
}

export class Leftover {
  /** The last measured rate of the higher priorities. */
  higherBytesPerSec = 0
  readonly #capacity: Capacity
  #need = 0
  /** The rate that a probe offers; 0 outside probes. */
  #probe = 0
  #sinceExpectedMs = Infinity

  /** The caller gives `capacity` the rate of all priorities before each call of `measured`. */
  constructor(capacity: Capacity) {
    this.#capacity = capacity
  }

  /** The limit for the lower priority. It is Infinity while the higher priorities need almost nothing. */
  get bytesPerSec(): number {
    if (this.#need <= TRICKLE_SHARE * this.#trickle) return Infinity
    const margin = Math.min(MARGIN_SHARE * this.#capacity.bytesPerSec, MARGIN_NEEDS * this.#need)
    return Math.max(this.#trickle, this.#probe, this.#capacity.bytesPerSec - margin - this.#need)
  }

  /**
   * A transfer of a higher priority begins, and could use up to this rate. Room is made before its first byte, so that the queues can
   * drain.
   */
  expect(bytesPerSec: number): void {
    this.#need = Math.min(this.#need + HEAD_START * bytesPerSec, HEAD_START * Math.max(this.#capacity.bytesPerSec, this.#trickle))
    if (bytesPerSec > this.#capacity.bytesPerSec) this.#probe = this.#sinceExpectedMs = 0
  }

  /** All higher transfers have ended. */
  release(): void {
    this.#need = 0
  }

  /**
   * Takes the rates of a period. `wallMs` is the time of day, so that nodes whose clocks agree probe at the same time. They have to,
   * because each node limits the others.
   */
  measured({ higher, lower }: PeriodRates, periodMs: number, wallMs: number): void {
    const kept = NEED_KEPT ** (periodMs / 1000)
    const hasFoundMore = higher + lower > this.#capacity.earlierBytesPerSec + MARGIN_SHARE * lower
    // While earlier data of the lower priority still fills the link, the higher priorities cannot show how much they need.
    const isDraining = lower > this.bytesPerSec + MARGIN_SHARE * this.#capacity.bytesPerSec
    const spare = Math.max(this.#capacity.bytesPerSec, higher + lower) - Math.max(higher, this.#need)
    // A probe that has slowed the higher priorities has found the link's capacity.
    const isHarmful = this.#probe > 0 && this.higherBytesPerSec - higher > MARGIN_SHARE * lower
    this.higherBytesPerSec = higher
    this.#sinceExpectedMs += periodMs
    this.#need = Math.max(higher, isDraining ? this.#need : kept * this.#need)
    const isDue = this.#sinceExpectedMs > PROBE.everyMs && wallMs % PROBE.everyMs < PROBE.forMs
    this.#probe = (hasFoundMore || isDue) && !isDraining && !isHarmful ? PROBE.gain * spare : 0
  }

  get #trickle(): number {
    return Math.max(MIN_TRICKLE_BYTES_PER_SEC, TRICKLE_SHARE * this.#capacity.bytesPerSec)
  }
}
