/**
 * Builds the orders for the blobs of a repository, with the credential of the client that needs them. In a secured cluster an order also
 * says whether its blob is public, and can get the blob's key (docs/specs/14-access.md §6).
 *
 * Keys are kept, so a registry is asked for each key once. A cached key serves only clients whose credential the registry has accepted at
 * this node.
 */
import type { ArrivingBlob, BlobOrder, BlobSource, BlobSupply } from '../../../deliveries/contents/blobs/blob-supply.ts'
import { fail, isPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { createHttpSource, type HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import { MAX_SHORT_BYTES, type SharedConnections } from '../../../transfer/sources/shared-connections.ts'
import type { ImageBook } from '../metadata/image-book.ts'
import type { ImageAccess, Refusal } from './image-access.ts'
import { formatImage, type Repository } from '../reference.ts'
import type { Credential } from '../registry/credential.ts'
import type { Registries } from '../registry/routed-registries.ts'
import { isPassing } from '../registry/registry-queries.ts'
import { readBlobKey } from '../../../deliveries/contents/blobs/source-blob-key.ts'
import type { SeedRelay } from '../registry/seed-relay.ts'
import type { Routes } from '../settings/route-choice.ts'

export interface BlobOrdersParts {
  readonly access: ImageAccess
  readonly book: ImageBook
  readonly registry: Registries
  readonly routes: Routes
  readonly relay: SeedRelay
  readonly supply: BlobSupply
  /** The settings for reading registries. */
  readonly source: HttpSourceOptions
  /** Reads the keys of short blobs. */
  readonly connections: SharedConnections
  readonly isSecured: boolean
}

/** A blob of a repository, and the credential of the client that needs it. */
export interface BlobRequest extends Pick<BlobOrder, 'preload'> {
  readonly repository: Repository
  readonly digest: string
  readonly size: number | undefined
  readonly credential: Credential
}

/** The order for a blob. While its registry is down or gives no token it has no source, and only the cluster is asked. */
export interface Order extends BlobOrder {
  /** Why it has no source. */
  readonly failure?: PolycastError
}

export class BlobOrders {
  readonly #parts: BlobOrdersParts

  constructor(parts: BlobOrdersParts) {
    this.#parts = parts
  }

  /** Opens a blob through the store. A refusal is retried once: the token may have ended early, or none was fetched. */
  async open(blob: BlobRequest, signal: AbortSignal): Promise<ArrivingBlob | Refusal> {
    try {
      return await this.#open(blob, signal)
    } catch (error) {
      if (signal.aborted || !isPolycastError(error, 'source-forbidden')) throw error
    }
    const response = await this.#parts.access.renewToken(blob.repository, blob.digest, blob.credential)
    return response.status === 200 || isPassing(response) ? this.#open(blob, signal) : { refusal: response }
  }

  async #open(blob: BlobRequest, signal: AbortSignal): Promise<ArrivingBlob> {
    const order = await this.order(blob)
    const { supply, routes, relay } = this.#parts
    return supply.open(order, signal).catch(async (error: unknown) => {
      if (!isPolycastError(error, 'content-not-found')) throw error
      const route = routes.of(blob.repository)
      if (!relay.isNeeded(route)) throw order.failure ?? error
      await relay.fetch({ ...blob, isForKey: false, priority: blob.preload?.priority }, route, signal)
      return supply.open(order, signal)
    })
  }

  /** Builds the order for a blob. Use it at once, because its token lasts only minutes. */
  async order(blob: BlobRequest): Promise<Order> {
    const { access, registry, isSecured } = this.#parts
    const { repository, digest, size, credential } = blob
    const { shown, isPublic, isLetIn } = access.rightOf(repository, credential, digest)
    const way: Pick<Order, 'source' | 'failure'> = await registry.blobSource(repository, digest, shown).then(
      (source) => ({ source: this.#renewing(blob, shown, source) }),
      (error: unknown) => {
        if (isPolycastError(error, 'registry-failed')) return { failure: error }
        throw error
      },
    )
    const order = { digest, size, preload: blob.preload, ...way }
    if (!isSecured) return order
    const key = async (signal: AbortSignal): Promise<string> => {
      const known = (isLetIn ? this.keyOf(blob) : undefined) ?? (await this.#readKey({ ...blob, credential: shown }, way, signal))
      this.learnKey(blob, known)
      return known
    }
    return { ...order, isPublic, key }
  }

  /** A reading that has broken off goes on with the present token, or with a new one if the registry has refused that. */
  #renewing({ repository, digest, credential }: BlobRequest, shown: Credential, first: BlobSource): BlobSource {
    const { access, registry } = this.#parts
    const renew = async ({ code }: PolycastError): Promise<BlobSource> => {
      if (code === 'source-forbidden') await access.renewToken(repository, digest, credential)
      return registry.blobSource(repository, digest, shown)
    }
    const locate: BlobSource['locate'] = async (broken) => {
      // Without a new token the reading tries the old one, and reports the registry's fault.
      const source = broken === undefined ? first : await renew(broken).catch(() => first)
      return source.locate?.() ?? source
    }
    return { ...first, locate }
  }

  /** The cached key of a blob. */
  keyOf(blob: Pick<BlobRequest, 'repository' | 'digest'>): string | undefined {
    return this.#parts.book.known.access.key(nameOf(blob))
  }

  /** Caches a key that a registry gave to this node, or to the origin of an order. */
  learnKey(blob: Pick<BlobRequest, 'repository' | 'digest'>, key: string): void {
    if (this.keyOf(blob) !== key) this.#parts.book.note({ t: 'key', blob: nameOf(blob), key })
  }

  async #readKey(blob: BlobRequest, way: Pick<Order, 'source' | 'failure'>, signal: AbortSignal): Promise<string> {
    const { access, source, routes, relay } = this.#parts
    const route = routes.of(blob.repository)
    const ofSeed = relay.isNeeded(route) ? await relay.fetch({ ...blob, isForKey: true }, route, signal) : undefined
    if (ofSeed !== undefined) return ofSeed
    if (way.source === undefined) throw way.failure!
    const { url, headers, tls, memberSources } = (await way.source.locate?.()) ?? way.source
    const { repository, digest, size, credential } = blob
    const totalBytes = size ?? (await access.registryOnBlob(repository, digest, credential)).size
    if (totalBytes === undefined) throw fail('source-failed', { url, reason: 'it does not report the size of the blob' })
    const options = { ...source, headers, tls, memberSources }
    const read = (http: HttpSourceOptions): Promise<string> => readBlobKey(createHttpSource(new URL(url), http), digest, totalBytes, signal)
    return totalBytes > MAX_SHORT_BYTES ? read(options) : this.#parts.connections.use(options, read)
  }
}

function nameOf({ repository, digest }: Pick<BlobRequest, 'repository' | 'digest'>): string {
  return formatImage({ ...repository, digest })
}
