/** A supply of blobs for tests: it reads them from their source at once, and fails as it is told to. */
import { hash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { onAbort } from '../../../../system/waiting.ts'
import type { ArrivingBlob, BlobOrder, BlobSupply, LocalBlob } from '../blobs/blob-supply.ts'
import { fail, type PolycastError } from '../../../../system/errors.ts'
import { parseValidator } from '../../../transfer/sources/http-identity.ts'

const PIECE_BYTES = 1000

export class FakeSupply implements BlobSupply {
  readonly orders: BlobOrder[] = []
  readonly blobs: Map<string, Buffer> = new Map()
  /** The errors with which the next orders fail. */
  readonly failures: PolycastError[] = []
  /** The error of a cut. Default: transfer-stalled. */
  cause: PolycastError | undefined
  /** The offsets at which the next readings fail. */
  readonly cuts: number[] = []
  /** The other supplies of the cluster. Their blobs count as held here. */
  others: readonly FakeSupply[] = []
  /** Opening never finishes, as if a source were retried again and again. */
  isWaiting = false
  /** The number of blobs that are open. */
  readers = 0

  async open(order: BlobOrder, signal: AbortSignal): Promise<ArrivingBlob> {
    this.orders.push(order)
    const failure = this.failures.shift()
    if (failure !== undefined) throw failure
    if (this.isWaiting) await new Promise((_resolve, reject) => onAbort(signal, () => reject(fail('cancelled', { reason: 'test' }))))
    const held = this.blobs.get(order.digest) ?? this.others.find(({ blobs }) => blobs.has(order.digest))?.blobs.get(order.digest)
    const bytes = held ?? (await read(order, signal))
    this.blobs.set(order.digest, bytes)
    this.readers++
    const whole = Promise.resolve({ contentId: order.digest.slice(7), totalBytes: bytes.length })
    const from = held === undefined ? 'registry' : 'disk'
    const release = (): void => void this.readers--
    return {
      contentId: order.digest.slice(7),
      totalBytes: bytes.length,
      from,
      whole,
      release,
      read: (first, end) => this.#pieces(bytes, first, end),
    }
  }

  async held(digest: string): Promise<string | undefined> {
    return this.blobs.has(digest) ? digest.slice(7) : undefined
  }

  async put({ digest, path }: LocalBlob): Promise<void> {
    this.blobs.set(digest, await readFile(path))
  }

  async *#pieces(bytes: Buffer, from: number, to: number): AsyncGenerator<Uint8Array> {
    const cut = this.cuts.shift()
    const end = Math.min(to, bytes.length)
    for (let at = from; at < end; at += PIECE_BYTES) {
      if (cut !== undefined && at >= cut) throw this.cause ?? fail('transfer-stalled', { id: 'of the test', missing: end - at })
      yield bytes.subarray(at, Math.min(at + PIECE_BYTES, end))
    }
  }
}

async function read({ digest, version, source }: BlobOrder, signal: AbortSignal): Promise<Buffer> {
  if (source === undefined) throw fail('content-not-found', { id: digest, where: 'here' })
  const { url, headers } = (await source.locate?.()) ?? source
  const answer = await fetch(url, { headers, signal }).catch((error: unknown) => {
    throw fail('source-failed', { url, reason: String(error) })
  })
  const bytes = Buffer.from(await answer.arrayBuffer())
  if (answer.status === 404) throw fail('source-not-found', { url: source.url, status: 404 })
  if (!answer.ok) throw fail('source-forbidden', { url: source.url, status: answer.status })
  const actual = `sha256:${hash('sha256', bytes)}`
  if (version === undefined && actual !== digest) throw fail('digest-mismatch', { name: digest, actual, expected: digest })
  if (version !== undefined && parseValidator(version)?.etag !== (answer.headers.get('etag') ?? undefined))
    throw fail('source-changed', { url, reason: 'it has another ETag' })
  return bytes
}
