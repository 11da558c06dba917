/**
 * Makes the difference between two layers (docs/specs/13-differences.md §6). A difference describes the newer layer's streams as copies
 * from the older layer's streams, plus the bytes that are new.
 *
 * The sections of the newer layer arrive in order, as they are taken apart. For each stream of a section, the maker finds the matching
 * ranges of the older layer, using marks and the end of the previous section's copies. It reads these ranges into memory and compares them
 * byte by byte. So memory is bounded, and time is linear in the layers' lengths.
 */
import { Writer } from '../wire/writer.ts'
import {
  DELTAS,
  FRESH,
  hasDeltas,
  HEADS,
  isDelta,
  LENGTHS,
  MAX_RANGES,
  maxOldBytes,
  NEW_BYTES,
  ORIGINS,
  PARTS,
  zigzag,
  type Range,
} from './difference-format.ts'
import { OLD, STREAM_AREAS } from './kernel/layout.ts'
import type { DifferenceKernel } from './difference-kernel.ts'
import { MarkIndex } from './mark-index.ts'
import type { BlobKind, Section } from './section.ts'
import { eachStream, type SplitBlob } from './split-blob.ts'

/** A series of marks with nearly the same spacing in both layers. The spacing differs where bytes were inserted or removed. */
interface Way {
  /** Offset in the older stream minus offset in the section, for the last mark. `first` is the same for the first mark. */
  shift: number
  readonly first: number
  /** The first and the last place in the older stream. */
  from: number
  to: number
  marks: number
}

/** How far the shift of a way may drift from its first value. */
const MAX_DRIFT_BYTES = 262_144

/** Bytes of the older stream that are also compared before a way's first mark and after its last. */
const NEAR_BYTES = 16_384
/** Ranges closer than this are read as one. */
const GAP_BYTES = 4096

/**
 * The gain that a far way must bring: this many bytes, and this share of the section's stream. A way is far if it reaches further into the
 * older layer than the earlier sections did, and than this section's own position suggests. The receiver must first take the older layer
 * apart up to that point, while a client waits. No client waits for a file, so the share does not count there.
 */
const MIN_GAIN_BYTES = 1024
const MIN_GAIN_SHARE = 0.125

export class DifferenceMaker {
  readonly #kernel: DifferenceKernel
  readonly #old: SplitBlob
  readonly #index: MarkIndex
  /** Where in each older stream the last copy ended. */
  readonly #reached: number[] = eachStream().map(() => 0)
  /** The last section of the older layer that is needed so far. */
  #lastNeeded = 0
  /** For each older stream, the bytes that can be used without taking more of the older layer apart. */
  #near: readonly number[] = []
  /** For each stream, the end of the last range written in this group. */
  #told: number[] = eachStream().map(() => 0)
  readonly #kind: BlobKind
  #parts: Writer[]

  /** Reads the older layer once. */
  constructor(old: SplitBlob, kernel: DifferenceKernel, kind: BlobKind = 'gzip') {
    this.#old = old
    this.#kind = kind
    this.#parts = emptyParts(kind)
    this.#kernel = kernel
    this.#index = new MarkIndex(old, kernel, kind)
  }

  /** Bytes of the group so far. */
  get bytes(): number {
    return this.#parts.reduce((sum, { length }) => sum + length, 0)
  }

  add({ start, streams, blob }: Section): void {
    // The last section can be empty if the gzip is cut off before its checksum.
    if (blob.length === 0) return
    const heads = this.#parts[HEADS] as Writer
    heads.varint(blob.length)
    heads.varint(start.place)
    heads.varint(start.bytesLeft)
    this.#near = this.#nearBytes(streams)
    for (const [stream, bytes] of streams.entries()) {
      heads.varint(bytes.length)
      if (bytes.length > 0) this.#addStream(stream, bytes)
    }
  }

  /** Ends the group and returns its parts. They describe the sections added since the last call. */
  take(): readonly Uint8Array[] {
    const parts = this.#parts.map((writer) => writer.finish())
    this.#parts = emptyParts(this.#kind)
    this.#told = eachStream().map(() => 0)
    return parts
  }

