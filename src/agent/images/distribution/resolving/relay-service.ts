/**
 * A seed's side of `via: seeds`. It asks only registries that its own settings reserve for seeds, and only by its own upstreams. So a
 * member cannot use it as a way to anywhere else.
 */
import { asPolycastError, fail, isPolycastError } from '../../../base/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { orCancelled } from '../../../deliveries/contents/content-fetcher.ts'
import { isTlsOrProxyFault } from '../../../transfer/sources/network-failure.ts'
import { MANIFEST_TYPES } from '../oci-manifest.ts'
import type { Repository } from '../reference.ts'
import type { Registries } from '../registry/routed-registries.ts'
import { MAX_SHARED_CHARACTERS } from '../registry/registry-response.ts'
import type { FetchParams, RelayParams, RelayResult, RoutedParams } from '../registry/relay-messages.ts'
import type { Routes } from '../settings/route-choice.ts'
import type { BlobOrders } from './blob-orders.ts'
import { unlessRefused } from './image-access.ts'

interface Parts extends Pick<Node, 'calls' | 'clock' | 'log'> {
  readonly routes: Routes
  readonly registry: Registries
  readonly orders: BlobOrders
}

/** The headers that are passed on to the member. The challenge is left out, because no credential would reach the registry. */
const PASSED_HEADERS = [
  'content-type',
  'content-length',
  'content-range',
  'docker-content-digest',
  'link',
  'oci-filters-applied',
  'retry-after',
]

export class RelayService {
  readonly #parts: Parts
  readonly #closed = new AbortController()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  close(): void {
    this.#closed.abort()
  }

  /** Answers `images.relay`. Errors: bad-request, source-refused, shutting-down. */
  async relay(params: RelayParams): Promise<RelayResult> {
    const { method, path } = params
    const limits = path.startsWith('blobs/')
      ? { headers: { range: 'bytes=0-0' }, maxBytes: 0 }
      : { headers: path.startsWith('manifests/') ? { accept: MANIFEST_TYPES } : {}, maxBytes: (MAX_SHARED_CHARACTERS / 4) * 3 }
    try {
      const { status, headers, body } = await this.#parts.registry.ask(
        { method, repository: this.#routed(params), path, ...limits },
        undefined,
      )
      const passed = PASSED_HEADERS.flatMap((name) => (typeof headers[name] === 'string' ? [[name, headers[name]] as const] : []))
      return { status, headers: Object.fromEntries(passed), base64: body.toString('base64') }
    } catch (error) {
      if (this.#closed.signal.aborted) throw fail('shutting-down', {})
      if (!isPolycastError(error, 'registry-failed')) throw error
      const reason = `at the seed ${this.#parts.calls.selfName}, ${String(error.params['reason'])}`
      return { status: 0, headers: {}, base64: '', reason, isOwnFault: isTlsOrProxyFault(error) }
    }
  }

  /** Answers `images.fetch`. Errors: bad-request, shutting-down, and those of `BlobOrders.open`. */
  fetch(params: FetchParams): Promise<{ key?: string | undefined }> {
    // If this seed is closing, it reports `shutting-down`, which makes the member ask another seed.
    return this.#fetch(params).catch((error: unknown) => Promise.reject(this.#closed.signal.aborted ? fail('shutting-down', {}) : error))
  }

  async #fetch(params: FetchParams): Promise<{ key?: string | undefined }> {
    const { orders, log } = this.#parts
    const { digest, size, isForKey, priority } = params
    const { signal } = this.#closed
    const request = { repository: this.#routed(params), digest, size, credential: undefined, preload: { priority } }
    if (isForKey) return { key: await (await orders.order(request)).key?.(signal) }
    const blob = unlessRefused(request.repository, await orders.open(request, signal))
    void orCancelled(blob.whole, signal)
      // If the blob breaks off, that is only logged. The member notices it too, and asks again.
      .catch((error: unknown) => log.debug({ digest, reason: asPolycastError(error).message }, 'a blob for a member broke off'))
      .finally(() => blob.release())
    return {}
  }

  #routed({ repository, places }: RoutedParams): Repository {
    const { routes, calls } = this.#parts
    const route = routes.withPlaces(repository, places)
    if (calls.self.isSeed && route?.isViaSeeds === true) return { ...repository, route }
    throw fail('bad-request', { reason: `this node is not a seed with "via: seeds" and the same upstreams for ${repository.host}` })
  }
}
