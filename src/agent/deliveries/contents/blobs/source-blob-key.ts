/** Reads the key of a blob from its source (blob-key.ts). The requests are retried like those for the blob itself. */
import { blobKey, keyRanges, type KeyRange } from './blob-key.ts'
import type { Source, SourceStream } from '../../../transfer/sources/source.ts'

/** Errors: source-…, cancelled. */
export async function readBlobKey(source: Source, digest: string, totalBytes: number, signal: AbortSignal): Promise<string> {
  const ranges = keyRanges(digest, totalBytes)
  const ended = new AbortController()
  try {
    const parts = await Promise.all(ranges.map((range) => source.openPart({ ...range, signal: AbortSignal.any([signal, ended.signal]) })))
    if (parts.length < 2 || parts.every(({ ignoresRanges }) => ignoresRanges !== true))
      return blobKey(digest, totalBytes, (await Promise.all(parts.map((part, at) => pick(part, ranges[at]!.offset, ranges)))).flat())
  } finally {
    ended.abort()
  }
  // The source ignores ranges, so each answer would begin at the first byte. One pass over the blob gives both ranges.
  const { offset } = ranges[0]!
  return blobKey(digest, totalBytes, await pick(await source.openPart({ offset, end: totalBytes, signal }), offset, ranges))
}

/** The bytes of a stream that lie in the ranges; the stream begins at `first`. */
async function pick({ chunks }: SourceStream, first: number, ranges: readonly KeyRange[]): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = []
  let at = first
  for await (const chunk of chunks) {
    for (const { offset, end } of ranges)
      if (offset < at + chunk.length && end > at) pieces.push(Uint8Array.from(chunk.subarray(Math.max(0, offset - at), end - at)))
    at += chunk.length
  }
  return pieces
}
