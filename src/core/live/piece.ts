/**
 * A piece of a live stream, as the body of a batch (docs/specs/16-chains.md §8).
 *
 *     piece = u8 flags, varint mediaMs, lengthBytes (tables, [mark]), packets
 *     flags: 1 isBreak, 2 isEnd, 4 the source numbers segments, 8 beginsSegment, 16 there is a mark
 *     mark  = 47 1f ff 10, varint number, varint breaks, varint targetSeconds, varint durationMs, ff up to 188 bytes
 *
 * The mark has the form of a null packet, because agents that don't know it hand it to players with the tables.
 */
import { concatBytes } from '../lib/bytes.ts'
import { Reader } from '../wire/reader.ts'
import { wireError, type WireError } from '../wire/wire-error.ts'
import { Writer } from '../wire/writer.ts'
import type { SegmentMark } from './segmenter.ts'
import { PACKET_BYTES, SYNC_BYTE } from './ts-packets.ts'

export interface Piece {
  /** Its time stamps do not follow those of the piece before. */
  readonly isBreak: boolean
  /** The source has ended. */
  readonly isEnd: boolean
  /** Playing time from the start of the source to this piece. */
  readonly mediaMs: number
  /** The packets that a player needs first if it starts here. Empty if the source already put them at the start of the piece. */
  readonly tables: Uint8Array
  /** The source's packets, unchanged. */
  readonly packets: Uint8Array
  /** Whether a segment of HLS begins with it; undefined in the history that early releases have kept. */
  readonly beginsSegment?: boolean
  /** The segment that has ended before it. */
  readonly ended?: SegmentMark
}

const [BREAK, END, NUMBERED, BEGINS_SEGMENT, MARK] = [1, 2, 4, 8, 16]
const NULL_PACKET_HEAD = Uint8Array.of(SYNC_BYTE, 0x1f, 0xff, 0x10)

export function encodePiece({ isBreak, isEnd, mediaMs, tables, packets, beginsSegment, ended }: Piece): Uint8Array {
  const head = new Writer(16 + tables.length)
  const segmentFlags = beginsSegment === undefined ? 0 : NUMBERED | (beginsSegment ? BEGINS_SEGMENT : 0)
  head.u8((isBreak ? BREAK : 0) | (isEnd ? END : 0) | segmentFlags | (ended === undefined ? 0 : MARK))
  head.varint(mediaMs)
  head.lengthBytes(ended === undefined ? tables : concatBytes([tables, encodeMark(ended)]))
  return concatBytes([head.finish(), packets])
}

/** Never throws. Tables and packets are views into `body`. */
export function decodePiece(body: Uint8Array): Piece | WireError {
  const input = new Reader(body)
  const flags = input.u8()
  const mediaMs = input.varint()
  const before = input.lengthBytes(body.length)
  const packets = input.bytes(input.remaining)
  const hasMark = (flags & MARK) !== 0
  const ended = hasMark ? decodeMark(before) : undefined
  if (input.failed || (hasMark && ended === undefined)) return wireError('penalise', 'a piece of a stream that is not understood')
  return {
    isBreak: (flags & BREAK) !== 0,
    isEnd: (flags & END) !== 0,
    mediaMs,
    tables: hasMark ? before.subarray(0, -PACKET_BYTES) : before,
    packets,
    beginsSegment: (flags & NUMBERED) === 0 ? undefined : (flags & BEGINS_SEGMENT) !== 0,
    ended,
  }
}

function encodeMark({ number, breaks, targetSeconds, durationMs }: SegmentMark): Uint8Array {
  const fields = new Writer(32)
  for (const field of [number, breaks, targetSeconds, durationMs]) fields.varint(field)
  const packet = new Uint8Array(PACKET_BYTES).fill(0xff)
  packet.set(concatBytes([NULL_PACKET_HEAD, fields.finish()]))
  return packet
}

/** Reads the mark at the end of the tables. */
function decodeMark(tables: Uint8Array): SegmentMark | undefined {
  if (tables.length < PACKET_BYTES) return undefined
  const input = new Reader(tables.subarray(NULL_PACKET_HEAD.length - PACKET_BYTES))
  const mark = { number: input.varint(), breaks: input.varint(), targetSeconds: input.varint(), durationMs: input.varint() }
  return input.failed ? undefined : mark
}
