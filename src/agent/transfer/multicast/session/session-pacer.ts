/**
 * The scheduler of sessions. It runs each when it is due, with a finer resolution than the millisecond of timers.
 *
 * Until the next one is due, the thread sleeps in `Atomics.wait`, which wakes within 0.05 to 0.2 ms and uses no CPU. It then runs the
 * session and passes once through the event loop, so that feedback is read and timers fire. Sending from a datagram's callback would allow
 * neither, because that callback runs before all other work of the loop. If nothing is due within a few milliseconds, a timer takes over.
 */

/** A driver that the pacer runs. */
export interface Paced {
  /** Does the work that is due. Returns the latest time for the next turn, ms. */
  turn(now: number): number
}

/**
 * Shorter waits block the thread and longer ones use a timer, ms. Timers fire up to 1.2 ms late. Datagrams that arrive during a blocking
 * wait are read after it.
 */
const NEAR_MS = 2.5

export class Pacer {
  /** False in a thread that has other work. Its drivers ask only for turns that are due at once, and use timers for the rest. */
  readonly mayBlock: boolean
  /** When each is to be run. */
  readonly #due: Map<Paced, number> = new Map()
  readonly #cell: Int32Array = new Int32Array(new SharedArrayBuffer(4))
  #nextAt = Infinity
  /** A run is already scheduled for this turn of the event loop. */
  #isSoon = false
  #timer: NodeJS.Timeout | undefined

  constructor({ mayBlock }: { readonly mayBlock: boolean }) {
    this.mayBlock = mayBlock
  }

  remove(paced: Paced): void {
    this.#due.delete(paced)
  }

  /** Runs a driver in this turn of the event loop, because something changed for it. */
  wake(paced: Paced): void {
    this.#due.set(paced, -Infinity)
    this.#nextAt = -Infinity
    clearTimeout(this.#timer)
    this.#soon()
  }

  readonly #run = (): void => {
    this.#isSoon = false
    const waitMs = this.#nextAt - performance.now()
    if (waitMs > 0) Atomics.wait(this.#cell, 0, 0, waitMs)
    const now = performance.now()
    for (const [paced, dueAt] of this.#due) {
      if (dueAt > now) continue
      const nextAt = paced.turn(now)
      // The driver may have been removed or woken during its turn.
      if (this.#due.get(paced) === dueAt) this.#due.set(paced, nextAt)
    }
    this.#plan()
  }

  #plan(): void {
    let next = Infinity
    for (const dueAt of this.#due.values()) next = Math.min(next, dueAt)
    this.#nextAt = next
    clearTimeout(this.#timer)
    if (next === Infinity) return
    const waitMs = next - performance.now()
    if (waitMs > NEAR_MS) this.#timer = setTimeout(this.#run, Math.floor(waitMs - 1))
    else this.#soon()
  }

  #soon(): void {
    if (this.#isSoon) return
    this.#isSoon = true
    setImmediate(this.#run)
  }
}
