/**
 * Orders for the blobs of a repository, in the name of whoever needs them. In a secured cluster an order also says whether its blob is for everybody,
 * and can get its key (docs/specs/14-access.md §6).
 *
 * A key that a repository has given is kept, so its registry is asked for it once. It serves only those whom the registry has let in at this node.
 */
import type { BlobOrder } from '../contents/blob-supply.ts'
import { fail } from '../errors.ts'
import { remember } from '../remember.ts'
import { createHttpSource, type HttpSourceOptions } from '../sources/http-source.ts'
import type { ImageAccess } from './image-access.ts'
import { formatImage, type Repository } from './reference.ts'
import { identityOf, type Credential, type RegistryClient } from './registry-client.ts'
import { readBlobKey } from './registry-key.ts'

export interface BlobOrdersParts {
  readonly access: ImageAccess
  readonly registry: RegistryClient
  /** How registries are read. */
  readonly source: HttpSourceOptions
  readonly isSecured: boolean
}

/** A blob of a repository. */
export interface NamedBlob {
  readonly repository: Repository
  readonly digest: string
  readonly size: number | undefined
}

/** Keys that are kept: those of a thousand images. */
const MAX_KEYS = 16_384

export class BlobOrders {
  readonly #parts: BlobOrdersParts
  /** By repository and digest. */
  readonly #keys: Map<string, string> = new Map()

  constructor(parts: BlobOrdersParts) {
    this.#parts = parts
  }

  /** Errors: registry-failed, where no token can be had. */
  async order(blob: NamedBlob, credential: Credential): Promise<BlobOrder> {
    const { access, registry, isSecured } = this.#parts
    const { repository, digest, size } = blob
    const { shown, isPublic, isLetIn } = access.rightOf(repository, credential)
    const source = await registry.blobSource(repository, digest, identityOf(shown))
    const order = { digest, ...(size === undefined ? {} : { size }), source }
    if (!isSecured) return order
    const key = async (signal: AbortSignal): Promise<string> => {
      const known = (isLetIn ? this.keyOf(blob) : undefined) ?? (await this.#readKey(blob, shown, source, signal))
      this.learnKey(blob, known)
      return known
    }
    return { ...order, isPublic, key }
  }

  /** The key of a blob, where this node has it without asking. */
  keyOf({ repository, digest }: Omit<NamedBlob, 'size'>): string | undefined {
    return this.#keys.get(formatImage({ ...repository, digest }))
  }

  /** Keeps the key that a registry has given, here or to the origin of an order. */
  learnKey({ repository, digest }: Omit<NamedBlob, 'size'>, key: string): void {
    remember(this.#keys, formatImage({ ...repository, digest }), key, MAX_KEYS)
  }

  async #readKey(
    { repository, digest, size }: NamedBlob,
    shown: Credential,
    { url, headers }: NonNullable<BlobOrder['source']>,
    signal: AbortSignal,
  ): Promise<string> {
    const { access, source } = this.#parts
    const totalBytes = size ?? (await access.registryOnBlob(repository, digest, shown)).size
    if (totalBytes === undefined) throw fail('source-failed', { url, reason: 'it does not tell how long the blob is' })
    return readBlobKey(createHttpSource(new URL(url), { ...source, headers }), digest, totalBytes, signal)
  }
}
