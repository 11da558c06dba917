/**
 * Keeps chunks that have just arrived for the peers that they are passed on to, so that relaying reads nothing from disk.
 *
 * An entry stays at least until it is written. When the cache is over its limit, the oldest written entries are evicted first.
 * Serving peers reserves nothing from the memory budget, so the caches of a thread also share one overall limit.
 */
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import type { Payload } from './slabs.ts'

interface Entry {
  readonly firstChunk: number
  readonly count: number
  readonly payload: Payload
  isWritten: boolean
}

/** The position of a chunk in its content. */
export type OffsetOf = (chunk: number) => number

const MAX_THREAD_BYTES = spareMemoryBytes() / 6

export class RelayCache {
  static #threadBytes = 0
  /** The caches of this thread that have entries, from the least to the most recently added to. */
  static readonly #filled: Set<RelayCache> = new Set()
  readonly #maxBytes: number
  readonly #offsetOf: OffsetOf | undefined
  readonly #entries: Map<number, Entry> = new Map()
  #bytes = 0

  /** With `offsetOf`, a part of an entry can be got too. */
  constructor(maxBytes: number, offsetOf?: OffsetOf) {
    this.#maxBytes = maxBytes
    this.#offsetOf = offsetOf
  }

  /** Takes over one use of the payload. */
  add(firstChunk: number, count: number, payload: Payload): void {
    const existing = this.#entries.get(firstChunk)
    if (existing !== undefined) return payload.release()
    this.#entries.set(firstChunk, { firstChunk, count, payload, isWritten: false })
    RelayCache.#filled.delete(this)
    RelayCache.#filled.add(this)
    this.#count(payload.bytes.length)
    this.#shrinkTo(this.#maxBytes)
    for (const cache of RelayCache.#filled) {
      if (RelayCache.#threadBytes <= MAX_THREAD_BYTES) return
      cache.#shrinkTo(cache.#bytes - RelayCache.#threadBytes + MAX_THREAD_BYTES)
    }
  }

  written(firstChunk: number): void {
    const entry = this.#entries.get(firstChunk)
    if (entry === undefined) return
    entry.isWritten = true
    if (this.#bytes > this.#maxBytes) this.#shrinkTo(this.#maxBytes)
  }

  /** The payload of a range, if one entry holds it. The caller gets one use of it. */
  get(firstChunk: number, count: number): Payload | undefined {
    const entry = this.#entryOf(firstChunk, count)
    return entry && this.#partOf(entry, firstChunk, count)
  }

  /** Like `get`, but also removes the entry if the range is its end. */
  take(firstChunk: number, count: number): Payload | undefined {
    const entry = this.#entryOf(firstChunk, count)
    if (entry === undefined) return undefined
    const part = this.#partOf(entry, firstChunk, count)
    if (firstChunk + count === entry.firstChunk + entry.count) this.#remove(entry)
    return part
  }

  /** Removes the entries that begin before a chunk. */
  dropBefore(chunk: number): void {
    for (const entry of this.#entries.values()) if (entry.firstChunk < chunk) this.#remove(entry)
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  clear(): void {
    this.dropBefore(Infinity)
  }

  #entryOf(firstChunk: number, count: number): Entry | undefined {
    const exact = this.#entries.get(firstChunk)
    if (exact?.count === count) return exact
    if (this.#offsetOf === undefined) return undefined
    return this.#entries.values().find((entry) => entry.firstChunk <= firstChunk && firstChunk + count <= entry.firstChunk + entry.count)
  }

  #partOf(entry: Entry, firstChunk: number, count: number): Payload {
    const { payload } = entry
    if (count === entry.count) return payload.retain()
    const [start, from, to] = [entry.firstChunk, firstChunk, firstChunk + count].map(this.#offsetOf!) as [number, number, number]
    return payload.holding(payload.bytes.subarray(from - start, to - start))
  }

  #remove({ firstChunk, payload }: Entry): void {
    this.#entries.delete(firstChunk)
    this.#count(-payload.bytes.length)
    payload.release()
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    RelayCache.#threadBytes += bytes
    if (this.#entries.size === 0) RelayCache.#filled.delete(this)
  }

  #shrinkTo(bytes: number): void {
    for (const entry of this.#entries.values()) {
      if (this.#bytes <= bytes) return
      if (entry.isWritten) this.#remove(entry)
    }
  }
}
