/**
 * A node's knowledge of images: manifests with their repositories, the last targets of tags, the pulls at this node, and the origins of the
 * blobs' bytes. It is built from records, which image-book.ts keeps on disk, and can list its state as such records.
 *
 * Each list has a limit, and evicts its least recently used entry first. Pins, and the manifests that they list, stay.
 */
import type { ImageSender } from '../../../deliveries/orders/image-kind.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { readManifest, type Descriptor, type OciManifest } from '../oci-manifest.ts'
import { AccessKnowledge, type AccessRecord } from './access-knowledge.ts'
import type { ImageOrigins } from '../image-schemas.ts'

/** The origin of the bytes that a client gets. */
export type BlobOrigin = keyof ImageOrigins

/** The manifest that a tag or a digest resolves to. */
export interface Target {
  readonly digest: string
  readonly mediaType: string
  readonly size: number
}

/** A manifest in a record or a message. Its digest verifies it. */
export interface EncodedManifest {
  readonly digest: string
  readonly mediaType: string
  readonly base64: string
}

/** Times are milliseconds since 1970; a repository is `docker.io/library/nginx`. */
export type ImageRecord =
  | AccessRecord
  | ({ readonly t: 'manifest' } & EncodedManifest)
  | { readonly t: 'in'; readonly repository: string; readonly digest: string }
  /** In a secured cluster: a public manifest. */
  | { readonly t: 'open'; readonly digest: string }
  /** The registry gave a manifest of this repository without a credential. */
  | { readonly t: 'public'; readonly repository: string; readonly at: number }
  /** The registry has since refused a client without a credential. */
  | { readonly t: 'not-public'; readonly repository: string }
  /** The target of a tag or a digest. With `isPublic` the registry told it without a credential. */
  | ({
      readonly t: 'reference'
      readonly repository: string
      readonly reference: string
      readonly at: number
      readonly isPublic?: true
    } & Target)
  | { readonly t: 'pull'; readonly repository: string; readonly tag?: string; readonly digest: string; readonly at: number }
  /**
   * Neither the manifests nor the blobs of this pull are evicted. With `sent` the image came by `image send`, and no registry has it.
   * With `isUserPin` a user has pinned that sent image too.
   */
  | ({ readonly t: 'pin'; readonly at: number; readonly sent?: Sending; readonly isUserPin?: boolean } & PulledName & ImageDigests)
  | ({ readonly t: 'unpin' } & PulledName)
  /** The image was removed, with the manifests and blobs that no other image has. */
  | ({ readonly t: 'removed' } & PulledName & ImageDigests)
  | ({ readonly t: 'blob'; readonly digest: string } & BlobFigures)

/** An image as it was pulled. */
export interface PulledName {
  readonly repository: string
  readonly tag?: string
  readonly digest: string
}

/** The order of a sent image, and the keys of the blobs of all its platforms, by digest. */
export interface Sending extends ImageSender {
  readonly keys: Readonly<Record<string, string>>
}

export interface ImageDigests {
  readonly manifests: readonly string[]
  readonly blobs: readonly string[]
}

/** Figures on how a blob was served to the clients of this node. */
export interface BlobFigures {
  /** The times of the last request until the first byte and until the last one. */
  readonly firstMs: number
  readonly ms: number
  readonly at: number
  /** The bytes of all requests, by origin. */
  readonly from: Readonly<Partial<ImageOrigins>>
}

export interface KnownManifest extends Target {
  readonly bytes: Buffer
  readonly content: OciManifest
}

export type KnownReference = Extract<ImageRecord, { t: 'reference' }>
export type Pin = Extract<ImageRecord, { t: 'pin' }>
export type Pull = Extract<ImageRecord, { t: 'pull' }>

const MAX_MANIFEST_BYTES_KEPT = 32 * 1024 * 1024
const MAX_REFERENCES = 16_384
const MAX_PUBLIC = 4096
const MAX_PULLS = 1024
const MAX_BLOBS = 16_384

/** The most older builds that are named for a blob. */
const MAX_OLDER_BUILDS = 32
/** Two layers whose sizes differ by more than this factor are not taken for builds of each other. */
const MAX_GROWTH = 4
/** Most builds change the size of a layer by less than this factor. */
const USUAL_GROWTH = 1.1
/** A tar of programs and text is about this many times as long as its gzip. */
const GZIP_RATIO = 3

