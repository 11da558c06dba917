/**
 * The format of a difference (docs/specs/13-differences.md §5), shared by maker and reader: its groups, their parts, and the limits. The
 * limits bound a reader's memory and time, even for a hostile difference.
 *
 *   difference  'P' 'C' ('D' | 'T' | 'F') 1, group*
 *   group       (u32 plainBytes, u32 packedBytes) for each part, then the parts
 *
 * The caller compresses ("packs") the parts, because core has no compressor. A part whose two sizes are equal is not packed.
 */
import { Reader } from '../wire/reader.ts'
import { Writer } from '../wire/writer.ts'
import { OLD_BYTES, STREAMS, WRAP } from './kernel/layout.ts'
import type { BlobKind } from './section.ts'

/** The magic bytes at the start of a difference: one value for a gzip layer, one for a plain tar, and one for any bytes. */
export const GZIP_MAGIC: Uint8Array = Uint8Array.of(0x50, 0x43, 0x44, 1)
export const TAR_MAGIC: Uint8Array = Uint8Array.of(0x50, 0x43, 0x54, 1)
export const ANY_MAGIC: Uint8Array = Uint8Array.of(0x50, 0x43, 0x46, 1)
export const MAGIC_BYTES = 4

/**
 * The parts of a group. `HEADS` has the heads of its sections. The next three parts describe all copies: the number of new bytes before
 * each, its length, and its origin. They are separate because numbers of one kind compress better together. From `NEW_BYTES` on there is
 * one part per stream, with its new bytes. Only blobs of any kind have `DELTAS`.
 */
export const HEADS = 0
export const FRESH = 1
export const LENGTHS = 2
export const ORIGINS = 3
export const NEW_BYTES = 4
export const DELTAS: number = NEW_BYTES + STREAMS
export const PARTS: Readonly<Record<BlobKind, number>> = { gzip: DELTAS, any: DELTAS + 1 }

/** Limit for all parts of a group together, unpacked. */
export const MAX_GROUP_BYTES = 0x800000
/** A group's header has this many bytes for each part. */
export const PART_SIZE_BYTES = 8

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

/** The most replaced bytes in a row that are given as deltas. */
const MAX_DELTA_BYTES = 8

/**
 * Whether the new bytes before a copy are given as their differences from the bytes that they replace. When a program grows, many of its
 * addresses move by the same amount, so those differences repeat (Percival, "Naive differences of executable code", 2003).
 */
export function isDelta(kind: BlobKind, stream: number, fresh: number, origin: number): boolean {
  return hasDeltas(kind, stream) && origin === 0 && fresh <= MAX_DELTA_BYTES
}

export function hasDeltas(kind: BlobKind, stream: number): boolean {
  return kind === 'any' && stream === WRAP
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
  const writer = new Writer(parts.length * PART_SIZE_BYTES)
  for (const { plainBytes, packedBytes } of parts) {
    writer.u32(plainBytes)
    writer.u32(packedBytes)
  }
  return writer.finish()
}

/** The sizes in a group's header; undefined if they exceed a limit or are impossible. */
export function decodeGroupHeader(bytes: Uint8Array): PartSize[] | undefined {
  const reader = new Reader(bytes)
  const parts = Array.from({ length: bytes.length / PART_SIZE_BYTES }, () => ({ plainBytes: reader.u32(), packedBytes: reader.u32() }))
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
