/** Reading a request's body, within a bound. */
import type { IncomingMessage } from 'node:http'
import { fail } from '../errors.ts'

/** The longest body that is taken, bytes. */
export const MAX_BODY_BYTES: number = 1024 * 1024
/** The longest body of an order to send an event: the largest value of event-payload-limit in base64, plus room for the rest. */
export const MAX_EVENT_BODY_BYTES: number = 4 * Math.ceil((64 * 1024 * 1024) / 3) + MAX_BODY_BYTES

/** The body; undefined where it is too long. Errors: bad-request. */
export async function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer | undefined> {
  const announced = Number(request.headers['content-length'] ?? 0)
  if (announced > maxBytes) return undefined
  const pieces: Buffer[] = []
  let bytes = 0
  try {
    // Stopping early must leave the connection open, or the answer would be lost.
    for await (const piece of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      bytes += piece.length
      if (bytes > maxBytes) return undefined
      pieces.push(piece)
    }
  } catch (error) {
    throw fail('bad-request', { reason: 'its body ended early' }, error)
  }
  return Buffer.concat(pieces)
}

/** The media type of the body, without its parameters. */
export function contentTypeOf(request: IncomingMessage): string | undefined {
  return request.headers['content-type']?.split(';')[0]?.trim().toLowerCase()
}

/** The body as JSON; undefined if there is none. Errors: bad-request. */
export async function readJson(request: IncomingMessage, maxBytes: number = MAX_BODY_BYTES): Promise<unknown> {
  const body = await readBody(request, maxBytes)
  if (body === undefined) throw fail('bad-request', { reason: `its body is longer than ${maxBytes} bytes` })
  if (body.length === 0) return undefined
  // A page can send text/plain and forms anywhere without a preflight request, but not JSON.
  const type = contentTypeOf(request)
  if (type === undefined || !/^application\/(?:[\w.-]+\+)?json$/.test(type))
    throw fail('bad-request', { reason: `its body is ${type ?? 'of no type'}, not application/json` })
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body))
  } catch (error) {
    throw fail('bad-request', { reason: 'its body is not JSON' }, error)
  }
}

/** Yields the body. Stopping early leaves the connection open, so that a refusal can still be answered. Errors: bad-request. */
export async function* bodyPieces(request: IncomingMessage): AsyncGenerator<Buffer> {
  try {
    yield* request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>
  } catch (error) {
    if (!request.complete) throw fail('bad-request', { reason: 'its body ended early' }, error)
    // ffmpeg closes its connection without waiting for the answer. The rest of its body is still in the buffer.
    for (let rest: unknown = request.read(); rest instanceof Buffer; rest = request.read()) yield rest
  }
}
