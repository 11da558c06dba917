/** Reads ranges of a version in pieces, as the input of a difference. */
import type { Range } from '../../../../core/differences/difference-format.ts'
import type { AgentDataPlane } from '../../../transfer/data-plane/data-plane-client.ts'

export type Versions = AgentDataPlane['versions']

const PIECE_BYTES = 1024 * 1024

/** The next piece is read while the last one is used. Bytes that are gone are zeros, and `onGone` is told; it may throw. */
export async function* versionBytes(
  versions: Versions,
  id: string,
  ranges: readonly Range[],
  onGone: () => void,
): AsyncGenerator<Uint8Array, void, undefined> {
  const pieces = piecesOf(ranges)
  const readNext = () => {
    const piece = pieces.next().value
    const reading = piece && versions.call('read', id, piece)
    reading?.catch(() => undefined) // The error is thrown when the piece is awaited, unless the reader has left by then.
    return reading
  }
  for (let reading = readNext(); reading !== undefined;) {
    const { bytes, isWhole } = await reading
    if (!isWhole) onGone()
    reading = readNext()
    yield bytes
  }
}

function* piecesOf(ranges: readonly Range[]): Generator<Range[], undefined> {
  let [piece, room] = [[] as Range[], PIECE_BYTES]
  for (const range of ranges) {
    for (let from = range.from, to; from < range.to; from = to) {
      to = Math.min(range.to, from + room)
      piece.push({ from, to })
      if ((room -= to - from) > 0) continue
      yield piece
      ;[piece, room] = [[], PIECE_BYTES]
    }
  }
  if (piece.length > 0) yield piece
}
