/**
 * The two forms of a difference: to a gzip layer, and to a plain tar (docs/specs/13-differences.md §5, §7). Both compare gzip with gzip. A form
 * says how the layers become that gzip, and how the rebuilt gzip becomes the newer layer.
 */
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { GZIP_MAGIC, TAR_MAGIC } from '../../../core/differences/difference-format.ts'
import { isTar, storedBytes, TAR_HEADER_BYTES, tarBytesIn, tarOffset, TarStorer } from '../../../core/differences/stored-tar.ts'
import { copyBytes } from '../../../core/lib/bytes.ts'
import { fail } from '../../base/errors.ts'
import { ByteReader } from './byte-reader.ts'

type Pieces = AsyncIterable<Uint8Array>

/** Bytes of the newer layer's blob. They are right only if the older layer and the difference are, so the caller must verify them. */
export interface BlobPiece {
  readonly offset: number
  readonly bytes: Uint8Array
}

export interface DifferenceForm {
  /** The first bytes of the difference. */
  readonly magic: Uint8Array
  olderGzip(blob: Pieces): Pieces
  newerGzip(blob: Pieces): Pieces
  /** The length of the newer gzip, for a blob of this length. */
  gzipBytes(blobBytes: number): number
  /** A copy of the blob's bytes in a stretch of the newer gzip. */
  pieceOf(gzip: Uint8Array, offset: number): BlobPiece
  /** Whether the limit of a difference counts its bytes before brotli. A plain tar shrinks by compression alone, which links do faster. */
  readonly isLimitUnpacked: boolean
}

const UNPACKED_PIECE_BYTES = 0x40000

export const GZIP_FORM: DifferenceForm = {
  magic: GZIP_MAGIC,
  olderGzip: (blob) => blob,
  newerGzip: (blob) => blob,
  gzipBytes: (blobBytes) => blobBytes,
  pieceOf: (gzip, offset) => ({ offset, bytes: copyBytes(gzip) }),
  isLimitUnpacked: false,
}

export const TAR_FORM: DifferenceForm = {
  magic: TAR_MAGIC,
  olderGzip: (blob) => stored(olderTar(blob)),
  newerGzip: stored,
  gzipBytes: storedBytes,
  pieceOf: (gzip, offset) => ({ offset: tarOffset(offset), bytes: tarBytesIn(gzip, offset) }),
  isLimitUnpacked: true,
}

async function* stored(tar: Pieces): AsyncGenerator<Uint8Array, void, undefined> {
  const storer = new TarStorer()
  for await (const bytes of tar) yield* storer.put(bytes)
  yield* storer.finish()
}

/** The older layer as a tar: as it is, or unpacked from its gzip. */
async function* olderTar(blob: Pieces): AsyncGenerator<Uint8Array, void, undefined> {
  const input = new ByteReader(blob)
  try {
    yield* isTar(await input.peek(TAR_HEADER_BYTES)) ? input.rest() : unpacked(input.rest())
  } finally {
    await input.close()
  }
}

async function* unpacked(gzip: Pieces): AsyncGenerator<Uint8Array, void, undefined> {
  const gunzip = createGunzip({ chunkSize: UNPACKED_PIECE_BYTES })
  // A failure of the pipeline also ends the reading below, which reports it.
  pipeline(copies(gzip), gunzip).catch(() => undefined)
  try {
    yield* gunzip
  } catch (error) {
    if (!String((error as NodeJS.ErrnoException).code).startsWith('Z_')) throw error
    throw fail('difference-impossible', { reason: 'the older one is neither a tar nor an intact gzip' }, error)
  }
}

/** Copies each piece, because zlib still reads a piece after asking for the next, when the input may have reused its memory. */
async function* copies(pieces: Pieces): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const bytes of pieces) yield copyBytes(bytes)
}
