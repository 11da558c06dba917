/**
 * The timer of a machine whose next deadline mostly moves away. One that is due sooner stays: setting it anew for each message would cost more than
 * waking once too often.
 */
export class WakeTimer {
  readonly #wake: () => void
  readonly #now: () => number
  #timer: NodeJS.Timeout | undefined
  #dueAt = Infinity

  /** `wake` sees what is due, and arms the timer again. */
  constructor(wake: () => void, now: () => number) {
    this.#wake = wake
    this.#now = now
  }

  /** Wakes at that time, ms, or before. */
  arm(deadline: number): void {
    if (deadline >= this.#dueAt) return
    clearTimeout(this.#timer)
    this.#dueAt = deadline
    this.#timer = setTimeout(this.#due, Math.max(0, Math.ceil(deadline - this.#now())))
    this.#timer.unref()
  }

  stop(): void {
    clearTimeout(this.#timer)
  }

  readonly #due = (): void => {
    this.#dueAt = Infinity
    this.#wake()
  }
}
