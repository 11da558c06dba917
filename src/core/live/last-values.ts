/**
 * The last value of each key of one chain (docs/specs/16-chains.md §11). It outlives the log, within limits of its own.
 * Values travel and are saved as batches of one message each, so the table reads its own output as it reads the log.
 */
import { concatBytes, copyBytes } from '../lib/bytes.ts'
import { MAX_BATCH_BODY_BYTES, type Batch } from './batch.ts'
import { hits, type Clear } from './clears.ts'
import { isExpired, MAX_RECORD_BYTES, RecordReader } from './message-records.ts'

/** One message with a key. `time`, `at` and `ttlMs` are those of its batch. */
export interface Value extends Pick<Batch, 'time' | 'at' | 'ttlMs'> {
  /** See `keyText`. */
  readonly key: string
  readonly seq: number
  readonly record: Uint8Array
  /** A secured cluster keeps the value's hash here, once it has needed it. */
  hash?: string
}

/** The facts of a table beside its values. */
export interface ValuesState {
  /** The table has seen all messages below this sequence number. */
  readonly upTo: number
  /** Counts the clears. A copy of another generation cannot be updated by adding the newer values. */
  readonly generation: number
  /** Values below this sequence number may have been dropped for lack of room; 0 if none was. */
  readonly lostBelow: number
  /** In a secured cluster a copy has the publisher's signature of its values. */
  readonly seal?: string
}

/** Where a page begins: at the first value from `seq` on. Of a long value with that number, `skip` batches are left out. */
export interface PageStart {
  readonly seq: number
  readonly skip: number
}

export const MAX_VALUES = 250_000
export const MAX_VALUES_BYTES: number = 64 * 1024 * 1024
/** The values may take this share of a topic's quota. The log has the rest. */
export const VALUES_SHARE: number = 1 / 2
/** The disk that a value takes beside its record. */
const VALUE_OVERHEAD_BYTES = 48
/** A full table is cut to this share of its limits, so that it is not searched for each new key. */
const CUT_TO = 0.95
const MAX_FRAGMENTS = Math.ceil(MAX_RECORD_BYTES / MAX_BATCH_BODY_BYTES)

export class LastValues implements ValuesState {
  upTo = 1
  generation = 0
  lostBelow = 0
  seal: string | undefined
  /** The latest time for which expired values were dropped. */
  droppedAt = 0
  /** By key, oldest first. */
  readonly #values: Map<string, Value> = new Map()
  readonly #maxBytes: number
  #bytes = 0
  #lasting = 0
  /** The batches so far of a long message. */
  #fragments: Batch[] = []

  constructor(maxBytes: number = MAX_VALUES_BYTES) {
    this.#maxBytes = Math.min(maxBytes, MAX_VALUES_BYTES)
  }

  get size(): number {
    return this.#values.size
  }

  /** The disk that the values take. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether any value has no time to live. */
  get hasLasting(): boolean {
    return this.#lasting > 0
  }

  get state(): ValuesState {
    return { upTo: this.upTo, generation: this.generation, lostBelow: this.lostBelow, seal: this.seal }
  }

  get(key: string): Value | undefined {
    return this.#values.get(key)
  }

