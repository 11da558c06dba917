/**
 * Opens one blob for a client of the mirror. If this node cannot store the blob, or the cluster cannot bring it, the bytes come straight
 * from the registry, bypassing the store. So a client that got a manifest also gets its blobs.
 */
import { isFault } from '../../../../core/delivery/fault.ts'
import { pause } from '../../../../system/waiting.ts'
import { asPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { openPassingBlob } from '../../../deliveries/contents/blobs/passing-blob.ts'
import type { ReadableBlob, ResumingOptions } from '../../../deliveries/contents/blobs/resuming-blob.ts'
import type { HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { isPassing } from '../registry/registry-queries.ts'
import type { ImageAccess, Refusal } from '../resolving/image-access.ts'
import type { BlobOrders, BlobRequest } from '../resolving/blob-orders.ts'
import { formatImage } from '../reference.ts'

export interface BlobStreamParts extends Pick<Node, 'clock' | 'log'> {
  readonly access: ImageAccess
  readonly orders: BlobOrders
  /** The settings for reading blobs straight from a registry. */
  readonly source: HttpSourceOptions
}

interface BlobStreamOptions extends BlobStreamParts {
  readonly request: BlobRequest
}

/** An opened blob, with the function that reopens it at the registry if it fails. */
export type BlobStream = Pick<ResumingOptions, 'name' | 'bypass'> & { readonly first: ReadableBlob }

/** After this time without a first byte, the registry is asked whether it gives the blob at all, ms. */
const PATIENCE_MS = 30_000

/** Resolves once the blob has a supplier. Errors: those of `BlobSupply.open` that come from the registry, cancelled. */
export async function openBlobStream(options: BlobStreamOptions, signal: AbortSignal): Promise<BlobStream | Refusal> {
  const first = await openPatiently(options, signal)
  if ('refusal' in first) return first
  const name = formatImage({ ...options.request.repository, digest: options.request.digest })
  return { first, name, bypass: (broken) => openPastStore(options, signal, broken) }
}

/**
 * Waits for a slow blob as long as its registry is willing to give it. If the registry stays busy, its refusal goes to the client, which
 * may have a better option than waiting.
 */
async function openPatiently(options: BlobStreamOptions, signal: AbortSignal): Promise<ReadableBlob | Refusal> {
  const { repository, digest, credential } = options.request
  const given = new AbortController()
  const opening = openBlob(options, AbortSignal.any([signal, given.signal]))
  const settled = new AbortController()
  const settle = (): undefined => {
    settled.abort()
  }
  const over = opening.then(settle, settle)
  for (;;) {
    await pause(options.clock, PATIENCE_MS, settled.signal)
    if (settled.signal.aborted) return opening
    // A slow registry is just as slow to answer this check, so a blob that opens meanwhile must not wait for the answer.
    const response = await Promise.race([options.access.registryOnBlob(repository, digest, credential), over])
    if (response === undefined || settled.signal.aborted || !isPassing(response)) continue
    given.abort()
    // The blob may have opened at the last moment; release it then.
    opening.then(
      (blob) => ('refusal' in blob ? undefined : blob.release()),
      () => undefined,
    )
    return { refusal: response }
  }
}

async function openBlob(options: BlobStreamOptions, signal: AbortSignal): Promise<ReadableBlob | Refusal> {
  const { orders, request, log } = options
  try {
    return await orders.open(request, signal)
  } catch (raw) {
    const error = asPolycastError(raw)
    if (signal.aborted || isFault(error, 'refusal', 'source-wrong') || error.code === 'registry-failed') throw error
    log.warn(
      { logCode: 'blob-passed-through', blob: request.digest, code: error.code, reason: error.message },
      'a blob goes from its registry to the client, past the store',
    )
    return openPastStore(options, signal)
  }
}

async function openPastStore(options: BlobStreamOptions, signal: AbortSignal, broken?: PolycastError): Promise<ReadableBlob> {
  const { orders, request, source } = options
  const order = await orders.order(request)
  if (order.failure !== undefined) throw order.failure
  return openPassingBlob(order, source, signal, broken)
}
