/** The numbers of `layout.ts`, typed as addresses and counts. In `layout.ts` they cannot have AssemblyScript's unsigned types. */
import * as layout from './layout'

export const STREAMS: u32 = layout.STREAMS
export const BLOCKS: u32 = layout.BLOCKS
export const SIZES: u32 = layout.SIZES
export const WRAP: u32 = layout.WRAP

export const SECTION_BYTES: u32 = layout.SECTION_BYTES
export const MAX_SECTION_BYTES: u32 = layout.MAX_SECTION_BYTES

export const BROKEN_OFF: u32 = layout.BROKEN_OFF
export const NO_END: i64 = layout.NO_END

export const SLICES: usize = layout.SLICES
export const INPUT: usize = layout.INPUT
export const PLAIN: usize = layout.PLAIN
export const PLAIN_BYTES: usize = layout.PLAIN_BYTES
export const OUTPUT: usize = layout.OUTPUT
export const OUTPUT_BYTES: usize = layout.OUTPUT_BYTES
export const STREAM_AREAS: usize = layout.STREAM_AREAS
export const STREAM_AREA_BYTES: usize = layout.STREAM_AREA_BYTES
export const OLD: usize = layout.OLD
export const COPIES: usize = layout.COPIES
export const COPIES_BYTES: usize = layout.COPIES_BYTES
export const POSITIONS: usize = layout.POSITIONS
export const POSITIONS_BYTES: usize = layout.POSITIONS_BYTES
