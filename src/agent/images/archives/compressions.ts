/** Tells the compression of an archive or a layer by its first bytes, and unpacks layers. */
import { pipeline } from 'node:stream'
import { constants, createZstdDecompress } from 'node:zlib'
import { gunzipped } from '../../../system/tar/tar-gzip.ts'

/** The first bytes of each format in hexadecimal, by the program that unpacks it. */
const SIGNATURES = { gzip: '1f8b08', zstd: '28b52ffd', xz: 'fd377a585a00', bzip2: '425a68', lz4: '04224d18' } as const

export type Compression = keyof typeof SIGNATURES

/** The length of the longest signature. */
export const SIGNATURE_BYTES = 6

/** Builders use windows of up to 32 MiB. A frame may ask for gigabytes, which would all be memory. */
const MAX_WINDOW_LOG = 25
const PLAIN_PIECE_BYTES = 256 * 1024
/** The beginnings of a frame and of a skippable frame (RFC 8878 §3.1). */
const MAGIC_NUMBERS = /\(\xb5\/\xfd|[P-_]\*M\cX/g

/** Undefined for bytes in none of the known formats. */
export function compressionOf(head: Uint8Array): Compression | undefined {
  const start = Buffer.from(head.subarray(0, SIGNATURE_BYTES)).toString('hex')
  return (Object.keys(SIGNATURES) as Compression[]).find((name) => start.startsWith(SIGNATURES[name]))
}

/** The plain bytes of a layer. A failure of the input is thrown as it is. */
export function unpacked(input: AsyncIterable<Buffer>, compression: 'gzip' | 'zstd'): AsyncIterable<Uint8Array> {
  if (compression === 'gzip') return gunzipped(input)
  const zstd = createZstdDecompress({ chunkSize: PLAIN_PIECE_BYTES, params: { [constants.ZSTD_d_windowLogMax]: MAX_WINDOW_LOG } })
  // A failure destroys the last stream, so its reader gets the error.
  return pipeline(cutAtFrames(input), zstd, () => undefined)
}

/** Whether `unpacked` has failed only because the layer needs more memory than it may take. */
export function isWindowTooLarge(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ZSTD_error_frameParameter_windowTooLarge'
}

/**
 * A layer in zstd:chunked has a frame for each file. Early releases of Node 24 and 26 end the stream after a frame, unless the next one
 * begins a new piece. A cut in any other place does no harm.
 */
async function* cutAtFrames(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const piece of input) {
    const magics = piece.toString('latin1').matchAll(MAGIC_NUMBERS)
    // A magic number may reach into the next piece, so it may begin at any of the last three bytes.
    const ends = [...magics.map(({ index }) => index), ...[3, 2, 1, 0].map((back) => piece.length - back)]
    let start = 0
    for (const end of ends.filter((one) => one > 0)) {
      yield piece.subarray(start, end)
      start = end
    }
  }
}
