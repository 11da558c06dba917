/** Tries several ways to the same goal, as Happy Eyeballs does with addresses (RFC 8305). */
import { systemClock } from './time/clock.ts'
import { onAbort, within } from './waiting.ts'

/**
 * Resolves with the result of the first way that succeeds. Each way begins when the one before has failed, or has taken `headStartMs`.
 * The others are then aborted, and their late results go to `discard`. If all fail, it rejects with all their messages in one.
 */
export async function firstWay<T>(
  ways: readonly ((signal: AbortSignal) => Promise<T>)[],
  { headStartMs, signal, discard }: { readonly headStartMs: number; readonly signal: AbortSignal; readonly discard: (late: T) => void },
): Promise<T> {
  const over = new AbortController()
  const unlisten = onAbort(signal, () => over.abort(signal.reason))
  const tries: Promise<T>[] = []
  const take = (result: T): T => {
    if (over.signal.aborted) discard(result)
    over.signal.throwIfAborted()
    over.abort()
    return result
  }
  for (const way of ways) {
    if (over.signal.aborted) break
    // The winner must not see the abort that ends the others.
    const own = new AbortController()
    const forget = onAbort(over.signal, () => own.abort(over.signal.reason))
    tries.push(way(own.signal).finally(forget).then(take))
    await within(systemClock, headStartMs, Promise.allSettled(tries.slice(-1)), over.signal)
  }
  try {
    return await Promise.any(tries)
  } catch (error) {
    const messages = new Set((error as AggregateError).errors.map((one) => (one as Error).message))
    throw new Error([...messages].join('; ') || 'there is no way to try', { cause: error })
  } finally {
    unlisten()
  }
}
