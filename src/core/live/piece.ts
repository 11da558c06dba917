/**
 * A piece of a live stream, as the body of a batch (docs/specs/16-chains.md §8).
 *
 *     piece = u8 flags, varint mediaMs, lengthBytes tables, packets          flags: 1 isBreak, 2 isEnd
 */
import { concatBytes } from '../lib/bytes.ts'
import { Reader } from '../wire/reader.ts'
import { wireError, type WireError } from '../wire/wire-error.ts'
import { Writer } from '../wire/writer.ts'

export interface Piece {
  /** Its time stamps do not follow those of the piece before. */
  readonly isBreak: boolean
  /** The source has ended. */
  readonly isEnd: boolean
  /** Playing time from the start of the source to this piece. */
  readonly mediaMs: number
  /** The packets that a player needs first if it starts here. Empty if the source already put them at the start of the piece. */
  readonly tables: Uint8Array
  /** The source's packets, unchanged. */
  readonly packets: Uint8Array
}

export function encodePiece({ isBreak, isEnd, mediaMs, tables, packets }: Piece): Uint8Array {
  const head = new Writer(16 + tables.length)
  head.u8((isBreak ? 1 : 0) | (isEnd ? 2 : 0))
  head.varint(mediaMs)
  head.lengthBytes(tables)
  return concatBytes([head.finish(), packets])
}

/** Never throws. Tables and packets are views into `body`. */
export function decodePiece(body: Uint8Array): Piece | WireError {
  const input = new Reader(body)
  const flags = input.u8()
  const piece = {
    isBreak: (flags & 1) !== 0,
    isEnd: (flags & 2) !== 0,
    mediaMs: input.varint(),
    tables: input.lengthBytes(body.length),
    packets: input.bytes(input.remaining),
  }
  return input.failed ? wireError('penalise', 'a piece of a stream that is not understood') : piece
}
