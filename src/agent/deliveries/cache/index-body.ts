/** Brings an index into memory and hands it to a client, within a reservation from the budget of memory. */
import { Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { fail } from '../../../system/errors.ts'
import type { Reservation } from '../../../system/memory/reservation.ts'
import { spareMemoryBytes } from '../../../system/memory/process-limits.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import { discard } from '../../transfer/data-plane/buffers/discard.ts'
import { showUrl } from '../../transfer/sources/location.ts'
import { writeBytes } from '../contents/write-bytes.ts'
import type { Exchange } from './exchange.ts'
import { sendWhole, type AnswerHead } from './passed-answer.ts'
import { bodyOf, type Answer } from './upstream-client.ts'

/** The size limit of an index. The largest indexes of npm are about a third of this size when unpacked. */
const MAX_INDEX_BYTES = 128 * 1024 * 1024
/** The first buffer for a body of unknown length. */
const FIRST_BYTES = 64 * 1024
/** A longer answer is sent in parts of about this length, and so without a Content-Length. */
const PART_BYTES = 512 * 1024
const GUNZIP_PIECE_BYTES = 256 * 1024
/** A client that takes no part for this long is cut off, because others may wait for the memory. */
const CLIENT_MS = 60_000

/** The length of the longest index that can be held. */
export function maxIndexBytes(): number {
  return Math.min(MAX_INDEX_BYTES, spareMemoryBytes())
}

/** Reads an index and unpacks it. Errors: source-failed, cancelled, and the refusal of `memory`. */
export async function readIndex(answer: Answer, memory: Reservation): Promise<Buffer> {
  const unreadable = (reason: string, cause?: unknown): Error => fail('source-failed', { url: showUrl(answer.url), reason }, cause)
  const maxBytes = maxIndexBytes()
  /** Collects pieces into one buffer. `otherBytes` is the memory that is held at the same time, outside that buffer. */
  const gather = async (pieces: AsyncIterable<Uint8Array>, likelyBytes: number, otherBytes: number): Promise<Buffer> => {
    let [buffer, length] = [Buffer.allocUnsafeSlow(0), 0]
    try {
      for await (const piece of pieces) {
        const end = length + piece.length
        if (end > maxBytes) throw unreadable(`the index is longer than the ${maxBytes} bytes that this agent holds in memory`)
        if (end > buffer.length) {
          const [last, size] = [buffer, Math.min(maxBytes, end <= likelyBytes ? likelyBytes : 2 * end)]
          await memory.need(otherBytes + size)
          last.copy((buffer = Buffer.allocUnsafeSlow(size)))
          discard(last)
        }
        buffer.set(piece, length)
        length = end
      }
      return buffer.subarray(0, length)
    } catch (error) {
      discard(buffer)
      throw error
    }
  }
  const bytes = await gather(bodyOf(answer), Number(answer.headers['content-length'] ?? FIRST_BYTES), 0)
  if ((answer.headers['content-encoding']?.toLowerCase() ?? 'identity') === 'identity') return bytes
  // The last four bytes of gzip announce the unpacked length (RFC 1952 §2.3.1).
  const announced = bytes.length < 4 ? 0 : bytes.readUInt32LE(bytes.length - 4)
  const pieces = Readable.from([bytes]).pipe(createGunzip({ chunkSize: GUNZIP_PIECE_BYTES }))
  return gather(pieces, announced, bytes.length).catch((error: NodeJS.ErrnoException) => {
    throw error.code?.startsWith('Z_') === true ? unreadable('the index is not in gzip', error) : error
  })
}

/** Frees the result of `readIndex` at once. Garbage collection would come too late for the next request that reserves the memory. */
export function freeIndex({ buffer }: Buffer): void {
  discard(new Uint8Array(buffer))
}

/** Sends the pieces of an index. They are copied, so the index may be freed afterwards. */
export async function sendIndex(exchange: Exchange, head: AnswerHead, pieces: Iterable<Uint8Array>): Promise<void> {
  const { response, gave } = exchange
  let [gathered, bytes]: [Uint8Array[], number] = [[], 0]
  for (const piece of pieces) {
    for (let at = 0; at < piece.length; at += PART_BYTES) {
      if (bytes >= PART_BYTES) {
        if (!response.headersSent) response.writeHead(head.status, head.headers)
        if ((await within(systemClock, CLIENT_MS, writeBytes(response, Buffer.concat(gathered)))) !== true) return void response.destroy()
        gave('passed', bytes)
        ;[gathered, bytes] = [[], 0]
      }
      gathered.push(piece.subarray(at, at + PART_BYTES))
      bytes += gathered.at(-1)!.length
    }
  }
  if (!response.headersSent) return sendWhole(exchange, head, Buffer.concat(gathered))
  response.end(Buffer.concat(gathered))
  gave('passed', bytes)
}
