/** The files of this machine that a content is read from, so that its bytes can be found there again. */
import type { BigIntStats } from 'node:fs'
import type { FileStamp } from '../../../outputs/disk/looks.ts'

/**
 * The longest clock tick of file systems that stamp in nanoseconds, and of those that stamp in seconds (two on FAT).
 * A change within one tick may leave the stamp the same.
 */
export const TICK_MS = 25
export const COARSE_TICK_MS = 2_500
/** A source that has changed since its order must stay the same for this long before it is read again. */
export const STEADY_MS = 1_000
/** A file that has changed within this time is likely to change again during its delivery. */
export const RECENT_MS = 30_000

/** A file that holds a range of a content, starting at the file's first byte. */
export interface SourceFile {
  /** Absolute. Bytes that are not UTF-8 are encoded as in core/lib/path-bytes.ts. */
  readonly path: string
  /** Where its bytes begin in the content. */
  readonly offset: number
  /** The length of the range. */
  readonly bytes: number
  /** The stamp from when the file was listed. It is renewed when the file has been read. */
  stamp: FileStamp
  /** The result of `marksOf` (steady-file.ts) when its length was noted. */
  readonly marks?: number
}

/** Whether a file was last changed at least one tick before `at`, ms since 1970. Only then does a later change give it another stamp. */
export function isSettled(ctimeNs: bigint, at: number): boolean {
  return at - Number(ctimeNs / 1_000_000n) >= (ctimeNs % 1_000_000_000n === 0n ? COARSE_TICK_MS : TICK_MS)
}

/** Keeps only the stamp of a file's status, so that the rest can be freed. */
export function stampOf({ dev, ino, size, mtimeNs, ctimeNs }: BigIntStats): FileStamp {
  return { dev, ino, size, mtimeNs, ctimeNs }
}
