/**
 * The readers of a content that is still arriving. Each waits until its next bytes are verified and written. The swarm is told which chunks
 * they need, so a reader that starts in the middle does not wait for all earlier ones.
 */
import type { Ranges } from '../../../../core/swarm/ranges.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import type { StoredContent } from '../../store/contract.ts'
import { chunksOf } from '../../store/verification.ts'

interface Reader {
  readonly offset: number
  readonly length: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/** This many bytes after a reader's range are requested with it, because the reader will want them next. */
const AHEAD_BYTES = 4 * 1024 * 1024

export class Arrivals {
  readonly #stored: StoredContent
  readonly #want: (ranges: Ranges) => void
  readonly #readers: Set<Reader> = new Set()

  /** `want` is told which chunks are needed next. */
  constructor(stored: StoredContent, want: (ranges: Ranges) => void) {
    this.#stored = stored
    this.#want = want
  }

  get hasReaders(): boolean {
    return this.#readers.size > 0
  }

  /** Resolves once the range is here, up to the content's end. Rejects with the signal's reason, or with the error given to `end`. */
  wait(offset: number, length: number, signal: AbortSignal): Promise<void> {
    if (this.#isHere(offset, length)) return Promise.resolve()
    let reader: Reader
    const here = new Promise<void>((resolve, reject) => this.#readers.add((reader = { offset, length, resolve, reject })))
    this.#tell()
    return unlessAborted(here, signal).finally(() => {
      if (this.#readers.delete(reader)) this.#tell()
    })
  }

  /** Chunks were written, or more of the manifest is known. */
  look(): void {
    if (this.#readers.size === 0) return
    for (const reader of this.#readers) {
      if (!this.#isHere(reader.offset, reader.length)) continue
      this.#readers.delete(reader)
      reader.resolve()
    }
    this.#tell()
  }

  /** Rejects all readers, because no more chunks will come. */
  end(error: Error): void {
    for (const reader of this.#readers) reader.reject(error)
    this.#readers.clear()
  }

  #isHere(offset: number, length: number): boolean {
    const { manifest, have } = this.#stored
    const end = Math.min(offset + length, manifest.isComplete ? manifest.knownBytes : Infinity)
    if (end <= offset) return true
    if (end > manifest.knownBytes) return false
    return have.hasRange(...chunksOf(manifest, offset, end - offset))
  }

  #tell(): void {
    const { manifest } = this.#stored
    const ranges: number[] = []
    for (const { offset, length } of this.#readers) {
      if (offset >= manifest.knownBytes) continue
      ranges.push(...chunksOf(manifest, offset, Math.min(length + AHEAD_BYTES, manifest.knownBytes - offset)))
    }
    this.#want(ranges)
  }
}
