/**
 * Makes the difference between two layers (docs/specs/13-layers.md §6): what of the newer one's streams is in the older one's, and where, and
 * all that is not.
 *
 * Sections of the newer layer come in one after the other, as they are taken apart. For each stream of each, the parts of the older layer
 * that belong to it are found by marks and by what came before, read into memory, and compared byte by byte. So memory is
 * bounded, and the time grows with the layers' lengths alone.
 */
import { Writer } from '../wire/writer.ts'
import { FRESH, HEADS, LENGTHS, MAX_RANGES, maxOldBytes, NEW_BYTES, ORIGINS, PARTS, zigzag } from './difference-format.ts'
import { OLD, STREAM_AREAS } from './kernel/layout.ts'
import type { LayerKernel } from './layer-kernel.ts'
import { MarkIndex } from './mark-index.ts'
import type { Section } from './section.ts'
import { eachStream, type SplitLayer } from './split-layer.ts'

/** A part of an older stream: from its first byte to behind its last. */
interface Range {
  from: number
  to: number
}

/** Marks that lie as far apart in both layers, or nearly: between two of them something was put in or taken out. */
interface Way {
  /** How much further the last mark lies in the older stream than in the section; and the first one. */
  shift: number
  readonly first: number
  /** The first and the last place in the older stream. */
  from: number
  to: number
  marks: number
}

/** How far a way may get from where it began. */
const MAX_DRIFT_BYTES = 262_144

/** Bytes of the older stream that are looked at before the first mark of a way, and behind its last one. */
const NEAR_BYTES = 16_384
/** Parts that are closer are read as one. */
const GAP_BYTES = 4096

/**
 * Ways that lead further into the older layer than sections before, and further than this one is into the newer layer, are taken if they save so many
 * bytes, and this part of a section's stream: whoever puts the layer together has to take the older one apart up to there first, while a client
 * waits.
 */
const MIN_GAIN_BYTES = 1024
const MIN_GAIN_SHARE = 0.125

export class DifferenceMaker {
  readonly #kernel: LayerKernel
  readonly #old: SplitLayer
  readonly #index: MarkIndex
  /** Where in each older stream the last copy ended. */
  readonly #reached: number[] = eachStream().map(() => 0)
  /** The last section of the older layer that is needed so far. */
  #lastNeeded = 0
  /** How many bytes of each older stream can be used without taking it apart any further than need be. */
  #near: readonly number[] = []
  /** Where the last range of each stream ended that this group tells of. */
  #told: number[] = eachStream().map(() => 0)
  #parts: Writer[] = emptyParts()

  /** Reads the older layer once. */
  constructor(old: SplitLayer, kernel: LayerKernel) {
    this.#old = old
    this.#kernel = kernel
    this.#index = new MarkIndex(old, kernel)
  }

  /** Bytes of the group so far. */
  get bytes(): number {
    return this.#parts.reduce((sum, { length }) => sum + length, 0)
  }

  add({ start, streams, blob }: Section): void {
    // The last one of a gzip that is cut off before its checksum can be empty.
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

  /** Ends the group: gives its parts, which tell of the sections since the last one. */
  take(): readonly Uint8Array[] {
    const parts = this.#parts.map((writer) => writer.finish())
    this.#parts = emptyParts()
    this.#told = eachStream().map(() => 0)
    return parts
  }

  /** Up to the section of the older layer where the longest stream of these would end if it went on as before. */
  #nearBytes(streams: readonly Uint8Array[]): readonly number[] {
    const lengths = streams.map(({ length }) => length)
    const longest = lengths.indexOf(Math.max(...lengths))
    this.#need(longest, (this.#reached[longest] as number) + (lengths[longest] as number))
    return this.#old.ends[this.#lastNeeded] ?? this.#old.lengths
  }

  /** The older layer is needed up to this place of a stream. */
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
    const worthIt = Math.max(MIN_GAIN_BYTES, bytes.length * MIN_GAIN_SHARE)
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
    const end = this.#writeCopies(stream, bytes, copies, trims)
    if (ranges.length > 0) this.#reached[stream] = placeIn(ranges, end)
  }

  /** What the bytes at `STREAM_AREAS` have in common with parts of the older stream: see `findCopies` of the kernel. */
  #copiesFrom(ranges: readonly Range[], stream: number, length: number): Uint32Array {
    let at = OLD
    for (const { from, to } of ranges) {
      this.#old.read(stream, from, this.#kernel.memory.subarray(at, at + to - from))
      at += to - from
    }
    return this.#kernel.found(3 * this.#kernel.run.findCopies(STREAM_AREAS, length, at - OLD))
  }

  /** Ways through the older stream that the bytes at `STREAM_AREAS` may take; the first goes on where the last section ended. */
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

  /** Gives where the last copy ends, in the ranges one after the other. */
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
      // What was trimmed off before this place. Copies lie in any order.
      while (trim > 0 && (trims[trim - 1] as Range).from > source) trim--
      while (trim < trims.length && (trims[trim] as Range).from <= source) trim++
      const from = source - (trim === 0 ? 0 : (trims[trim - 1] as Range).to)
      fresh.varint(before)
      lengths.varint(length)
      origins.varint(zigzag(from - way - before))
      newBytes.bytes(bytes.subarray(at, at + before))
      at += before + length
      way = from + length
    }
    if (at < bytes.length) {
      fresh.varint(bytes.length - at)
      newBytes.bytes(bytes.subarray(at))
    }
    return way
  }
}

function emptyParts(): Writer[] {
  return Array.from({ length: PARTS }, () => new Writer(1024))
}

function missingBytes(copies: Uint32Array, length: number): number {
  let missing = length
  for (let i = 1; i < copies.length; i += 3) missing -= copies[i] as number
  return missing
}

/** The parts that the ways go through, in order and without what they share; those with the most marks where not all have room. */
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
 * Cuts off what no copy uses at both ends of each range, and leaves out ranges that none uses at all. Gives, by place in the bytes as they were
 * read, how many of them are gone before it: `to` bytes from `from` on.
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

/** The place in the older stream that belongs to a place in the ranges one after the other. */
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
