/** Turns the abort of an AbortSignal into a PolycastError. */
import { onAbort } from '../../../system/waiting.ts'
import { fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'

/** The error for an aborted signal: its reason where that is a PolycastError, else `cancelled`. */
export function cancelledBy(signal: AbortSignal): PolycastError {
  const reason: unknown = signal.reason
  return isPolycastError(reason) ? reason : fail('cancelled', { reason: 'it was told to stop' }, reason)
}

export function throwIfCancelled(signal: AbortSignal): void {
  if (signal.aborted) throw cancelledBy(signal)
}

/**
 * Yields the parts of a stream until the signal is aborted, then throws the error of `cancelledBy`.
 * `release` frees the stream's resources. It is called at the end, when the reader leaves, and on an abort even before the first read.
 */
export function untilCancelled<T>(
  parts: AsyncIterable<T> | Iterable<T>,
  signal: AbortSignal,
  release: () => Promise<void>,
): AsyncIterable<T> {
  const unlisten = onAbort(signal, () => void release())
  const read = async function* (): AsyncGenerator<T, void> {
    try {
      throwIfCancelled(signal)
      for await (const part of parts) {
        yield part
        throwIfCancelled(signal)
      }
    } catch (error) {
      throwIfCancelled(signal) // the read may have failed because an abort released the stream
      throw error
    } finally {
      unlisten()
      await release()
    }
  }
  return read()
}
