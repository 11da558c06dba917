/** The timer that wakes a machine of core at its `nextDeadline`. It never keeps the process alive. */
import { systemClock, timerDelayMs } from './clock.ts'
import type { Clock } from './clock.ts'

export interface DeadlineTimerOptions {
  /** The clock of the deadlines, ms. */
  readonly clock: { now(): number }
  /**
   * For hot paths, where nearly every message moves the deadline further away. A lazy timer stays set for the earlier time: one needless
   * wake-up costs less than a new timer for each message. Other timers follow every change, so that an idle agent wakes as rarely as it
   * can.
   */
  readonly isLazy?: boolean
  /** Sets the timer in place of the system, for services whose tests move the clock by hand. */
  readonly timers?: Pick<Clock, 'schedule'>
}

export class DeadlineTimer {
  readonly #wake: () => void
  readonly #clock: { now(): number }
  readonly #isLazy: boolean
  readonly #timers: Pick<Clock, 'schedule'> | undefined
  #cancel: (() => void) | undefined
  #armedFor = Infinity
  /** The timer was set for a deadline that had passed, so it fires as soon as it can. */
  #isOverdue = false
  #isStopped = false

  /** `wake` may be called early. It checks what is due, and arms the timer again. */
  constructor(wake: () => void, { clock, isLazy = false, timers }: DeadlineTimerOptions) {
    this.#wake = wake
    this.#clock = clock
    this.#isLazy = isLazy
    this.#timers = timers
  }

  /** Sets the deadline; Infinity for none. */
  arm(deadline: number): void {
    if (this.#isStopped || (this.#isLazy && deadline >= this.#armedFor)) return
    const waitMs = deadline - this.#clock.now()
    // An unchanged deadline that has passed needs a new timer: gossip's clock counts a sleep of the host, and Node's timers do not.
    if (deadline === this.#armedFor && waitMs > 0) return
    // A new timer waits another millisecond, so a steady stream of inputs would put the wake-up off again and again.
    if (this.#isOverdue && waitMs <= 0) return
    this.#cancel?.()
    this.#armedFor = deadline
    this.#isOverdue = waitMs <= 0
    if (deadline === Infinity) return
    // A lazy timer accepts an early wake-up, so it does without the spare millisecond of `timerDelayMs`.
    const delayMs = timerDelayMs(this.#isLazy ? waitMs - 1 : waitMs)
    this.#cancel = this.#timers?.schedule(Math.max(0, Math.ceil(waitMs)), this.#due) ?? systemClock.schedule(delayMs, this.#due)
  }

  /** Stops the timer for good. */
  stop(): void {
    this.#isStopped = true
    this.#cancel?.()
  }

  readonly #due = (): void => {
    this.#armedFor = Infinity
    this.#isOverdue = false
    this.#wake()
  }
}
