/**
 * The forms of a difference: to a gzip layer, to a plain tar, and to any bytes (docs/specs/13-differences.md §5, §7, §8). The first two
 * compare gzip with gzip. A form says how its inputs become the blobs that are compared, and how the rebuilt blob becomes the newer input.
 */
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { ANY_MAGIC, GZIP_MAGIC, TAR_MAGIC } from '../../../core/differences/difference-format.ts'
import type { BlobKind } from '../../../core/differences/section.ts'
import { isTar, storedBytes, TAR_HEADER_BYTES, tarBytesIn, tarOffset, TarStorer } from '../../../core/differences/stored-tar.ts'
import { copyBytes } from '../../../core/lib/bytes.ts'
import { fail } from '../../../system/errors.ts'
import { ByteReader } from './byte-reader.ts'

type Pieces = AsyncIterable<Uint8Array>

/** Bytes of the newer blob. They are right only if the older one and the difference are, so the caller must verify them. */
export interface BlobPiece {
  readonly offset: number
  readonly bytes: Uint8Array
}

export interface DifferenceForm {
  /** The first bytes of the difference. */
  readonly magic: Uint8Array
  readonly kind: BlobKind
  olderBlob(blob: Pieces): Pieces
  newerBlob(blob: Pieces): Pieces
  /** The length of the newer blob as it is compared, for an input of this length. */
  comparedBytes(blobBytes: number): number
  /** A copy of the input's bytes in a stretch of that blob. */
  pieceOf(gzip: Uint8Array, offset: number): BlobPiece
  /** Whether the limit of a difference counts its bytes before brotli. A plain tar shrinks by compression alone, which links do faster. */
  readonly isLimitUnpacked: boolean
}

const UNPACKED_PIECE_BYTES = 0x40000

export const GZIP_FORM: DifferenceForm = {
  magic: GZIP_MAGIC,
  kind: 'gzip',
  olderBlob: (blob) => blob,
  newerBlob: (blob) => blob,
  comparedBytes: (blobBytes) => blobBytes,
  pieceOf: (gzip, offset) => ({ offset, bytes: copyBytes(gzip) }),
  isLimitUnpacked: false,
}

export const ANY_FORM: DifferenceForm = { ...GZIP_FORM, magic: ANY_MAGIC, kind: 'any' }

export const TAR_FORM: DifferenceForm = {
  magic: TAR_MAGIC,
  kind: 'gzip',
  olderBlob: (blob) => stored(olderTar(blob)),
  newerBlob: stored,
  comparedBytes: storedBytes,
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
  await using input = new ByteReader(blob)
  yield* isTar(await input.peek(TAR_HEADER_BYTES)) ? input.rest() : unpacked(input.rest())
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
