/** The clock of the agent's services. Tests replace it, so that they never have to sleep. */

/** A clock that can be replaced by one that a test moves by hand. */
export interface Clock {
  /** Milliseconds since 1970, unless the clock says otherwise. */
  now(): number
  /** Calls back once after `delayMs`. The returned function cancels. The timer never keeps the process alive. */
  schedule(delayMs: number, callback: () => void): () => void
}

/** The longest delay that Node's timers take; longer ones would fire at once. */
const MAX_DELAY_MS = 2 ** 31 - 1

/**
 * Returns a delay for `setTimeout` that lasts at least `untilMs`, or 0 if that time has passed. Node's timers count whole milliseconds from
 * the start of the current one, so a shorter delay would wake the caller too early.
 */
export function timerDelayMs(untilMs: number): number {
  return untilMs <= 0 ? 0 : Math.min(MAX_DELAY_MS, Math.ceil(untilMs) + 1)
}

/** The machine's clock. */
export const systemClock: Clock = {
  now: () => Date.now(),
  schedule(delayMs, callback) {
    const timer = setTimeout(callback, Math.min(delayMs, MAX_DELAY_MS))
    timer.unref()
    return () => clearTimeout(timer)
  },
}

/** A clock for timeouts, which setting the machine's clock does not move. Its time counts from the start of the thread. */
export const monotonicClock: Clock = { ...systemClock, now: () => performance.now() }

/** The machine's clock for a wait that is part of running work. Its timers keep the process alive. */
export const awakeClock: Pick<Clock, 'schedule'> = {
  schedule(delayMs, callback) {
    const timer = setTimeout(callback, Math.min(delayMs, MAX_DELAY_MS))
    return () => clearTimeout(timer)
  },
}
