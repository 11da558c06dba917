import { orCancelled } from '../../../deliveries/contents/content-fetcher.ts'
import type { ArrivingBlob } from '../../../deliveries/contents/blobs/blob-supply.ts'

/** Resolves once an opened blob is whole; the caller must release it. Errors: those of its transfer, cancelled. */
export async function wholeBlob(blob: ArrivingBlob, signal: AbortSignal): Promise<ArrivingBlob> {
  try {
    await orCancelled(blob.whole, signal)
    return blob
  } catch (error) {
    blob.release()
    throw error
  }
}
