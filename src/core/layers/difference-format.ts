/**
 * The form of a difference (docs/specs/13-layers.md §5), as far as making and reading it agree on: its groups, their parts, and the limits
 * that keep a reader's memory and time in bounds whoever wrote it.
 *
 *   difference  'P' 'C' 'D' 1, group*
 *   group       (u32 plainBytes, u32 packedBytes) for each part, then the parts
 *
 * Parts are packed by whoever has a compressor: core has none. A part with as many packed bytes as plain ones is not packed.
 */
import { Reader } from '../wire/reader.ts'
import { Writer } from '../wire/writer.ts'
import { OLD_BYTES, STREAMS } from './kernel/layout.ts'

export const MAGIC: Uint8Array = Uint8Array.of(0x50, 0x43, 0x44, 1)

/**
 * Parts of a group: the heads of its sections; for all copies the numbers of new bytes before them, their lengths, and where they are from,
 * since numbers of a kind pack better among themselves; from here on the new bytes of each stream.
 */
export const HEADS = 0
export const FRESH = 1
export const LENGTHS = 2
export const ORIGINS = 3
export const NEW_BYTES = 4
export const PARTS: number = NEW_BYTES + STREAMS

/** The most bytes that all parts of a group have, plain. */
export const MAX_GROUP_BYTES = 0x800000
export const GROUP_HEADER_BYTES: number = PARTS * 2 * 4

/** The most bytes that all streams of a section have. */
export const MAX_STREAM_BYTES = 0x200000
/** A section that puts together to less of the blob than this is the last one. */
export const MIN_SECTION_BYTES = 0x8000
/** The most parts of one older stream that a section is made of. */
export const MAX_RANGES = 256

/** How many bytes of an older stream `length` bytes may be made of: so many are read for them. */
export function maxOldBytes(length: number): number {
  return Math.min(OLD_BYTES - 64, 4 * length + 0x40000)
}

/** How long a part is when it is unpacked, and in the difference. */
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

/** The sizes that the header of a group says; undefined where they are past a limit, or cannot be. */
export function decodeGroupHeader(bytes: Uint8Array): PartSize[] | undefined {
  const reader = new Reader(bytes)
  const parts = Array.from({ length: PARTS }, () => ({ plainBytes: reader.u32(), packedBytes: reader.u32() }))
  const isPossible = parts.every(({ plainBytes, packedBytes }) => packedBytes <= plainBytes && packedBytes > 0 === plainBytes > 0)
  const plainBytes = parts.reduce((sum, part) => sum + part.plainBytes, 0)
  return reader.done() && isPossible && plainBytes <= MAX_GROUP_BYTES ? parts : undefined
}

/** Numbers around 0 as small ones that are not negative: 0, −1, 1, −2, … */
export function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value
}

export function unzigzag(value: number): number {
  return value % 2 === 0 ? value / 2 : -(value + 1) / 2
}
