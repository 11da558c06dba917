/** The contract between a source that is read in ranges and the ingest, which follows the file that the ranges are written to. */
import type { Remote } from '../../../../system/threads/thread-port.ts'
import type { GuessedChunks } from './guessed-chunks.ts'
import type { RangeReader } from './range-reader.ts'

export interface DownloadTarget {
  /** The store's data file, open for reading and writing: as long as the content, all holes. */
  readonly fd: number
  /** Its path, for errors of the disk. */
  readonly path: string
  /** One for each lane. */
  readonly readers: readonly Remote<RangeReader>[]
  /** All bytes before this offset are in the file, and final. */
  readonly onPrefix: (bytes: number) => void
  /** Set if long ranges are to be cut while they arrive. `onGuessed` hears of chunks before `onPrefix` passes them. */
  readonly guessing?: { readonly averageBytes: number; readonly onGuessed: (guessed: GuessedChunks) => void }
  readonly signal: AbortSignal
}

/** Writes all bytes of a content into the file, in any order. Settles only when nothing writes to the file any more. */
export type Download = (target: DownloadTarget) => Promise<void>
