/**
 * Keeps the reading of a sender's files just ahead of the sending. A run that leaves memory unsent has to be read and hashed again, because
 * anybody may have changed its file.
 *
 * That cost matters only at a quick rate. So if the peers turn out slow or do not come, the rest is read at once.
 */
import { affordable } from '../../../base/process-limits.ts'
import { RelayCache } from '../buffers/relay-cache.ts'
import type { Payload } from '../buffers/slabs.ts'
import { QUICK_BYTES_PER_SEC } from '../lanes/lane-bundle.ts'

/** The session's side. */
export interface Sending {
  /** Whether peers are there or expected, and no limit keeps them below a quick rate. */
  mayBeQuick(): boolean
  /** The bytes that were read, and that no peer has or was sent. */
  unsentBytes(): number
  /** Whether the whole content was read. */
  isRead(): boolean
}

/** The peers may fall behind a quick rate by this long. They also need this time to join. */
const GRACE_MS = 1000
/** Enough for the block that is being sent, the one after it, and their unfinished runs. */
const KEPT_BYTES = affordable(12 * 1024 * 1024)

export class ReadAhead {
  readonly #sending: Sending
  readonly #runs: RelayCache = new RelayCache(KEPT_BYTES)
  /** The reading waits no longer than this. */
  #dueAt = Infinity
  #wait: { readonly leadBytes: number; readonly timer: NodeJS.Timeout; readonly readers: (() => void)[] } | undefined
  #isOver = false

  constructor(sending: Sending) {
    this.#sending = sending
  }

  /** Whether the reading follows the peers. */
  get isOn(): boolean {
    return !this.#isOver && this.#sending.mayBeQuick()
  }

  /** Whether the source has more, and the reading waits for the peers. */
  get isWaiting(): boolean {
    return this.#wait !== undefined
  }

  /** Resolves when a block of this length should be read, which is when less than that is unsent. */
  async turn(bytes: number): Promise<void> {
    const now = performance.now()
    const isAhead = this.isOn && this.#sending.unsentBytes() > bytes
    this.#dueAt = Math.min(now + GRACE_MS, isAhead ? this.#dueAt + (1000 * bytes) / QUICK_BYTES_PER_SEC : Infinity)
    if (!isAhead) return
    const { readers } = (this.#wait ??= { leadBytes: bytes, timer: setTimeout(() => this.end(), this.#dueAt - now), readers: [] })
    await new Promise<void>((resolve) => readers.push(resolve))
  }

  /** Takes over one use of a run that this thread has cut. */
  keep(firstChunk: number, count: number, run: Payload): void {
    if (!this.isOn) return run.release()
    this.#runs.add(firstChunk, count, run)
    this.#runs.written(firstChunk)
  }

  /** A run that is still kept. The caller takes over its use. */
  take(firstChunk: number, count: number): Payload | undefined {
    return this.#runs.take(firstChunk, count)
  }

  /** Chunks may have been sent, or a peer may have found them on its own disk. */
  look(): void {
    if (this.#isOver || this.#sending.unsentBytes() > (this.#wait?.leadBytes ?? 0)) return
    if (this.#sending.isRead()) this.end()
    else this.#goOn()
  }

  /** Frees the kept runs. The reading waits no more. */
  end(): void {
    this.#isOver = true
    this.#runs.clear()
    this.#goOn()
  }

  #goOn(): void {
    clearTimeout(this.#wait?.timer)
    for (const goOn of this.#wait?.readers ?? []) goOn()
    this.#wait = undefined
  }
}