  /** The lengths of the older streams up to the section in which the longest of `streams` would end if it continued the last copy. */
  #nearBytes(streams: readonly Uint8Array[]): readonly number[] {
    const lengths = streams.map(({ length }) => length)
    const longest = lengths.indexOf(Math.max(...lengths))
    this.#need(longest, (this.#reached[longest] as number) + (lengths[longest] as number))
    return this.#old.ends[this.#lastNeeded] ?? this.#old.lengths
  }

  /** Notes that the older layer is needed up to this offset of a stream. */
  #need(stream: number, place: number): void {
    const { ends } = this.#old
    while (this.#lastNeeded + 1 < ends.length && (ends[this.#lastNeeded]?.[stream] as number) < place) this.#lastNeeded++
  }

  #addStream(stream: number, bytes: Uint8Array): void {
    this.#kernel.memory.set(bytes, STREAM_AREAS)
    const ways = this.#waysOf(stream, bytes.length)
    const nearBytes = this.#near[stream] as number
    let ranges = united(ways, nearBytes, maxOldBytes(bytes.length))
    let copies = this.#copiesFrom(ranges, stream, bytes.length)
    const worthIt = Math.max(MIN_GAIN_BYTES, this.#kind === 'gzip' ? bytes.length * MIN_GAIN_SHARE : 0)
    const missing = missingBytes(copies, bytes.length)
    if (ways.some(({ to }) => to > nearBytes) && missing >= worthIt) {
      const nearCopies = copies.slice()
      const allRanges = united(ways, this.#old.lengths[stream] as number, maxOldBytes(bytes.length))
      copies = this.#copiesFrom(allRanges, stream, bytes.length)
      if (missing - missingBytes(copies, bytes.length) >= worthIt) ranges = allRanges
      else copies = nearCopies
    }
    const trims = trimmed(ranges, copies)
    this.#writeRanges(stream, ranges)
    // Deltas are taken from the bytes as the reader has them.
    if (hasDeltas(this.#kind, stream)) this.#load(ranges, stream)
    const end = this.#writeCopies(stream, bytes, copies, trims)
    if (ranges.length > 0) this.#reached[stream] = placeIn(ranges, end)
  }

  /** Finds copies for the bytes at `STREAM_AREAS` in ranges of the older stream. See the kernel's `findCopies`. */
  #copiesFrom(ranges: readonly Range[], stream: number, length: number): Uint32Array {
    const isLoose = Number(hasDeltas(this.#kind, stream))
    return this.#kernel.found(3 * this.#kernel.run.findCopies(STREAM_AREAS, length, this.#load(ranges, stream), isLoose))
  }

  /** Reads ranges of an older stream to `OLD`, and returns their length. */
  #load(ranges: readonly Range[], stream: number): number {
    let at = OLD
    for (const { from, to } of ranges) {
      this.#old.read(stream, from, this.#kernel.memory.subarray(at, at + to - from))
      at += to - from
    }
    return at - OLD
  }

  /** Candidate ways through the older stream for the bytes at `STREAM_AREAS`. The first continues where the last section ended. */
  #waysOf(stream: number, length: number): Way[] {
    const expected = this.#reached[stream] as number
    const ways: Way[] = [{ shift: expected, first: expected, from: expected, to: expected + length, marks: Infinity }]
    const marks = this.#kernel.found(2 * this.#kernel.run.findMarks(STREAM_AREAS, length, this.#index.rareness))
    let near = expected
    for (let i = 0; i < marks.length; i += 2) {
      const place = marks[i] as number
      const position = this.#index.find(stream, marks[i + 1] as number, near + place)
      if (position < 0) continue
      const shift = position - place
      const way = ways.findLast((one) => Math.abs(shift - one.shift) <= NEAR_BYTES && Math.abs(shift - one.first) <= MAX_DRIFT_BYTES)
      if (way === undefined) {
        if (ways.length < MAX_RANGES) ways.push({ shift, first: shift, from: position, to: position, marks: 1 })
        continue
      }
      way.shift = shift
      way.from = Math.min(way.from, position)
      way.to = Math.max(way.to, position)
      way.marks++
      near = shift
    }
    return ways
  }

  #writeRanges(stream: number, ranges: readonly Range[]): void {
    const heads = this.#parts[HEADS] as Writer
    heads.varint(ranges.length)
    for (const { from, to } of ranges) {
      heads.varint(zigzag(from - (this.#told[stream] as number)))
      heads.varint(to - from)
      this.#told[stream] = to
      this.#need(stream, to)
    }
  }

  /** Returns the end of the last copy, as an offset in the concatenated ranges. */
  #writeCopies(stream: number, bytes: Uint8Array, copies: Uint32Array, trims: readonly Range[]): number {
    const [fresh, lengths, origins] = [FRESH, LENGTHS, ORIGINS].map((part) => this.#parts[part]) as [Writer, Writer, Writer]
    const newBytes = this.#parts[NEW_BYTES + stream] as Writer
    let at = 0
    let way = 0
    let trim = 0
    for (let i = 0; i < copies.length; i += 3) {
      const before = copies[i] as number
      const length = copies[i + 1] as number
      const source = copies[i + 2] as number
      // Find how much was trimmed before this offset. Search in both directions, because copies come in any order.
      while (trim > 0 && (trims[trim - 1] as Range).from > source) trim--
      while (trim < trims.length && (trims[trim] as Range).from <= source) trim++
      const from = source - (trim === 0 ? 0 : (trims[trim - 1] as Range).to)
      fresh.varint(before)
      lengths.varint(length)
      origins.varint(zigzag(from - way - before))
      if (isDelta(this.#kind, stream, before, from - way - before)) this.#writeDeltas(bytes, at, before, way)
      else newBytes.bytes(bytes.subarray(at, at + before))
      at += before + length
      way = from + length
    }
    if (at < bytes.length) {
      fresh.varint(bytes.length - at)
      newBytes.bytes(bytes.subarray(at))
    }
    return way
  }

  /** Subtracts the older bytes from the newer ones, as numbers with their lowest byte first. */
  #writeDeltas(bytes: Uint8Array, at: number, count: number, way: number): void {
    const [deltas, { memory }] = [this.#parts[DELTAS] as Writer, this.#kernel]
    for (let i = 0, rest = 0; i < count; i++, rest >>= 8) {
      rest += (bytes[at + i] as number) - (memory[OLD + way + i] as number)
      deltas.u8(rest & 0xff)
    }
  }
}

function emptyParts(kind: BlobKind): Writer[] {
  return Array.from({ length: PARTS[kind] }, () => new Writer(1024))
}

function missingBytes(copies: Uint32Array, length: number): number {
  let missing = length
  for (let i = 1; i < copies.length; i += 3) missing -= copies[i] as number
  return missing
}

/** The sorted, merged ranges that the ways cover. If not all ways fit in `maxBytes`, those with the most marks win. */
function united(ways: readonly Way[], length: number, maxBytes: number): Range[] {
  const ranges: Range[] = []
  let room = maxBytes
  const fitting = ways
    .toSorted((a, b) => b.marks - a.marks)
    .filter(({ from, to }) => {
      const bytes = to - from + 2 * NEAR_BYTES + GAP_BYTES
      if (bytes > room) return false
      room -= bytes
      return true
    })
  for (const { from, to } of fitting.toSorted((a, b) => a.from - b.from)) {
    const last = ranges.at(-1)
    const start = Math.max(0, from - NEAR_BYTES)
    const end = Math.min(length, to + NEAR_BYTES)
    if (end <= start) continue
    if (last !== undefined && start <= last.to + GAP_BYTES) last.to = Math.max(last.to, end)
    else ranges.push({ from: start, to: end })
  }
  return ranges
}

/**
 * Trims the unused bytes at both ends of each range, in place, and drops unused ranges. Returns a table to correct the copies' offsets:
 * from offset `from` of the untrimmed bytes on, subtract `to`.
 */
function trimmed(ranges: Range[], copies: Uint32Array): Range[] {
  const starts: number[] = []
  let bytes = 0
  for (const { from, to } of ranges) {
    starts.push(bytes)
    bytes += to - from
  }
  const first = ranges.map(() => Infinity)
  const last = ranges.map(() => 0)
  for (let i = 0; i < copies.length; i += 3) {
    const source = copies[i + 2] as number
    const end = source + (copies[i + 1] as number)
    let index = rangeAt(starts, source)
    for (let at = source; at < end; index++) {
      const stop = Math.min(end, index + 1 < starts.length ? (starts[index + 1] as number) : end)
      first[index] = Math.min(first[index] as number, at)
      last[index] = Math.max(last[index] as number, stop)
      at = stop
    }
  }
  const trims: Range[] = []
  const kept: Range[] = []
  let gone = 0
  for (const [index, { from, to }] of ranges.entries()) {
    const start = starts[index] as number
    const size = to - from
    if (first[index] === Infinity) {
      gone += size
      continue
    }
    gone += (first[index] as number) - start
    trims.push({ from: first[index] as number, to: gone })
    kept.push({ from: from + (first[index] as number) - start, to: from + (last[index] as number) - start })
    gone += start + size - (last[index] as number)
  }
  ranges.splice(0, ranges.length, ...kept)
  return trims
}

/** Converts an offset in the concatenated ranges to an offset in the older stream. */
function placeIn(ranges: readonly Range[], place: number): number {
  let rest = place
  for (const { from, to } of ranges) {
    if (rest <= to - from) return from + rest
    rest -= to - from
  }
  return (ranges.at(-1) as Range).to
}

function rangeAt(starts: readonly number[], place: number): number {
  let low = 0
  let high = starts.length
  while (high - low > 1) {
    const middle = (low + high) >> 1
    if ((starts[middle] as number) <= place) low = middle
    else high = middle
  }
  return low
}
