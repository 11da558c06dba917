/**
 * The key of a blob: a hash of two short ranges of its bytes (docs/specs/14-access.md §6).
 *
 * A node gets the key from a registry by two small requests, or from its own disk. The digest alone does not give it. So the key proves
 * access to the blob, and no credential has to leave a node.
 *
 * The ranges are the same for all nodes, for two reasons. If a provider picked new ranges each time, an asker could retry until they fall
 * into a part that it knows. And a node that still reads a blob could pick only from its beginning, which older builds share.
 */
import { createHash, createHmac } from 'node:crypto'
import type { ReadPiece } from '../pieces.ts'

/** The bytes from `offset` up to, but not including, `end`. */
export interface KeyRange {
  readonly offset: number
  readonly end: number
}

/** Longer than the zeros that end a tar. */
const RANGE_BYTES = 16 * 1024

/** The ranges that the key is made of, in order: one that the digest picks, and the end, where gzip has a checksum of everything. */
export function keyRanges(digest: string, totalBytes: number): KeyRange[] {
  if (totalBytes <= 2 * RANGE_BYTES) return totalBytes === 0 ? [] : [{ offset: 0, end: totalBytes }]
  const picked = createHash('sha256').update(digest).digest().readUIntBE(0, 6) % (totalBytes - 2 * RANGE_BYTES + 1)
  return [picked, totalBytes - RANGE_BYTES].map((offset) => ({ offset, end: offset + RANGE_BYTES }))
}

/** The key, in hex. `pieces` are the bytes of `keyRanges`, in order. */
export function blobKey(digest: string, totalBytes: number, pieces: readonly Uint8Array[]): string {
  const hash = createHmac('sha256', JSON.stringify(['polycast blob key 1', digest, totalBytes]))
  for (const piece of pieces) hash.update(piece)
  return hash.digest('hex')
}

/** The key of a blob whose bytes are here. Errors: those of `read`. */
export async function keyOfBytes(read: ReadPiece, digest: string, totalBytes: number): Promise<string> {
  return blobKey(digest, totalBytes, await Promise.all(keyRanges(digest, totalBytes).map(({ offset, end }) => read(offset, end - offset))))
}
