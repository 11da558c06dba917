/** Reads lines as they come, many at a time. */
import { PassThrough, type Readable } from 'node:stream'
import { MAX_PAYLOAD_BYTES } from '../core/live/records.ts'
import { failure } from './failure.ts'

/** So much is read ahead while the caller is busy. */
const AHEAD_BYTES = 128 * 1024
const EMPTY_LINE = Buffer.from('\n')
const UTF_16: Readonly<Record<string, string>> = { fffe: 'utf-16le', feff: 'utf-16be' }

/** Each piece ends with a line, or with the input. Text with the byte-order mark of UTF-16 comes as UTF-8. Errors: message-too-long. */
export async function* wholeLines(input: Readable): AsyncGenerator<Buffer> {
  const ahead = input.pipe(new PassThrough({ highWaterMark: AHEAD_BYTES }))
  input.on('error', (error) => ahead.destroy(error))
  let asUtf8: ((piece: Buffer) => Buffer) | undefined
  let begun: Buffer[] = []
  let begunBytes = 0
  for await (const raw of ahead as AsyncIterable<Buffer>) {
    const piece = (asUtf8 ??= converterOf(raw))(raw)
    const end = piece.lastIndexOf('\n') + 1
    if (end > 0) {
      yield Buffer.concat([...begun, piece.subarray(0, end)])
      // The agent would take the first bytes of a later piece for a byte-order mark. An empty line is no message.
      begun = [EMPTY_LINE]
      begunBytes = 0
    }
    begun.push(piece.subarray(end))
    begunBytes += piece.length - end
    // One byte more may be the CR of its end.
    if (begunBytes > MAX_PAYLOAD_BYTES + 1) throw await failure('message-too-long', { limit: MAX_PAYLOAD_BYTES })
  }
  if (begunBytes > 0) yield Buffer.concat(begun)
}

function converterOf(first: Buffer): (piece: Buffer) => Buffer {
  const encoding = UTF_16[first.toString('hex', 0, 2)]
  if (encoding === undefined) return (piece) => piece
  const decoder = new TextDecoder(encoding)
  return (piece) => Buffer.from(decoder.decode(piece, { stream: true }))
}
