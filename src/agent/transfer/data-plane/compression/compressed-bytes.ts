/**
 * The compressed form of bytes whose length the receiver knows (docs/specs/21-compression.md §1). It is always shorter than they are.
 *
 *     compressed = one zstd frame (RFC 8878 §3.1.1), zeros up to 1/32 of the plain length
 *
 * The frame is checked here before zstd sees it. Versions of Node differ in what they tolerate, and a relay must not pass on bytes for
 * which its own peers would drop it.
 */
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib'

/** Windows and read buffers count the bytes on the wire. This limit bounds the work and the memory that those can stand for. */
export const MAX_RATIO = 32

const MAGIC = 0xfd2fb528
/** Bits of the frame header's descriptor. The others mean a dictionary or a checksum, or are reserved. */
const SINGLE_SEGMENT = 0x20
const OTHER_FLAGS = 0x1f
/** The window descriptor of 8 MiB, which every decoder supports. */
const MAX_WINDOW = (23 - 10) << 3
const BLOCK_HEADER_BYTES = 3
const RLE_BLOCK = 1

/** Undefined if the result would not be shorter. */
export function compress(bytes: Uint8Array, level: number): Uint8Array | undefined {
  const frame = zstdCompressSync(bytes, { params: { [constants.ZSTD_c_compressionLevel]: level }, pledgedSrcSize: bytes.length })
  if (frame.length >= bytes.length) return undefined
  // The frame is copied even without padding. It may be a view of a larger buffer, which a cache would keep alive.
  const padded = new Uint8Array(paddedLength(frame.length, bytes.length))
  padded.set(frame)
  return padded
}

/** Returns whether the bytes are well-formed and have filled the target exactly. */
export function decompress(compressed: Uint8Array, target: Uint8Array): boolean {
  const end = frameEnd(Buffer.from(compressed.buffer, compressed.byteOffset, compressed.length), target.length)
  if (end === undefined || compressed.length >= target.length || compressed.length !== paddedLength(end, target.length)) return false
  return compressed.subarray(end).every((byte) => byte === 0) && fill(compressed.subarray(0, end), target)
}

/** Returns whether the frame has filled the target exactly. It never writes or allocates more. */
function fill(frame: Uint8Array, target: Uint8Array): boolean {
  try {
    const bytes = zstdDecompressSync(frame, { maxOutputLength: target.length, chunkSize: target.length + constants.Z_MIN_CHUNK })
    target.set(bytes)
    return bytes.length === target.length
  } catch {
    // The frame is malformed, or longer than the target.
    return false
  }
}

function paddedLength(frameBytes: number, plainBytes: number): number {
  return Math.max(frameBytes, Math.ceil(plainBytes / MAX_RATIO))
}

/** Walks the headers of a frame that states this content size. Undefined for any other bytes. */
function frameEnd(bytes: Buffer, contentBytes: number): number | undefined {
  if (bytes.length < 6 || bytes.readUInt32LE(0) !== MAGIC || (bytes[4]! & OTHER_FLAGS) !== 0) return undefined
  const isSingle = (bytes[4]! & SINGLE_SEGMENT) !== 0
  const sizeBytes = [isSingle ? 1 : 0, 2, 4, 0][bytes[4]! >>> 6]!
  let at = isSingle ? 5 : 6
  if (sizeBytes === 0 || at + sizeBytes > bytes.length || (!isSingle && bytes[5]! > MAX_WINDOW)) return undefined
  if (bytes.readUIntLE(at, sizeBytes) + (sizeBytes === 2 ? 256 : 0) !== contentBytes) return undefined
  for (at += sizeBytes; at + BLOCK_HEADER_BYTES <= bytes.length;) {
    const header = bytes.readUIntLE(at, BLOCK_HEADER_BYTES)
    at += BLOCK_HEADER_BYTES + (((header >>> 1) & 3) === RLE_BLOCK ? 1 : header >>> 3)
    if ((header & 1) === 1) return at <= bytes.length ? at : undefined
  }
  return undefined
}
