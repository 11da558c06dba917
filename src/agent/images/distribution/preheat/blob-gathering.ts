/** Waits for the blobs of an order, and counts their bytes. They stay in use until the end, so that none is evicted for the next. */
import type { Node } from '../../../cluster/node/node.ts'
import type { ArrivingBlob } from '../../../deliveries/contents/blobs/blob-supply.ts'
import type { ByteCounter } from '../../../deliveries/orders/image-kind.ts'
import { onAbort } from '../../../../system/waiting.ts'
import type { ImageBook } from '../metadata/image-book.ts'
import type { PullNotes } from '../metadata/pull-notes.ts'
import type { Descriptor } from '../oci-manifest.ts'
import { wholeBlob } from './whole-blob.ts'

export interface GatheringParts extends Pick<Node, 'dataPlane'> {
  readonly book: ImageBook
  readonly pulls: PullNotes
}

/** Opens a blob, and has `finish` wait for it. Undefined for one that exists only within its manifest. */
export type OpenBlob = (finish: (opened: ArrivingBlob) => Promise<ArrivingBlob>) => Promise<ArrivingBlob | undefined>

/** How many blobs of one order are fetched at the same time. */
const MAX_AT_ONCE = 4

export class BlobGathering {
  readonly #owner: string | undefined
  readonly #parts: GatheringParts
  readonly #count: ByteCounter
  readonly #signal: AbortSignal
  readonly #arriving: Map<string, ArrivingBlob> = new Map()
  readonly #counts = { haveBytes: 0, totalBytes: 0, receivedBytes: 0, reusedBytes: 0 }

  /** The blobs are released when the signal aborts. `owner` is as in `Preload`. */
  constructor(parts: GatheringParts, count: ByteCounter, signal: AbortSignal, owner?: string) {
    this.#owner = owner
    this.#parts = parts
    this.#count = count
    this.#signal = signal
  }

  get totalBytes(): number {
    return this.#counts.totalBytes
  }

  expect(blobs: readonly Descriptor[]): void {
    this.#counts.totalBytes = blobs.reduce((sum, blob) => sum + blob.size, 0)
    this.#count(this.#counts)
  }

  /** The bytes that are here. The figure never exceeds the total, and never goes back. */
  async measure(): Promise<number> {
    const { dataPlane } = this.#parts
    const counts = this.#counts
    const coming = await Promise.all(
      [...this.#arriving.values()].map(async ({ contentId }) => (await dataPlane.content(contentId))?.haveBytes ?? 0),
    )
    const sum = coming.reduce((total, bytes) => total + bytes, counts.receivedBytes + counts.reusedBytes)
    counts.haveBytes = Math.max(counts.haveBytes, Math.min(sum, counts.totalBytes))
    this.#count(counts)
    return counts.haveBytes
  }

  async bringAll(blobs: readonly Descriptor[], openerOf: (blob: Descriptor) => OpenBlob): Promise<void> {
    const queue = blobs.values()
    const take = async (): Promise<void> => {
      for (const blob of queue) await this.bring(blob, openerOf(blob))
    }
    await Promise.all(Array.from({ length: MAX_AT_ONCE }, take))
  }

  async bring({ digest, size }: Descriptor, open: OpenBlob): Promise<ArrivingBlob | undefined> {
    const signal = this.#signal
    const begunAt = performance.now()
    let firstMs = 0
    let from: ArrivingBlob['from'] | undefined
    const finish = (opened: ArrivingBlob): Promise<ArrivingBlob> => {
      this.#arriving.set(digest, opened)
      if (from === undefined) firstMs = performance.now() - begunAt
      from ??= opened.from
      return wholeBlob(opened, signal)
    }
    try {
      const blob = await open(finish)
      // Check the origin again, because a rebuild begins only after the blob was opened.
      if (blob?.from === 'difference') from = blob.from
      onAbort(signal, () => blob?.release())
      const receivedBytes = from === 'disk' ? 0 : Math.min(size, blob?.receivedBytes ?? size)
      if (this.#owner !== undefined) this.#parts.book.note({ t: 'owned', owner: this.#owner, digest })
      this.#counts.receivedBytes += receivedBytes
      this.#counts.reusedBytes += size - receivedBytes
      this.#count(this.#counts)
      if (from !== undefined && from !== 'disk') {
        this.#parts.pulls.gaveBlob(digest, { from: { [from]: size }, firstMs, ms: performance.now() - begunAt })
      }
      return signal.aborted ? undefined : blob
    } finally {
      this.#arriving.delete(digest)
    }
  }
}
