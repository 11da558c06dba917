/**
 * Moves the bytes of one session's content between the links and the store. It writes received chunks, caches them for relaying, reads
 * chunks for peers, and reuses chunks of other contents on this disk.
 *
 * It does not decide which chunks are requested from which peer. An error of the store ends the session.
 */
import { affordable } from '../../../../system/memory/process-limits.ts'
import type { StoredContent } from '../../store/contract.ts'
import type { Link } from '../links/link.ts'
import { RelayCache } from '../buffers/relay-cache.ts'
import { Payload, Slab } from '../buffers/slabs.ts'
import { Stopwatch } from '../meters/stopwatch.ts'

const RELAY_CACHE_BYTES = affordable(4 * 1024 * 1024)
/** Sealed runs wait only for children, which are seldom further behind than this. */
const SEALED_CACHE_BYTES = affordable(12 * 1024 * 1024)
/** A link begins no further read while this many run, or this many bytes are being read. */
const MAX_READS_PER_LINK = 4
const MAX_READ_BYTES_PER_LINK = 1024 * 1024
/** With more unwritten bytes than this, the session takes no more from the network or from a local supply. */
const MAX_UNWRITTEN_BYTES = affordable(4 * 1024 * 1024)

export class ContentIo {
  /** Bytes taken from other contents on this disk. */
  reusedBytes = 0
  /** Runs while the disk is far behind, and during the last sync. */
  readonly behind: Stopwatch = new Stopwatch()
  readonly #stored: StoredContent
  readonly #fail: (error: unknown) => void
  /** Told after chunks were written. */
  readonly #written: () => void
  readonly #cache: RelayCache = new RelayCache(RELAY_CACHE_BYTES, (chunk) => this.#stored.manifest.chunkOffset(chunk))
  readonly #sealed: RelayCache = new RelayCache(SEALED_CACHE_BYTES)
  readonly #reads: Map<Link, { count: number; bytes: number }> = new Map()
  readonly #held: Map<Link, () => void> = new Map()
  /** Called when the disk has caught up. */
  readonly #waiting: (() => void)[] = []
  #unwrittenBytes = 0
  /** Writes that the disk has not taken yet. */
  readonly #writes: Set<Promise<void>> = new Set()
  /** Called when no more writes are pending. */
  #allWritten: (() => void) | undefined
  #isFinishing = false
  #isReusing = false
  #reuseUpTo = 0
  #isEnded = false

  constructor(stored: StoredContent, fail: (error: unknown) => void, written: () => void) {
    this.#stored = stored
    this.#fail = fail
    this.#written = written
  }

  /** Bytes on their way to the disk. */
  get unwrittenBytes(): number {
    return this.#unwrittenBytes
  }

  // ---- in ----

