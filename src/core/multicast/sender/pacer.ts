/**
 * Schedules datagrams at a given rate, with a bounded catch-up.
 *
 * After an idle pause, only a small burst is allowed. A caller that had data but was woken late may catch up more. On a busy machine it is
 * late every time, and would otherwise send a fraction of the rate. The rate control would then take that fraction for the receivers'
 * capacity.
 */
import type { SenderLimits } from '../packets/session-machine-types.ts'

type PacerLimits = Pick<SenderLimits, 'burstMs' | 'lateBurstMs' | 'burstBytes'>

export class Pacer {
  readonly #limits: PacerLimits
  #nextAt: number
  #hasRested = true

  constructor(limits: PacerLimits, now: number) {
    this.#limits = limits
    this.#nextAt = now
  }

  /** When something may be sent. */
  get nextAt(): number {
    return this.#nextAt
  }

  /** There is nothing to send for now. */
  rest(): void {
    this.#hasRested = true
  }

  /** Counts `bytes` that are sent now. */
  charge(bytes: number, bytesPerSec: number, now: number): void {
    const { burstMs, lateBurstMs, burstBytes } = this.#limits
    const bytesPerMs = Math.max(1, bytesPerSec) / 1000
    const earliest = now - Math.min(this.#hasRested ? burstMs : lateBurstMs, burstBytes / bytesPerMs)
    this.#hasRested = false
    this.#nextAt = Math.max(this.#nextAt, earliest) + bytes / bytesPerMs
  }
}
