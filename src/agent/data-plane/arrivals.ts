/**
 * Those who read a content on this node while it still comes: each waits until the bytes that it needs next are here, verified and written. The swarm is
 * told what is read next, so that whoever begins in the middle does not wait for all that comes before.
 */
import type { Ranges } from '../../core/swarm/ranges.ts'
import { unlessAborted } from '../base/waiting.ts'
import type { StoredContent } from '../store/contract.ts'

interface Reader {
  readonly offset: number
  readonly length: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/** So much behind what a reader waits for is asked for with it, bytes: it comes back for that as soon as it has the first. */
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

  /** Resolves once the bytes are here, as far as the content has them; rejects with the signal's reason, or with that of `end`. */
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

  /** Nothing more comes. */
  end(error: Error): void {
    for (const reader of this.#readers) reader.reject(error)
    this.#readers.clear()
  }

  #isHere(offset: number, length: number): boolean {
    const { manifest, have } = this.#stored
    const end = Math.min(offset + length, manifest.isComplete ? manifest.knownBytes : Infinity)
    if (end <= offset) return true
    if (end > manifest.knownBytes) return false
    const first = manifest.chunkAt(offset)
    return have.hasRange(first, manifest.chunkAt(end - 1) - first + 1)
  }

  #tell(): void {
    const { manifest } = this.#stored
    const ranges: number[] = []
    for (const { offset, length } of this.#readers) {
      if (offset >= manifest.knownBytes) continue
      const first = manifest.chunkAt(offset)
      ranges.push(first, manifest.chunkAt(Math.min(offset + length + AHEAD_BYTES, manifest.knownBytes) - 1) - first + 1)
    }
    this.#want(ranges)
  }
}
