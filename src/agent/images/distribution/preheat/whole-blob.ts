/** Brings a whole blob into the store, and opens it again if its transfer breaks off. */
import { orCancelled } from '../../../deliveries/contents/content-fetcher.ts'
import type { ArrivingBlob } from '../../../deliveries/contents/blobs/blob-supply.ts'
import { isOfTheSource } from '../../../deliveries/contents/blobs/resuming-blob.ts'

/** Attempts for one blob. One may break off because a token has expired or the provider is gone. */
const MAX_TRIES = 4

/**
 * Opens a blob, and again whenever it breaks off. Resolves once it is whole; the caller must release it. `begun` is called for each
 * opening. If `open` gives nothing, so does this.
 * Errors: those of `open` and of the transfer, cancelled.
 */
export async function wholeBlob(
  open: () => Promise<ArrivingBlob | undefined>,
  signal: AbortSignal,
  begun: (blob: ArrivingBlob) => void,
): Promise<ArrivingBlob | undefined> {
  for (let tries = 1; ; tries++) {
    const blob = await open()
    if (blob === undefined) return undefined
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
