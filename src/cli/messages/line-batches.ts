/** Reads lines as they come, many at a time. */
import { PassThrough, type Readable } from 'node:stream'
import { MAX_PAYLOAD_BYTES } from '../../core/live/message-records.ts'
import { failure } from '../client/failure.ts'

/** Bytes that are read ahead while the caller is busy. */
const AHEAD_BYTES = 128 * 1024
const LINE_FEED = 0x0a
const EMPTY_LINE = Buffer.of(LINE_FEED)

/** Yields pieces that end at a line's end or the input's. Text with a UTF-16 byte-order mark becomes UTF-8. Errors: message-too-long. */
export async function* wholeLines(input: Readable): AsyncGenerator<Buffer> {
  const { asUtf8 } = await import('../../system/files/text-file.ts')
  const ahead = input.pipe(new PassThrough({ highWaterMark: AHEAD_BYTES }))
  input.on('error', (error) => ahead.destroy(error))
  let begun: Uint8Array[] = []
  let begunBytes = 0
  for await (const piece of asUtf8(ahead)) {
    const end = piece.lastIndexOf(LINE_FEED) + 1
    if (end > 0) {
      yield Buffer.concat([...begun, piece.subarray(0, end)])
      // Later pieces begin with an empty line, which is no message. Otherwise the agent could take their first bytes for a byte-order mark.
      begun = [EMPTY_LINE]
      begunBytes = 0
    }
    begun.push(piece.subarray(end))
    begunBytes += piece.length - end
    // The extra byte may be the CR of the line's end.
    if (begunBytes > MAX_PAYLOAD_BYTES + 1) throw await failure('message-too-long', { limit: MAX_PAYLOAD_BYTES })
  }
  if (begunBytes > 0) yield Buffer.concat(begun)
}
