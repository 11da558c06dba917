/** Reads the messages of a request to publish, in whichever form they come, as records. */
import type { IncomingMessage } from 'node:http'
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'
import { z } from 'zod'
import { MAX_KEY_BYTES, MAX_PAYLOAD_BYTES, RECORDS_TYPE, RecordWriter } from '../../../core/live/message-records.ts'
import { fail } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'
import { textOf } from '../../../system/files/text-file.ts'
import { contentTypeOf, readBody } from '../../../system/serving/request-body.ts'

/** The longest message fits, also in base64. */
const MAX_BODY_BYTES = 2 * MAX_PAYLOAD_BYTES
/** A key is repeated for each line, so records may be longer than their request. */
const MAX_RECORDS_BYTES = 2 * MAX_BODY_BYTES
const LINES_STEP_BYTES = 64 * 1024

const jsonMessage = z.union([
  z.object({ payload: z.string(), key: z.optional(z.string()) }),
  z.object({ payloadBase64: z.string().regex(/^[A-Za-z0-9+/]*={0,2}$/), key: z.optional(z.string()) }),
])

/** Errors: message-too-long, bad-request. */
export async function readRecords(
  request: IncomingMessage,
  { key = '', lines = false }: { key?: string; lines?: boolean },
): Promise<Uint8Array> {
  const type = contentTypeOf(request)
  const isOne = !lines && type !== RECORDS_TYPE && type !== 'application/x-ndjson'
  const body = await readBody(request, isOne ? MAX_PAYLOAD_BYTES : MAX_BODY_BYTES)
  if (body === undefined) throw isOne ? fail('message-too-long', { limit: MAX_PAYLOAD_BYTES }) : tooMuch(MAX_BODY_BYTES)
  if (type === RECORDS_TYPE) return body
  const writer = new RecordWriter()
  if (isOne) writer.add(body, keyBytes(key))
  else if (lines) addLines(writer, getBOMEncoding(body) === null ? body : Buffer.from(text(body)), keyBytes(key))
  else addJsonLines(writer, text(body), key)
  return writer.finish()
}

function addLines(writer: RecordWriter, body: Buffer, key: Uint8Array): void {
  // The views of a plain array are cheaper than those of a Buffer.
  const bytes = new Uint8Array(body.buffer, body.byteOffset, body.length)
  for (let from = 0; from < bytes.length;) {
    const to = body.indexOf('\n', from + LINES_STEP_BYTES) + 1 || bytes.length
    writer.addLines(bytes.subarray(from, to), key)
    if (writer.bytes > MAX_RECORDS_BYTES) throw tooMuch(MAX_RECORDS_BYTES)
    from = to
  }
}

function addJsonLines(writer: RecordWriter, body: string, key: string): void {
  for (const [index, line] of body.split('\n').entries()) {
    if (line.trim() === '') continue
    const message = parseLine(line, index + 1)
    writer.add(
      'payload' in message ? Buffer.from(message.payload) : Buffer.from(message.payloadBase64, 'base64'),
      keyBytes(message.key ?? key),
    )
    if (writer.bytes > MAX_RECORDS_BYTES) throw tooMuch(MAX_RECORDS_BYTES)
  }
}

function parseLine(line: string, number: number): z.output<typeof jsonMessage> {
  try {
    return jsonMessage.parse(JSON.parse(line))
  } catch (error) {
    const reason = `line ${number} is not a JSON object with a text as payload or payloadBase64; ?lines=true takes each line as it is`
    throw fail('bad-request', { reason }, error)
  }
}

function keyBytes(key: string): Uint8Array {
  const bytes = Buffer.from(key)
  if (bytes.length > MAX_KEY_BYTES) throw fail('bad-request', { reason: `a key has ${bytes.length} bytes, and may have ${MAX_KEY_BYTES}` })
  return bytes
}

function text(body: Buffer): string {
  try {
    return textOf(body)
  } catch (error) {
    throw fail('bad-request', { reason: explainError(error) }, error)
  }
}

function tooMuch(maxBytes: number): Error {
  return fail('bad-request', { reason: `its messages have more than ${maxBytes} bytes together; send them in several requests` })
}
