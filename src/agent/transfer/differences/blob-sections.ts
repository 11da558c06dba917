/** Takes a layer apart while its bytes arrive. */
import { BlobSplitter } from '../../../core/differences/blob-splitter.ts'
import type { DifferenceKernel } from '../../../core/differences/difference-kernel.ts'
import type { BlobKind, Section, UnfitReason } from '../../../core/differences/section.ts'
import { fail } from '../../../system/errors.ts'

/** The ends of error messages. "The older one" or "the newer one" goes before them. */
const REASONS: Readonly<Record<UnfitReason, string>> = {
  'not-gzip': 'is no gzip',
  damaged: 'has damaged gzip, or is cut off',
  inexact: 'would not be put together exactly',
}

/**
 * Yields the sections of a blob, each valid until the next one is asked for. Throws `difference-impossible` as soon as it is clear that the
 * blob cannot be taken apart.
 *
 * @param isCompared see `BlobSplitter`: true for a layer that will be rebuilt from these sections
 */
export async function* blobSections(
  blob: AsyncIterable<Uint8Array>,
  which: 'older' | 'newer',
  kernel: DifferenceKernel,
  isCompared: boolean,
  kind: BlobKind,
): AsyncGenerator<Section, void, undefined> {
  const splitter = new BlobSplitter(kernel, isCompared, kind)
  function* ready(): Generator<Section, void, undefined> {
    for (let section = splitter.next(); section !== undefined; section = splitter.next()) {
      if (typeof section === 'string') throw fail('difference-impossible', { reason: `the ${which} one ${REASONS[section]}` })
      yield section
    }
  }
  for await (const bytes of blob) {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + splitter.room)
      splitter.put(part)
      at += part.length
      yield* ready()
    }
  }
  splitter.finish()
  yield* ready()
}
