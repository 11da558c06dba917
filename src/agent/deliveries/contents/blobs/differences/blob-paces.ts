/**
 * Measures how fast blobs came from nodes that had them whole, either plain or rebuilt from an older build. The paces decide which way the
 * next blob takes.
 *
 * Links differ, and so do layers: archives are rebuilt several times faster than text. So a rebuild is expected to be as fast as that of
 * the blob's last build.
 */
import { remember } from '../../../../../core/lib/remember.ts'

/** Smaller blobs arrive too fast for a useful measurement, bytes. */
const MIN_BYTES = 4 * 1024 * 1024
/** The weight of the newest blob in the moving average of the plain pace. */
const NEWEST_SHARE = 0.5
/** Blobs whose pace is remembered. */
const MAX_REMEMBERED = 512

/** Paces are in bytes per ms. */
export class BlobPaces {
  #plain: number | undefined
  /** The paces of rebuilt blobs, by digest; the newest last. */
  readonly #rebuilt: Map<string, number> = new Map()

  /** Notes a blob that came as plain bytes. */
  notePlain(bytes: number, ms: number): void {
    if (bytes < MIN_BYTES) return
    const pace = bytes / Math.max(1, ms)
    this.#plain = this.#plain === undefined ? pace : this.#plain + (pace - this.#plain) * NEWEST_SHARE
  }

  /** How long so many plain bytes are expected to take; undefined before the first measurement. */
  plainMs(bytes: number): number | undefined {
    return this.#plain === undefined ? undefined : bytes / this.#plain
  }

  /** Notes a blob that was rebuilt. */
  noteRebuilt(digest: string, bytes: number, ms: number): void {
    if (bytes >= MIN_BYTES) this.#remember(digest, bytes / Math.max(1, ms))
  }

  /**
   * Whether to rebuild a blob from its older builds (the likeliest first). Without measurements the answer is yes, which spares the links.
   */
  isRebuildingQuicker(digest: string, older: readonly string[]): boolean {
    const last = older.map((one) => this.#rebuilt.get(one)).find((pace) => pace !== undefined)
    if (last === undefined || this.#plain === undefined || last >= this.#plain) return true
    // Pass the pace on to this digest. The next build is compared with it, and links may be slower by then.
    this.#remember(digest, last)
    return false
  }

  #remember(digest: string, pace: number): void {
    remember(this.#rebuilt, digest, pace, MAX_REMEMBERED)
  }
}
