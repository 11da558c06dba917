/**
 * Compresses the runs of one content, as far as that pays (docs/specs/21-compression.md §2). A sample shows which runs are worth the codec.
 * The codec's time is paid from the time in which the thread was idle. So where the cores are the limit, runs go plain and fill the link.
 */
import { compress } from './compressed-bytes.ts'

/** A link above this rate outruns the codec. */
export const CODEC_BYTES_PER_SEC = 150_000_000
/** Anything shorter than this is not compressed, because it takes only a few packets anyway. */
export const MIN_COMPRESSED_BYTES = 4096

/** If a compressed run still has more than this share of its length, the run is sent plain. */
const MAX_SHARE = 0.9
/** When a run does not shrink, the next runs are skipped. Their number doubles with each failure in a row, up to this limit. */
const MAX_SKIPPED_RUNS = 16
/** The codec gets this share of the time even in a busy thread. That is enough for a thin link, where it gains most. */
const MIN_TIME_SHARE = 0.2
const MAX_CREDIT_MS = 100
const LEVELS = { usual: 3, hurried: 1 } as const
const SAMPLE = { spots: 16, spotBytes: 64 } as const
/** A run is tried only if pairs of equal bytes are at least this many times as frequent in its sample as in random data. */
const MIN_REPEATS = 1.3

/** The time that the codec may still take in one thread. */
export class CodecTime {
  readonly #clock: () => { readonly nowMs: number; readonly idleMs: number }
  #last: { readonly nowMs: number; readonly idleMs: number } | undefined
  #creditMs = MAX_CREDIT_MS

  constructor(clock: () => { readonly nowMs: number; readonly idleMs: number } = threadClock) {
    this.#clock = clock
  }

  get creditMs(): number {
    const now = this.#clock()
    const last = this.#last ?? now
    this.#last = now
    this.#creditMs = Math.min(MAX_CREDIT_MS, this.#creditMs + now.idleMs - last.idleMs + MIN_TIME_SHARE * (now.nowMs - last.nowMs))
    return this.#creditMs
  }

  spend<T>(work: () => T): T {
    const begunAt = this.#clock().nowMs
    const result = work()
    this.#creditMs -= this.#clock().nowMs - begunAt
    return result
  }
}

const threadTime = new CodecTime()

export class Compressor {
  /** The bytes that have gone through the codec. */
  inputBytes = 0
  readonly #time: CodecTime
  #pauseRuns = 0
  #skippedRuns = 0

  constructor(time: CodecTime = threadTime) {
    this.#time = time
  }

  /** Whether the next run should be given to `compress`. Ask once for each run. */
  wantsNext(): boolean {
    return this.#skippedRuns++ >= this.#pauseRuns && this.#time.creditMs > 0
  }

  /** Returns the compressed bytes, or undefined if the bytes should be sent as they are. */
  compress(bytes: Uint8Array): Uint8Array | undefined {
    if (bytes.length < MIN_COMPRESSED_BYTES) return undefined
    const compressed = looksCompressible(bytes) ? this.#run(bytes) : undefined
    const isWorthIt = compressed !== undefined && compressed.length <= MAX_SHARE * bytes.length
    this.#pauseRuns = isWorthIt ? 0 : Math.min(MAX_SKIPPED_RUNS, 2 * this.#pauseRuns || 1)
    this.#skippedRuns = 0
    return isWorthIt ? compressed : undefined
  }

  #run(bytes: Uint8Array): Uint8Array | undefined {
    this.inputBytes += bytes.length
    const level = this.#time.creditMs > MAX_CREDIT_MS / 2 ? LEVELS.usual : LEVELS.hurried
    return this.#time.spend(() => compress(bytes, level))
  }
}

function threadClock(): { nowMs: number; idleMs: number } {
  return { nowMs: performance.now(), idleMs: performance.nodeTiming.idleTime }
}

/** Counts the pairs of equal bytes in a sample. It takes some microseconds, so random contents never reach the codec. */
function looksCompressible(bytes: Uint8Array): boolean {
  const counts = new Uint16Array(256)
  let pairs = 0
  for (let spot = 0; spot < SAMPLE.spots; spot++) {
    const from = Math.floor((spot * bytes.length) / SAMPLE.spots)
    for (let at = from; at < from + SAMPLE.spotBytes; at++) pairs += counts[bytes[at]!]!++
  }
  return pairs > (MIN_REPEATS * (SAMPLE.spots * SAMPLE.spotBytes) ** 2) / 2 / counts.length
}
