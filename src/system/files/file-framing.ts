/**
 * The framing of the agent's own files: its logs, and the side files of contents. The network uses core/wire instead.
 *
 *   file    record*
 *   record  u32 length of body (at least 1) · u32 CRC-32 · body      (big endian)
 *
 * A file is only ever appended to, or replaced whole by a rename. A crash may leave a partial record, zeros or garbage at its end. All of
 * these fail the length check or the checksum. Replay stops there, and all earlier records are good.
 */
import { crc32 } from 'node:zlib'

/** The rules in which two kinds of file differ. */
export interface Framing {
  /** Whether the checksum covers the four bytes of the length as well as the body. */
  readonly coversLength: boolean
  /** The largest body. A greater length is damage, not a reason to allocate. */
  readonly maxBodyBytes: number
}

/** The store's journal and side files. */
export const STORE_FRAMING: Framing = { coversLength: true, maxBodyBytes: 64 * 1024 * 1024 }
/** All other logs. */
export const LOG_FRAMING: Framing = { coversLength: false, maxBodyBytes: 16 * 1024 * 1024 }

/** The length and the checksum before a body. */
export const HEADER_BYTES = 8

/** One record around `body`. */
export function encodeRecord(body: Uint8Array, framing: Framing = STORE_FRAMING): Buffer {
  if (body.length === 0 || body.length > framing.maxBodyBytes) throw new RangeError(`a record cannot have ${body.length} bytes`)
  const record = Buffer.allocUnsafe(HEADER_BYTES + body.length)
  record.writeUInt32BE(body.length, 0)
  record.set(body, HEADER_BYTES)
  record.writeUInt32BE(checksum(record, framing), 4)
  return record
}

/**
 * The bodies of all good records from the beginning on, as views, and how many bytes of `file` they take.
 * `isDamaged` is false if the rest is empty, or could be the beginning of a good record.
 */
export function decodeRecords(
  file: Uint8Array,
  framing: Framing = STORE_FRAMING,
): { bodies: Buffer[]; validBytes: number; isDamaged: boolean } {
  const view = Buffer.from(file.buffer, file.byteOffset, file.length)
  const bodies: Buffer[] = []
  let at = 0
  while (view.length - at >= HEADER_BYTES) {
    const length = view.readUInt32BE(at)
    const record = view.subarray(at, at + HEADER_BYTES + length)
    const isPossible = length > 0 && length <= framing.maxBodyBytes
    if (isPossible && record.length < HEADER_BYTES + length) break
    if (!isPossible || checksum(record, framing) !== record.readUInt32BE(4)) return { bodies, validBytes: at, isDamaged: true }
    bodies.push(record.subarray(HEADER_BYTES))
    at += record.length
  }
  return { bodies, validBytes: at, isDamaged: false }
}

function checksum(record: Buffer, { coversLength }: Framing): number {
  return crc32(record.subarray(HEADER_BYTES), coversLength ? crc32(record.subarray(0, 4)) : 0)
}
