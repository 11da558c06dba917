/**
 * The parts of two versions of a content that a difference compares (docs/specs/13-differences.md §9): the chunks that only one of them
 * has, and all of each archive that such a chunk lies in. Names play no part, so renamed files and many small ones need no special case.
 */
import { Reader } from '../wire/reader.ts'
import { Writer } from '../wire/writer.ts'
import type { Range } from './difference-format.ts'

/** The compared bytes of one version. They follow each other in the compared blob. */
export interface ChangedPart {
  /** Sorted ranges of the content. */
  readonly ranges: readonly Range[]
  /** Sorted ranges of the compared blob that can be taken apart only from their start. */
  readonly archives: readonly Range[]
}

export interface Pair<T> {
  readonly older: T
  readonly newer: T
}

/** The ranges of the two versions that one difference, or one sample, compares. */
export type Slice = Pair<readonly Range[]>

/** A slice has this much of the newer version, and a quarter more of the older one at each end. That bounds its time and its disk. */
const SLICE_BYTES = 512 * 2 ** 20
/** A sample has this many windows, which together have a share of the older version. Those of the newer one are a quarter as long. */
const SAMPLE = { windows: 4, share: 1 / 8, minBytes: 256 * 1024, maxBytes: 4 * 2 ** 20 }

export function bytesIn(ranges: readonly Range[]): number {
  return ranges.reduce((sum, { from, to }) => sum + to - from, 0)
}

/** The slices that cover the newer part, in order. */
export function slicesOf({ older, newer }: Pair<ChangedPart>, sliceBytes: number = SLICE_BYTES): Slice[] {
  const [newerBytes, slices] = [bytesIn(newer.ranges), [] as Slice[]]
  const scale = bytesIn(older.ranges) / newerBytes
  for (let from = 0, to; from < newerBytes; from = to) {
    to = endAround(newer, from + sliceBytes)
    const [first, last] = [Math.floor(scale * (from - sliceBytes / 4)), Math.ceil(scale * (to + sliceBytes / 4))]
    slices.push({ older: cutOut(older.ranges, startAround(older, first), endAround(older, last)), newer: cutOut(newer.ranges, from, to) })
  }
  return slices
}

/** Windows at the same relative places of both parts. One that would begin within an archive begins at its start. */
export function samplesOf({ older, newer }: Pair<ChangedPart>): Slice[] {
  const [olderBytes, newerBytes] = [bytesIn(older.ranges), bytesIn(newer.ranges)]
  const bytes = 8 * Math.ceil(Math.min(SAMPLE.maxBytes, Math.max(SAMPLE.minBytes, (SAMPLE.share * olderBytes) / SAMPLE.windows)) / 8)
  const samples = new Map<number, Slice>()
  for (let window = 0; window < SAMPLE.windows; window++) {
    const from = startAround(newer, Math.floor((window * newerBytes) / SAMPLE.windows))
    const there = Math.floor((olderBytes * (from + bytes / 8)) / newerBytes)
    const isInArchive = startAround(older, there) < there
    const start = isInArchive ? startAround(older, there) : Math.max(0, there - bytes / 2)
    samples.set(from, { older: cutOut(older.ranges, start, start + bytes), newer: cutOut(newer.ranges, from, from + bytes / 4) })
  }
  return [...samples.values()]
}

/** The ranges of the content that hold a stretch of the compared blob. */
export function cutOut(ranges: readonly Range[], from: number, to: number): Range[] {
  const cut: Range[] = []
  for (let [row, at] = [0, 0]; row < ranges.length && at < to; row++) {
    const range = ranges[row] as Range
    const [start, end] = [range.from + Math.max(0, from - at), Math.min(range.to, range.from + to - at)]
    if (start < end) cut.push({ from: start, to: end })
    at += range.to - range.from
  }
  return cut
}

/** `slice = ranges of the older version, ranges of the newer one; ranges = varint count, (varint gap, varint length) × count` */
export function encodeSlice({ older, newer }: Slice): Uint8Array {
  const writer = new Writer()
  for (const ranges of [older, newer]) {
    writer.varint(ranges.length)
    let end = 0
    for (const { from, to } of ranges) {
      writer.varint(from - end)
      writer.varint((end = to) - from)
    }
  }
  return writer.finish()
}

/** Undefined if the bytes are malformed. The ranges are sorted, and none is empty. */
export function decodeSlice(bytes: Uint8Array): Slice | undefined {
  const reader = new Reader(bytes)
  const readRanges = (): Range[] => {
    const ranges: Range[] = []
    for (let [left, end] = [reader.varint(), 0]; left > 0 && !reader.failed; left--) {
      const from = end + reader.varint()
      end = from + reader.varint()
      if (end === from || end > Number.MAX_SAFE_INTEGER) reader.fail()
      ranges.push({ from, to: end })
    }
    return ranges
  }
  const slice = { older: readRanges(), newer: readRanges() }
  return reader.done() ? slice : undefined
}

function startAround({ archives }: ChangedPart, at: number): number {
  return archives.find(({ from, to }) => from <= at && at < to)?.from ?? at
}

function endAround({ archives }: ChangedPart, at: number): number {
  return archives.find(({ from, to }) => from < at && at < to)?.to ?? at
}
