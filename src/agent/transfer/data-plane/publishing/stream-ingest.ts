/** Ingests a source that comes as one stream, on the data plane's thread: it cuts, hashes and writes the bytes as they come. */
import { Chunker, type ManifestAuthor } from '../../../../core/content/index.ts'
import { scanArea, type ScanArea } from '../../../../core/content/scan-kernel.ts'
import { affordable } from '../../../base/process-limits.ts'
import { blake3 } from '../blake3.ts'
import { SlabQueue } from '../buffers/slab-queue.ts'
import type { Payload } from '../buffers/slabs.ts'
import type { Session } from '../sessions/session.ts'
import { DigestCheck } from './digest-check.ts'
import type { Reading } from './ingest-stream.ts'

/**
 * A source is handed on in batches of `BATCH_BYTES`, or after a time. That time grows with the transfer's age, from `BATCH_MS` to
 * `MAX_BATCH_MS`. Each batch costs every receiver a signature check and a message to its parents.
 */
const BATCH_BYTES = affordable(4 * 1024 * 1024)
const BATCH_MS = 20
const BATCH_SHARE = 1 / 16
const MAX_BATCH_MS = 100
/** Bytes written but not yet on the disk, above which the source waits. */
const MAX_WRITING_BYTES = affordable(4 * 1024 * 1024)

let kernel: ScanArea | undefined

/** A chunker with the scan kernel, which all streams of this thread share. */
export function streamChunker(averageBytes: number): Chunker {
  return new Chunker(averageBytes, (kernel ??= scanArea(0)).scan)
}

export class StreamIngest {
  readonly #stream: Reading
  readonly #author: ManifestAuthor
  readonly #session: Session
  readonly #chunker: Chunker
  readonly #digest: DigestCheck | undefined
  /** The bytes that were read and are not handed on yet. */
  readonly #rest = new SlabQueue()
  readonly #begunAt: number = performance.now()
  #takenAt = -Infinity
  /** Hands on the chunks that wait when the source pauses. */
  #timer: NodeJS.Timeout | undefined
  /** Lengths of the chunks at the beginning of `rest`. */
  #lengths: number[] = []
  #chunks = 0
  #writingBytes = 0
  /** The bytes that were read since the last wait for the peers. */
  #unpacedBytes = 0
  #wake: (() => void) | undefined
  #error: unknown

  constructor(stream: Reading, author: ManifestAuthor, session: Session) {
    this.#stream = stream
    this.#author = author
    this.#session = session
    this.#chunker = streamChunker(author.manifest.averageBytes)
    this.#digest = DigestCheck.of(stream)
  }

  /** Resolves when all chunks are in the manifest and written, and the digest is right. */
  async run(): Promise<void> {
    try {
      if (this.#isPlaced) await this.#awaitPeers()
      for await (const part of this.#stream.meter.measure(this.#stream.chunks)) {
        this.#digest?.update(part)
        this.#lengths.push(...this.#chunker.push(part))
        if (this.#stream.isCutByParts === true) this.#lengths.push(...this.#chunker.finish())
        this.#rest.push(part)
        this.#takeDue()
        while (this.#writingBytes > MAX_WRITING_BYTES) await this.#written()
        if (this.#isPlaced && (this.#unpacedBytes += part.length) >= BATCH_BYTES) await this.#awaitPeers()
        if (this.#error !== undefined) throw this.#error
        this.#session.ended.throwIfAborted()
      }
      this.#lengths.push(...this.#chunker.finish())
      this.#take(this.#lengths.length)
      this.#digest?.require()
      while (this.#writingBytes > 0) await this.#written()
      if (this.#error !== undefined) throw this.#error
    } finally {
      clearTimeout(this.#timer)
      this.#rest.clear()
    }
  }

  /** Whether the bytes stay in their files, from which a run that is sent late has to be read again. */
  get #isPlaced(): boolean {
    return this.#session.stored.placedAt !== undefined
  }

  #awaitPeers(): Promise<void> {
    this.#unpacedBytes = 0
    return this.#stream.meter.held(this.#session.readAhead.turn(BATCH_BYTES))
  }

  #written(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve))
  }

  /** Hands on a batch if one is due: its whole runs, or all chunks where they fill no run. The timer comes back for the rest. */
  #takeDue(): void {
    const now = performance.now()
    const batchMs = Math.min(MAX_BATCH_MS, Math.max(BATCH_MS, (now - this.#begunAt) * BATCH_SHARE))
    if (this.#rest.bytes >= BATCH_BYTES || now - this.#takenAt >= batchMs) {
      const count = this.#lengths.length
      const inRuns = count - ((this.#chunks + count) % this.#session.peer.runChunks)
      this.#take(inRuns > 0 ? inRuns : count)
    }
    if (this.#lengths.length > 0) this.#timer ??= setTimeout(() => this.#timeout(), this.#takenAt + batchMs - now)
  }

  #timeout(): void {
    this.#timer = undefined
    try {
      if (!this.#session.isEnded) this.#takeDue()
    } catch (error) {
      this.#failed(error)
    }
  }

  /** Signs the next `count` chunks, and hands them to the store and the swarm. */
  #take(count: number): void {
    if (count <= 0) return
    this.#takenAt = performance.now()
    clearTimeout(this.#timer)
    this.#timer = undefined
    const lengths = this.#lengths.splice(0, count)
    const first = this.#chunks
    const runs = this.#cutRuns(first, lengths)
    while (this.#author.flush() !== undefined) this.#chunks = this.#author.manifest.knownChunks
    this.#session.stored.manifestGrew(true).catch((error: unknown) => this.#failed(error))
    this.#session.manifestGrew()
    for (const { chunk, chunks, payload } of runs) this.#hand(chunk, chunks, payload)
  }

  /** Takes the chunks' bytes from the queue, run by run, and appends their entries to the manifest. */
  #cutRuns(first: number, lengths: readonly number[]): { chunk: number; chunks: number; payload: Payload }[] {
    const { runChunks } = this.#session.peer
    const runs: { chunk: number; chunks: number; payload: Payload }[] = []
    for (let at = 0; at < lengths.length;) {
      const end = Math.min(at + runChunks - ((first + at) % runChunks), lengths.length)
      let runBytes = 0
      for (let i = at; i < end; i++) runBytes += lengths[i]!
      const payload = this.#rest.shift(runBytes)
      let offset = 0
      for (let i = at; i < end; i++) {
        this.#author.append(lengths[i]!, blake3(payload.bytes.subarray(offset, offset + lengths[i]!)))
        offset += lengths[i]!
      }
      runs.push({ chunk: first + at, chunks: end - at, payload })
      at = end
    }
    return runs
  }

  #hand(chunk: number, chunks: number, payload: Payload): void {
    const { length } = payload.bytes
    this.#writingBytes += length
    if (this.#isPlaced) this.#session.readAhead.keep(chunk, chunks, payload.retain())
    void this.#session
      .ingested(chunk, chunks, payload)
      .catch((error: unknown) => this.#failed(error))
      .then(() => {
        this.#writingBytes -= length
        this.#wake?.()
      })
  }

  #failed(error: unknown): void {
    this.#error ??= error
  }
}
