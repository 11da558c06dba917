/** The values that the data plane and the lanes exchange during an ingest. */
import { MAX_CHUNK_FACTOR } from '../../../../core/content/chunk-size.ts'
import type { GuessedChunks } from '../../sources/ranges/guessed-chunks.ts'
import type { FileRange, WritableFile } from '../../store/disk/file-ranges.ts'

/** The facts that all blocks of a content share. */
export interface CutPlan {
  readonly order: SharedArrayBuffer
  readonly averageBytes: number
  /** The chunks that stay together in memory: those of the longest frame. */
  readonly strideChunks: number
  /** The length of the longest block. */
  readonly blockBytes: number
  /** Set if the store keeps a copy of the source. */
  readonly copy: WritableFile | undefined
}

export interface Block {
  readonly number: number
  readonly offset: number
  readonly bytes: number
  /** The source from `rangesFrom` to the block's end. That includes the `leadBytes` before the block. */
  readonly ranges: readonly FileRange[]
  readonly rangesFrom: number
  /**
   * Where the cutting of this block stops. With `run`, an unfinished run is left to the next block.
   * With `chunk`, only an unfinished chunk is left. With `byte`, nothing is left, as at the end of the source.
   */
  readonly endsWith: 'run' | 'chunk' | 'byte'
  /** Set if the block's chunks are kept aside. A failure to write them is not an error. */
  readonly aside?: WritableFile
  /** Set if most chunks of a download's block were guessed. Only the others are read then, and no run is kept or copied. */
  readonly guesses?: readonly GuessedChunks[]
}

/** The entries of the chunks that a lane has hashed. */
export interface CutBlock {
  readonly lengths: readonly number[]
  readonly hashes: Uint8Array
  /** The time that reading the block took. */
  readonly readMs: number
  /** Whether the chunks were written to the block's `aside` file. */
  readonly isAside: boolean
}

/** The most bytes before a block that can belong to its first run. */
export function leadBytes({ averageBytes, strideChunks }: Pick<CutPlan, 'averageBytes' | 'strideChunks'>): number {
  return strideChunks * averageBytes * MAX_CHUNK_FACTOR
}

/** The parts of consecutive ranges that hold `bytes` after their first `skipBytes`. */
export function rangesWithin(ranges: readonly FileRange[], skipBytes: number, bytes: number): FileRange[] {
  const parts: FileRange[] = []
  let start = 0
  for (const range of ranges) {
    const [from, to] = [Math.max(start, skipBytes), Math.min(start + range.bytes, skipBytes + bytes)]
    if (from < to) parts.push({ ...range, position: range.position + from - start, bytes: to - from })
    start += range.bytes
  }
  return parts
}
