/** Counts paths and keeps the first ones, so that a list of any length fits into a receipt. */
import type { PathList } from './placing.ts'

/** The most bytes of the paths in one list of a dry run. A receipt has to fit into one call. */
const MAX_LIST_BYTES = 64 * 1024
/** The same for a list that the receipts of all members may have. */
export const MAX_LEFT_BYTES = 2048

export class PathTally {
  count = 0
  readonly #paths: string[] = []
  #freeBytes: number

  constructor(maxBytes: number = MAX_LIST_BYTES) {
    this.#freeBytes = maxBytes
  }

  add(path: string): void {
    this.count++
    if (this.#freeBytes < 0) return
    this.#freeBytes -= Buffer.byteLength(JSON.stringify(path))
    if (this.#freeBytes >= 0) this.#paths.push(path)
  }

  /** The kept paths are sorted. */
  list(): PathList {
    return { count: this.count, paths: this.#paths.toSorted() }
  }
}
