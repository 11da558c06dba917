/**
 * The origin's help for members that cannot read an image at its registry. It sends them the manifests. It reads the blobs that no
 * member has with its own login, so that they spread through the cluster from here. In a secured cluster it also sends the keys of these
 * blobs.
 */
import type { Priority } from '../../../../core/lib/priority.ts'
import type { ArrivingBlob, Preload } from '../../../deliveries/contents/blobs/blob-supply.ts'
import { asPolycastError, fail, type PolycastError } from '../../../../system/errors.ts'
import type { KnownManifest } from '../metadata/image-knowledge.ts'
import type { Descriptor } from '../oci-manifest.ts'
import { formatImage, type Repository } from '../reference.ts'
import type { Credential } from '../registry/credential.ts'
import { MAX_SHARED_CHARACTERS } from '../registry/registry-response.ts'
import { isOnlyInline, openListed, type ListedBlob, type ListedBlobParts } from './listed-blob.ts'
import { unlessMissing } from './missing-parts.ts'
import { MAX_LACKS, type OfferedMetadata } from './preheat-messages.ts'
import { wholeBlob } from './whole-blob.ts'

/** An ordered image, as its origin has it. */
export interface Provided {
  readonly repository: Repository
  /** The manifest or index that was ordered. */
  readonly top: KnownManifest
  readonly isPublic: boolean
  /** The login of the order, if it has one. */
  readonly credential: Credential
}

/** The most bytes of manifests in one offer. */
const MAX_TOLD_BYTES = (MAX_SHARED_CHARACTERS / 4) * 3

export class ImageProvider {
  /** Resolves with the error if this node cannot get a part that members lack. */
  readonly failed: Promise<PolycastError>
  readonly #parts: ListedBlobParts
  readonly #repository: Repository
  readonly #credential: Credential
  readonly #isPublic: boolean
  readonly #route: string
  readonly #known: KnownManifest[]
  readonly #inline: string[] = []
  readonly #keys: Map<string, string> = new Map()
  /** Each promise resolves once members can be told of that manifest or blob. */
  readonly #given: Map<string, Promise<void>> = new Map()
  readonly #held: ArrivingBlob[] = []
  readonly #abort = new AbortController()
  #fail: (error: PolycastError) => void = () => undefined

  constructor(parts: ListedBlobParts, { repository, top, isPublic, credential }: Provided) {
    this.#isPublic = isPublic
    this.#parts = parts
    this.#route = parts.access.routeOf(repository).id
    this.#repository = repository
    this.#credential = credential
    this.#known = [top]
    this.#given.set(top.digest, Promise.resolve())
    this.failed = new Promise((resolve) => (this.#fail = resolve))
  }

  /** The metadata to offer to a member. If not all manifests fit into an offer, those that it lacks come first. */
  told(lacks: readonly string[]): OfferedMetadata {
    let bytes = 0
    const manifests = this.#known
      .toSorted((a, b) => Number(lacks.includes(b.digest)) - Number(lacks.includes(a.digest)))
      .filter(({ size }, at) => at < MAX_LACKS && (bytes += size) <= MAX_TOLD_BYTES)
      .map((one) => ({ digest: one.digest, mediaType: one.mediaType, base64: one.bytes.toString('base64') }))
    const login = this.#parts.access.loginsOf(this.#repository).tell(this.#credential)
    return {
      route: this.#route,
      manifests,
      login,
      keys: this.#keys.size === 0 ? undefined : Object.fromEntries(this.#keys),
      inline: this.#inline.length === 0 ? undefined : this.#inline,
      hasLogin: this.#credential === undefined ? undefined : true,
    }
  }

  /** Whether there is metadata for a missing part: a manifest, a key, or the news that a blob is inline. */
  canTell(digest: string): boolean {
    return this.#keys.has(digest) || this.#inline.includes(digest) || this.#known.some((one) => one.digest === digest)
  }

  /** Supplies the manifests and blobs that a member lacks, if they belong to the image. Resolves once `told` has all there is for them. */
  async give(digests: readonly string[], priority: Priority | undefined): Promise<void> {
    await Promise.all(digests.map((digest) => this.#give(digest, { priority }))).catch((error: unknown) => this.#failed(error))
  }

  /** Stops reading and releases the blobs. */
  close(): void {
    this.#abort.abort()
    for (const blob of this.#held.splice(0)) blob.release()
  }

  async #give(digest: string, preload: Preload): Promise<void> {
    const manifest = this.#known.flatMap(({ content }) => content.manifests).find((one) => one.digest === digest)
    const blob = this.#known.flatMap(({ content }) => content.blobs).find((one) => one.digest === digest)
    if (((digest === this.#known[0]!.digest ? this.#known[0] : manifest)?.size ?? 0) > MAX_TOLD_BYTES) {
      const name = formatImage({ ...this.#repository, digest })
      throw fail('image-unsupported', { name, reason: `it needs a login, and its manifest is longer than ${MAX_TOLD_BYTES} bytes` })
    }
    const giving = this.#given.get(digest) ?? (manifest === undefined ? blob && this.#giveBlob(blob, preload) : this.#tell(manifest))
    if (giving !== undefined) this.#given.set(digest, giving)
    return giving
  }

  async #giveBlob(listed: Descriptor, preload: Preload): Promise<void> {
    const { orders, access } = this.#parts
    const { digest, size } = listed
    const blob = { repository: this.#repository, digest, size, credential: this.#credential }
    const request = { ...blob, blob: listed, preload }
    if (await isOnlyInline(this.#parts, request)) return void this.#inline.push(digest)
    // A public repository is read with a login only after the registry has accepted that login, so it is presented first.
    if (this.#isPublic) await access.registryOnBlob(this.#repository, digest, this.#credential)
    // Wait only for the beginning: members fetch the blob while it arrives.
    await new Promise<void>((begun) => void this.#read(request, begun).catch((error: unknown) => this.#failed(error)))
    // The blob may be public here, and private at the member that gives it to the others.
    const order = await orders.order(blob)
    // A failure to get the key is ignored. The blob reached this node without one, so it may reach the members too.
    if (order.isPublic === false) await order.key?.(this.#abort.signal).catch(() => undefined)
    const key = orders.keyOf(blob)
    if (key !== undefined) this.#keys.set(digest, key)
  }

  async #tell(entry: Descriptor): Promise<void> {
    const { access } = this.#parts
    const found = await access.fetch(this.#repository, entry.digest, this.#credential, entry.size)
    this.#known.push(unlessMissing(access, { repository: this.#repository, reference: entry.digest, entry }, found))
  }

  async #read(request: ListedBlob, begun: () => void): Promise<void> {
    const { signal } = this.#abort
    const blob = await openListed(this.#parts, request, signal)
    begun()
    await wholeBlob(blob, signal)
    if (signal.aborted) blob.release()
    else this.#held.push(blob)
  }

  #failed(error: unknown): void {
    if (!this.#abort.signal.aborted) this.#fail(asPolycastError(error))
  }
}
