/** The client's side of a plan: it cuts the source's bytes into windows, and makes their bodies (upload-format.ts). */
import { HASH_BYTES, type Manifest } from '../../../../core/content/index.ts'
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import { SlabQueue } from '../buffers/slab-queue.ts'
import { Compressor } from '../compression/compressor.ts'
import { proofOf, runsWithin } from './upload-format.ts'
import type { ChunkRun, UploadPlan } from './upload-plan.ts'

/** Consecutive chunks with all their bytes. */
export interface UploadWindow {
  readonly run: ChunkRun
  readonly bytes: Uint8Array
}

/** A window ends after this many bytes of the content, however few of them are missing. Larger slabs are not pooled. */
const WINDOW_BYTES = 2 * 1024 * 1024

export class UploadWindows {
  readonly #manifest: Manifest
  readonly #nonce: Uint8Array
  readonly #missing: Bitfield
  readonly #held: Bitfield
  readonly #compressor: Compressor | undefined

  constructor(manifest: Manifest, { nonce, missing, held, codec }: UploadPlan) {
    this.#compressor = codec === 'zstd' ? new Compressor() : undefined
    this.#manifest = manifest
    this.#nonce = Buffer.from(nonce, 'hex')
    this.#missing = setOf(missing, manifest)
    this.#held = setOf(held, manifest)
  }

  /**
   * Cuts a content's bytes into windows. Each has one chunk, or at most `maxMissingBytes()` of missing ones. The caller releases a window
   * when it needs its bytes no more.
   */
  async *cut(
    parts: AsyncIterable<Uint8Array>,
    maxMissingBytes: () => number,
  ): AsyncGenerator<UploadWindow & { release: () => void }, void> {
    const manifest = this.#manifest
    const rest = new SlabQueue()
    let run = this.#runFrom(0, maxMissingBytes())
    for await (const part of parts) {
      rest.push(part)
      while (run[1] > 0 && rest.bytes >= manifest.rangeBytes(...run)) {
        const payload = rest.shift(manifest.rangeBytes(...run))
        yield { run, bytes: payload.bytes, release: () => payload.release() }
        run = this.#runFrom(run[0] + run[1], maxMissingBytes())
      }
    }
  }

  missingBytesOf(window: ChunkRun): number {
    return runsWithin(this.#missing, window).reduce((sum, run) => sum + this.#manifest.rangeBytes(...run), 0)
  }

  /** `mayCompress` says that the line is slower than the codec. */
  bodyOf(window: UploadWindow, mayCompress = false): Uint8Array {
    const partsOf = (set: Bitfield): Uint8Array[] => runsWithin(set, window.run).map((run) => this.#within(window, run).bytes)
    const missing = partsOf(this.#missing)
    const compressed = mayCompress && this.#compressor?.wantsNext() === true ? this.#compressor.compress(Buffer.concat(missing)) : undefined
    return Buffer.concat([...(compressed === undefined ? missing : [compressed]), proofOf(this.#nonce, partsOf(this.#held))])
  }

  /** The size that the missing bytes have in a body. */
  wireBytesIn(body: Uint8Array): number {
    return body.length - HASH_BYTES
  }

  /** The two halves of a window, or the window itself if it is one chunk. */
  split(window: UploadWindow): UploadWindow[] {
    const [first, count] = window.run
    const half = Math.floor(count / 2)
    return half === 0 ? [window] : [this.#within(window, [first, half]), this.#within(window, [first + half, count - half])]
  }

  /** Whether a window's bytes are those that the manifest was made from. */
  isIntact({ run, bytes }: UploadWindow): boolean {
    return this.#manifest.firstWrong(...run, bytes) < 0
  }

  #within({ run: [first], bytes }: UploadWindow, run: ChunkRun): UploadWindow {
    const start = this.#manifest.rangeBytes(first, run[0] - first)
    return { run, bytes: bytes.subarray(start, start + this.#manifest.rangeBytes(...run)) }
  }

  #runFrom(first: number, maxMissingBytes: number): ChunkRun {
    const manifest = this.#manifest
    let end = first
    for (let missingBytes = 0; end < manifest.knownChunks; end++) {
      if (this.#missing.has(end)) missingBytes += manifest.chunkBytes(end)
      if (end > first && (missingBytes > maxMissingBytes || manifest.rangeBytes(first, end + 1 - first) > WINDOW_BYTES)) break
    }
    return [first, end - first]
  }
}

function setOf(runs: readonly ChunkRun[], { knownChunks }: Manifest): Bitfield {
  const set = new Bitfield(knownChunks)
  for (const run of runs) set.setRange(...run)
  return set
}
