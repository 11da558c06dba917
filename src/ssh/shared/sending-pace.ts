/** Limits the combined speed at which one machine sends the program, or the files of the direct way, to `--rate`. */
import { RateLimit } from '../../agent/transfer/data-plane/rates/rate-limit.ts'

/** Pieces should be large, because a host starts a process for each piece that it receives through ssh. */
const MAX_PIECE_BYTES = 256 * 1024
/** At a low rate the pieces are made smaller, because long gaps between them would look like a stall. */
const MIN_PIECES_PER_SEC = 10

export class SendingPace {
  readonly #limit: RateLimit
  readonly #onSent: ((bytes: number) => void) | undefined

  /** A rate of 0 is no limit. `onSent` is called with the length of each piece. */
  constructor(rateBytesPerSec: number, onSent?: (bytes: number) => void) {
    this.#onSent = onSent
    this.#limit = new RateLimit(rateBytesPerSec, () => performance.now())
  }

  /** Infinity without a limit. */
  get bytesPerSec(): number {
    return this.#limit.bytesPerSec
  }

  /** Yields the bytes of `source` in small pieces, delayed as the rate limit requires. */
  async *pieces(source: AsyncIterable<Buffer> | Iterable<Buffer>): AsyncIterable<Buffer> {
    const pieceBytes = Math.min(MAX_PIECE_BYTES, Math.ceil(this.#limit.bytesPerSec / MIN_PIECES_PER_SEC))
    for await (const bytes of source)
      for (let at = 0; at < bytes.length; at += pieceBytes) {
        const piece = bytes.subarray(at, at + pieceBytes)
        await this.#limit.taken(piece.length)
        yield piece
        this.#onSent?.(piece.length)
      }
  }
}
