/** For tests: versions in memory. */
import { createHash } from 'node:crypto'
import type { Version } from '../version.ts'

export const CHUNK_BYTES = 10_000

export function sha256(bytes: Uint8Array): Uint8Array {
  return createHash('sha256').update(bytes).digest()
}

/** A version with one chunk for each letter, which is filled with that letter. `magic` replaces its first bytes. */
export function lettered(letters: string, magic: readonly number[] = []): Version & { readonly bytes: Buffer } {
  const chunks = Array.from(letters, (letter) => Buffer.alloc(CHUNK_BYTES, letter))
  chunks[0]!.set(magic)
  const bytes = Buffer.concat(chunks)
  return {
    id: Buffer.from(sha256(bytes)).toString('hex'),
    treeBytes: 0,
    offsets: Float64Array.from({ length: chunks.length + 1 }, (_, chunk) => chunk * CHUNK_BYTES),
    hashes: Buffer.concat(chunks.map(sha256)),
    read: (offset, length) => Promise.resolve(bytes.subarray(offset, offset + length)),
    bytes,
  }
}
