/**
 * Reads the binary form of a subscription (docs/specs/16-chains.md §7).
 *
 *     frame = u32 headBytes, u32 bodyBytes, head as JSON, records
 */
import { MAX_RECORD_BYTES } from '../../core/live/message-records.ts'
import type { FrameHead } from '../../agent/live/topics/topic-schemas.ts'

const LENGTHS_BYTES = 8

/** Each byte is copied at most once or twice, however the frames are cut. Throws where the bytes are no frames. */
export async function* framesOf(pieces: AsyncIterable<Buffer>): AsyncGenerator<FrameHead & { readonly body: Uint8Array }> {
  let waiting: Buffer[] = []
  let waitingBytes = 0
  let neededBytes = LENGTHS_BYTES
  for await (const piece of pieces) {
    waiting.push(piece)
    waitingBytes += piece.length
    if (waitingBytes < neededBytes) continue
    let bytes = waiting.length === 1 ? piece : Buffer.concat(waiting)
    for (;;) {
      neededBytes = LENGTHS_BYTES + (bytes.length < LENGTHS_BYTES ? 0 : bytes.readUInt32BE(0) + bytes.readUInt32BE(4))
      if (neededBytes > 2 * MAX_RECORD_BYTES) throw new RangeError(`a frame of ${neededBytes} bytes`)
      if (bytes.length < neededBytes) break
      const bodyAt = LENGTHS_BYTES + bytes.readUInt32BE(0)
      const head = JSON.parse(bytes.toString('utf8', LENGTHS_BYTES, bodyAt)) as FrameHead
      yield { ...head, body: new Uint8Array(bytes.buffer, bytes.byteOffset + bodyAt, neededBytes - bodyAt) }
      bytes = bytes.subarray(neededBytes)
    }
    waiting = bytes.length === 0 ? [] : [bytes]
    waitingBytes = bytes.length
  }
}
