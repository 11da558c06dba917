/** Holds all streams of the program that leave one machine to `--rate`. */
import { RateLimit } from '../../agent/transfer/data-plane/rates/rate-limit.ts'

/** A host starts a program for each piece that comes through ssh. */
const MAX_PIECE_BYTES = 256 * 1024
/** Long gaps would look like a stall. */
const MIN_PIECES_PER_SEC = 10

export class SendingPace {
  readonly #limit: RateLimit

  /** A rate of 0 is no limit. */
  constructor(rateBytesPerSec: number) {
    this.#limit = new RateLimit(rateBytesPerSec, () => performance.now())
  }

  /** The same bytes in small pieces, each at its time. */
  async *pieces(source: AsyncIterable<Buffer> | Iterable<Buffer>): AsyncIterable<Buffer> {
    const pieceBytes = Math.min(MAX_PIECE_BYTES, Math.ceil(this.#limit.bytesPerSec / MIN_PIECES_PER_SEC))
    for await (const bytes of source)
      for (let at = 0; at < bytes.length; at += pieceBytes) {
        const piece = bytes.subarray(at, at + pieceBytes)
        await this.#limit.taken(piece.length)
        yield piece
      }
  }
}
