/**
 * Makes and applies differences between two builds of an image's layer, for the mirror. A node that has the last build receives only a few
 * percent of the new layer. It rebuilds the layer bit for bit, be it a plain tar or any program's gzip (docs/specs/13-differences.md).
 *
 * Blobs are streamed in order, and are never in memory as a whole. An input learns from its iterator's `return` that no more of it is
 * needed. The older blob is taken apart in a folder on the disk, where it needs up to one and a half times its own size while the job runs.
 * For a plain newer layer it needs its unpacked size.
 *
 * A job does not wait for memory. The transfer that it serves holds some already, and can do without a difference.
 */
import { fail } from '../../../system/errors.ts'
import { processBudget, type Budget } from '../../../system/memory/memory-budget.ts'
import { Reservation } from '../../../system/memory/reservation.ts'
import { memoryBytes } from '../../../system/memory/process-limits.ts'
import type { BlobPiece } from './difference-forms.ts'
import { JobThread } from './job-thread.ts'
import type { Scratch } from './older-blob.ts'

export type { BlobPiece } from './difference-forms.ts'

/** The most layers that are rebuilt at a time. It matches the number that `image pull` fetches at once. */
const MAX_APPLIED = 4
/** The memory of one job. */
const APPLYING_BYTES = 24 * 2 ** 20
const MAKING_BYTES = 48 * 2 ** 20
/** The two threads and their jobs need up to 150 MB beside the transfers. */
const MIN_MEMORY_BYTES = 384 * 2 ** 20

/** Whether this agent has the memory for differences. Without them, layers travel whole. */
export function canAffordDifferences(): boolean {
  return memoryBytes() >= MIN_MEMORY_BYTES
}

export class DifferenceThreads {
  readonly #making: JobThread
  readonly #applying: JobThread
  readonly #budget: Budget

  constructor(scratch: Scratch, budget: Budget = processBudget) {
    this.#budget = budget
    this.#making = new JobThread(scratch)
    this.#applying = new JobThread(scratch)
  }

  /**
   * Yields the difference from one blob to another, in pieces that can be sent on as they come. One difference is made at a time; others
   * wait. Throws `difference-impossible` if the blobs cannot be compared, or the difference would exceed `maxBytes`. It throws
   * `overloaded` if the memory is not free. The newer blob then travels whole.
   */
  async *make(
    older: AsyncIterable<Uint8Array>,
    newer: AsyncIterable<Uint8Array>,
    { signal, ...terms }: { readonly maxBytes: number; readonly isAny?: boolean; readonly signal: AbortSignal },
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const pieces = () => this.#making.run({ kind: 'make', ...terms }, [older, newer], signal)
    for await (const { bytes } of this.#holding(MAKING_BYTES, pieces)) yield bytes
  }

  /**
   * Yields the newer blob, of `blobBytes`, from the older one and the difference, while both still arrive.
   *
   * The caller must verify each piece against the blob's chunks, and fetch wrong or missing pieces elsewhere. A damaged or wrong older blob
   * spoils only the pieces that depend on it; later pieces keep their right offsets. Throws `difference-damaged` if the rebuild cannot go
   * on, `difference-impossible` if its maker has given it up, and `overloaded` if too many layers are being rebuilt or the
   * memory is not free. The caller then fetches the rest.
   */
  async *apply(
    older: AsyncIterable<Uint8Array>,
    difference: AsyncIterable<Uint8Array>,
    { blobBytes, signal }: { readonly blobBytes: number; readonly signal: AbortSignal },
  ): AsyncGenerator<BlobPiece, void, undefined> {
    yield* this.#holding(APPLYING_BYTES, () => {
      if (this.#applying.jobs >= MAX_APPLIED) throw fail('overloaded', { reason: `${MAX_APPLIED} layers are being put together` })
      return this.#applying.run({ kind: 'apply', blobBytes }, [older, difference], signal)
    })
  }

  async close(): Promise<void> {
    await Promise.all([this.#making.close(), this.#applying.close()])
  }

  async *#holding(bytes: number, job: () => AsyncIterable<BlobPiece>): AsyncGenerator<BlobPiece, void, undefined> {
    const memory = new Reservation(this.#budget)
    try {
      await memory.need(bytes)
      yield* job()
    } finally {
      memory.release()
    }
  }
}
