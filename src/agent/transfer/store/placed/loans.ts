/**
 * Loans are chunks of a new content that stay in the delivered files of another content, usually the unchanged part of the previous
 * version. They save copying the unchanged files of a directory, and let a nearly full disk take a new version of the content that
 * fills it. They end when the new content has been delivered, too.
 *
 * Loans are kept only in memory. A restart finds a partial content, which looks for these chunks again.
 */
import type { Manifest } from '../../../../core/content/manifest.ts'
import type { Place } from '../chunk-index.ts'
import type { ByteSource } from '../verification.ts'

/** The holder of borrowed chunks: a content, the files that another program has put at the destination, or an early stage. */
export interface Lender {
  readonly placedAt: string | undefined
  readonly isRemoved: boolean
  readonly laterVersions: number | undefined
  read(firstChunk: number, count: number, into?: Uint8Array): Promise<Uint8Array>
}

/** The chunks that one content has borrowed. As a `ByteSource` it gives whole chunks. */
export class Loans implements ByteSource {
  readonly #manifest: () => Manifest
  readonly #places: Map<number, Place<Lender>> = new Map()

  constructor(manifest: () => Manifest) {
    this.#manifest = manifest
  }

  get isEmpty(): boolean {
    return this.#places.size === 0
  }

  /** Whether one of these chunks is borrowed. */
  has(firstChunk: number, count: number): boolean {
    if (this.isEmpty) return false
    for (let chunk = firstChunk; chunk < firstChunk + count; chunk++) if (this.#places.has(chunk)) return true
    return false
  }

  /** Whether a lender is gone, or another version has been written over its files. */
  get isInDoubt(): boolean {
    const owners = new Set([...this.#places.values()].map(({ owner }) => owner))
    return [...owners].some((owner) => owner.isRemoved || (owner.laterVersions ?? 0) > 0)
  }

  /** Where a borrowed chunk lies. */
  placeOf(chunk: number): Place<Lender> | undefined {
    return this.#places.get(chunk)
  }

  /** Borrows a chunk. */
  add(chunk: number, place: Place<Lender>): void {
    this.#places.set(chunk, place)
  }

  remove(chunk: number): void {
    this.#places.delete(chunk)
  }

  clear(): void {
    this.#places.clear()
  }

  /** Reads the whole chunks at the beginning of a range, as far as they lie in a row at one lender. */
  async read(buffer: Uint8Array, position: number): Promise<number> {
    const manifest = this.#manifest()
    const chunk = manifest.chunkAt(position)
    const place = this.#places.get(chunk)
    if (place === undefined || manifest.chunkOffset(chunk) !== position) return 0
    const isInRow = (index: number): boolean => {
      const next = this.#places.get(chunk + index)
      return next?.owner === place.owner && next.chunk === place.chunk + index && manifest.rangeBytes(chunk, index + 1) <= buffer.length
    }
    let count = 0
    while (isInRow(count)) count++
    if (count === 0) return 0
    const bytes = manifest.rangeBytes(chunk, count)
    await place.owner.read(place.chunk, count, buffer.subarray(0, bytes))
    return bytes
  }
}
