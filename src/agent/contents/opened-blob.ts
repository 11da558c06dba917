/**
 * A blob as one reader has it. Its last bytes are given out only when the digest of the whole was found right, by whoever read it: nobody ever gets
 * all of a wrong one.
 *
 * In a secured cluster each piece is given only if the reader may have the content that it came from: a blob that arrives for several readers may begin in
 * a public content, and go on in a private one.
 */
import { asPolycastError, fail } from '../errors.ts'
import type { ArrivingBlob } from './blob-supply.ts'
import { piecesOf } from './pieces.ts'
import type { Sealed } from './publications.ts'

/** A place that gives the bytes of a blob: this disk, or an arrival. */
export interface BlobBytes {
  /** Of a content that has them, or will; empty before `begun`. */
  readonly contentId: string
  readonly totalBytes: number | undefined
  readonly from: ArrivingBlob['from']
  readonly isWhole: boolean
  readonly whole: Promise<Sealed>
  /** Resolves once it is known that they come. Errors: why they don't, cancelled. */
  begun(signal: AbortSignal): Promise<void>
  /** Bytes from an offset on; fewer at the end, once it is known to be the end. Errors: as `begun`. */
  piece(offset: number, length: number, signal: AbortSignal): Promise<Uint8Array>
  release(): void
}

/** The parts of the node that a blob needs for its reader. */
export interface ReaderHost {
  /** Finds the bytes of a content anew of which this disk has lost some. */
  again(damagedId: string): Promise<BlobBytes>
  /** Rejects where the reader may not have the content. */
  admit(contentId: string, signal: AbortSignal): Promise<void> | undefined
}

/** So much is held back until the digest is known to be right: little, for the client waits for it. */
const TAIL_BYTES = 16 * 1024
/** How often a blob that was whole may turn out damaged while it is read. */
const MAX_DAMAGES = 3

export class OpenedBlob implements ArrivingBlob {
  readonly #host: ReaderHost
  #bytes: BlobBytes
  #mending: Promise<void> | undefined
  #damages = 0
  #isReleased = false

  constructor(bytes: BlobBytes, host: ReaderHost) {
    this.#bytes = bytes
    this.#host = host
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

  get whole(): Promise<Sealed> {
    return this.#bytes.whole
  }

  async begun(signal: AbortSignal): Promise<void> {
    await this.#bytes.begun(signal)
    await this.#host.admit(this.contentId, signal)
  }

  async *read(from: number, to: number, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const { totalBytes = Infinity } = this
    const end = Math.min(to, totalBytes)
    const tail = Math.max(from, totalBytes === Infinity ? end : Math.min(end, totalBytes - TAIL_BYTES))
    const read = (offset: number, length: number): Promise<Uint8Array> => this.#read(offset, length, signal)
    yield* piecesOf(read, from, tail)
    yield* piecesOf(read, tail, end)
  }

  release(): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#bytes.release()
  }

  async #read(offset: number, length: number, signal: AbortSignal): Promise<Uint8Array> {
    const { totalBytes = 0 } = this
    // One byte more than there is comes never: the end of the content does, with its digest.
    const asked = offset + length >= totalBytes ? length + 1 : length
    for (;;) {
      const bytes = this.#bytes
      try {
        const piece = await bytes.piece(offset, asked, signal)
        await this.#host.admit(bytes.contentId, signal)
        return piece.subarray(0, length)
      } catch (error) {
        if (signal.aborted) throw fail('cancelled', { reason: 'the reader of the blob has left' }, error)
        if (!bytes.isWhole || this.#isReleased || this.#damages >= MAX_DAMAGES) throw asPolycastError(error)
        if (this.#bytes === bytes) await this.#mend(bytes)
      }
    }
  }

  #mend(bytes: BlobBytes): Promise<void> {
    this.#mending ??= (async () => {
      this.#damages++
      const found = await this.#host.again(bytes.contentId)
      bytes.release()
      if (this.#isReleased) found.release()
      this.#bytes = found
    })().finally(() => {
      this.#mending = undefined
    })
    return this.#mending
  }
}
