/**
 * What the origin of an order does for members that can't have a private image from its registry: it tells them the manifests, and reads the blobs that
 * nobody has, by its own login, so that they spread through the cluster from here.
 */
import type { ArrivingBlob, BlobOrder, BlobSupply } from '../../contents/blob-supply.ts'
import { asPolycastError, type PolycastError } from '../../errors.ts'
import { openArriving } from '../blob-stream.ts'
import type { ImageAccess } from '../image-access.ts'
import type { KnownManifest } from '../image-knowledge.ts'
import type { Repository } from '../reference.ts'
import { identityOf, type Credential, type RegistryClient } from '../registry-client.ts'
import { refusalError } from '../registry-words.ts'
import type { ToldManifest } from './messages.ts'
import { wholeBlob } from './whole-blob.ts'

export interface ImageGiverParts {
  readonly access: ImageAccess
  readonly registry: RegistryClient
  readonly supply: BlobSupply
}

export class ImageGiver {
  /** Resolves with why something that members lack cannot be had here either. */
  readonly failed: Promise<PolycastError>
  /** What every member is told. */
  readonly manifests: ToldManifest[]
  readonly #parts: ImageGiverParts
  readonly #repository: Repository
  readonly #credential: Credential
  readonly #known: KnownManifest[]
  readonly #given: Set<string> = new Set()
  readonly #held: ArrivingBlob[] = []
  readonly #abort = new AbortController()
  #fail: (error: PolycastError) => void = () => undefined

  /** `top` is the manifest or index that was ordered; `credential` is that by which it was read. */
  constructor(parts: ImageGiverParts, repository: Repository, top: KnownManifest, credential: Credential) {
    this.#parts = parts
    this.#repository = repository
    this.#credential = credential
    this.#known = [top]
    this.#given.add(top.digest)
    this.manifests = [told(top)]
    this.failed = new Promise((resolve) => {
      this.#fail = resolve
    })
  }

  /** Gives what a member lacks, as far as it is part of the image; resolves with whether there is a new manifest to tell. */
  async give(digests: readonly string[]): Promise<boolean> {
    const before = this.manifests.length
    try {
      await Promise.all(digests.map((digest) => this.#give(digest)))
    } catch (error) {
      this.#failed(error)
    }
    return this.manifests.length > before
  }

  /** Lets go of what it reads. */
  close(): void {
    this.#abort.abort()
    for (const blob of this.#held.splice(0)) blob.release()
  }

  async #give(digest: string): Promise<void> {
    if (this.#given.has(digest)) return
    const manifest = this.#known.flatMap(({ content }) => content.manifests).find((one) => one.digest === digest)
    const blob = this.#known.flatMap(({ content }) => content.blobs).find((one) => one.digest === digest)
    const size = (manifest ?? blob)?.size
    if (size === undefined) return
    this.#given.add(digest)
    if (manifest !== undefined) return this.#tell(digest, size)
    // Members get it while it comes.
    this.#read(digest, size).catch((error: unknown) => this.#failed(error))
  }

  async #tell(digest: string, size: number): Promise<void> {
    const found = await this.#parts.access.fetch(this.#repository, digest, this.#credential, size)
    if ('refusal' in found) throw refusalError(this.#repository, found.refusal)
    this.#known.push(found)
    this.manifests.push(told(found))
  }

  async #read(digest: string, size: number): Promise<void> {
    const { access, registry, supply } = this.#parts
    const order = async (): Promise<BlobOrder> => ({
      digest,
      size,
      source: await registry.blobSource(this.#repository, digest, identityOf(this.#credential)),
    })
    const askRegistry = (): ReturnType<ImageAccess['registryOnBlob']> => access.registryOnBlob(this.#repository, digest, this.#credential)
    const { signal } = this.#abort
    const open = async (): Promise<ArrivingBlob> => {
      const blob = await openArriving({ supply, order, askRegistry }, signal)
      if ('refusal' in blob) throw refusalError(this.#repository, blob.refusal)
      return blob
    }
    const blob = await wholeBlob(open, signal)
    if (signal.aborted) blob.release()
    else this.#held.push(blob)
  }

  #failed(error: unknown): void {
    if (!this.#abort.signal.aborted) this.#fail(asPolycastError(error))
  }
}

function told({ digest, mediaType, bytes }: KnownManifest): ToldManifest {
  return { digest, mediaType, base64: bytes.toString('base64') }
}
