/**
 * Files that are being sent are held open, so that they may be replaced or deleted meanwhile. All sources together may use a share of the
 * process's limit on open files. A source that exceeds it is copied into the store first.
 */
import { openFilesLimit } from '../../../../system/memory/process-limits.ts'
import { closeFile } from '../disk/files.ts'

const MIN_FILES = 256
const MAX_FILES = 16_384
/** The share of the limit on open files. The rest is for connections and other files. */
const PART = 1 / 4

/** Counts the files that are held open. */
export class HeldFiles {
  readonly #maxCount: number
  #count = 0

  constructor(maxCount: number = Math.min(MAX_FILES, Math.max(MIN_FILES, Math.floor(openFilesLimit() * PART)))) {
    this.#maxCount = maxCount
  }

  hasRoomFor(count: number): boolean {
    return this.#count + count <= this.#maxCount
  }

  /** Counts `count` more files. Returns false, and counts nothing, if they exceed the limit. */
  take(count: number): boolean {
    if (!this.hasRoomFor(count)) return false
    this.#count += count
    return true
  }

  /** Stops counting files that could not be opened. */
  giveBack(count: number): void {
    this.#count -= count
  }

  /** Closes a held file. */
  close(fd: number): void {
    this.#count--
    void closeFile(fd).catch(() => undefined) // nothing was written to it
  }
}

export const heldFiles: HeldFiles = new HeldFiles()
