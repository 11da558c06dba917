/** Repeats an attempt with exponential back-off and jitter. State machines use `core/lib/backoff.ts` directly. */
import { backoffMs, type Backoff } from '../core/lib/backoff.ts'
import type { Clock } from './time/clock.ts'
import { pause } from './waiting.ts'

/** An attempt returns this to be repeated. */
export const AGAIN: unique symbol = Symbol('again')

/**
 * Calls `attempt` until it returns something other than AGAIN, and returns that. Returns undefined once the signal has aborted.
 * An error of `attempt` ends the retries. `tries` counts from 1.
 */
export async function retry<T>(
  clock: Pick<Clock, 'schedule'>,
  backoff: Backoff,
  signal: AbortSignal,
  attempt: (tries: number) => Promise<T | typeof AGAIN>,
): Promise<T | undefined> {
  for (let tries = 1; !signal.aborted; tries++) {
    const result = await attempt(tries)
    if (result !== AGAIN) return result
    await pause(clock, retryDelayMs(backoff, tries), signal)
  }
  return undefined
}

/** The pause after `failures` failures in a row, for a caller that has a timer or a loop of its own. */
export function retryDelayMs(backoff: Backoff, failures: number): number {
  return backoffMs(backoff, failures, { float: Math.random })
}
