/**
 * The kernel's memory layout, its capacities and its result codes. Both TypeScript and AssemblyScript read this file, so it contains only
 * literals. Addresses and sizes are in bytes.
 *
 * Untouched memory costs nothing, so each area is as large as the worst case needs.
 */

/** Streams that a layer is taken apart into, in the order in which a section lists them (docs/specs/13-differences.md §2). */
export const HEADER_LITERALS = 0
export const CONTENT_LITERALS = 1
export const HEADER_MATCHES = 2
export const CONTENT_MATCHES = 3
export const BLOCKS = 4
export const SIZES = 5
export const WRAP = 6
export const STREAMS = 7

/** A section ends at the first block boundary after this many bytes, of the blob or of all its streams. */
export const SECTION_BYTES = 0x100000
/** Limit for all streams of a section together, and for a section's bytes of the blob. */
export const MAX_SECTION_BYTES = 0x180000

/** The kernel's static tables end at or before this address. */
export const STATIC_END = 0x20000
/** The start and end of each stream's slice: two 32-bit addresses per stream. */
export const SLICES = 0x20000
/** The blob's bytes that are being taken apart. The room after them may be read but is never used. */
export const INPUT = 0x21000
export const INPUT_BYTES = 0x180000
/** The decompressed bytes: the last 32 KiB, and room for the output of one batch of tokens. */
export const PLAIN = 0x1b0000
export const PLAIN_BYTES = 0xb0000
/** The blob's bytes that were put together. */
export const OUTPUT = 0x260000
export const OUTPUT_BYTES = 0x190000
/** An area for each stream, each with room for a whole section. */
export const STREAM_AREAS = 0x400000
export const STREAM_AREA_BYTES = 0x190000
/** The ranges of the older layer's streams that a difference refers to. */
export const OLD = 0xf00000
export const OLD_BYTES = 0x400000
/** Copies, or marks, that were found: numbers of 32 bits. */
export const COPIES = 0x1300000
export const COPIES_BYTES = 0x300000
/** A hash table of positions in the older layer's bytes. */
export const POSITIONS = 0x1600000
export const POSITIONS_BYTES = 0x400000
/** The kernel's memory in pages of 64 KiB. */
export const KERNEL_PAGES = 0x1a0

/** A size in tar blocks that means "contents without end", used once the data turns out not to be a tar. No part of a tar is larger. */
export const NO_END = 0x10000000000

/** The type of block that deflate does not have. In the stream of blocks it says that a deflate stream breaks off there. */
export const BROKEN_OFF = 3

/** Reasons why a step of taking apart stopped. */
export const NEEDS_INPUT = 1
export const SECTION_IS_FULL = 2
export const DEFLATE_IS_OVER = 3
export const IS_DAMAGED = 4
