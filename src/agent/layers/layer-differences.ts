/**
 * Differences between two builds of an image's layer: what the mirror of images works with. A rebuilt layer travels as some percent of itself to
 * nodes that have the last build, and is put together there, bit for bit, whatever program compressed it (docs/specs/13-layers.md).
 *
 * Blobs come in and go out in order, and are never in memory as a whole. An input is told by its iterator's `return` that no more of it is
 * needed. The older blob is taken apart in a folder on the disk, where it needs up to one and a half times its own room while the job runs.
 */
import { fail } from '../base/errors.ts'
import type { LayerPiece } from './apply-difference.ts'
import { LayerThread } from './layer-thread.ts'
import type { Scratch } from './older-layer.ts'

export type { LayerPiece } from './apply-difference.ts'

/** Layers that are put together at a time: each takes about 20 MB of memory. */
const MAX_APPLIED = 3

export class LayerDifferences {
  readonly #making: LayerThread
  readonly #applying: LayerThread

  constructor(scratch: Scratch) {
    this.#making = new LayerThread(scratch)
    this.#applying = new LayerThread(scratch)
  }

  /**
   * The difference from one blob to another, in pieces that can be sent on as they come. One is made at a time, others wait. Throws
   * `difference-impossible` where a blob is no gzip, or the difference would be longer than `maxBytes`: then the newer one travels whole.
   */
  async *make(
    older: AsyncIterable<Uint8Array>,
    newer: AsyncIterable<Uint8Array>,
    { maxBytes, signal }: { readonly maxBytes: number; readonly signal: AbortSignal },
  ): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const { bytes } of this.#making.run({ kind: 'make', maxBytes }, [older, newer], signal)) yield bytes
  }

  /**
   * The newer blob, of `blobBytes`, from the older one and the difference, while both still come.
   *
   * Compare each piece with the blob's chunks before it is handed on, and take what is wrong or left out from elsewhere: damage to the older blob, or
   * another blob than the difference was made for, costs the pieces that it touches, and the next ones have their place all the same. Throws
   * `difference-damaged` where nothing more can come, and `overloaded` where too many layers are being put together: then the rest, or all, is to be
   * fetched.
   */
  async *apply(
    older: AsyncIterable<Uint8Array>,
    difference: AsyncIterable<Uint8Array>,
    { blobBytes, signal }: { readonly blobBytes: number; readonly signal: AbortSignal },
  ): AsyncGenerator<LayerPiece, void, undefined> {
    if (this.#applying.jobs >= MAX_APPLIED) throw fail('overloaded', { reason: `${MAX_APPLIED} layers are being put together` })
    yield* this.#applying.run({ kind: 'apply', blobBytes }, [older, difference], signal)
  }

  async close(): Promise<void> {
    await Promise.all([this.#making.close(), this.#applying.close()])
  }
}
