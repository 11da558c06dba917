/** A blob that somebody wants whole in the store, whoever has to be asked for the rest of it. */
import { orCancelled } from '../../contents/acquisitions.ts'
import type { ArrivingBlob } from '../../contents/blob-supply.ts'
import { isOfTheSource } from '../blob-stream.ts'

/** Openings of one blob: one may break off because a token has ended, or because whoever gave it has. */
const MAX_TRIES = 4

/**
 * Opens it, and opens it again where it breaks off; resolves once it is whole, and still in use. `begun` is told of each opening.
 * Errors: as `open`, and why it did not come to its end; cancelled.
 */
export async function wholeBlob(
  open: () => Promise<ArrivingBlob>,
  signal: AbortSignal,
  begun: (blob: ArrivingBlob) => void = () => undefined,
): Promise<ArrivingBlob> {
  for (let tries = 1; ; tries++) {
    const blob = await open()
    begun(blob)
    try {
      await orCancelled(blob.whole, signal)
      return blob
    } catch (error) {
      blob.release()
      if (signal.aborted || tries === MAX_TRIES || isOfTheSource(error)) throw error
    }
  }
}