export class ImageKnowledge {
  readonly access: AccessKnowledge = new AccessKnowledge()
  readonly #manifests: Map<string, KnownManifest> = new Map()
  #manifestBytes = 0
  readonly #open: Set<string> = new Set()
  /** Digests of manifests that are here, by repository. */
  readonly #repositories: Map<string, Set<string>> = new Map()
  readonly #public: Map<string, number> = new Map()
  readonly #references: Map<string, KnownReference> = new Map()
  /** The last answer of a registry that named a digest, by repository and digest. */
  readonly #named: Map<string, KnownReference> = new Map()
  readonly #pulls: Map<string, Pull> = new Map()
  readonly #pins: Map<string, Pin> = new Map()
  readonly #blobs: Map<string, BlobFigures> = new Map()

  apply(record: ImageRecord): void {
    switch (record.t) {
      case 'manifest':
        return this.#keep(record)
      case 'in':
        if (!this.#manifests.has(record.digest)) return
        return void this.#repositories.set(record.repository, (this.#repositories.get(record.repository) ?? new Set()).add(record.digest))
      case 'open':
        if (this.#manifests.has(record.digest)) this.#open.add(record.digest)
        return
      case 'public':
        return remember(this.#public, record.repository, record.at, MAX_PUBLIC)
      case 'not-public':
        for (const answers of [this.#references, this.#named])
          for (const [key, { isPublic: _, ...answer }] of answers) if (answer.repository === record.repository) answers.set(key, answer)
        return void this.#public.delete(record.repository)
      case 'reference':
        remember(this.#named, `${record.repository} ${record.digest}`, record, MAX_REFERENCES)
        return remember(this.#references, `${record.repository} ${record.reference}`, record, MAX_REFERENCES)
      case 'pull':
        return remember(this.#pulls, keyOf(record), record, MAX_PULLS)
      case 'pin':
        return void this.#pins.set(keyOf(record), record)
      case 'unpin':
        return void this.#pins.delete(keyOf(record))
      case 'removed':
        return this.#remove(record)
      case 'login':
      case 'no-login':
      case 'challenge':
      case 'key':
      case 'owned':
        return this.access.apply(record)
      case 'blob': {
        const { digest, t: _, ...figures } = record
        return remember(this.#blobs, digest, figures, MAX_BLOBS)
      }
    }
  }

  *records(): Generator<ImageRecord> {
    yield* this.#pins.values()
    for (const { digest, mediaType, bytes } of this.#manifests.values())
      yield { t: 'manifest', digest, mediaType, base64: bytes.toString('base64') }
    for (const [repository, digests] of this.#repositories) for (const digest of digests) yield { t: 'in', repository, digest }
    for (const digest of this.#open) yield { t: 'open', digest }
    for (const [repository, at] of this.#public) yield { t: 'public', repository, at }
    yield* this.#references.values()
    yield* this.#pulls.values()
    yield* this.access.records()
    for (const [digest, figures] of this.#blobs) yield { t: 'blob', digest, ...figures }
  }

  /** A manifest that is here. */
  manifest(digest: string): KnownManifest | undefined {
    const found = this.#manifests.get(digest)
    if (found !== undefined) remember(this.#manifests, digest, found, Infinity)
    return found
  }

  /** Whether a manifest is public in a secured cluster. */
  isOpen(digest: string): boolean {
    return this.#open.has(digest)
  }

  /** Whether a repository is known to have a manifest: the manifest was given there, or one of its indexes lists it. */
  has(repository: string, digest: string): boolean {
    const digests = this.#repositories.get(repository)
    return digests !== undefined && (digests.has(digest) || this.#listed(digests, 'manifests', digest) !== undefined)
  }

  /** Whether a manifest itself was given in a repository. `blobIn` and `olderBuilds` look only at such manifests. */
  isGiven(repository: string, digest: string): boolean {
    return this.#repositories.get(repository)?.has(digest) === true
  }

  /** Whether the registry has named this digest as the target of a reference in the repository. */
  isNamed(repository: string, digest: string): boolean {
    return this.#named.has(`${repository} ${digest}`)
  }

  /** The last answer in which the registry named this digest, as the target of a tag or by itself. */
  naming(repository: string, digest: string): KnownReference | undefined {
    return this.#named.get(`${repository} ${digest}`)
  }

  /** When the registry last said that it has this manifest, or an index that lists it; -Infinity if it never has. */
  confirmedAt(repository: string, digest: string): number {
    const indexes = [...(this.#repositories.get(repository) ?? [])].filter((one) => this.#listed([one], 'manifests', digest) !== undefined)
    return Math.max(...[digest, ...indexes].map((one) => this.naming(repository, one)?.at ?? -Infinity))
  }

  /** The descriptor of a blob in a manifest of the repository, with that manifest's digest. */
  blobIn(repository: string, digest: string): (Descriptor & { readonly manifest: string }) | undefined {
    return this.#listed(this.#repositories.get(repository) ?? [], 'blobs', digest)
  }

  /**
   * Blobs that may be older builds of this one, the likeliest first. They are the layers at the same position in other manifests of the
   * same repository, counted from the first layer or from the last. A repository may hold several services and platforms, so they are
   * ranked: by the same platform, the number of shared layers, a similar size, and last by age.
   * The size of a difference tells how alike two blobs are, so an `owner` gets only its own.
   */
  olderBuilds(digest: string, owner?: string): string[] {
    const found: { readonly digest: string; readonly rank: readonly number[] }[] = []
    for (const digests of this.#repositories.values()) {
      const images = [...digests].flatMap((manifest) => this.#manifests.get(manifest) ?? [])
      const image = images.findLast(({ content }) => content.blobs.some((blob, at) => at > 0 && blob.digest === digest))
      if (image === undefined) continue
      const platforms = new Map(images.flatMap(({ content }) => content.manifests.map((one) => [one.digest, one.platform] as const)))
      const newest = image.content.blobs.slice(1)
      const at = newest.findIndex((layer) => layer.digest === digest)
      const own = new Set(newest.map((layer) => layer.digest))
      for (const other of images.toReversed()) {
        const layers = other.content.blobs.slice(1)
        const isSamePlatform = platforms.get(other.digest) === platforms.get(image.digest)
        const sharedLayers = layers.filter((layer) => own.has(layer.digest)).length
        for (const layer of [layers[at], layers.at(at - newest.length)]) {
          if (layer === undefined || own.has(layer.digest) || !isAlike(layer, newest[at]!, MAX_GROWTH)) continue
          if (owner !== undefined && !this.access.isOwned(owner, layer.digest)) continue
          found.push({ digest: layer.digest, rank: [+isSamePlatform, sharedLayers, +isAlike(layer, newest[at]!, USUAL_GROWTH)] })
        }
      }
    }
    found.sort((a, b) => b.rank.map((value, at) => value - a.rank[at]!).find((gap) => gap !== 0) ?? 0)
    return [...new Set(found.map((one) => one.digest))].slice(0, MAX_OLDER_BUILDS)
  }

  reference(repository: string, reference: string): KnownReference | undefined {
    return this.#references.get(`${repository} ${reference}`)
  }

  /** The last targets of a repository's tags and digests. */
  references(repository: string): KnownReference[] {
    return [...this.#references.values()].filter((one) => repositoryOfScope(one.repository) === repository)
  }

  /** The public repositories, each with the time at which its registry last confirmed that. */
  get publicRepositories(): ReadonlyMap<string, number> {
    return this.#public
  }

  /** The pulls, the newest last. */
  pulls(): Pull[] {
    return [...this.#pulls.values()]
  }

  pins(): Pin[] {
    return [...this.#pins.values()]
  }

  /** The sent image of a repository that has this tag, manifest or blob. */
  sentOf(repository: string, reference: string): (Pin & { readonly sent: Sending }) | undefined {
    for (const pin of this.#pins.values()) {
      const { sent, tag, manifests } = pin
      if (sent === undefined || pin.repository !== repository) continue
      if (tag === reference || manifests.includes(reference) || Object.hasOwn(sent.keys, reference)) return { ...pin, sent }
    }
    return undefined
  }

  /** The digest of a sent image that the mirror gives for the tag of this one, if that is another image. */
  hiderOf({ repository, tag, digest }: PulledName): string | undefined {
    const sent = tag === undefined ? undefined : this.sentOf(repository, tag)?.digest
    return sent === digest ? undefined : sent
  }

  /** The records that bring a manifest back, as one that was given in `repository` if that is named. */
  recordsOf({ digest, mediaType, bytes }: KnownManifest, repository?: string): ImageRecord[] {
    return [
      { t: 'manifest', digest, mediaType, base64: bytes.toString('base64') },
      ...(repository === undefined ? [] : [{ t: 'in', repository, digest } as const]),
      ...(this.isOpen(digest) ? [{ t: 'open', digest } as const] : []),
    ]
  }

  /** The pinned pull of a repository that has this tag, manifest or blob; without a reference, any of them. */
  pinOf(scope: string, reference?: string): Pin | undefined {
    const has = ({ tag, manifests, blobs }: Pin): boolean =>
      reference === undefined || tag === reference || manifests.includes(reference) || blobs.includes(reference)
    return this.pins().find((pin) => pin.repository === repositoryOfScope(scope) && pin.sent === undefined && has(pin))
  }

  /** The manifest that a tag stood for when it was pinned. */
  pinnedTarget(scope: string, tag: string): (Target & { readonly at: number }) | undefined {
    const pin = this.pinOf(scope, tag)
    const manifest = pin?.tag === tag ? this.#manifests.get(pin.digest) : undefined
    return pin && manifest && { ...manifest, at: pin.at }
  }

  /** A manifest and, through all its indexes, those that were given in the repository. Other nodes may have asked for more of them. */
  manifestsOf({ repository, digest }: PulledName): KnownManifest[] {
    const digests = new Set([digest])
    for (const one of digests)
      for (const entry of this.#manifests.get(one)?.content.manifests ?? [])
        if (this.isGiven(repository, entry.digest)) digests.add(entry.digest)
    return [...digests].flatMap((one) => this.#manifests.get(one) ?? [])
  }

  blob(digest: string): BlobFigures | undefined {
    return this.#blobs.get(digest)
  }

  #listed(
    manifests: Iterable<string>,
    list: 'blobs' | 'manifests',
    digest: string,
  ): (Descriptor & { readonly manifest: string }) | undefined {
    for (const manifest of manifests) {
      const found = this.#manifests.get(manifest)?.content[list].find((entry) => entry.digest === digest)
      if (found !== undefined) return { ...found, manifest }
    }
    return undefined
  }

  #keep({ digest, mediaType, base64 }: EncodedManifest): void {
    if (this.#manifests.has(digest)) return
    const bytes = Buffer.from(base64, 'base64')
    this.#manifests.set(digest, { digest, mediaType, size: bytes.length, bytes, content: readManifest(bytes) })
    this.#manifestBytes += bytes.length
    for (const oldest of this.#manifests.keys()) {
      if (this.#manifestBytes <= MAX_MANIFEST_BYTES_KEPT) return
      if (oldest !== digest && !this.pins().some(({ manifests }) => manifests.includes(oldest))) this.#drop(oldest)
    }
  }

  #drop(digest: string): void {
    this.#manifestBytes -= this.#manifests.get(digest)?.size ?? 0
    this.#manifests.delete(digest)
    this.#open.delete(digest)
    for (const [repository, digests] of this.#repositories) {
      if (digests.delete(digest) && digests.size === 0) this.#repositories.delete(repository)
    }
  }

  #remove(image: PulledName & ImageDigests): void {
    const { repository, tag, digest, manifests, blobs } = image
    if (this.#pulls.get(keyOf(image))?.digest === digest) this.#pulls.delete(keyOf(image))
    for (const answers of [this.#references, this.#named])
      for (const [key, one] of answers) {
        const isMeant = manifests.includes(one.digest) || (one.reference === tag && one.digest === digest && answers === this.#references)
        if (isMeant && repositoryOfScope(one.repository) === repository) answers.delete(key)
      }
    for (const manifest of manifests) this.#drop(manifest)
    for (const blob of blobs) this.#blobs.delete(blob)
  }
}

/** The repository of a name under which answers are remembered. Such a name may end in `~` and the id of its upstreams. */
function repositoryOfScope(scope: string): string {
  return scope.split('~')[0]!
}

function keyOf({ repository, tag, digest }: PulledName): string {
  return `${repository}:${tag ?? digest}`
}

function isAlike(older: Descriptor, newer: Descriptor, growth: number): boolean {
  const isUnpacked = newer.mediaType.endsWith('.tar') && older.mediaType.endsWith('gzip')
  const size = isUnpacked ? GZIP_RATIO * older.size : older.size
  return size <= growth * newer.size && newer.size <= growth * size
}
