/** The chunks that a lane finds in a range while it arrives (`data-plane/lanes/range-cutter.ts`). */

/** Consecutive chunks from `position` to before `end`. Each is a chunk of the content if a true boundary lies at its beginning. */
export interface GuessedChunks {
  readonly position: number
  readonly end: number
  readonly lengths: readonly number[]
  readonly hashes: Uint8Array
}

/** Finds the chunks of one range. */
export interface ChunkGuesser {
  /** Takes the range's next bytes, which are valid only during the call. */
  push(bytes: Uint8Array): void
  /** The chunks that have ended since the last call, if there are any. */
  take(): GuessedChunks | undefined
}
