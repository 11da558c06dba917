/** Bytes in JSON: in base64 both ways, and as text where people write or read them. */
import { isUtf8 } from 'node:buffer'
import { fail } from '../../../system/errors.ts'
import type { GivenBytes, ShownBytes } from './schemas/schemas-gossip.ts'

/** The bytes that a request gives. Errors: bad-request (both forms at once). */
export function bytesOf({ payload, text }: GivenBytes): Uint8Array {
  if (payload !== undefined && text !== undefined) throw fail('bad-request', { reason: 'give either payload or text, not both' })
  return payload === undefined ? Buffer.from(text ?? '', 'utf8') : Buffer.from(payload, 'base64')
}

/** Bytes as an answer shows them. */
export function shownBytes(bytes: Uint8Array): ShownBytes {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const payload = buffer.toString('base64')
  return isUtf8(buffer) ? { payload, text: buffer.toString('utf8') } : { payload }
}
