/**
 * The bodies of an upload, for the command line and the agent alike (docs/specs/19-uploads.md §2).
 *
 *   manifest = root lengthBytes, pages × page lengthBytes
 *   window   = the bytes of its missing chunks, which may be compressed, proof
 *   proof    = BLAKE3(nonce, the bytes of its held chunks)
 *
 * A window is a run of consecutive chunks. Only a holder of the bytes can compute the proof, because the nonce comes first.
 */
import { averageChunkBytes, isWireError, Manifest, MAX_PAGE_BYTES, MAX_ROOT_BYTES, pageCount } from '../../../../core/content/index.ts'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import type { Bitfield } from '../../../../core/lib/bitfield.ts'
import { Reader } from '../../../../core/wire/reader.ts'
import { wireError, type WireError } from '../../../../core/wire/wire-error.ts'
import { Writer } from '../../../../core/wire/writer.ts'
import { DEFAULT_MEDIA_TYPE } from '../../sources/location.ts'
import { blake3 } from '../blake3.ts'
import type { ChunkRun } from './upload-plan.ts'

/** Encodes a complete manifest. */
export function encodeManifest(manifest: Manifest): Uint8Array {
  const writer = new Writer()
  writer.lengthBytes(manifest.rootBytes()!)
  for (let page = 0; page < pageCount(manifest.knownChunks); page++) writer.lengthBytes(manifest.page(page)!)
  return writer.finish()
}

/** Decodes a complete manifest. It must look like the chunker's work, so that nobody can ask for many short, guessed chunks at once. */
export function decodeManifest(bytes: Uint8Array): Manifest | WireError {
  const reader = new Reader(bytes)
  const manifest = Manifest.sealed(reader.lengthBytes(MAX_ROOT_BYTES), blake3)
  if (isWireError(manifest)) return manifest
  for (let page = 0; !manifest.isComplete; page++) {
    const added = manifest.addPage(page, reader.lengthBytes(MAX_PAGE_BYTES))
    if (isWireError(added)) return added
  }
  if (!reader.done()) return wireError('disconnect', 'bytes follow the last page')
  const { averageBytes, knownBytes, knownChunks, mediaType, treeBytes } = manifest
  if (mediaType !== (treeBytes > 0 ? TREE_MEDIA_TYPE : DEFAULT_MEDIA_TYPE))
    return wireError('disconnect', 'the media type is not that of a file or a directory')
  if (averageBytes !== averageChunkBytes(knownBytes)) return wireError('disconnect', 'the average chunk length does not fit the size')
  for (let chunk = 0; chunk < knownChunks - 1; chunk++)
    if (manifest.chunkBytes(chunk) <= averageBytes / 4) return wireError('disconnect', 'a chunk is too short')
  return manifest
}

/** The proof that its maker has these bytes. */
export function proofOf(nonce: Uint8Array, held: readonly Uint8Array[]): Uint8Array {
  return blake3(Buffer.concat([nonce, ...held]))
}

/** The runs of a set of chunks that lie within a window. */
export function runsWithin(set: Bitfield, [first, count]: ChunkRun): ChunkRun[] {
  const runs: ChunkRun[] = []
  for (let start = set.nextSet(first); start < first + count;) {
    const end = Math.min(set.nextClear(start), first + count)
    runs.push([start, end - start])
    start = set.nextSet(end)
  }
  return runs
}
