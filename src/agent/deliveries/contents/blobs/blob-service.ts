/** Loads the parts for blobs at their first use, by an engine or by another node. Many agents are never asked for an image. */
import type { DifferenceThreads } from '../../../transfer/differences/difference-threads.ts'
import type { ArrivingBlob, BlobOrder, BlobSupply, LocalBlob } from './blob-supply.ts'
import type { Blobs, BlobsParts } from './blobs.ts'

/** The names of the calls in blob-messages.ts. */
export const BLOB_CALL_NAMES: readonly string[] = ['blob.ask', 'blob.begin', 'blob.standing', 'blob.difference']

type Parts = Omit<BlobsParts, 'layers'> & { readonly threads: () => Promise<DifferenceThreads> }

export class BlobService implements BlobSupply {
  readonly #parts: Parts
  #loading: Promise<Blobs> | undefined

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handleOnceLoaded(BLOB_CALL_NAMES, () => this.#blobs())
  }

  /** Loads the parts now if the last process has left partial blobs, which have to be swept. */
  async start(): Promise<void> {
    if (this.#parts.register.partial().length > 0) await this.#blobs()
  }

  async open(order: BlobOrder, signal: AbortSignal): Promise<ArrivingBlob> {
    return (await this.#blobs()).open(order, signal)
  }

  async held(digest: string): Promise<string | undefined> {
    return (await this.#blobs()).held(digest)
  }

  async put(blob: LocalBlob, signal: AbortSignal): Promise<void> {
    return (await this.#blobs()).put(blob, signal)
  }

  /** As `Blobs.contentsOf`. */
  async contentsOf(digest: string): Promise<string[]> {
    return (await this.#blobs()).contentsOf(digest)
  }

  /** Call this after `closing` has aborted. */
  async close(): Promise<void> {
    // A failure to load was reported to the caller that needed the parts.
    const loaded = await this.#loading?.catch(() => undefined)
    await (loaded ?? this.#parts.register).close()
  }

  #blobs(): Promise<Blobs> {
    return (this.#loading ??= Promise.all([import('./blobs.ts'), this.#parts.threads()]).then(
      ([{ Blobs }, layers]) => new Blobs({ ...this.#parts, layers }),
    ))
  }
}
