/** Keeps only the newest message of each key, for a slow subscriber that asked for this. Messages without a key share one key. */
import { copyBytes, toHex } from '../lib/bytes.ts'
import { RecordReader, type Records } from './message-records.ts'

/** A subscriber counts as slow when a message has waited this long for it, ms. */
export const SLOW_MS = 1000

const MAX_KEYS = 65_536
const MAX_BYTES = 16 * 1024 * 1024

export class NewestByKey {
  readonly #newest: Map<string, Records> = new Map()
  #bytes = 0

  /** A limit is reached. The caller must take the messages before it adds more. */
  get isFull(): boolean {
    return this.#newest.size >= MAX_KEYS || this.#bytes >= MAX_BYTES
  }

  /** Takes the next messages of one publisher. */
  add({ firstSeq, at, time, ttlMs, body }: Records): void {
    const reader = new RecordReader(body)
    const last = new Map<string, readonly [seq: number, start: number, end: number]>()
    for (let seq = firstSeq; reader.next(); seq++)
      last.set(toHex(body.subarray(reader.keyStart, reader.payloadStart)), [seq, reader.start, reader.end])
    for (const [key, [seq, start, end]] of last) {
      this.#bytes += end - start - (this.#newest.get(key)?.body.length ?? 0)
      // A view would keep the whole batch in memory.
      this.#newest.set(key, { firstSeq: seq, count: 1, at, time, ttlMs, body: copyBytes(body.subarray(start, end)) })
    }
  }

  /** The messages that are left, one by one and in their order. */
  messages(): Records[] {
    return [...this.#newest.values()].toSorted((a, b) => a.firstSeq - b.firstSeq)
  }
}
