/**
 * The bytes of a blob for one order in a secured cluster. Each piece is given only if the order may have the content that it came from: a blob that
 * arrives for several orders may begin in a public content, and go on in a private one.
 */
import type { BlobLocks } from './blob-locks.ts'
import type { ArrivingBlob, BlobOrder } from './blob-supply.ts'
import type { BlobBytes } from './opened-blob.ts'
import type { Sealed } from './publications.ts'

export class GuardedBlob implements BlobBytes {
  readonly #bytes: BlobBytes
  readonly #order: BlobOrder
  readonly #locks: BlobLocks

  constructor(bytes: BlobBytes, order: BlobOrder, locks: BlobLocks) {
    this.#bytes = bytes
    this.#order = order
    this.#locks = locks
  }

  get contentId(): string {
    return this.#bytes.contentId
  }

  get totalBytes(): number | undefined {
    return this.#bytes.totalBytes
  }

  get from(): ArrivingBlob['from'] {
    return this.#bytes.from
  }

  get isWhole(): boolean {
    return this.#bytes.isWhole
  }

  get whole(): Promise<Sealed> {
    return this.#bytes.whole
  }

  async begun(signal: AbortSignal): Promise<void> {
    await this.#bytes.begun(signal)
    await this.#locks.admit(this.#order, this.contentId, signal)
  }

  async piece(offset: number, length: number, signal: AbortSignal): Promise<Uint8Array> {
    const piece = await this.#bytes.piece(offset, length, signal)
    await this.#locks.admit(this.#order, this.contentId, signal)
    return piece
  }

  release(): void {
    this.#bytes.release()
  }
}
