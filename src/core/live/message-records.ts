/**
 * Records are consecutive messages as bytes (docs/specs/16-chains.md §6). They stay in this form from the publishing program to the
 * subscribing one, so agents create no object per message.
 *
 *     record = varint 2 × payloadBytes + hasKey, [u8 keyBytes, key], payload
 */
import { concatBytes } from '../lib/bytes.ts'
import { MAX_BATCH_BODY_BYTES, type Batch, type Draft } from './batch.ts'

export const MAX_PAYLOAD_BYTES: number = 16 * 1024 * 1024
export const MAX_KEY_BYTES = 255
/** The longest record. */
export const MAX_RECORD_BYTES: number = MAX_PAYLOAD_BYTES + MAX_KEY_BYTES + 5
/** The media type of records in a request, and of the frames with records in an answer. */
export const RECORDS_TYPE = 'application/vnd.polycast.records'
/** A subscriber that accepts this knows bookmarks, and shows its worker's token. */
export const WORKER_RECORDS_TYPE = 'application/vnd.polycast.records;v=2'

const NO_KEY = new Uint8Array(0)
const LINE_FEED = 10
const CARRIAGE_RETURN = 13

/** Messages expire `ttlMs` after `time`, or never if that is 0. In agents `time` is the publisher's steady time, in a client its own. */
type Lifetime = Pick<Batch, 'time' | 'ttlMs'>

/** Consecutive messages of one publisher on one topic. */
export interface Records extends Lifetime {
  readonly firstSeq: number
  readonly count: number
  /** The publisher's clock, ms since 1970. */
  readonly at: number
  readonly body: Uint8Array
}

/** Iterates over records without allocating. The fields are offsets of the current record. Its key ends at `payloadStart`. */
export class RecordReader {
  start = 0
  keyStart = 0
  payloadStart = 0
  end = 0
  readonly #body: Uint8Array

  constructor(body: Uint8Array) {
    this.#body = body
  }

  /** Moves to the next record. Returns false at the end, and at a truncated record, where `end` stays before the end of the bytes. */
  next(): boolean {
    const body = this.#body
    let at = this.end
    let head = 0
    for (let shift = 0, byte = 128; byte >= 128; shift += 7) {
      if (at >= body.length || shift > 21) return false
      byte = body[at++]!
      head |= (byte & 127) << shift
    }
    const keyBytes = (head & 1) === 1 ? (body[at++] ?? 0) : 0
    const end = at + keyBytes + (head >>> 1)
    if (end > body.length) return false
    this.start = this.end
    this.keyStart = at
    this.payloadStart = at + keyBytes
    this.end = end
    return true
  }
}

/** Collects records. The caller checks the limits of key and payload. */
export class RecordWriter {
  bytes = 0
  #buffer = new Uint8Array(64)

  /** An empty key means no key. */
  add(payload: Uint8Array, key: Uint8Array = NO_KEY): void {
    const needed = this.bytes + payload.length + key.length + 6
    if (needed > this.#buffer.length) {
      const larger = new Uint8Array(Math.max(needed, 2 * this.#buffer.length))
      larger.set(this.finish())
      this.#buffer = larger
    }
    const buffer = this.#buffer
    let at = this.bytes
    let head = 2 * payload.length + (key.length > 0 ? 1 : 0)
    for (; head >= 128; head >>>= 7) buffer[at++] = head | 128
    buffer[at++] = head
    if (key.length > 0) {
      buffer[at++] = key.length
      buffer.set(key, at)
      at += key.length
    }
    buffer.set(payload, at)
    this.bytes = at + payload.length
  }

  /** Adds each line that is not empty, without its LF or CR LF. */
  addLines(text: Uint8Array, key?: Uint8Array): void {
    for (let from = 0; from < text.length;) {
      const found = text.indexOf(LINE_FEED, from)
      const to = found < 0 ? text.length : found
      const end = text[to - 1] === CARRIAGE_RETURN ? to - 1 : to
      if (end > from) this.add(text.subarray(from, end), key)
      from = to + 1
    }
  }

  finish(): Uint8Array {
    return this.#buffer.subarray(0, this.bytes)
  }
}

export function isExpired({ time, ttlMs }: Lifetime, now: number): boolean {
  return ttlMs > 0 && now - time > ttlMs
}

/** The first `count` of some records, and the rest. Both are views. */
export function splitRecords({ firstSeq, count: all, at, time, ttlMs, body }: Records, count: number): [Records, Records] {
  const reader = new RecordReader(body)
  for (let left = count; left > 0 && reader.next();) left--
  return [
    { firstSeq, count, at, time, ttlMs, body: body.subarray(0, reader.end) },
    { firstSeq: firstSeq + count, count: all - count, at, time, ttlMs, body: body.subarray(reader.end) },
  ]
}

/** Cuts records into batches. A record that is longer than a batch gets several batches of its own. */
export function draftsOf(body: Uint8Array, ttlMs: number): Draft[] | 'cut-off' | 'too-long' {
  const drafts: Draft[] = []
  const reader = new RecordReader(body)
  let from = 0
  let count = 0
  let hasKeys = false
  const cut = (to: number): void => {
    for (let at = from; at < to; at += MAX_BATCH_BODY_BYTES) {
      const end = Math.min(to, at + MAX_BATCH_BODY_BYTES)
      drafts.push({ isStart: at === from, count: end === to ? count : 0, ttlMs, body: body.subarray(at, end) })
    }
    from = to
    count = 0
  }
  while (reader.next()) {
    if (reader.end - reader.payloadStart > MAX_PAYLOAD_BYTES) return 'too-long'
    if (reader.end - from > MAX_BATCH_BODY_BYTES) cut(reader.start)
    count++
    hasKeys ||= reader.keyStart !== reader.payloadStart
  }
  cut(reader.end)
  if (reader.end !== body.length) return 'cut-off'
  return hasKeys ? drafts.map((draft) => ({ ...draft, hasKeys: true })) : drafts
}

/** Joins drafts of whole messages while they fit in one batch. A short batch costs every receiver as much as a long one. */
export function joinDrafts(drafts: readonly Draft[]): Draft[] {
  const groups: { first: Draft; bodies: Uint8Array[]; bytes: number; count: number }[] = []
  const isWhole = ({ isStart, count }: Draft): boolean => isStart && count > 0
  for (const draft of drafts) {
    let group = groups.at(-1)
    const isAlike = group !== undefined && isWhole(group.first) && isWhole(draft) && group.first.ttlMs === draft.ttlMs
    if (group === undefined || !isAlike || group.bytes + draft.body.length > MAX_BATCH_BODY_BYTES)
      groups.push((group = { first: draft, bodies: [], bytes: 0, count: 0 }))
    group.bodies.push(draft.body)
    group.bytes += draft.body.length
    group.count += draft.count
  }
  return groups.map(({ first, bodies, count }) => (bodies.length === 1 ? first : { ...first, count, body: concatBytes(bodies) }))
}
