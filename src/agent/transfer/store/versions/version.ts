/** One version of a file or directory, as a difference needs it. Its bytes are in a content, or among the kept versions. */
import type { Manifest } from '../../../../core/content/manifest.ts'
import { HASH_BYTES } from '../../../../core/content/primitives.ts'
import { equalBytes } from '../../../../core/lib/bytes.ts'

export interface Version {
  readonly id: string
  readonly treeBytes: number
  /** Where each chunk begins, and where the last one ends. */
  readonly offsets: Float64Array
  /** The hashes of all chunks, one after the other. */
  readonly hashes: Uint8Array
  /** Reads verified bytes. Rejects if they are gone. */
  readonly read: (offset: number, length: number) => Promise<Uint8Array>
}

export function versionOf(id: string, manifest: Manifest, read: Version['read']): Version {
  const { knownChunks, treeBytes } = manifest
  const offsets = Float64Array.from({ length: knownChunks + 1 }, (_, chunk) => manifest.chunkOffset(chunk))
  return { id, treeBytes, offsets, hashes: manifest.entries(0, knownChunks).hashes, read }
}

export function hashAt({ hashes }: Pick<Version, 'hashes'>, chunk: number): Uint8Array {
  return hashes.subarray(chunk * HASH_BYTES, (chunk + 1) * HASH_BYTES)
}

/** Returns a function that finds a chunk of the version with a given hash. */
export function chunkFinder(version: Pick<Version, 'hashes'>): (hash: Uint8Array) => number | undefined {
  const keyOf = (hash: Uint8Array): number => Buffer.from(hash.buffer, hash.byteOffset, HASH_BYTES).readUIntBE(0, 6)
  const chunks = new Map<number, number>()
  for (let chunk = version.hashes.length / HASH_BYTES - 1; chunk >= 0; chunk--) chunks.set(keyOf(hashAt(version, chunk)), chunk)
  return (hash) => {
    const chunk = chunks.get(keyOf(hash))
    return chunk !== undefined && equalBytes(hashAt(version, chunk), hash) ? chunk : undefined
  }
}
