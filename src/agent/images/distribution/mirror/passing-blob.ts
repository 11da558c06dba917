/** Reads a blob from its registry for one client, without storing it. This serves a node whose disk is full. */
import { createHash } from 'node:crypto'
import type { BlobOrder } from '../../../deliveries/contents/blobs/blob-supply.ts'
import type { ReadableBlob } from '../../../deliveries/contents/blobs/resuming-blob.ts'
import { fail } from '../../../base/errors.ts'
import { createHttpSource, type HttpSourceOptions } from '../../../transfer/sources/http-source.ts'

/** Resolves once the registry has answered. Errors: source-…, content-not-found if the order names no source. */
export async function openPassingBlob(
  { digest, size, source: ordered }: BlobOrder,
  options: HttpSourceOptions,
  signal: AbortSignal,
): Promise<ReadableBlob> {
  if (ordered === undefined) throw fail('content-not-found', { id: digest, where: 'on any live member' })
  const { url, headers, tls } = (await ordered.locate?.()) ?? ordered
  const source = createHttpSource(new URL(url), { ...options, headers, tls })
  const left = new AbortController()
  const either = AbortSignal.any([signal, left.signal])
  const first = await source.open({ signal: either })
  const totalBytes = first.totalBytes ?? size
  // An empty answer has no last piece to hold back, so the digest alone would not catch it.
  if (size !== undefined && totalBytes !== size) {
    left.abort()
    throw fail('source-failed', { url, reason: `it has ${totalBytes} bytes there instead of ${size}` })
  }
  let isFirstRead = false
  return {
    from: 'registry',
    totalBytes,
    async *read(from, to, reading) {
      const ending = AbortSignal.any([either, reading])
      // A range in the middle cannot be checked against the blob's digest. Clients that ask for such ranges have their own digests for
      // them.
      if (totalBytes !== undefined && to < totalBytes) {
        yield* (await source.openPart({ signal: ending, offset: from, end: to })).chunks
        return
      }
      const stream = isFirstRead ? await source.open({ signal: ending }) : first
      isFirstRead = true
      yield* after(checked(stream.chunks, digest), from)
    },
    release: () => left.abort(),
  }
}

/** Holds the last piece back until the digest is verified, so a client never gets all of a wrong blob. */
async function* checked(pieces: AsyncIterable<Uint8Array>, digest: string): AsyncGenerator<Uint8Array> {
  const [algorithm = ''] = digest.split(':')
  const hash = createHash(algorithm)
  let last: Uint8Array | undefined
  for await (const piece of pieces) {
    hash.update(piece)
    if (last !== undefined) yield last
    // A piece is valid only until the next one is asked for.
    last = Uint8Array.from(piece)
  }
  const actual = `${algorithm}:${hash.digest('hex')}`
  if (actual !== digest) throw fail('digest-mismatch', { name: 'a blob of its registry', actual, expected: digest })
  if (last !== undefined) yield last
}

async function* after(pieces: AsyncIterable<Uint8Array>, offset: number): AsyncGenerator<Uint8Array> {
  let at = 0
  for await (const piece of pieces) {
    const wanted = piece.subarray(Math.max(0, offset - at))
    at += piece.length
    if (wanted.length > 0) yield wanted
  }
}
