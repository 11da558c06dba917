/**
 * Waiting that an AbortSignal can cut short.
 *
 * Every function here handles a signal that has aborted already, and removes its listener when the wait is over. Listeners would
 * otherwise pile up on a signal that lives as long as the agent.
 */
import { setMaxListeners } from 'node:events'
import type { Clock } from './time/clock.ts'

/** Calls `listener` once when the signal aborts, or at once if it has aborted already. Returns a function that removes the listener. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  // A signal registers the same function only once, so each caller's listener gets a wrapper of its own.
  const call = (): void => listener()
  // Any number of waits may share a signal. Node would warn of a leak at the eleventh listener, and that warning would be a log line that
  // is not JSON.
  if (signal !== undefined) setMaxListeners(0, signal)
  if (signal?.aborted === true) call()
  else signal?.addEventListener('abort', call, { once: true })
  return () => signal?.removeEventListener('abort', call)
}

/** Resolves when the signal aborts. `undo` runs at that very moment, before any other work can. */
export function whenAborted(signal: AbortSignal, undo?: () => unknown): Promise<void> {
  return new Promise((resolve) => {
    onAbort(signal, () => {
      undo?.()
      resolve()
    })
  })
}

/**
 * Settles like `work`, unless the signal aborts first. It then rejects with `errorOf()`, by default the signal's reason.
 * The work itself is not stopped, and a later failure of it is ignored.
 */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined, errorOf?: () => Error): Promise<T> {
  return new Promise((resolve, reject) => {
    const unlisten = onAbort(signal, () => reject(errorOf?.() ?? (signal?.reason as Error)))
    void work.then(resolve, reject).then(unlisten)
  })
}

/** Resolves after `delayMs`, or as soon as the signal aborts. It never rejects: the caller checks the signal afterwards. */
export function pause(clock: Pick<Clock, 'schedule'>, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve()
    const end = (): void => {
      cancel()
      unlisten()
      resolve()
    }
    const cancel = clock.schedule(delayMs, end)
    const unlisten = onAbort(signal, end)
  })
}

/** Settles like `work`, or resolves with undefined when `timeoutMs` has passed or the signal aborts. The work itself is not stopped. */
export async function within<T>(
  clock: Pick<Clock, 'schedule'>,
  timeoutMs: number,
  work: Promise<T>,
  signal?: AbortSignal,
): Promise<T | undefined> {
  const over = new AbortController()
  const unlisten = onAbort(signal, () => over.abort())
  try {
    return await Promise.race([work, pause(clock, timeoutMs, over.signal) as Promise<undefined>])
  } finally {
    unlisten()
    // Without a reason, `abort` creates an error with a stack trace. That is avoided, because this code runs for each block of a source.
    over.abort('over')
  }
}
