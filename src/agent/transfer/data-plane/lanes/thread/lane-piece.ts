/** A lane's part in handing a content out: it reads one piece, and verifies it. */
import { firstWrongOf } from '../../../../../core/content/entry-table.ts'
import type { FileRange } from '../../../store/disk/file-ranges.ts'
import { handOver } from '../../../../../system/threads/thread-port.ts'
import { blake3 } from '../../blake3.ts'
import type { LaneFiles } from './lane-files.ts'

/** A piece to read. */
export interface LanePiece {
  readonly ranges: readonly FileRange[]
  /** As long as the ranges together. */
  readonly into: Uint8Array
  /** The chunks that the bytes must match, with one more offset for the end of the last. Undefined if they need no verifying. */
  readonly chunks: { readonly offsets: Float64Array; readonly hashes: Uint8Array } | undefined
}

/** Returns the filled buffer, marked to be handed over, or undefined if a chunk is wrong. Errors: those of `LaneFiles.read`. */
export function readLanePiece(files: LaneFiles, { ranges, into, chunks }: LanePiece): Uint8Array | undefined {
  files.read(ranges, into)
  const isGood = chunks === undefined || firstWrongOf(chunks.offsets, chunks.hashes, 0, chunks.offsets.length - 1, into, blake3) < 0
  return isGood ? handOver(into, [into.buffer]) : undefined
}
