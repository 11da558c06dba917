/** Recognizes equal byte ranges by the chunks of their manifests, without reading the bytes. */
import type { Manifest } from '../../core/content/manifest.ts'
import type { HashFunction } from '../../core/content/primitives.ts'
import { concatBytes, toHex, utf8Encode } from '../../core/lib/bytes.ts'

/** An id from the hashes of the chunks that hold the range, and its offset in the first one. Equal ids mean equal bytes. */
export function rangeIdOf(manifest: Manifest, offset: number, bytes: number, hash: HashFunction): string {
  if (bytes === 0) return 'empty'
  const first = manifest.chunkAt(offset)
  const last = manifest.chunkAt(offset + bytes - 1)
  const { hashes } = manifest.entries(first, last - first + 1)
  const place = utf8Encode(`${offset - manifest.chunkOffset(first)}+${bytes}:`)
  return toHex(hash(concatBytes([place, hashes])).subarray(0, 16))
}
