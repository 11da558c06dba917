/**
 * Keeps chunks that have just arrived for the peers that they are passed on to, so that relaying reads nothing from disk.
 *
 * An entry stays at least until it is written. When the cache is over its limit, the oldest written entries are evicted first.
 * Serving peers reserves nothing from the memory budget, so the caches of a thread also share one overall limit.
 */
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import type { Payload } from './slabs.ts'

interface Entry {
  readonly count: number
  readonly payload: Payload
  isWritten: boolean
}

const MAX_THREAD_BYTES = spareMemoryBytes() / 6

export class RelayCache {
  static #threadBytes = 0
  /** The caches of this thread that have entries, from the least to the most recently added to. */
  static readonly #filled: Set<RelayCache> = new Set()
  readonly #maxBytes: number
  readonly #entries: Map<number, Entry> = new Map()
  #bytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Takes over one use of the payload. */
  add(firstChunk: number, count: number, payload: Payload): void {
    const existing = this.#entries.get(firstChunk)
    if (existing !== undefined) return payload.release()
    this.#entries.set(firstChunk, { count, payload, isWritten: false })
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

  /** The payload of exactly this range, if it is cached. The caller gets one use of it. */
  get(firstChunk: number, count: number): Payload | undefined {
    const entry = this.#entries.get(firstChunk)
    return entry !== undefined && entry.count === count ? entry.payload.retain() : undefined
  }

  /** Like `get`, but also removes the range from the cache. */
  take(firstChunk: number, count: number): Payload | undefined {
    const entry = this.#entries.get(firstChunk)
    if (entry?.count !== count) return undefined
    this.#entries.delete(firstChunk)
    this.#count(-entry.payload.bytes.length)
    return entry.payload
  }

  clear(): void {
    for (const entry of this.#entries.values()) entry.payload.release()
    this.#entries.clear()
    this.#count(-this.#bytes)
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    RelayCache.#threadBytes += bytes
    if (this.#entries.size === 0) RelayCache.#filled.delete(this)
  }

  #shrinkTo(bytes: number): void {
    for (const [firstChunk, entry] of this.#entries) {
      if (this.#bytes <= bytes) return
      if (!entry.isWritten) continue
      this.#entries.delete(firstChunk)
      this.#count(-entry.payload.bytes.length)
      entry.payload.release()
    }
  }
}
