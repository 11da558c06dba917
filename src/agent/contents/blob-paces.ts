/**
 * How fast blobs have come to this node from nodes that had them: as they are, and put together from an older build. It decides which way the next one takes.
 *
 * Links differ, and so do layers: archives are put together at several times the pace of text. So a blob is taken for as quick as its last build was.
 */
import { remember } from '../remember.ts'

/** Less than this comes too quickly for its time to say anything, bytes. */
const MIN_BYTES = 4 * 1024 * 1024
/** Share of the newest blob in the pace of those that came as they are. */
const NEWEST_SHARE = 0.5
/** Blobs whose pace is remembered. */
const MAX_REMEMBERED = 512

/** Paces are in bytes per ms. */
export class BlobPaces {
  #plain: number | undefined
  /** Of blobs that were put together, by digest; the newest last. */
  readonly #rebuilt: Map<string, number> = new Map()

  /** A blob came as it is. */
  notePlain(bytes: number, ms: number): void {
    if (bytes < MIN_BYTES) return
    const pace = bytes / Math.max(1, ms)
    this.#plain = this.#plain === undefined ? pace : this.#plain + (pace - this.#plain) * NEWEST_SHARE
  }

  /** A blob was put together. */
  noteRebuilt(digest: string, bytes: number, ms: number): void {
    if (bytes >= MIN_BYTES) this.#remember(digest, bytes / Math.max(1, ms))
  }

  /** Whether a blob is to be put together from one of its older builds, the likeliest first. It is, as long as nothing speaks against it: that spares links. */
  isRebuildingQuicker(digest: string, older: readonly string[]): boolean {
    const last = older.map((one) => this.#rebuilt.get(one)).find((pace) => pace !== undefined)
    if (last === undefined || this.#plain === undefined || last >= this.#plain) return true
    // The next build is asked about this one; by then links may be slower.
    this.#remember(digest, last)
    return false
  }

  #remember(digest: string, pace: number): void {
    remember(this.#rebuilt, digest, pace, MAX_REMEMBERED)
  }
}
