/**
 * Keeps the cache's copies from taking the room that its clients need. A client writes a copy of its own, usually on the same disk. So a
 * file is stored only if both copies fit, beside those of the downloads that are running.
 */

/** One running download. */
export interface Download {
  /** Whether the store may take a copy. */
  readonly mayStore: boolean
  /** The client has got these bytes. */
  gave(bytes: number): void
  end(): void
}

export class ClientRoom {
  readonly #freeBytes: () => Promise<number>
  readonly #running: Set<{ readonly digest: string; readonly copies: number; missingBytes: number }> = new Set()

  /** `freeBytes` gives the room on the disk of the store. */
  constructor(freeBytes: () => Promise<number>) {
    this.#freeBytes = freeBytes
  }

  /** `isHeld`: the store has the file already. */
  async begin(digest: string, bytes: number, isHeld: boolean): Promise<Download> {
    // The store reports a fault of its disk.
    const freeBytes = await this.#freeBytes().catch(() => Infinity)
    const others = [...this.#running]
    const isStored = isHeld || others.some((other) => other.digest === digest && other.copies === 2)
    const mayStore = isStored || others.reduce((sum, other) => sum + other.copies * other.missingBytes, 2 * bytes) <= freeBytes
    const download = { digest, missingBytes: bytes, copies: mayStore && !isStored ? 2 : 1 }
    this.#running.add(download)
    return { mayStore, gave: (given) => void (download.missingBytes -= given), end: () => void this.#running.delete(download) }
  }
}
