/** Reads a blob from its source for one client, without storing it. This serves a node whose disk is full, or whose cluster fails. */
import type { BlobOrder } from './blob-supply.ts'
import type { ReadableBlob } from './resuming-blob.ts'
import { fail, type PolycastError } from '../../../base/errors.ts'
import { DigestCheck } from '../../../transfer/data-plane/publishing/digest-check.ts'
import type { Source } from '../../../transfer/sources/source.ts'
import { createHttpSource, type HttpSourceOptions } from '../../../transfer/sources/http-source.ts'

/**
 * Resolves once the registry has answered. A range that reaches the end is read from the beginning, so that its digest is checked.
 * For `broken` see `BlobSource.locate`. Errors: source-…, content-not-found if the order names no source.
 */
export async function openPassingBlob(
  { digest, size, source: ordered }: BlobOrder,
  options: HttpSourceOptions,
  signal: AbortSignal,
  broken?: PolycastError,
): Promise<ReadableBlob> {
  if (ordered === undefined) throw fail('content-not-found', { id: digest, where: 'on any live member' })
  const { url, headers, tls } = (await ordered.locate?.(broken)) ?? ordered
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
      yield* after(checked(stream.chunks, 'a blob of its registry', digest, totalBytes), from)
    },
    release: () => left.abort(),
  }
}

/** Reads only the ranges that are asked for, and checks no digest. */
export function readDirectly(
  source: Source,
  { version, totalBytes }: Pick<BlobOrder, 'version'> & { readonly totalBytes: number },
): ReadableBlob {
  async function* read(from: number, to: number, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const stream = await (version === undefined
      ? source.openPart({ signal, offset: from, end: to < totalBytes ? to : undefined })
      : source.open({ signal, offset: from, validator: version }))
    let at = from
    for await (const piece of stream.chunks) {
      at += piece.length
      if ((stream.totalBytes ?? totalBytes) !== totalBytes || at > totalBytes)
        throw fail('source-changed', { url: source.location, reason: `it does not have the ${totalBytes} bytes that were announced` })
      yield piece
      if (at >= to) return
    }
  }
  return { from: 'registry', totalBytes, read, release: () => undefined }
}

/** Yields a whole blob, and its last piece only if the digest is right. Errors: digest-mismatch. */
export async function* checked(
  pieces: AsyncIterable<Uint8Array>,
  name: string,
  digest: string,
  totalBytes: number = Infinity,
): AsyncGenerator<Uint8Array, void> {
  const check = new DigestCheck(name, digest)
  let at = 0
  let held: Uint8Array | undefined
  for await (const piece of pieces) {
    check.update(piece)
    if (held !== undefined) yield held
    // Without a length, any piece may be the last. A piece is valid only until the next one is asked for.
    held = (at += piece.length) >= totalBytes || totalBytes === Infinity ? Uint8Array.from(piece) : undefined
    if (held === undefined) yield piece
  }
  check.require()
  if (held !== undefined) yield held
}

async function* after(pieces: AsyncIterable<Uint8Array>, offset: number): AsyncGenerator<Uint8Array> {
  let at = 0
  for await (const piece of pieces) {
    const wanted = piece.subarray(Math.max(0, offset - at))
    at += piece.length
    if (wanted.length > 0) yield wanted
  }
}
