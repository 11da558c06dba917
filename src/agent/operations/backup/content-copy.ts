/**
 * Copies one content into a backup while the agent may be using it. It writes nothing, so it does not use the store's own readers, which
 * fix what they find.
 *
 * The bytes come from the store or from the delivered files that hold them. Each chunk is verified, so a file that was changed since
 * gives nothing away. A chunk that is nowhere becomes zeros, and the backup's `have` file does not claim it.
 */
import { closeSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Bitfield } from '../../../core/lib/bitfield.ts'
import { fileOf } from '../../../system/tar/tar-gzip.ts'
import type { ArchivedFile } from '../../../system/tar/tar-gzip.ts'
import { fromErrno } from '../../../system/errno.ts'
import { blake3 } from '../../transfer/data-plane/blake3.ts'
import { verifySignature } from '../../transfer/data-plane/content-heads.ts'
import { decodeRecords, encodeRecord } from '../../../system/files/file-framing.ts'
import { readFully } from '../../transfer/store/disk/files.ts'
import { encodeRanges } from '../../transfer/store/disk/have-file.ts'
import { decodeManifest } from '../../transfer/store/disk/manifest-file.ts'
import { placedBytes } from '../../transfer/store/placed/placement.ts'
import { decodePlacements } from '../../transfer/store/placed/places-file.ts'
import { readVerified, runLength } from '../../transfer/store/verification.ts'
import type { ByteSource } from '../../transfer/store/verification.ts'
import { holdFile } from './state-cut.ts'

/** The outcome of a copy. */
export interface CopiedContent {
  readonly bytes: number
  /** The bytes of the chunks that were found nowhere. */
  readonly missingBytes: number
}

/** Yields the files of a content. Returns undefined if the content is gone, or has no usable manifest. Errors: data-dir-unusable. */
export function* copyContent(directory: string, id: string): Generator<ArchivedFile, CopiedContent | undefined> {
  const folder = join(directory, 'contents', id)
  const manifestBytes = readWhole(join(folder, 'manifest'))
  const { manifest } = decodeManifest(decodeRecords(manifestBytes).bodies, id, { hash: blake3, verify: verifySignature }) ?? {}
  if (manifest === undefined) return undefined
  // The data file comes first. If a delivery renames it meanwhile, the descriptor still has the bytes.
  const data = holdFile(join(folder, 'data'))
  try {
    const own: ByteSource = { read: async (buffer, position) => (data === undefined ? 0 : readFully(data.fd, buffer, position)) }
    const placements = decodePlacements(decodeRecords(readWhole(join(folder, 'places'))).bodies, manifest.knownBytes)
    const sources = [...placements.map((placement) => placedBytes(own, placement)), own]
    const have = Bitfield.full(manifest.knownChunks)
    let missingBytes = 0
    const body = async function* (): AsyncGenerator<Uint8Array> {
      for (let first = 0; first < manifest.knownChunks;) {
        const count = runLength(manifest, first, manifest.knownChunks - first)
        const piece = Buffer.allocUnsafe(manifest.rangeBytes(first, count))
        for (const chunk of await readVerified(manifest, sources, first, count, piece)) {
          const at = manifest.chunkOffset(chunk) - manifest.chunkOffset(first)
          piece.fill(0, at, at + manifest.chunkBytes(chunk))
          missingBytes += manifest.chunkBytes(chunk)
          have.clear(chunk)
        }
        yield piece
        first += count
      }
    }
    yield fileOf(`contents/${id}/manifest`, manifestBytes)
    yield { name: `contents/${id}/data`, bytes: manifest.knownBytes, body: body() }
    if (have.count > 0) yield fileOf(`contents/${id}/have`, encodeRecord(encodeRanges(have.ranges())))
    return { bytes: manifest.knownBytes, missingBytes }
  } finally {
    if (data !== undefined) closeSync(data.fd)
  }
}

/** Reads a whole file. Returns an empty buffer if the file does not exist. */
function readWhole(path: string): Buffer {
  const file = holdFile(path)
  if (file === undefined) return Buffer.alloc(0)
  try {
    return readFileSync(file.fd)
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path })
  } finally {
    closeSync(file.fd)
  }
}
