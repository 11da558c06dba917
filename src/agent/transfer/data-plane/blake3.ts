/**
 * BLAKE3-256, the hash of chunks and manifests.
 *
 * The library gives a hash as a Buffer or as text. Each such Buffer has memory outside the heap and a finaliser, so the text is cheaper
 * although it has to be decoded: a chunk of 16 KiB takes a fifth less CPU (docs/decisions/0006-speed.md).
 */
import { HASH_BYTES } from '../../../core/content/primitives.ts'
import { blake3UrlSafeBase64 } from '../../../system/native/blake-hash.ts'

const decoded = new Uint8Array(new ArrayBuffer(HASH_BYTES))
const decoder = Buffer.from(decoded.buffer)

/** The hash of the bytes, in an array of its own. */
export function blake3(bytes: Uint8Array): Uint8Array {
  decoder.write(blake3UrlSafeBase64(bytes), 'base64url')
  return decoded.slice()
}