  /** Chunks that a peer sent; takes over one use of the payload. A compressed run is cached elsewhere, as it came. */
  write(firstChunk: number, count: number, payload: Payload, isCached = true): void {
    if (isCached) this.#cache.add(firstChunk, count, payload.retain())
    const bytes = payload.bytes.length
    if (this.#writeNow(firstChunk, count, payload)) return
    this.#unwrittenBytes += bytes
    if (this.#unwrittenBytes > MAX_UNWRITTEN_BYTES) this.behind.start()
    this.#writing(this.#stored.write(firstChunk, count, [payload.bytes])).then(
      () => {
        this.#cache.written(firstChunk)
        payload.release()
        this.#wrote(bytes)
        this.#written()
      },
      (error: unknown) => {
        payload.release()
        this.#fail(error)
      },
    )
  }

  /** Keeps verified chunks in their sealed form (`links/sealed-runs.ts`); takes over one use of it. */
  keepSealed(firstChunk: number, count: number, sealed: Payload): void {
    this.#sealed.add(firstChunk, count, sealed)
    this.#sealed.written(firstChunk)
  }

  /** Tries a synchronous write, which usually succeeds and needs no promise. Returns false if the chunks still have to be written. */
  #writeNow(firstChunk: number, count: number, payload: Payload): boolean {
    try {
      if (!this.#stored.writeNow(firstChunk, count, [payload.bytes])) return false
      this.#cache.written(firstChunk)
      this.#written()
    } catch (error) {
      this.#fail(error)
    }
    payload.release()
    return true
  }

  /** Reads no more from a link while the disk is far behind. */
  slowDown(link: Link): void {
    if (this.#unwrittenBytes <= MAX_UNWRITTEN_BYTES || link.isClosed || this.#held.has(link)) return
    this.#held.set(link, link.hold())
  }

  /** Resolves once the disk is not far behind, or the session has ended. */
  async caughtUp(): Promise<void> {
    if (this.#unwrittenBytes > MAX_UNWRITTEN_BYTES && !this.#isEnded) await new Promise<void>((resolve) => this.#waiting.push(resolve))
  }

  /** Resolves once every chunk is written, synced and recorded. */
  async finish(): Promise<void> {
    this.#isFinishing = true
    this.behind.start()
    if (this.#unwrittenBytes > 0) await new Promise<void>((resolve) => (this.#allWritten = resolve))
    await this.#stored.finish().finally(() => this.behind.stop())
  }

  /**
   * Searches this disk for the chunks from `fromChunk` on. One search runs at a time, and later requests extend it. `found` is called with
   * each range that was searched.
   */
  async reuse(fromChunk: number, upTo: number, found: (from: number, to: number) => void): Promise<void> {
    this.#reuseUpTo = upTo
    if (this.#isReusing) return
    this.#isReusing = true
    for (let from = fromChunk; from < this.#reuseUpTo && !this.#isEnded;) {
      const to = this.#reuseUpTo
      try {
        this.reusedBytes += (await this.#stored.reuse(from)).bytes
      } catch (error) {
        return this.#fail(error)
      }
      if (!this.#isEnded) found(from, to)
      from = to
    }
    this.#isReusing = false
  }

  // ---- out ----

  /** Whether a link has reached its limit of running reads. */
  isBusy(link: Link): boolean {
    const reads = this.#reads.get(link)
    return reads !== undefined && (reads.count >= MAX_READS_PER_LINK || reads.bytes >= MAX_READ_BYTES_PER_LINK)
  }

  /** Returns recently received chunks if they are still cached. The caller gets one use of the payload. */
  cached(firstChunk: number, count: number): Payload | undefined {
    return this.#cache.get(firstChunk, count)
  }

  /** The same for their sealed form. It is kept only while `isNeededAgain`. */
  sealed(firstChunk: number, count: number, isNeededAgain: boolean): Payload | undefined {
    return isNeededAgain ? this.#sealed.get(firstChunk, count) : this.#sealed.take(firstChunk, count)
  }

  /** Chunks from the disk for a link; undefined when they are gone. Meanwhile they take `wireBytes` of its window. */
  async read(link: Link, firstChunk: number, count: number, bytes: number, wireBytes: number = bytes): Promise<Payload | undefined> {
    const reads = this.#reads.get(link) ?? { count: 0, bytes: 0 }
    this.#reads.set(link, reads)
    reads.count++
    reads.bytes += bytes
    const unreserve = link.reserve(wireBytes)
    const slab = Slab.take(bytes)
    const view = slab.buffer.subarray(0, bytes)
    try {
      // Neighbours hear of chunks before the disk has them, and may ask for a range that the cache does not hold in one piece.
      if (!this.#stored.have.hasRange(firstChunk, count)) await Promise.allSettled(this.#writes)
      await this.#stored.read(firstChunk, count, view)
      return new Payload(view, slab)
    } catch {
      // Here the chunks only count as missing. The store has reported the disk's fault.
      slab.release()
      return undefined
    } finally {
      unreserve()
      reads.count--
      reads.bytes -= bytes
    }
  }

  /** A link is gone. */
  forget(link: Link): void {
    this.#reads.delete(link)
    this.#held.delete(link)
  }

  /** Releases everything. Running writes still complete. */
  end(): void {
    this.#isEnded = true
    this.#resume()
    this.#cache.clear()
    this.#sealed.clear()
  }

  async #writing(write: Promise<void>): Promise<void> {
    this.#writes.add(write)
    try {
      await write
    } finally {
      this.#writes.delete(write)
    }
  }

  #wrote(bytes: number): void {
    this.#unwrittenBytes -= bytes
    if (this.#unwrittenBytes < MAX_UNWRITTEN_BYTES / 2) this.#resume()
    if (this.#unwrittenBytes === 0) this.#allWritten?.()
  }

  #resume(): void {
    if (!this.#isFinishing) this.behind.stop()
    for (const readOn of this.#held.values()) readOn()
    this.#held.clear()
    for (const goOn of this.#waiting.splice(0)) goOn()
  }
}