  /** All values, also expired ones, oldest first. */
  all(): Value[] {
    return [...this.#values.values()]
  }

  /** A table with the same values, which later changes of this one leave as it is. */
  clone(): LastValues {
    const copy = Object.assign(new LastValues(this.#maxBytes), this.state, { droppedAt: this.droppedAt })
    for (const [key, value] of this.#values) copy.#values.set(key, value)
    copy.#bytes = this.#bytes
    copy.#lasting = this.#lasting
    return copy
  }

  /** Takes the next batch of the log or of a page. Messages below `upTo` are left out, so a batch may come again. */
  add(batch: Batch): void {
    const body = this.#whole(batch)
    if (body === undefined) return
    const { time, at, ttlMs } = batch
    const reader = new RecordReader(body)
    const found = new Map<string, [seq: number, start: number, end: number]>()
    for (let seq = batch.firstSeq; reader.next(); seq++)
      if (seq >= this.upTo && reader.keyStart < reader.payloadStart)
        found.set(keyText(body, reader.keyStart, reader.payloadStart), [seq, reader.start, reader.end])
    for (const [key, [seq, start, end]] of [...found].toSorted((a, b) => a[1][0] - b[1][0])) {
      // A view would keep the whole batch in memory.
      const value = { key, seq, time, at, ttlMs, record: copyBytes(body.subarray(start, end)), hash: undefined }
      this.#remove(key)
      this.#values.set(key, value)
      this.#count(value, 1)
    }
    this.upTo = Math.max(this.upTo, batch.firstSeq + batch.count)
    if (this.#exceeds(1)) this.#cut(time)
  }

  /** Removes the values that a clear hits. */
  clear(clear: Clear): void {
    const { size, lostBelow } = this
    for (const value of clear.key === undefined ? this.all() : [this.get(clear.key)])
      if (value !== undefined && hits(clear, value)) this.#remove(value.key)
    if (clear.key === undefined && clear.below >= lostBelow) this.lostBelow = 0
    if (this.size !== size || this.lostBelow !== lostBelow) this.generation++
  }

  /** Removes the values from a sequence number on, because the log has lost these messages. */
  cutBack(seq: number): void {
    for (const value of this.#values.values()) if (value.seq >= seq) this.#remove(value.key)
    this.upTo = Math.min(this.upTo, seq)
    this.lostBelow = Math.min(this.lostBelow, seq)
  }

  dropExpired(now: number): void {
    this.droppedAt = Math.max(this.droppedAt, now)
    for (const value of this.#values.values()) if (isExpired(value, now)) this.#remove(value.key)
  }

  /** Takes the state of the table that this one is a copy of, once all its pages are added. */
  adopt({ upTo, generation, lostBelow, seal }: ValuesState): void {
    if (lostBelow > this.lostBelow) for (const value of this.#values.values()) if (value.seq < lostBelow) this.#remove(value.key)
    this.upTo = Math.max(this.upTo, upTo)
    this.generation = generation
    this.seal = seal
    this.lostBelow = Math.max(this.lostBelow, lostBelow)
  }

  /** The values from `start` on and below `end`, as about `maxBytes` of batches. `next` is where the following page begins. */
  page(start: PageStart, end: number, maxBytes: number): { batches: Batch[]; next?: PageStart } {
    const batches: Batch[] = []
    let bytes = 0
    for (const value of this.#values.values()) {
      if (value.seq < start.seq) continue
      if (value.seq >= end) break
      for (const batch of batchesOfValue(value).slice(value.seq === start.seq ? start.skip : 0)) {
        bytes += batch.body.length + VALUE_OVERHEAD_BYTES
        if (bytes > maxBytes && batches.length > 0) return { batches, next: { seq: value.seq, skip: batch.number } }
        batches.push(batch)
      }
    }
    return { batches }
  }

  /** The records that end in a batch; undefined where none does, or the beginning of a long one is missing. */
  #whole(batch: Batch): Uint8Array | undefined {
    const last = this.#fragments.at(-1)
    const isNext = last?.number === batch.number - 1 && last.firstSeq === batch.firstSeq && this.#fragments.length < MAX_FRAGMENTS
    this.#fragments = batch.isStart ? [batch] : isNext ? [...this.#fragments, batch] : []
    if (batch.count === 0 || this.#fragments.length === 0) return undefined
    const bodies = this.#fragments.splice(0).map(({ body }) => body)
    return bodies.length === 1 ? batch.body : concatBytes(bodies)
  }

  #exceeds(share: number): boolean {
    return this.size > share * MAX_VALUES || this.#bytes > share * this.#maxBytes
  }

  /** Makes room. Expired values go first, then those that have not changed for the longest time. */
  #cut(now: number): void {
    this.dropExpired(now)
    for (const { key, seq } of this.#values.values()) {
      if (!this.#exceeds(CUT_TO)) return
      this.#remove(key)
      this.lostBelow = Math.max(this.lostBelow, seq + 1)
    }
  }

  #remove(key: string): void {
    const value = this.#values.get(key)
    if (value === undefined) return
    this.#values.delete(key)
    this.#count(value, -1)
  }

  #count({ record, ttlMs }: Value, sign: 1 | -1): void {
    this.#bytes += sign * (record.length + VALUE_OVERHEAD_BYTES)
    if (ttlMs === 0) this.#lasting += sign
  }
}

/** The bytes of a key as text, one character for each byte. */
export function keyText(bytes: Uint8Array, from: number = 0, to: number = bytes.length): string {
  let text = ''
  for (let at = from; at < to; at++) text += String.fromCharCode(bytes[at]!)
  return text
}

/** A value as batches: one, or several for a long value. Their `number` counts within the value. */
export function batchesOfValue({ seq, time, at, ttlMs, record }: Value): Batch[] {
  const total = Math.ceil(record.length / MAX_BATCH_BODY_BYTES)
  return Array.from({ length: total }, (_, number) => {
    const body = record.subarray(number * MAX_BATCH_BODY_BYTES, (number + 1) * MAX_BATCH_BODY_BYTES)
    return { isStart: number === 0, number, firstSeq: seq, count: number === total - 1 ? 1 : 0, time, at, ttlMs, body }
  })
}
