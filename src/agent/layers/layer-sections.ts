/** Takes a layer apart while its bytes come. */
import { LayerSplitter } from '../../core/layers/layer-splitter.ts'
import type { LayerKernel } from '../../core/layers/layer-kernel.ts'
import { isUnfit, type Section, type UnfitReason } from '../../core/layers/section.ts'
import { fail } from '../base/errors.ts'

/** For people, with the older or the newer layer before it. */
const REASONS: Readonly<Record<UnfitReason, string>> = {
  'not-gzip': 'is no gzip',
  damaged: 'has damaged gzip, or is cut off',
  inexact: 'would not be put together exactly',
}

/**
 * The sections of a blob, each good until the next one is asked for. Throws `difference-impossible` where it cannot be taken apart, as soon as that
 * shows.
 *
 * @param isCompared see `LayerSplitter`: true for a layer that is to be put together from these sections
 */
export async function* layerSections(
  blob: AsyncIterable<Uint8Array>,
  which: 'older' | 'newer',
  kernel: LayerKernel,
  isCompared: boolean,
): AsyncGenerator<Section, void, undefined> {
  const splitter = new LayerSplitter(kernel, isCompared)
  function* ready(): Generator<Section, void, undefined> {
    for (let section = splitter.next(); section !== undefined; section = splitter.next()) {
      if (isUnfit(section)) throw fail('difference-impossible', { reason: `the ${which} one ${REASONS[section.reason]}` })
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
