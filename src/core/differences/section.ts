/** The blobs that are taken apart: only `gzip`, or `any` bytes with the deflate streams that are found in them. */
export type BlobKind = 'gzip' | 'any'

/** The state at the start of a section. With it, the section can be put together without the previous one. */
export interface SectionStart {
  /** The pending bits, the next item, and the kind of tar part. See the kernel's `placeBits`. */
  readonly place: number
  /** The remaining bytes of the current part of the tar. */
  readonly bytesLeft: number
}

/** A stretch of a blob, taken apart (docs/specs/13-differences.md §2). */
export interface Section {
  readonly start: SectionStart
  /** The section's bytes of each stream, in the order of `kernel/layout.ts`. */
  readonly streams: readonly Uint8Array[]
  /** The section's bytes of the blob. A view, like the streams. */
  readonly blob: Uint8Array
  /** Whether this is the last section of the blob. */
  readonly isLast: boolean
}

/**
 * Why a blob cannot be taken apart. `not-gzip`: it is, for example, zstd. `damaged`: its gzip is corrupt or cut off.
 * `inexact`: its streams did not reproduce its bytes, which would be a bug. Such a blob travels unchanged.
 */
export type UnfitReason = 'not-gzip' | 'damaged' | 'inexact'
