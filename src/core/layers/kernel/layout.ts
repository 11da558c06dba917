/**
 * Where things lie in the memory of the kernel, how much of them fits, and the codes that it answers with: read by TypeScript and by
 * AssemblyScript, which know the same literals and nothing more of each other's language. Addresses and sizes are bytes.
 *
 * Memory that nobody touches takes no room in the machine: areas are as large as the worst case needs.
 */

/** Streams that a layer is taken apart into, in the order in which a section lists them (docs/specs/13-layers.md §2). */
export const HEADER_LITERALS = 0
export const CONTENT_LITERALS = 1
export const HEADER_MATCHES = 2
export const CONTENT_MATCHES = 3
export const BLOCKS = 4
export const SIZES = 5
export const WRAP = 6
export const STREAMS = 7

/** A section ends with the first block after so many bytes, of the blob or of all its streams. */
export const SECTION_BYTES = 0x100000
/** The most bytes that all streams of a section have together, and that a section has of the blob. */
export const MAX_SECTION_BYTES = 0x180000

/** Tables of the kernel's own end here, or before. */
export const STATIC_END = 0x20000
/** Where the slices of the streams begin and end: two addresses of 32 bits for each. */
export const SLICES = 0x20000
/** The blob's bytes that are being taken apart, with room behind them that may be read, and never counts. */
export const INPUT = 0x21000
export const INPUT_BYTES = 0x180000
/** What the blob says when it is unpacked: the last 32 KiB, and room for what one batch of tokens adds. */
export const PLAIN = 0x1b0000
export const PLAIN_BYTES = 0xb0000
/** The blob's bytes that were put together. */
export const OUTPUT = 0x260000
export const OUTPUT_BYTES = 0x190000
/** An area for each stream, each with room for a whole section. */
export const STREAM_AREAS = 0x400000
export const STREAM_AREA_BYTES = 0x190000
/** What of the older layer's streams a difference refers to. */
export const OLD = 0xf00000
export const OLD_BYTES = 0x400000
/** Copies, or marks, that were found: numbers of 32 bits. */
export const COPIES = 0x1300000
export const COPIES_BYTES = 0x300000
/** Positions in the older layer's bytes by the hash of what is there. */
export const POSITIONS = 0x1600000
export const POSITIONS_BYTES = 0x400000
/** The kernel's memory in pages of 64 KiB. */
export const KERNEL_PAGES = 0x1a0

/** Contents for ever: what follows is no tar. In tar blocks; no part of one has more. */
export const NO_END = 0x10000000000

/** What ended a step of taking apart. */
export const NEEDS_INPUT = 1
export const SECTION_IS_FULL = 2
export const DEFLATE_IS_OVER = 3
export const IS_DAMAGED = 4
