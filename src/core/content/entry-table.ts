/**
 * The entries of one manifest in memory, contiguous from chunk 0 on: all hashes in one array, all offsets in another, no
 * object for a chunk (64 Ki chunks cost 2.6 MB, at most half as much again while growing). Not a judge: who appends has verified.
 *
 * Checks stand in place, and ranges are gone through in one call: a delivery is over before the engine has optimised its code, and until then each
 * call costs (there were 280 for each chunk).
 */
import { assert, AssertionError } from '../lib/assert.ts'
import { equalBytes } from '../lib/bytes.ts'
import type { Entries } from './format.ts'
import { HASH_BYTES, type HashFunction } from './primitives.ts'

export class EntryTable {
  #hashes: Uint8Array = new Uint8Array(0)
  /** Where each chunk begins, and at last where the known bytes end. */
  #offsets: Float64Array = new Float64Array(1)
  #count = 0

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#offsets[this.#count] as number
  }

  /** What the arrays take, filled or not. */
  get memoryBytes(): number {
    return this.#hashes.byteLength + this.#offsets.byteLength
  }

  length(chunk: number): number {
    if (chunk < 0 || chunk >= this.#count) unknown()
    return (this.#offsets[chunk + 1] as number) - (this.#offsets[chunk] as number)
  }

  /** Where a chunk begins; for the count, where the known bytes end. */
  offset(chunk: number): number {
    if (chunk < 0 || chunk > this.#count) unknown()
    return this.#offsets[chunk] as number
  }

  /** How long `count` chunks are together. */
  rangeBytes(first: number, count: number): number {
    if (first < 0 || count < 0 || first + count > this.#count) unknown()
    return (this.#offsets[first + count] as number) - (this.#offsets[first] as number)
  }

  /** A view: valid for ever, since an entry never changes. */
  hash(chunk: number): Uint8Array {
    return this.hashes(chunk, 1)
  }

  /** The hashes of `count` chunks, one after the other: a view, as that of one. */
  hashes(first: number, count: number): Uint8Array {
    if (first < 0 || first + count > this.#count) unknown()
    return this.#hashes.subarray(first * HASH_BYTES, (first + count) * HASH_BYTES)
  }

  /** The first of the chunks from `first` on that `bytes` are not; -1 when they are all that many chunks. */
  firstWrong(first: number, count: number, bytes: Uint8Array, hash: HashFunction): number {
    if (first < 0 || first + count > this.#count) unknown()
    const hashes = this.#hashes
    const offsets = this.#offsets
    const begin = offsets[first] as number
    if (bytes.length !== (offsets[first + count] as number) - begin) return first
    // Parts of a Buffer would be Buffers, which take the engine much longer to make.
    const plain = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
    for (let chunk = first; chunk < first + count; chunk++) {
      const actual = hash(plain.subarray((offsets[chunk] as number) - begin, (offsets[chunk + 1] as number) - begin))
      const at = chunk * HASH_BYTES
      for (let i = 0; i < HASH_BYTES; i++) if (hashes[at + i] !== actual[i]) return chunk
    }
    return -1
  }

  /** The chunk that holds the byte at `offset`, by bisection. */
  at(offset: number): number {
    assert(offset >= 0 && offset < this.bytes, 'an offset that the manifest knows')
    let low = 0
    let high = this.#count - 1
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if ((this.#offsets[middle] as number) <= offset) low = middle
      else high = middle - 1
    }
    return low
  }

  /** `count` entries from `first` on; the hashes are a view. */
  slice(first: number, count: number): { firstChunk: number; lengths: number[]; hashes: Uint8Array } {
    const hashes = this.hashes(first, count)
    const lengths: number[] = []
    for (let i = 0; i < count; i++) lengths[i] = (this.#offsets[first + i + 1] as number) - (this.#offsets[first + i] as number)
    return { firstChunk: first, lengths, hashes }
  }

  /** Whether those of `entries` that are known already say the same. */
  agrees(entries: Entries): boolean {
    const overlap = Math.min(this.#count - entries.firstChunk, entries.lengths.length)
    for (let i = 0; i < overlap; i++) if (this.length(entries.firstChunk + i) !== entries.lengths[i]) return false
    if (overlap <= 0) return true
    const known = this.#hashes.subarray(entries.firstChunk * HASH_BYTES, (entries.firstChunk + overlap) * HASH_BYTES)
    return equalBytes(known, entries.hashes.subarray(0, overlap * HASH_BYTES))
  }

  /** Appends those of `entries` that are not known yet, no gap before them; `most` is how many entries there can ever be. */
  append(entries: Entries, most: number): number {
    const skipped = this.#count - entries.firstChunk
    const added = entries.lengths.length - skipped
    assert(skipped >= 0, 'entries without a gap before them')
    if (added <= 0) return 0
    this.#reserve(this.#count + added, most)
    this.#hashes.set(entries.hashes.subarray(skipped * HASH_BYTES), this.#count * HASH_BYTES)
    let end = this.bytes
    for (let i = 0; i < added; i++) {
      end += entries.lengths[skipped + i] as number
      this.#offsets[this.#count + i + 1] = end
    }
    this.#count += added
    return added
  }

  /** Takes back entries that turned out to contradict others. */
  truncate(count: number): void {
    assert(count <= this.#count, 'a count of entries that are there')
    this.#count = count
  }

  #reserve(count: number, most: number): void {
    if (count * HASH_BYTES <= this.#hashes.length) return
    const capacity = Math.max(count, Math.min(most, Math.max(64, Math.ceil(1.5 * this.#count))))
    const hashes = new Uint8Array(capacity * HASH_BYTES)
    hashes.set(this.#hashes.subarray(0, this.#count * HASH_BYTES))
    const offsets = new Float64Array(capacity + 1)
    offsets.set(this.#offsets.subarray(0, this.#count + 1))
    this.#hashes = hashes
    this.#offsets = offsets
  }
}

function unknown(): never {
  throw new AssertionError('a chunk that the manifest knows')
}
