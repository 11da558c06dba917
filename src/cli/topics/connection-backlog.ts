/**
 * Estimates how long a frame has waited in a connection that its reader did not keep up with. The two ends have unrelated steady clocks.
 * The smallest difference between a frame's arrival and its sending belongs to a frame that has not waited. The clocks may drift or
 * pause, so that difference may grow by the time that the reader has spent idle, waiting for the connection. An estimate errs low.
 */

/** The reader's steady time, and how much of it the reader has spent idle, ms. */
interface ReaderTime {
  readonly now: number
  readonly idleMs: number
}

export class ConnectionBacklog {
  #offsetMs = Infinity
  #idleMs = 0

  /** The time at which a frame was sent, by the reader's clock. `sentAt` is by the sender's. */
  localTimeOf(sentAt: number, { now, idleMs }: ReaderTime): number {
    this.#offsetMs = Math.min(now - sentAt, this.#offsetMs + idleMs - this.#idleMs)
    this.#idleMs = idleMs
    return sentAt + this.#offsetMs
  }

  /** Leaves out idle time in which the reader was not reading. */
  paused(idleMs: number): void {
    this.#idleMs += idleMs
  }
}
