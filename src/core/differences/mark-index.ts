/**
 * An index of a layer's marks. Marks are content-defined positions, so they find equal parts of two layers however far apart these lie. The
 * index has a size limit, so a larger layer gets rarer marks. To be found, a part must be several times as long as the distance between
 * marks.
 */
import { COPIES_BYTES, OUTPUT, OUTPUT_BYTES } from './kernel/layout.ts'
import type { DifferenceKernel } from './difference-kernel.ts'
import type { BlobKind } from './section.ts'
import { eachStream, type SplitBlob } from './split-blob.ts'

/** The most marks that an index is made for; each takes 24 to 48 bytes. */
const MAX_MARKS = 2 ** 19
/** Marks of the smallest blobs: one in 2^6 bytes of tokens. Plain bytes say less, and so need fewer marks. */
const MIN_RARENESS: Readonly<Record<BlobKind, number>> = { gzip: 6, any: 8 }
/** More equal marks in one stream than this are useless, and would slow lookups down. */
const MAX_EQUAL = 4
const NOTHING = -1

export class MarkIndex {
  /** One byte in 2^`rareness` has a mark, on average. */
  readonly rareness: number
  readonly #hashes: Uint32Array
  readonly #positions: Float64Array
  /** How many more marks fit. The table must never be full, or a search would not end. */
  #room: number

  /** Reads all of the layer's streams once. */
  constructor(layer: SplitBlob, kernel: DifferenceKernel, kind: BlobKind) {
    const bytes = layer.lengths.reduce((sum, length) => sum + length, 0)
    let rareness = MIN_RARENESS[kind]
    while (bytes / 2 ** rareness > MAX_MARKS) rareness++
    this.rareness = rareness
    let slots = 1024
    while (slots < (2 * bytes) / 2 ** rareness) slots *= 2
    this.#hashes = new Uint32Array(slots)
    this.#positions = new Float64Array(slots).fill(NOTHING)
    this.#room = (slots * 3) / 4
    for (const stream of eachStream()) this.#add(layer, stream, kernel)
  }

  /** The position of a mark with this hash in a stream, or −1. Of several, the one nearest to `near`. */
  find(stream: number, hash: number, near: number): number {
    const own = saltedHash(stream, hash)
    let best = NOTHING
    for (let slot = this.#slotOf(own); this.#positions[slot] !== NOTHING; slot = this.#after(slot)) {
      const position = this.#positions[slot] as number
      if (this.#hashes[slot] === own && (best === NOTHING || Math.abs(position - near) < Math.abs(best - near))) best = position
    }
    return best
  }

  #add(layer: SplitBlob, stream: number, kernel: DifferenceKernel): void {
    const length = layer.lengths[stream] as number
    // Read only as much at a time as would fit if every fourth byte had a mark.
    const most = Math.min(OUTPUT_BYTES, COPIES_BYTES / 2) - 64
    for (let at = 0; at < length; at += most) {
      const bytes = Math.min(most, length - at)
      layer.read(stream, at, kernel.memory.subarray(OUTPUT, OUTPUT + bytes))
      const marks = kernel.found(2 * kernel.run.findMarks(OUTPUT, bytes, this.rareness))
      for (let i = 0; i < marks.length; i += 2) this.#enter(saltedHash(stream, marks[i + 1] as number), at + (marks[i] as number))
    }
  }

  #enter(hash: number, position: number): void {
    if (this.#room <= 0) return
    let slot = this.#slotOf(hash)
    for (let equal = 0; this.#positions[slot] !== NOTHING; slot = this.#after(slot)) {
      if (this.#hashes[slot] === hash && ++equal === MAX_EQUAL) return
    }
    this.#room--
    this.#hashes[slot] = hash
    this.#positions[slot] = position
  }

  #slotOf(hash: number): number {
    return hash & (this.#hashes.length - 1)
  }

  #after(slot: number): number {
    return (slot + 1) & (this.#hashes.length - 1)
  }
}

/** Salts a hash, so that equal bytes in different streams do not match. */
function saltedHash(stream: number, hash: number): number {
  return (hash ^ Math.imul(stream, 0x9e3779b1)) >>> 0
}
