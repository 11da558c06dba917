/** Spaces sends evenly at a rate that changes often. Unlike a configured limit it allows little burst, since a burst is a queue. */

/** Timers fire late on a busy machine, so the pacer makes up for up to this much unused time, ms. */
const BURST_MS = 30
/** The longest wait after a send, so that a large chunk at a low rate does not look like a stalled transfer, ms. */
const MAX_PAUSE_MS = 4000
/** A link without data for this long is unused, and not merely paced. A receiver's pace lapses after the same time, ms. */
export const LAPSE_MS: number = MAX_PAUSE_MS + 1000

export class FramePacer {
  /** Infinity for no limit. */
  bytesPerSec: number = Infinity
  /** When the next send is allowed. */
  dueAt: number = -Infinity

  /** Changes the rate. Bytes that were sent ahead are paid for at the new one. */
  set(bytesPerSec: number, now: number): void {
    if (this.dueAt > now) this.dueAt = now + Math.min(MAX_PAUSE_MS, ((this.dueAt - now) * this.bytesPerSec) / bytesPerSec)
    if (bytesPerSec === Infinity) this.dueAt = -Infinity
    this.bytesPerSec = bytesPerSec
  }

  sent(bytes: number, now: number): void {
    if (this.bytesPerSec === Infinity) return
    this.dueAt = Math.min(now + MAX_PAUSE_MS, Math.max(this.dueAt, now - BURST_MS) + (1000 * bytes) / this.bytesPerSec)
  }
}
