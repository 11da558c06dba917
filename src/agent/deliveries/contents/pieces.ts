/** A content's bytes in order, piece by piece. */
import { affordable } from '../../../system/memory/process-limits.ts'
import type { DataPlane } from '../../transfer/data-plane/data-plane.ts'
import { discardRead } from '../../transfer/data-plane/buffers/discard.ts'

const PIECE_BYTES = 1024 * 1024
/**
 * The initial length of a read that has to wait for its bytes. The length doubles while pieces take less than `WAIT_MS`, and halves
 * otherwise.
 */
const MIN_WAITING_BYTES = 64 * 1024
const WAIT_MS = 500
/** No further read begins while this much is read ahead. */
const MAX_AHEAD_BYTES = affordable(8 * 1024 * 1024)
/** A reader that has caught up with an arriving content asks for the ends of pieces again after this many bytes. */
const FIND_AGAIN_BYTES = 16 * 1024 * 1024

/** Reads `length` bytes at an offset. A shorter result means that the content ends there. */
export type ReadPiece = (offset: number, length: number) => Promise<Uint8Array>

/** Gives the ends of the next pieces from an offset on, as `DataPlane.pieceEnds` does. */
export type FindEnds = (offset: number) => Promise<number[]>

/**
 * The bytes from one offset up to another, or to the end of the content. The next piece is read while the last one is used.
 *
 * With `findEnds`, the pieces of bytes that are here end where chunks do, so no chunk is verified twice. Several of them are read at once
 * if the user is quicker than one read. Pieces of bytes that come slowly are short, so that a client does not take the wait for a stall.
 */
export async function* piecesOf(read: ReadPiece, from: number, to: number, findEnds?: FindEnds): AsyncGenerator<Uint8Array, undefined> {
  const asked: { readonly length: number; readonly piece: Promise<Uint8Array>; isRead: boolean }[] = []
  let ends: number[] = []
  let askedTo = from
  let findsAt = to - from > PIECE_BYTES ? from : Infinity
  let aheadBytes = 0
  const isPaced = findEnds !== undefined && to - from > PIECE_BYTES
  let waitingBytes = isPaced ? MIN_WAITING_BYTES : PIECE_BYTES
  const ask = async (at: number): Promise<void> => {
    while (askedTo < to && (askedTo === at || askedTo - at < aheadBytes)) {
      if (findEnds !== undefined && ends.length === 0 && askedTo >= findsAt) {
        ends = await findEnds(askedTo).catch(() => []) // the read reports the same fault
        findsAt = ends.at(-1) ?? askedTo + FIND_AGAIN_BYTES
      }
      // Only one read waits for bytes that are still to come.
      if (ends.length === 0 && askedTo > at) return
      const length = Math.min(ends.shift() ?? askedTo + waitingBytes, to) - askedTo
      const one = { length, piece: read(askedTo, length), isRead: false }
      // An error is thrown when the piece is awaited, unless the reader has left by then.
      one.piece.then(() => (one.isRead = true)).catch(() => undefined)
      asked.push(one)
      askedTo += length
    }
  }
  await ask(from)
  for (let at = from, next = asked.shift(); next !== undefined; next = asked.shift()) {
    if (!next.isRead && at > from) aheadBytes = Math.min(MAX_AHEAD_BYTES, aheadBytes + PIECE_BYTES)
    const awaitedAt = performance.now()
    const piece = await next.piece
    const factor = isPaced && performance.now() - awaitedAt > WAIT_MS ? 1 / 2 : 2
    waitingBytes = Math.min(PIECE_BYTES, Math.max(MIN_WAITING_BYTES, factor * waitingBytes))
    const isLast = piece.length < next.length
    at += piece.length
    if (!isLast) await ask(at)
    if (piece.length > 0) yield piece
    if (isLast) return
  }
}

/** A whole content, while it arrives. Each piece is freed when the next one is asked for. */
export async function* borrowedPieces(dataPlane: DataPlane, contentId: string, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  const read: ReadPiece = (offset, length) => dataPlane.read(contentId, offset, length, signal)
  for await (const piece of piecesOf(read, 0, Infinity, (offset) => dataPlane.pieceEnds(contentId, offset))) {
    yield piece
    discardRead(piece)
  }
}

/** Like `borrowedPieces`, for a content that grows slowly: each piece is yielded as soon as it is here, however short. */
export async function* eagerPieces(dataPlane: DataPlane, contentId: string, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  for (let at = 0; ;) {
    const piece = await dataPlane.read(contentId, at, PIECE_BYTES, signal, true)
    if (piece.length === 0) return
    at += piece.length
    yield piece
    discardRead(piece)
  }
}
