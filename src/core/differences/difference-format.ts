/**
 * The format of a difference (docs/specs/13-differences.md §5), shared by maker and reader: its groups, their parts, and the limits. The limits
 * bound a reader's memory and time, even for a hostile difference.
 *
 *   difference  'P' 'C' ('D' | 'T') 1, group*
 *   group       (u32 plainBytes, u32 packedBytes) for each part, then the parts
 *
 * The caller compresses ("packs") the parts, because core has no compressor. A part whose two sizes are equal is not packed.
 */
import { Reader } from '../wire/reader.ts'
import { Writer } from '../wire/writer.ts'
import { OLD_BYTES, STREAMS } from './kernel/layout.ts'

/** The magic bytes at the start of a difference: one value for a gzip layer, and one for a plain tar. */
export const GZIP_MAGIC: Uint8Array = Uint8Array.of(0x50, 0x43, 0x44, 1)
export const TAR_MAGIC: Uint8Array = Uint8Array.of(0x50, 0x43, 0x54, 1)
export const MAGIC_BYTES = 4

/**
 * The parts of a group. `HEADS` has the heads of its sections. The next three parts describe all copies: the number of new bytes before
 * each, its length, and its origin. They are separate because numbers of one kind compress better together. From `NEW_BYTES` on there is
 * one part per stream, with its new bytes.
 */
export const HEADS = 0
export const FRESH = 1
export const LENGTHS = 2
export const ORIGINS = 3
export const NEW_BYTES = 4
export const PARTS: number = NEW_BYTES + STREAMS

/** Limit for all parts of a group together, unpacked. */
export const MAX_GROUP_BYTES = 0x800000
export const GROUP_HEADER_BYTES: number = PARTS * 2 * 4

/** Limit for all streams of a section together. */
export const MAX_STREAM_BYTES = 0x200000
/** Only the last section may cover fewer bytes of the blob than this. */
export const MIN_SECTION_BYTES = 0x8000
/** Limit for the ranges of one older stream that a section refers to. */
export const MAX_RANGES = 256

/** Limit for the bytes of an older stream that may be read to build `length` new bytes. */
export function maxOldBytes(length: number): number {
  return Math.min(OLD_BYTES - 64, 4 * length + 0x40000)
}

/** A range of an older stream; `to` is exclusive. */
export interface Range {
  from: number
  to: number
}

/** The size of a part, unpacked and packed. */
export interface PartSize {
  readonly plainBytes: number
  readonly packedBytes: number
}

export function encodeGroupHeader(parts: readonly PartSize[]): Uint8Array {
  const writer = new Writer(GROUP_HEADER_BYTES)
  for (const { plainBytes, packedBytes } of parts) {
    writer.u32(plainBytes)
    writer.u32(packedBytes)
  }
  return writer.finish()
}

/** The sizes in a group's header; undefined if they exceed a limit or are impossible. */
export function decodeGroupHeader(bytes: Uint8Array): PartSize[] | undefined {
  const reader = new Reader(bytes)
  const parts = Array.from({ length: PARTS }, () => ({ plainBytes: reader.u32(), packedBytes: reader.u32() }))
  const isPossible = parts.every(({ plainBytes, packedBytes }) => packedBytes <= plainBytes && packedBytes > 0 === plainBytes > 0)
  const plainBytes = parts.reduce((sum, part) => sum + part.plainBytes, 0)
  return reader.done() && isPossible && plainBytes <= MAX_GROUP_BYTES ? parts : undefined
}

/** Maps signed numbers near 0 to small unsigned ones, in the order 0, −1, 1, −2, … */
export function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value
}

export function unzigzag(value: number): number {
  return value % 2 === 0 ? value / 2 : -(value + 1) / 2
}
