/**
 * Keeps the reading of a sender's files just ahead of the sending. A run that leaves memory unsent has to be read and hashed again, because
 * anybody may have changed its file. The cutting of a delivery's download follows the sending too, which saves a second read.
 *
 * That cost matters only at a quick rate. So if the peers turn out slow or do not come, the rest is read at once.
 */
import { RelayCache, type OffsetOf } from '../buffers/relay-cache.ts'
import type { Payload } from '../buffers/slabs.ts'
import { QUICK_BYTES_PER_SEC } from '../lanes/lane-bundle.ts'

/** The view of its session that `ReadAhead` needs. */
export interface Sending {
  /** Whether peers are there or expected, and no limit keeps them below a quick rate. */
  mayBeQuick(): boolean
  /** The round trip to the nearest peer, ms; undefined while there is none. */
  tripMs(): number | undefined
  /** The bytes that were read, and that no peer has or was sent. */
  unsentBytes(): number
  /** Whether the whole content was read. */
  isRead(): boolean
  readonly offsetOf: OffsetOf
}

/** The peers may fall behind a quick rate by this long. The first peer has half of this time to join. */
const GRACE_MS = 1000
/** At the start they may fall behind by this long, because their links open and their code is not compiled yet. */
const START_GRACE_MS = 2000
/** A kept run holds the memory of its whole block, so it is freed once this many further blocks have been read. */
const KEPT_BLOCKS = 4

export class ReadAhead {
  readonly #sending: Sending
  readonly #runs: RelayCache
  /** The end of the runs that were kept before each of the last blocks, oldest first. */
  readonly #ends: number[] = []
  #keptTo = 0
  #blocks = 0
  #begunAt: number | undefined
  /** How much longer the reading may wait. Each block adds its time at a quick rate. */
  #creditMs = START_GRACE_MS
  #wait:
    | { readonly leadBytes: number; readonly since: number; readonly timer: NodeJS.Timeout; readonly readers: (() => void)[] }
    | undefined
  #isOver = false

  constructor(sending: Sending) {
    this.#sending = sending
    this.#runs = new RelayCache(Infinity, sending.offsetOf)
  }

  /** Whether the reading follows the peers. */
  get isOn(): boolean {
    return !this.#isOver && this.#sending.mayBeQuick()
  }

  /** Whether the source has more, and the reading waits for the peers. */
  get isWaiting(): boolean {
    return this.#wait !== undefined
  }

  /** Resolves when the next block should be read. All blocks have the same length. */
  async turn(blockBytes: number): Promise<void> {
    const now = performance.now()
    const tripMs = this.#sending.tripMs()
    const bytesPerMs = (this.#blocks * blockBytes) / Math.max(GRACE_MS, now - (this.#begunAt ??= now))
    // A peer clears a chunk a round trip after it was read. The second round trip lets the rate grow.
    const leadBytes = blockBytes + 2 * (tripMs ?? 0) * bytesPerMs
    const mostMs = Math.max(GRACE_MS, START_GRACE_MS - (now - this.#begunAt))
    this.#creditMs = Math.min(mostMs, this.#creditMs + (1000 * blockBytes) / QUICK_BYTES_PER_SEC)
    if (this.isOn && this.#sending.unsentBytes() > leadBytes)
      await this.#waitForPeers(leadBytes, tripMs === undefined ? GRACE_MS / 2 : this.#creditMs)
    this.#blocks++
    if (this.#ends.push(this.#keptTo) >= KEPT_BLOCKS) this.#runs.dropBefore(this.#ends.shift()!)
  }

  /** Takes over one use of a run that this thread has cut in its last turn. */
  keep(firstChunk: number, count: number, run: Payload): void {
    if (!this.isOn || this.#blocks === 0) return run.release()
    this.#runs.add(firstChunk, count, run)
    this.#keptTo = firstChunk + count
  }

  /** Chunks that are still kept. The caller gets one use of them. */
  take(firstChunk: number, count: number): Payload | undefined {
    return this.#runs.take(firstChunk, count)
  }

  /** Checks whether the reading can go on. Call it when chunks may have been sent, or a peer may have found them on its own disk. */
  look(): void {
    if (this.#isOver || this.#sending.unsentBytes() > (this.#wait?.leadBytes ?? 0)) return
    if (this.#sending.isRead()) this.end()
    else this.#goOn()
  }

  /** Call when the reading has ended. Resolves once no run is kept any more, because the peers have taken them all or were too slow. */
  async drain(): Promise<void> {
    if (!this.#runs.isEmpty) await this.#waitForPeers(0, GRACE_MS)
    this.end()
  }

  /** Frees the kept runs. From now on the reading does not wait for peers. */
  end(): void {
    this.#isOver = true
    this.#runs.clear()
    this.#goOn()
  }

  #waitForPeers(leadBytes: number, limitMs: number): Promise<void> {
    this.#wait ??= { leadBytes, since: performance.now(), timer: setTimeout(() => this.end(), limitMs), readers: [] }
    const { readers } = this.#wait
    return new Promise((resolve) => readers.push(resolve))
  }

  #goOn(): void {
    if (this.#wait === undefined) return
    const { since, timer, readers } = this.#wait
    this.#wait = undefined
    this.#creditMs -= performance.now() - since
    clearTimeout(timer)
    for (const goOn of readers) goOn()
  }
}
