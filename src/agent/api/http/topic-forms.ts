/**
 * The four forms in which a subscription is written: JSON lines, server-sent events, WebSocket frames, and frames with records
 * (docs/specs/16-chains.md §7). A batch is encoded once for each form, however many subscribers get it. Only a frame
 * with messages that expire is made for each subscriber, because it tells their age.
 */
import { RECORDS_TYPE, type Records } from '../../../core/live/message-records.ts'
import { messageLines } from '../../live/topics/message-lines.ts'
import type { Progress } from '../../live/topics/subscription.ts'
import type { Source } from '../../live/topics/topic-api.ts'
import type { FrameHead, Notice } from '../../live/topics/topic-schemas.ts'

/** Several arrays go out one after the other. */
export type Written = string | Uint8Array | Uint8Array[]

export interface Form {
  readonly contentType: string
  /** See `Outlet`. */
  readonly maxEntries: number
  records(source: Source, records: Records, position: Progress, ageMs: number): Written
  notice(notice: Notice, position: Progress): Written
  readonly beat: Written
}

/** Each form clears its cache after this many bytes. */
const MAX_SHARED_BYTES = 16 * 1024 * 1024
/** A position with more entries is sent once per batch of events, instead of with each event. */
const MAX_ENTRIES_PER_EVENT = 8
/** The most entries beside a bookmark: in the id of an event, and where the client adds them. */
const MAX_ID_ENTRIES = 16
const MAX_LINE_ENTRIES = 64
/** A longer body is written from where it lies. A copy would be fresh memory, which costs more than a second write. */
const MAX_COPIED_BYTES = 16 * 1024
const TEXT_FRAME = 0x81
const PING_FRAME = Uint8Array.of(0x89, 0)

export const JSON_LINES: Form = {
  contentType: 'application/x-ndjson',
  maxEntries: MAX_LINE_ENTRIES,
  records: shared((source, records) => Buffer.from(`${messageLines(source, records).join('\n')}\n`)),
  notice: (notice) => `${JSON.stringify(notice)}\n`,
  beat: ' ',
}

const sharedLines = shared(messageLines)

export const SERVER_SENT_EVENTS: Form = {
  contentType: 'text/event-stream',
  maxEntries: MAX_ID_ENTRIES,
  records(source, records, position) {
    const lines = sharedLines(source, records)
    const id = `${position.text(source.epoch)},${source.epoch}:`
    const hasId = (index: number): boolean => position.size <= MAX_ENTRIES_PER_EVENT || index === lines.length - 1
    return lines.map((line, index) => `${hasId(index) ? `id: ${id}${records.firstSeq + index}\n` : ''}data: ${line}\n\n`).join('')
  },
  // An id without data moves the position of an EventSource, and is no event.
  notice: (notice, position) =>
    notice.type === 'position'
      ? `id: ${position.text()}\n\n`
      : `retry: 1000\nevent: ${notice.type}\nid: ${position.text()}\ndata: ${JSON.stringify(notice)}\n\n`,
  beat: ':\n\n',
}

export const WEB_SOCKET: Form = {
  contentType: '',
  maxEntries: MAX_LINE_ENTRIES,
  records: shared((source, records) => textFrames(messageLines(source, records))),
  notice: (notice) => textFrames([JSON.stringify(notice)]),
  beat: PING_FRAME,
}

const sharedFrame = shared((source, { firstSeq, count, at, body }) => frame({ type: 'records', ...source, firstSeq, count, at }, body))

export const RECORD_FRAMES: Form = {
  contentType: RECORDS_TYPE,
  maxEntries: Infinity,
  records(source, records, _position, ageMs) {
    const { firstSeq, count, at, ttlMs, body } = records
    if (ttlMs === 0) return sharedFrame(source, records)
    const expiry = { ttlMs, ageMs: Math.max(0, Math.floor(ageMs)), sentAt: Math.floor(performance.now()) }
    return frame({ type: 'records', ...source, firstSeq, count, at, expiry }, body)
  },
  notice: (notice) => frame(notice),
  beat: frame({ type: 'alive' }),
}

/** For clients that know the frame `position`. */
export const SHORT_RECORD_FRAMES: Form = { ...RECORD_FRAMES, maxEntries: MAX_LINE_ENTRIES }

function shared<T>(encode: (source: Source, records: Records) => T): (source: Source, records: Records) => T {
  let known = new WeakMap<Records, T>()
  let bytes = 0
  return (source, records) => {
    const found = known.get(records)
    if (found !== undefined) return found
    if (bytes > MAX_SHARED_BYTES) {
      known = new WeakMap()
      bytes = 0
    }
    const made = encode(source, records)
    bytes += made instanceof Uint8Array ? made.length : records.body.length + 128 * records.count
    known.set(records, made)
    return made
  }
}

/** One unmasked text frame for each text (RFC 6455 §5.2), all in one buffer: `ws` would make a write of each. */
function textFrames(texts: readonly string[]): Buffer {
  const lengths = texts.map((text) => Buffer.byteLength(text))
  const frames = Buffer.allocUnsafe(lengths.reduce((sum, length) => sum + length + 10, 0))
  let at = 0
  for (const [index, length] of lengths.entries()) {
    frames[at++] = TEXT_FRAME
    frames[at++] = length < 126 ? length : length < 65_536 ? 126 : 127
    if (length >= 65_536) at = frames.writeBigUInt64BE(BigInt(length), at)
    else if (length >= 126) at = frames.writeUInt16BE(length, at)
    at += frames.write(texts[index]!, at)
  }
  return frames.subarray(0, at)
}

function frame(head: FrameHead, body: Uint8Array = new Uint8Array(0)): Written {
  const json = Buffer.from(JSON.stringify(head))
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32BE(json.length, 0)
  lengths.writeUInt32BE(body.length, 4)
  return body.length > MAX_COPIED_BYTES ? [Buffer.concat([lengths, json]), body] : Buffer.concat([lengths, json, body])
}
