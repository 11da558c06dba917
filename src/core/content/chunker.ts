/**
 * Cuts a stream of bytes into chunks. The content decides the boundaries, so an insertion moves only the boundaries near it. The chunker
 * does not buffer: the caller keeps the bytes and gets lengths.
 *
 * The algorithm is FastCDC (Xia et al., "FastCDC: a Fast and Efficient Content-Defined Chunking Approach for Data Deduplication", USENIX
 * ATC 2016, §3). A gear hash rolls over the bytes, and a chunk ends where all masked bits of the hash are 0. The first quarter of the
 * average is skipped. The mask has two bits more before the average and two fewer after it (normalised chunking, level 2).
 *
 * Departures from the paper:
 * - The hash has 32 bits, not 64, because JavaScript engines compute 32 bits fast.
 * - The mask covers the top bits of the hash, which depend on the most bytes. The paper spreads it over the word.
 * - The longest chunk is 4 averages, not 8.
 *
 * The exact rule, with vectors: docs/specs/01-manifest.md §2.
 */
import { assert } from '../lib/assert.ts'
import { isAverageChunkBytes, MAX_CHUNK_FACTOR } from './chunk-size.ts'

const GEAR_SEED = 0x506f6c79 // "Poly"
const NORMALISATION_BITS = 2

/**
 * The gear table: one word for each byte value. The words are the first 256 outputs of splitmix32 with the seed 0x506f6c79. They are signed
 * 32-bit integers, which are the fastest to add.
 */
export const GEAR: Int32Array = gearTable(GEAR_SEED)

/**
 * Rolls a hash over the bytes from `start` to `end`, until it falls below `below`, a power of two. Returns the negated position after
 * the byte that brought it there. If no byte did, it returns the last hash, unsigned.
 */
export type Scan = (bytes: Uint8Array, start: number, end: number, hash: number, below: number) => number

/** The open chunk: its length so far, and its hash. A chunker that is given this state goes on where another one stopped. */
export interface ChunkerState {
  readonly pendingBytes: number
  readonly hash: number
}

/** Cuts one stream. The boundaries do not depend on the size of the pieces that are pushed. */
export class Chunker implements ChunkerState {
  readonly #minBytes: number
  readonly #averageBytes: number
  readonly #maxBytes: number
  readonly #limits: HashLimits
  readonly #scan: Scan
  #pending: number
  #hash: number

  /**
   * `averageBytes` is a power of two from 256 to 4 Mi. Every chunk but the last is longer than a quarter of it. No chunk is longer than 4
   * times the average. Any `scan` gives the same boundaries; `scan-kernel.ts` has a faster one than the default.
   */
  constructor(averageBytes: number, scan: Scan = plainScan, state: ChunkerState = { pendingBytes: 0, hash: 0 }) {
    assert(isAverageChunkBytes(averageBytes), 'an average chunk length that manifests allow')
    this.#minBytes = averageBytes / 4
    this.#averageBytes = averageBytes
    this.#maxBytes = averageBytes * MAX_CHUNK_FACTOR
    this.#limits = hashLimits(averageBytes)
    this.#scan = scan
    this.#pending = state.pendingBytes
    this.#hash = state.hash
  }

  /** How many bytes were pushed since the last boundary. */
  get pendingBytes(): number {
    return this.#pending
  }

  /** The rolling hash of the open chunk. */
  get hash(): number {
    return this.#hash
  }

  /** Takes the next bytes of the stream, less than 2 GiB; returns the lengths of the chunks that end in them, in order. */
  push(bytes: Uint8Array): number[] {
    assert(bytes.length < 0x80000000, 'less than 2 GiB at once')
    const ended: number[] = []
    let at = 0
    while (at < bytes.length) {
      if (this.#pending < this.#minBytes) {
        const skipped = Math.min(this.#minBytes - this.#pending, bytes.length - at)
        this.#pending += skipped
        at += skipped
        continue
      }
      const isBefore = this.#pending < this.#averageBytes
      const limit = isBefore ? this.#averageBytes : this.#maxBytes
      const end = Math.min(bytes.length, at + limit - this.#pending)
      const found = this.#scan(bytes, at, end, this.#hash, isBefore ? this.#limits.before : this.#limits.after)
      const next = found < 0 ? -found : end
      this.#pending += next - at
      at = next
      if (found < 0 || this.#pending === this.#maxBytes) ended.push(this.#end())
      else this.#hash = found
    }
    return ended
  }

  /** Ends the open chunk, if there is one, and returns its length. The chunker then starts afresh. */
  finish(): number[] {
    return this.#pending > 0 ? [this.#end()] : []
  }

  #end(): number {
    const length = this.#pending
    this.#pending = 0
    this.#hash = 0
    return length
  }
}

/** A hash below these ends a chunk that is shorter than the average, and one that is longer. */
export interface HashLimits {
  readonly before: number
  readonly after: number
}

export function hashLimits(averageBytes: number): HashLimits {
  return { before: 2 ** (32 - NORMALISATION_BITS) / averageBytes, after: 2 ** (32 + NORMALISATION_BITS) / averageBytes }
}

/**
 * The scan in JavaScript: the reference for the kernel, and its fallback.
 *
 * Each iteration takes two bytes, so only one shift and one addition depend on the previous iteration. `| 0` keeps the loop in 32-bit
 * integers wherever the engine inlines it. Without `| 0` it can be five times slower.
 */
export function plainScan(bytes: Uint8Array, start: number, end: number, before: number, below: number): number {
  const gear = GEAR
  const mask = -below | 0
  const last = end | 0
  let hash = before | 0
  let at = start | 0
  for (const even = last - 1; at < even; at = (at + 2) | 0) {
    const first = gear[bytes[at] as number] as number
    if ((((hash << 1) + first) & mask) === 0) return -(at + 1)
    hash = ((hash << 2) + ((first << 1) + (gear[bytes[at + 1] as number] as number))) | 0
    if ((hash & mask) === 0) return -(at + 2)
  }
  if (at < last) {
    hash = ((hash << 1) + (gear[bytes[at] as number] as number)) | 0
    if ((hash & mask) === 0) return -(at + 1)
  }
  return hash >>> 0
}

/** splitmix32: a Weyl sequence of step 0x9e3779b9 through murmur3's finaliser. */
function gearTable(seed: number): Int32Array {
  const table = new Int32Array(256)
  let state = seed
  for (let i = 0; i < table.length; i++) {
    state = (state + 0x9e3779b9) | 0
    let mixed = Math.imul(state ^ (state >>> 16), 0x85ebca6b)
    mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
    table[i] = mixed ^ (mixed >>> 16)
  }
  return table
}
