/** Where a section begins, beside the bytes before it: by this it can be put together without the section before. */
export interface SectionStart {
  /** Bits that wait for their byte to be full, what comes next, and in which part of the tar: see `placeBits` of the kernel. */
  readonly place: number
  /** What is left of the tar's part. */
  readonly bytesLeft: number
}

/** A stretch of a layer, taken apart (docs/specs/13-layers.md §2). */
export interface Section {
  readonly start: SectionStart
  /** Its bytes of each stream, in the order of `kernel/layout.ts`. */
  readonly streams: readonly Uint8Array[]
  /** The blob's bytes that it puts together to, as a view like the streams. */
  readonly blob: Uint8Array
  /** Whether the blob ends with it. */
  readonly isLast: boolean
}

/**
 * Why a blob is not taken apart: it is no gzip (but zstd, or a plain tar), its gzip is damaged or cut off, or its streams gave other bytes
 * than it has, which would be a bug.
 */
export type UnfitReason = 'not-gzip' | 'damaged' | 'inexact'

/** A blob that doesn't fit the form, as a value: it travels as it is. */
export interface Unfit {
  readonly kind: 'unfit'
  readonly reason: UnfitReason
}

export function isUnfit(value: unknown): value is Unfit {
  return typeof value === 'object' && value !== null && (value as { kind?: unknown }).kind === 'unfit'
}
