/** Reads a blob from its source for one client, without storing it. This serves a node whose disk is full, or whose cluster fails. */
import type { BlobOrder } from './blob-supply.ts'
import type { ReadableBlob } from './resuming-blob.ts'
import { fail, type PolycastError } from '../../../../system/errors.ts'
import { DigestCheck } from '../../../transfer/data-plane/publishing/digest-check.ts'
import type { PartOptions, Source, SourceStream } from '../../../transfer/sources/source.ts'
import { createHttpSource, type HttpSourceOptions } from '../../../transfer/sources/http-source.ts'

/**
 * Opens a blob at its source, and resolves once its length is known. For a range that reaches the blob's end, `read` downloads from byte 0
 * so that it can check the digest. For `broken` see `BlobSource.locate`. Errors: source-…, content-not-found if the order names no source.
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
  const open = async (reading: AbortSignal, range?: Omit<PartOptions, 'signal'>): Promise<SourceStream> => {
    const signal = AbortSignal.any([either, reading])
    const stream = await (range === undefined ? source.open({ signal }) : source.openPart({ signal, ...range }))
    // An empty answer has no last piece to hold back, so the digest alone would not catch it.
    if (size === undefined || (stream.totalBytes ?? size) === size) return stream
    left.abort()
    throw fail('source-failed', { url, reason: `it has ${stream.totalBytes} bytes there instead of ${size}` })
  }
  const unused = new AbortController()
  // A stream that resumes may need only a range, so it asks for nothing before it has to.
  let first = broken === undefined || size === undefined ? await open(unused.signal) : undefined
  const totalBytes = first?.totalBytes ?? size
  // A range cannot be checked against the blob's digest. Clients that ask for ranges have their own digests for them.
  async function* readPart(offset: number, end: number, reading: AbortSignal): AsyncGenerator<Uint8Array, void> {
    first = undefined
    unused.abort()
    yield* (await open(reading, { offset, end })).chunks
  }
  async function* read(from: number, to: number, reading: AbortSignal): AsyncGenerator<Uint8Array, void> {
    if (totalBytes !== undefined && to < totalBytes) return yield* readPart(from, to, reading)
    const stream = first ?? (await open(reading))
    first = undefined
    yield* after(checked(stream.chunks, 'a blob of its registry', digest, totalBytes), from)
  }
  return { from: 'registry', isPassing: true, totalBytes, read, readPart, release: () => left.abort() }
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
  return { from: 'registry', isPassing: true, totalBytes, read, release: () => undefined }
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

/** Skips the bytes before `offset`. Skipped pieces are yielded empty, which shows the reader that the source is still sending. */
async function* after(pieces: AsyncIterable<Uint8Array>, offset: number): AsyncGenerator<Uint8Array> {
  let at = 0
  for await (const piece of pieces) {
    const wanted = piece.subarray(Math.max(0, offset - at))
    at += piece.length
    yield wanted
  }
}
