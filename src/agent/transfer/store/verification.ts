/**
 * Reads chunks and verifies them against the manifest. This happens at the start after a crash, on request (`content verify`), and on every
 * read of chunks that have not just arrived (content-reader.ts).
 * Chunks are read in runs of about a megabyte, so a content larger than memory passes through one buffer.
 */
import type { Manifest } from '../../../core/content/manifest.ts'
import { appendTo } from '../../../core/lib/multimaps.ts'
import { forEachOf } from '../../../outputs/parallel.ts'
import { asPolycastError, isPolycastError } from '../../../system/errors.ts'

/** A place that may have a content's bytes: the store's data file, or files of the machine. */
export interface ByteSource {
  /** Fills `buffer` from a position of the content on; resolves with the bytes read, fewer where there are no more. */
  read(buffer: Uint8Array, position: number): Promise<number>
  /** Is told of the chunks that a read has not found there, even if another source had them. Never rejects. */
  readonly onBad?: (chunks: readonly number[]) => Promise<void>
}

const RUN_BYTES = 1024 * 1024
/** A file that is gone costs a few calls for each chunk. On a busy machine, thousands of them in a row would take minutes. */
const RETRIES_AT_ONCE = 16
/** These failures are of the process or of the thread that reads, and say nothing about the bytes. */
const READER_FAILURES = ['shutting-down', 'lane-failed', 'thread-stuck', 'disk-stalled', 'too-many-open-files'] as const

/** The chunks that a range of known bytes touches. */
export function chunksOf(manifest: Manifest, offset: number, length: number): [first: number, count: number] {
  const first = manifest.chunkAt(offset)
  return [first, manifest.chunkAt(offset + length - 1) - first + 1]
}

/** How many consecutive chunks to read together: as many as fit into `RUN_BYTES`, and at least one. */
export function runLength(manifest: Manifest, firstChunk: number, count: number): number {
  const start = manifest.chunkOffset(firstChunk)
  let length = 1
  while (length < count && manifest.chunkOffset(firstChunk + length + 1) - start <= RUN_BYTES) length++
  return length
}

/** Cuts ranges of chunks into the runs that are read together. */
export function* runsOf(
  manifest: Manifest,
  ranges: readonly (readonly [first: number, count: number])[],
): Generator<[first: number, count: number]> {
  for (const [first, count] of ranges)
    for (let chunk = first, length; chunk < first + count; chunk += length)
      yield [chunk, (length = runLength(manifest, chunk, first + count - chunk))]
}

/**
 * Reports for every chunk of `ranges` whether one of the sources holds it. An unreadable chunk counts as bad.
 *
 * Ends early when `shouldStop` returns true. Returns whether it reached the end.
 */
export async function checkChunks(
  manifest: Manifest,
  sources: readonly ByteSource[],
  ranges: readonly (readonly [first: number, count: number])[],
  onChecked: (chunk: number, isGood: boolean) => void,
  shouldStop: () => boolean,
): Promise<boolean> {
  let buffer: Buffer = Buffer.allocUnsafeSlow(RUN_BYTES)
  for (const [chunk, length] of runsOf(manifest, ranges)) {
    if (shouldStop()) return false
    const bytes = manifest.rangeBytes(chunk, length)
    if (bytes > buffer.length) buffer = Buffer.allocUnsafeSlow(bytes)
    const bad = new Set(await readVerified(manifest, sources, chunk, length, buffer.subarray(0, bytes)))
    for (let i = chunk; i < chunk + length; i++) onChecked(i, !bad.has(i))
  }
  return true
}

/** Fills `buffer` with consecutive chunks, each from the first source that has it. Resolves with the chunks that no source has. */
export async function readVerified(
  manifest: Manifest,
  sources: readonly ByteSource[],
  firstChunk: number,
  count: number,
  buffer: Uint8Array,
): Promise<number[]> {
  const start = manifest.chunkOffset(firstChunk)
  const [main, ...others] = sources as [ByteSource, ...ByteSource[]]
  const read = await readOrNothing(main, buffer, start)
  const retries: { chunk: number; bytes: Uint8Array; left: readonly ByteSource[]; good?: ByteSource }[] = []
  for (let chunk = firstChunk; chunk < firstChunk + count; chunk++) {
    const at = manifest.chunkOffset(chunk) - start
    const bytes = buffer.subarray(at, at + manifest.chunkBytes(chunk))
    const isRead = at + bytes.length <= read
    if (isRead && manifest.verifyChunk(chunk, bytes)) continue
    // If a whole run could not be read, a bad sector may affect only one chunk. So the main source is tried again for each chunk.
    retries.push({ chunk, bytes, left: isRead || count === 1 ? others : sources })
  }
  if (retries.length === 0) return []
  await forEachOf(retries, RETRIES_AT_ONCE, async (retry) => {
    retry.good = await findGood(manifest, retry.left, retry.chunk, retry.bytes)
  })
  const badAt = new Map<ByteSource, number[]>()
  for (const { chunk, good } of retries)
    for (const source of good === undefined ? sources : sources.slice(0, sources.indexOf(good))) appendTo(badAt, source, chunk)
  for (const [source, chunks] of badAt) await source.onBad?.(chunks)
  return retries.filter(({ good }) => good === undefined).map(({ chunk }) => chunk)
}

async function findGood(
  manifest: Manifest,
  sources: readonly ByteSource[],
  chunk: number,
  bytes: Uint8Array,
): Promise<ByteSource | undefined> {
  for (const source of sources) {
    const read = await readOrNothing(source, bytes, manifest.chunkOffset(chunk))
    if (read === bytes.length && manifest.verifyChunk(chunk, bytes)) return source
  }
  return undefined
}

/** Returns the bytes read, or 0 for a disk error. The chunks then count as bad and are fetched again. */
async function readOrNothing(source: ByteSource, buffer: Uint8Array, position: number): Promise<number> {
  try {
    return await source.read(buffer, position)
  } catch (error) {
    const failure = asPolycastError(error)
    if (READER_FAILURES.some((code) => isPolycastError(failure, code))) throw failure
    return 0
  }
}

/** The first bytes of a content as a place to read from. */
export function inMemory(bytes: Uint8Array): ByteSource {
  return {
    read: async (buffer, position) => {
      const part = bytes.subarray(position, position + buffer.length)
      buffer.set(part)
      return part.length
    },
  }
}
