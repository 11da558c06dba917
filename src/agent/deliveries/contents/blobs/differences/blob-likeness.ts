/** Compares a blob with older ones by samples of their beginnings. Samples are cached, because the next build meets the same blobs. */
import { remember } from '../../../../../core/lib/remember.ts'
import type { Node } from '../../../../cluster/node/node.ts'
import { likeness, sampleBlob, type BlobSample } from '../../../../transfer/differences/blob-sample.ts'

/** A blob of this node. Its samples are kept by digest, because its content gets another id when it becomes whole. */
interface Sampled {
  readonly digest: string
  readonly contentId: string
  readonly totalBytes: number | undefined
}

/** The beginning of a blob. */
interface Stretch extends Sampled {
  readonly bytes: number
}

interface Sampling {
  readonly sample: Promise<BlobSample>
  isDone: boolean
}

/** How much of a newer blob is sampled. The blob may still be arriving, and its difference has to begin before all of it is here. */
const NEWER_BYTES = 2 * 1024 * 1024
const MAX_NEWER_SHARE = 0.75
/** More is sampled of an older blob, because files may have been removed since. */
const OLDER_BYTES = 3 * 1024 * 1024
/** Cached samples. Each takes 8 to 64 KiB. */
const MAX_SAMPLES = 128

export class BlobLikeness {
  readonly #parts: Pick<Node, 'dataPlane' | 'closing'>
  readonly #samples: Map<string, Sampling> = new Map()

  constructor(parts: Pick<Node, 'dataPlane' | 'closing'>) {
    this.#parts = parts
  }

  /** Whether `of` can answer without reading a blob. */
  isKnown(newer: Sampled, older: readonly Sampled[]): boolean {
    return [ofNewer(newer), ...older.map(ofOlder)].every((stretch) => this.#samples.get(keyOf(stretch))?.isDone === true)
  }

  /** For each older blob, the share of the newer one's beginning that it has too. Never rejects. */
  async of(newer: Sampled, older: readonly Sampled[]): Promise<number[]> {
    const wanted = this.#sample(ofNewer(newer))
    const samples: BlobSample[] = []
    // The older blobs are sampled one at a time, to bound the memory.
    for (const blob of older) samples.push(await this.#sample(ofOlder(blob)))
    const sample = await wanted
    return samples.map((one) => likeness(sample, one))
  }

  #sample(stretch: Stretch): Promise<BlobSample> {
    const key = keyOf(stretch)
    const sampling = this.#samples.get(key) ?? this.#begin(stretch)
    remember(this.#samples, key, sampling, MAX_SAMPLES)
    return sampling.sample
  }

  #begin(stretch: Stretch): Sampling {
    const { dataPlane, closing } = this.#parts
    const sample = dataPlane.read(stretch.contentId, 0, stretch.bytes, closing).then(sampleBlob, () => {
      // A blob that cannot be read gets an empty sample, which matches nothing. That is not cached, because the blob may be repaired.
      this.#samples.delete(keyOf(stretch))
      return new Uint32Array(0)
    })
    const sampling: Sampling = { sample: sample.finally(() => (sampling.isDone = true)), isDone: false }
    return sampling
  }
}

function ofNewer(blob: Sampled): Stretch {
  return { ...blob, bytes: Math.min(NEWER_BYTES, Math.floor(MAX_NEWER_SHARE * (blob.totalBytes ?? Infinity))) }
}

function ofOlder(blob: Sampled): Stretch {
  return { ...blob, bytes: OLDER_BYTES }
}

function keyOf({ digest, bytes }: Stretch): string {
  return `${digest} ${bytes}`
}
