/** The timer that wakes a machine of core at its `nextDeadline`. It never keeps the process alive. */
import { timerDelayMs } from './clock.ts'

export interface DeadlineTimerOptions {
  /** The clock of the deadlines, ms. */
  readonly clock: { now(): number }
  /**
   * For hot paths, where nearly every message moves the deadline further away. A lazy timer stays set for the earlier time: one needless
   * wake-up costs less than a new timer for each message. Other timers follow every change, so that an idle agent wakes as rarely as it
   * can.
   */
  readonly isLazy?: boolean
}

export class DeadlineTimer {
  readonly #wake: () => void
  readonly #clock: { now(): number }
  readonly #isLazy: boolean
  #timer: NodeJS.Timeout | undefined
  #armedFor = Infinity
  /** The timer was set for a deadline that had passed, so it fires as soon as it can. */
  #isOverdue = false
  #isStopped = false

  /** `wake` may be called early. It checks what is due, and arms the timer again. */
  constructor(wake: () => void, { clock, isLazy = false }: DeadlineTimerOptions) {
    this.#wake = wake
    this.#clock = clock
    this.#isLazy = isLazy
  }

  /** Sets the deadline; Infinity for none. */
  arm(deadline: number): void {
    if (this.#isStopped || (this.#isLazy && deadline >= this.#armedFor)) return
    const waitMs = deadline - this.#clock.now()
    // An unchanged deadline that has passed needs a new timer: gossip's clock counts a sleep of the host, and Node's timers do not.
    if (deadline === this.#armedFor && waitMs > 0) return
    // A new timer waits another millisecond, so a steady stream of inputs would put the wake-up off again and again.
    if (this.#isOverdue && waitMs <= 0) return
    clearTimeout(this.#timer)
    this.#armedFor = deadline
    this.#isOverdue = waitMs <= 0
    if (deadline === Infinity) return
    // A lazy timer accepts an early wake-up, so it does without the spare millisecond of `timerDelayMs`.
    this.#timer = setTimeout(this.#due, timerDelayMs(this.#isLazy ? waitMs - 1 : waitMs)).unref()
  }

  /** Stops the timer for good. */
  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  readonly #due = (): void => {
    this.#armedFor = Infinity
    this.#isOverdue = false
    this.#wake()
  }
}
