/**
 * Rebuilds a newer layer from an older one and their difference (docs/specs/13-differences.md §5), section by section, in order.
 *
 * The difference is untrusted. For each section, the amounts to read, keep and write are checked against limits first. A section may come
 * out wrong or missing if the older layer is damaged or is not the one that the difference was made for. That does not affect the next
 * section. The caller must therefore verify the bytes against its hashes.
 */
import { Reader } from '../wire/reader.ts'
import {
  DELTAS,
  FRESH,
  HEADS,
  isDelta,
  LENGTHS,
  MAX_RANGES,
  MAX_STREAM_BYTES,
  maxOldBytes,
  MIN_SECTION_BYTES,
  NEW_BYTES,
  ORIGINS,
  unzigzag,
  type Range,
} from './difference-format.ts'
import { OLD, STREAM_AREA_BYTES } from './kernel/layout.ts'
import { BlobJoiner } from './blob-joiner.ts'
import type { DifferenceKernel } from './difference-kernel.ts'
import type { BlobKind, SectionStart } from './section.ts'
import { eachStream, type SplitBlob } from './split-blob.ts'

interface SectionHead {
  readonly start: SectionStart
  readonly blobBytes: number
  readonly streams: readonly { readonly length: number; readonly ranges: readonly Range[] }[]
}

/** The result of rebuilding one section. */
export interface JoinedSection {
  /** Its place in the blob. */
  readonly offset: number
  readonly blobBytes: number
  /** Its bytes, valid until the next call; undefined if the older layer's streams did not fit. */
  readonly bytes: Uint8Array | undefined
}

export class DifferenceReader {
  readonly #old: SplitBlob
  readonly #memory: Uint8Array
  readonly #blobBytes: number
  readonly #joiner: BlobJoiner
  readonly #kind: BlobKind
  #parts: Reader[] = []
  /** Where the last range of each stream ended, in this group. */
  #reached: number[] = []
  #section: SectionHead | undefined
  #offset = 0

  /** @param blobBytes length of the newer layer's blob. A difference that disagrees with it is damaged. */
  constructor(old: SplitBlob, blobBytes: number, kernel: DifferenceKernel, kind: BlobKind = 'gzip') {
    this.#old = old
    this.#kind = kind
    this.#blobBytes = blobBytes
    this.#memory = kernel.memory
    this.#joiner = new BlobJoiner(kernel)
  }

  /** Whether all sections of the blob were processed. */
  get isOver(): boolean {
    return this.#offset === this.#blobBytes
  }

  /** Begins the next group, with its parts unpacked. */
  begin(parts: readonly Uint8Array[]): void {
    this.#parts = parts.map((part) => new Reader(part))
    this.#reached = eachStream().map(() => 0)
  }

  /**
   * Reads the head of the next section. Returns how many bytes of each older stream must be available before `join`. `over` means that the
   * group has no more sections. `damaged` means that the difference is invalid and must be abandoned.
   */
  next(): readonly number[] | 'over' | 'damaged' {
    const heads = this.#parts[HEADS] as Reader
    if (heads.remaining === 0) return this.#parts.every((part) => part.done()) ? 'over' : 'damaged'
    const section = this.#readHead(heads)
    this.#section = section
    return section?.streams.map(({ ranges }) => ranges.reduce((most, { to }) => Math.max(most, to), 0)) ?? 'damaged'
  }

  /** Rebuilds the section whose head `next` has read. */
  join(): JoinedSection | 'damaged' {
    const { start, blobBytes, streams } = this.#section as SectionHead
    const offset = this.#offset
    for (const [stream, { length, ranges }] of streams.entries()) if (!this.#fill(stream, length, ranges)) return 'damaged'
    const bytes = this.#joiner.join(start)
    this.#offset += blobBytes
    return { offset, blobBytes, bytes: bytes?.length === blobBytes ? bytes : undefined }
  }

  #readHead(heads: Reader): SectionHead | undefined {
    const blobBytes = heads.varint()
    const start = { place: heads.varint(), bytesLeft: heads.varint() }
    let sum = 0
    const streams = eachStream().map((stream) => {
      const length = heads.varint()
      sum += length
      return { length, ranges: length === 0 ? [] : this.#readRanges(heads, stream, maxOldBytes(length)) }
    })
    const left = this.#blobBytes - this.#offset - blobBytes
    const isLong = blobBytes >= MIN_SECTION_BYTES || (left === 0 && blobBytes > 0)
    const isWithin = sum <= MAX_STREAM_BYTES && streams.every(({ length }) => length <= STREAM_AREA_BYTES)
    return heads.failed || left < 0 || !isLong || !isWithin ? undefined : { start, blobBytes, streams }
  }

  #readRanges(heads: Reader, stream: number, maxBytes: number): Range[] {
    const count = heads.varint()
    if (count > MAX_RANGES) heads.fail()
    const ranges: Range[] = []
    let room = maxBytes
    for (let i = 0; i < count && !heads.failed; i++) {
      const from = (this.#reached[stream] as number) + unzigzag(heads.varint())
      const to = from + heads.varint()
      room -= to - from
      if (from < 0 || room < 0 || to > Number.MAX_SAFE_INTEGER) heads.fail()
      ranges.push({ from, to })
      this.#reached[stream] = to
    }
    return ranges
  }

  /** Writes one stream of the section into the joiner's memory. Returns false if the difference is invalid. */
  #fill(stream: number, length: number, ranges: readonly Range[]): boolean {
    const memory = this.#memory
    let oldBytes = 0
    for (const { from, to } of ranges) {
      this.#old.read(stream, from, memory.subarray(OLD + oldBytes, OLD + oldBytes + to - from))
      oldBytes += to - from
    }
    const [fresh, lengths, origins] = [FRESH, LENGTHS, ORIGINS].map((part) => this.#parts[part]) as [Reader, Reader, Reader]
    const newBytes = this.#parts[NEW_BYTES + stream] as Reader
    const target = this.#joiner.streamRoom(stream, length)
    let at = 0
    let way = 0
    while (at < length) {
      const before = fresh.varint()
      if (fresh.failed || before > length - at) return false
      const isLast = at + before === length
      const [count, origin] = isLast ? [0, NaN] : [lengths.varint(), unzigzag(origins.varint())]
      const from = way + before + origin
      if (!isLast && (origins.failed || count === 0 || count > length - at - before || from < 0 || from + count > oldBytes)) return false
      if (isDelta(this.#kind, stream, before, origin)) this.#addDeltas(target, at, before, way)
      else target.set(newBytes.bytes(before), at)
      if (newBytes.failed) return false
      if (isLast) break
      target.set(memory.subarray(OLD + from, OLD + from + count), at + before)
      at += before + count
      way = from + count
    }
    return this.#parts[DELTAS]?.failed !== true
  }

  /** Adds deltas to the older bytes, as numbers with their lowest byte first. */
  #addDeltas(target: Uint8Array, at: number, count: number, way: number): void {
    const deltas = this.#parts[DELTAS] as Reader
    for (let i = 0, sum = 0; i < count; i++, sum >>= 8) target[at + i] = sum += (this.#memory[OLD + way + i] as number) + deltas.u8()
  }
}
