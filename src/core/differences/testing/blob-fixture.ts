/** For tests of this room: blobs taken apart, compared and put together in memory. */
import { concatBytes, copyBytes } from '../../lib/bytes.ts'
import { DifferenceMaker } from '../difference-maker.ts'
import { DifferenceReader, type JoinedSection } from '../difference-reader.ts'
import { DifferenceKernel } from '../difference-kernel.ts'
import { BlobSplitter } from '../blob-splitter.ts'
import type { BlobKind, Section, UnfitReason } from '../section.ts'
import { eachStream, type SplitBlob } from '../split-blob.ts'

/** Takes a blob apart that comes in pieces of `step` bytes. The sections are copies. */
export function sectionsOf(
  blob: Uint8Array,
  step: number = 100_000,
  isCompared: boolean = true,
  kind: BlobKind = 'gzip',
): Section[] | UnfitReason {
  const splitter = new BlobSplitter(new DifferenceKernel(), isCompared, kind)
  const sections: Section[] = []
  for (let at = 0; ;) {
    const section = splitter.next()
    if (typeof section === 'string') return section
    if (section !== undefined) {
      sections.push({ ...section, streams: section.streams.map(copyBytes), blob: copyBytes(section.blob) })
      if (section.isLast) return sections
    } else if (at === blob.length) splitter.finish()
    else {
      const bytes = blob.subarray(at, at + Math.min(step, splitter.room))
      splitter.put(bytes)
      at += bytes.length
    }
  }
}

/** A blob's streams in memory. */
export function splitInMemory(blob: Uint8Array, kind: BlobKind = 'gzip'): SplitBlob {
  const sections = sectionsOf(blob, undefined, false, kind)
  if (typeof sections === 'string') throw new Error(sections)
  const streams = eachStream().map((stream) => concatBytes(sections.map((section) => section.streams[stream] as Uint8Array)))
  const ends: number[][] = []
  for (const section of sections) ends.push(section.streams.map(({ length }, stream) => length + (ends.at(-1)?.[stream] ?? 0)))
  return {
    ends,
    lengths: streams.map(({ length }) => length),
    read: (stream, at, target) => target.set((streams[stream] as Uint8Array).subarray(at, at + target.length)),
  }
}

/** The groups of the difference between two blobs, each of two sections. */
export function differenceOf(older: Uint8Array, newer: Uint8Array, kind: BlobKind = 'gzip'): (readonly Uint8Array[])[] {
  const maker = new DifferenceMaker(splitInMemory(older, kind), new DifferenceKernel(), kind)
  const sections = sectionsOf(newer, undefined, true, kind)
  if (typeof sections === 'string') throw new Error(sections)
  const groups: (readonly Uint8Array[])[] = []
  for (const [i, section] of sections.entries()) {
    maker.add(section)
    if (i % 2 === 1 || section.isLast) groups.push(maker.take())
  }
  return groups
}

/** The sections that an older layer and a difference give, up to the first invalid one. */
export function joined(
  old: SplitBlob,
  groups: readonly (readonly Uint8Array[])[],
  blobBytes: number,
  kind: BlobKind = 'gzip',
): (JoinedSection | 'damaged')[] {
  const reader = new DifferenceReader(old, blobBytes, new DifferenceKernel(), kind)
  const sections: (JoinedSection | 'damaged')[] = []
  for (const group of groups) {
    reader.begin(group)
    for (;;) {
      const needs = reader.next()
      if (needs === 'over') break
      const isThere = needs !== 'damaged' && needs.every((length, stream) => length <= (old.lengths[stream] as number))
      const section = isThere ? reader.join() : 'damaged'
      if (section === 'damaged') return [...sections, section]
      sections.push({ ...section, bytes: section.bytes === undefined ? undefined : copyBytes(section.bytes) })
    }
  }
  return sections
}

/** The whole blob; undefined if a section is missing or damaged. */
export function whole(sections: readonly (JoinedSection | 'damaged')[]): Uint8Array | undefined {
  const parts = sections.map((section) => (section === 'damaged' ? undefined : section.bytes))
  return parts.includes(undefined) ? undefined : concatBytes(parts as Uint8Array[])
}
