/**
 * A seed's side of `via: seeds`. It asks only registries that its own settings reserve for seeds, and only by its own upstreams. So a
 * member cannot use it as a way to anywhere else. Its own credentials serve members only as own-credentials.ts allows.
 */
import { asPolycastError, fail, isPolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { orCancelled } from '../../../deliveries/contents/content-fetcher.ts'
import { isTlsOrProxyFault, ofProxy } from '../../../transfer/sources/network-failure.ts'
import { MANIFEST_TYPES } from '../oci-manifest.ts'
import type { Repository } from '../reference.ts'
import type { Registries } from '../registry/routed-registries.ts'
import { MAX_SHARED_CHARACTERS } from '../registry/registry-response.ts'
import type { FetchParams, RelayParams, RelayResult, RoutedParams } from '../registry/relay-messages.ts'
import type { Routes } from '../settings/route-choice.ts'
import type { BlobOrders } from './blob-orders.ts'
import { unlessRefused } from './image-access.ts'
import type { Item, OwnCredentials } from './own-credentials.ts'

interface Parts extends Pick<Node, 'calls' | 'clock' | 'log'> {
  readonly routes: Routes
  readonly registry: Registries
  readonly orders: BlobOrders
  readonly own: OwnCredentials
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

  /** Answers `images.relay`. Errors: bad-request, shutting-down. */
  async relay(params: RelayParams): Promise<RelayResult> {
    const { method, path } = params
    const limits: { headers: Record<string, string>; maxBytes: number } = path.startsWith('blobs/')
      ? { headers: { range: 'bytes=0-0' }, maxBytes: 0 }
      : { headers: path.startsWith('manifests/') ? { accept: MANIFEST_TYPES } : {}, maxBytes: (MAX_SHARED_CHARACTERS / 4) * 3 }
    try {
      const { status, headers, body } = await this.#parts.registry.ask(
        { method, repository: await this.#routed(params, itemAt(path)), path, ...limits },
        undefined,
      )
      const passed = PASSED_HEADERS.flatMap((name) => (typeof headers[name] === 'string' ? [[name, headers[name]] as const] : []))
      return { status, headers: Object.fromEntries(passed), base64: body.toString('base64') }
    } catch (raw) {
      if (this.#closed.signal.aborted) throw fail('shutting-down', {})
      const error = explained(raw, params)
      if (!isPolycastError(error, 'registry-failed')) throw error
      const reason = `at the seed ${this.#parts.calls.selfName}, ${String(error.params['reason'])}`
      return { status: 0, headers: {}, base64: '', reason, isOwnFault: isTlsOrProxyFault(error) }
    }
  }

  /** Answers `images.fetch`. Errors: bad-request, shutting-down, and those of `BlobOrders.open`. */
  fetch(params: FetchParams): Promise<{ key?: string }> {
    // If this seed is closing, it reports `shutting-down`, which makes the member ask another seed.
    return this.#fetch(params).catch((error: unknown) =>
      Promise.reject(this.#closed.signal.aborted ? fail('shutting-down', {}) : explained(error, params)),
    )
  }

  async #fetch(params: FetchParams): Promise<{ key?: string }> {
    const { orders, log } = this.#parts
    const { digest, size, isForKey, priority } = params
    const { signal } = this.#closed
    const repository = await this.#routed(params, { kind: 'blob', reference: digest })
    const request = { repository, digest, size, credential: undefined, preload: { priority } }
    if (isForKey) return { key: await (await orders.order(request)).key?.(signal) }
    const blob = unlessRefused(request.repository, await orders.open(request, signal))
    void orCancelled(blob.whole, signal)
      // If the blob breaks off, that is only logged. The member notices it too, and asks again.
      .catch((error: unknown) => log.debug({ digest, reason: asPolycastError(error).message }, 'a blob for a member broke off'))
      .finally(() => blob.release())
    return {}
  }

  async #routed({ repository, places, isForGuest }: RoutedParams, item: Item | undefined): Promise<Repository> {
    const { routes, calls, own } = this.#parts
    const route = routes.all(repository).find(({ placesId }) => placesId === places)
    if (calls.self.isSeed && route?.isViaSeeds === true) return own.forMember(repository, isForGuest ? route.forGuest() : route, item)
    throw fail('bad-request', { reason: `this node is not a seed with "via: seeds" and the same upstreams for ${repository.host}` })
  }
}

/** An address that the seed refuses is no verdict of the registry. So the origin of an order may still bring the image. */
function explained(error: unknown, { repository: { host } }: RoutedParams): unknown {
  if (!isPolycastError(error, 'source-refused')) return error
  const reason = "it leads to an internal address, and neither the seed's registries-file nor its member-sources names it"
  return ofProxy(fail('registry-failed', { host, reason }))
}

/** Undefined for a list. */
function itemAt(path: string): Item | undefined {
  const [, kind, reference] = /^(manifest|blob)s\/([^?]+)/.exec(path) ?? []
  return reference === undefined ? undefined : { kind: kind as Item['kind'], reference }
}
