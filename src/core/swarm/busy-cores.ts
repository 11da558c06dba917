/** Tells from the lateness of a peer's timers whether its machine is short of CPU. The machines of core have no other view of that. */
import { SHORT_WAIT_MS } from './judging/measures.ts'

export class BusyCores {
  /** How late the timers run, smoothed, ms. */
  waitMs = 0
  #busyAt = -Infinity

  /** A timer has run so late. */
  waited(lateMs: number, now: number): void {
    this.waitMs += (lateMs - this.waitMs) / 8
    if (this.waitMs > SHORT_WAIT_MS) this.#busyAt = now
  }

  /** Whether the cores were busy within the last `ms`. */
  wereBusy(ms: number, now: number): boolean {
    return now - this.#busyAt < ms
  }
}
