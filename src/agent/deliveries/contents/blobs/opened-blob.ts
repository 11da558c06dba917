/**
 * A blob as one reader sees it. The last bytes are given out only after the node that read the registry has verified the digest. So no
 * client ever gets all of a wrong blob.
 *
 * In a secured cluster each piece is given only if the reader may have the content that it came from. A blob that arrives for several
 * readers may begin in a public content and continue in a private one.
 */
import { asPolycastError, damageIn, fail, withDamage } from '../../../../system/errors.ts'
import type { ArrivingBlob } from './blob-supply.ts'
import { piecesOf } from '../pieces.ts'
import type { Sealed } from '../content-publisher.ts'

/** A place that gives the bytes of a blob: this disk, or an arrival. */
export interface BlobBytes extends Omit<ArrivingBlob, 'read' | 'release'> {
  readonly isWhole: boolean
  /** Resolves once the bytes are known to be coming. Errors: the reason why they cannot come, cancelled. */
  begun(signal: AbortSignal): Promise<void>
  /** Reads bytes at an offset. Returns fewer only once the end of the blob is known. Errors: as `begun`. */
  piece(offset: number, length: number, signal: AbortSignal): Promise<Uint8Array>
}

/** One reader's hold on the bytes of a blob. It must be released exactly once. */
export interface BlobHold {
  readonly bytes: BlobBytes
  readonly release: () => void
}

/** The parts of the node that a blob needs for its reader. */
export interface ReaderHost {
  /** Opens the blob again after this disk lost some bytes of its content. */
  again(damagedId: string): Promise<BlobHold>
  /** Rejects if the reader may not have the content. */
  admit(contentId: string, signal: AbortSignal): Promise<void> | undefined
  /** See `DataPlane.pieceEnds`. */
  pieceEnds(contentId: string, offset: number): Promise<number[]>
}

/** The tail that is held back until the digest is verified. It is short because the client waits for it. */
const TAIL_BYTES = 16 * 1024
/** How often a blob that was whole may turn out damaged while it is read. */
const MAX_DAMAGES = 3

export class OpenedBlob implements ArrivingBlob {
  readonly #host: ReaderHost
  #hold: BlobHold
  #repairing: Promise<void> | undefined
  #damages = 0
  /** Names the disk on which the blob has turned out damaged. */
  #damage: string | undefined
  #isReleased = false

  constructor(hold: BlobHold, host: ReaderHost) {
    this.#hold = hold
    this.#host = host
  }

  get contentId(): string {
    return this.#hold.bytes.contentId
  }

  get totalBytes(): number | undefined {
    return this.#hold.bytes.totalBytes
  }

  get from(): ArrivingBlob['from'] {
    return this.#hold.bytes.from
  }

  get receivedBytes(): number | undefined {
    return this.#hold.bytes.receivedBytes
  }

  get isVerified(): boolean | undefined {
    return this.#hold.bytes.isVerified
  }

  get whole(): Promise<Sealed> {
    return this.#hold.bytes.whole
  }

  async begun(signal: AbortSignal): Promise<void> {
    await this.#hold.bytes.begun(signal)
    await this.#host.admit(this.contentId, signal)
  }

  async *read(from: number, to: number, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const { totalBytes = Infinity } = this
    const end = Math.min(to, totalBytes)
    const tail = Math.max(from, totalBytes === Infinity ? end : Math.min(end, totalBytes - TAIL_BYTES))
    const read = (offset: number, length: number): Promise<Uint8Array> => this.#read(offset, length, signal)
    yield* piecesOf(read, from, tail, (offset) => this.#host.pieceEnds(this.contentId, offset))
    yield* piecesOf(read, tail, end)
  }

  release(): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#hold.release()
  }

  async #read(offset: number, length: number, signal: AbortSignal): Promise<Uint8Array> {
    const { totalBytes = 0 } = this
    // Asking for one byte past the end makes the read wait until the content is sealed, and so until its digest is verified.
    const asked = offset + length >= totalBytes ? length + 1 : length
    for (;;) {
      const hold = this.#hold
      const { bytes } = hold
      try {
        const piece = await bytes.piece(offset, asked, signal)
        await this.#host.admit(bytes.contentId, signal)
        return piece.subarray(0, length)
      } catch (error) {
        if (signal.aborted) throw fail('cancelled', { reason: 'the reader of the blob has left' }, error)
        this.#damage ??= damageIn(error)
        if (!bytes.isWhole || this.#isReleased || this.#damages >= MAX_DAMAGES) throw withDamage(asPolycastError(error), this.#damage)
        if (this.#hold === hold) await (this.#repairing ??= this.#repair().finally(() => (this.#repairing = undefined)))
      }
    }
  }

  async #repair(): Promise<void> {
    this.#damages++
    const found = await this.#host.again(this.contentId)
    if (this.#isReleased) found.release()
    else this.#hold.release()
    this.#hold = found
  }
}
