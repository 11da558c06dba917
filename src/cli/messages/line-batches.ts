/** Reads lines as they come, many at a time. */
import { PassThrough, type Readable } from 'node:stream'
import { MAX_PAYLOAD_BYTES } from '../../core/live/message-records.ts'
import { failure } from '../client/failure.ts'

const LINE_FEED = 0x0a
const EMPTY_LINE = Buffer.of(LINE_FEED)

/**
 * Yields pieces that end at a line's end or the input's. A piece has all lines that came while the caller was busy, up to about
 * `aheadBytes`. Text with a UTF-16 byte-order mark becomes UTF-8. Errors: message-too-long.
 */
export async function* wholeLines(input: Readable, aheadBytes: number): AsyncGenerator<Buffer> {
  const { asUtf8 } = await import('../../system/files/text-file.ts')
  let begun: Uint8Array[] = []
  let begunBytes = 0
  for await (const piece of asUtf8(readAhead(input, aheadBytes))) {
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

/** A stream's iterator yields one buffer at a time, however many are waiting. So the others are joined to it here. */
async function* readAhead(input: Readable, aheadBytes: number): AsyncGenerator<Buffer> {
  const ahead = input.pipe(new PassThrough({ readableHighWaterMark: aheadBytes }))
  input.on('error', (error) => ahead.destroy(error))
  for await (const first of ahead as AsyncIterable<Buffer>) {
    const waiting = [first]
    for (let bytes = first.length; bytes < aheadBytes && ahead.readableLength > 0; bytes += waiting.at(-1)!.length)
      waiting.push(ahead.read() as Buffer)
    yield Buffer.concat(waiting)
  }
}
