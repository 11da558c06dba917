/** Measures how long the reading of a source takes, and how much of that is spent waiting for the source. */
import { MIN_RANGED_BYTES } from '../../sources/ranges/download-plan.ts'
import { Stopwatch } from './stopwatch.ts'
import type { SourceFacts } from './transfer-facts.ts'

type Writable<T> = { -readonly [Key in keyof T]: T[Key] }

/** It starts when it is made, which is before the source is opened. */
export class SourceMeter {
  readonly #reading: Stopwatch
  readonly #waiting: Stopwatch
  #bytes = 0
  #openMs = 0
  #waitedMs = 0
  #gaveNoRanges = false
  readonly #more: Writable<Omit<SourceFacts, 'bytes' | 'readMs' | 'openMs' | 'waitMs'>> = {}

  constructor(now?: () => number) {
    this.#reading = new Stopwatch(now)
    this.#waiting = new Stopwatch(now)
    this.#reading.start()
    this.#waiting.start()
  }

  get facts(): SourceFacts {
    // A short source would have come by one request anyway.
    if (this.#gaveNoRanges && this.#bytes >= MIN_RANGED_BYTES) this.#more.isWithoutRanges = true
    return { bytes: this.#bytes, readMs: this.#reading.ms, openMs: this.#openMs, waitMs: this.#waiting.ms + this.#waitedMs, ...this.#more }
  }

  /** Other nodes can join from now on. */
  opened(): void {
    this.#openMs = this.#reading.ms
  }

  /** For a source that lanes read: it is open. `took` counts its bytes and the waits for them, until `ended`. */
  answered(): void {
    this.#waiting.stop()
  }

  took(bytes: number, waitedMs: number): void {
    this.#bytes += bytes
    this.#waitedMs += waitedMs
  }

  /** Counts a wait for the peers, by one of so many threads. */
  async held(wait: Promise<void>, threads = 1): Promise<void> {
    const begunAt = performance.now()
    await wait
    this.#more.heldMs = (this.#more.heldMs ?? 0) + (performance.now() - begunAt) / threads
  }

  digested(ms: number): void {
    this.#more.digestMs = (this.#more.digestMs ?? 0) + ms
  }

  /** The server gives no ranges, so one connection carries the bytes. */
  gaveNoRanges(): void {
    this.#gaveNoRanges = true
  }

  /** See `SourceFacts.connectionLimit`. Undefined says that the limit is not reached now. */
  reached(connectionLimit: number | undefined): void {
    if (connectionLimit === undefined) delete this.#more.connectionLimit
    else this.#more.connectionLimit = connectionLimit
  }

  ended(): void {
    this.#waiting.stop()
    this.#reading.stop()
  }

  /** Passes the parts of the source on. */
  async *measure(parts: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    this.#more.isOneStream = true
    this.#waiting.start()
    try {
      for await (const part of parts) {
        this.#waiting.stop()
        this.#bytes += part.length
        yield part
        this.#waiting.start()
      }
    } finally {
      this.ended()
    }
  }
}
