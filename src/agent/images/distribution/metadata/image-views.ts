/** The images that were pulled here, for display. The views combine the node's records with the contents of its store. */
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import type { BlobSupply } from '../../../deliveries/contents/blobs/blob-supply.ts'
import { fail } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { BlobGiven, ImageBlob, ImageDetail, ImageInfo, ImageOrigins } from '../image-schemas.ts'
import type { BlobFigures, BlobOrigin, ImageKnowledge, KnownManifest, Pin, Pull, PulledName } from './image-knowledge.ts'
import { inlineBytes, MAX_CONFIG_BYTES, platformText } from '../oci-manifest.ts'
import { parseImage, splitHost, type ImageName } from '../reference.ts'

/** The beginning of a digest, as users type it. */
const DIGEST_PREFIX = /^(?:sha256:|sha512:)?[0-9a-f]{8,128}$/

interface Parts extends Pick<Node, 'dataPlane'> {
  readonly known: ImageKnowledge
  readonly supply: BlobSupply
}

export class ImageViews {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The most recent pull comes first. */
  async list(): Promise<ImageInfo[]> {
    const images: ImageInfo[] = []
    for (const pull of this.#images()) {
      const { blobs: _, ...info } = await this.#detail(pull)
      images.push(info)
    }
    return images
  }

  /**
   * Finds an image by its name, or by a digest (or digest prefix) of it or of one of its blobs. Errors: image-name-invalid,
   * image-not-found.
   */
  async show(reference: string): Promise<ImageDetail> {
    const pulls = this.#images()
    const named = parseImage(reference)
    const meant = typeof named === 'string' ? [] : pulls.filter((pull) => isMeant(named, pull))
    const found = meant.find((pull) => this.#parts.known.hiderOf(pull) === undefined) ?? meant[0]
    const byDigest = found === undefined && DIGEST_PREFIX.test(reference) ? pulls.find((pull) => this.#hasDigest(pull, reference)) : found
    if (byDigest !== undefined) return this.#detail(byDigest)
    if (typeof named === 'string' && !DIGEST_PREFIX.test(reference)) throw fail('image-name-invalid', { name: reference, reason: named })
    throw fail('image-not-found', { name: reference, where: 'that was pulled through this node' })
  }

  /** The digests of an image's blobs, also while an order still brings it. None if this node does not know the image. */
  blobsOf(reference: string): string[] {
    const named = parseImage(reference)
    if (typeof named === 'string') return []
    const { known } = this.#parts
    const resolved = known.reference(`${named.host}/${named.name}`, named.digest ?? named.tag ?? 'latest')
    const digest = (known.pulls().findLast((pull) => isMeant(named, pull)) ?? resolved)?.digest ?? named.digest
    return digest === undefined
      ? []
      : known
          .manifestsOf({ repository: `${named.host}/${named.name}`, digest })
          .flatMap(({ content }) => content.blobs.map((blob) => blob.digest))
  }

  /** The pulls, the newest first, and then the pinned images whose tags have moved on. */
  #images(): (Pull | Pin)[] {
    const { known } = this.#parts
    const pulls = known.pulls().toReversed()
    return [...pulls, ...known.pins().filter((pin) => !pulls.some((pull) => isSame(pull, pin)))]
  }

  async #detail(pull: Pull | Pin): Promise<ImageDetail> {
    const { repository: full, tag, digest, at } = pull
    const { host, name } = splitHost(full) ?? { host: '', name: full }
    const manifests = this.#parts.known.manifestsOf(pull)
    const listed = new Map(manifests.flatMap(({ content }) => content.blobs.map((blob) => [blob.digest, blob] as const)))
    const blobs: ImageBlob[] = []
    for (const descriptor of listed.values()) {
      const { digest: blob, mediaType, size: totalBytes } = descriptor
      const isHere = inlineBytes(descriptor) !== undefined || (await this.#parts.supply.held(blob)) !== undefined
      const figures = this.#parts.known.blob(blob)
      blobs.push({ digest: blob, mediaType, totalBytes, isHere, given: figures && givenOf(figures, totalBytes) })
    }
    const pin = this.#parts.known.pins().find((one) => isSame(one, pull))
    return {
      name: `${full}${tag === undefined ? `@${digest}` : `:${tag}`}`,
      registry: host,
      repository: name,
      tag,
      digest,
      mediaType: this.#parts.known.manifest(digest)?.mediaType ?? '',
      platforms: await this.#platformsOf(manifests),
      totalBytes: sum(blobs.map(({ totalBytes }) => totalBytes)),
      haveBytes: sum(blobs.filter(({ isHere }) => isHere).map(({ totalBytes }) => totalBytes)),
      pulledAt: at,
      isPinned: pin !== undefined,
      sentBy: pin?.sent && { delivery: pin.sent.id, origin: pin.sent.from },
      from: originsOf(blobs.map(({ given }) => given?.from ?? {})),
      blobs,
    }
  }

  async #platformsOf(manifests: readonly KnownManifest[]): Promise<string[]> {
    const entries = manifests.flatMap(({ content }) => content.manifests)
    const told = manifests
      .filter(({ content }) => content.manifests.length === 0)
      .map(async (manifest) => entries.find((one) => one.digest === manifest.digest)?.platform ?? this.#platformIn(manifest))
    return [...new Set(await Promise.all(told))].filter((platform) => platform !== undefined)
  }

  /** An image without an index names its platform in its config. */
  async #platformIn({ content }: KnownManifest): Promise<string | undefined> {
    const config = content.blobs[0]
    const contentId = config === undefined || config.size > MAX_CONFIG_BYTES ? undefined : await this.#parts.supply.held(config.digest)
    if (contentId === undefined) return undefined
    const bytes = await this.#parts.dataPlane.read(contentId, 0, config!.size).catch(() => undefined) // It was just evicted.
    return bytes && platformText(parseJson(Buffer.from(bytes).toString()))
  }

  #hasDigest(pull: Pull | Pin, beginning: string): boolean {
    const parts = this.#parts.known
      .manifestsOf(pull)
      .flatMap(({ digest, content }) => [digest, ...content.blobs.map((blob) => blob.digest)])
    const known = [pull.digest, ...parts]
    return known.some((digest) => digest.startsWith(beginning) || digest.split(':')[1]?.startsWith(beginning) === true)
  }
}

/** A name without a tag matches every pull of the repository. */
export function isMeant({ host, name, tag, digest }: ImageName, pull: PulledName): boolean {
  return (
    pull.repository === `${host}/${name}` && (tag === undefined || pull.tag === tag) && (digest === undefined || pull.digest === digest)
  )
}

export function isSame(one: PulledName, other: PulledName): boolean {
  return one.repository === other.repository && one.tag === other.tag && one.digest === other.digest
}

/** The origins never add up to more than the blob, however often it was pulled. The disk counts only for bytes without another origin. */
function givenOf({ from, firstMs, ms, at }: BlobFigures, totalBytes: number): BlobGiven {
  const all = originsOf([from])
  const travelled = all.registry + all.peers + all.difference
  const share = (bytes: number): number => (travelled <= totalBytes ? bytes : Math.floor((bytes / travelled) * totalBytes))
  const disk = Math.min(all.disk, Math.max(0, totalBytes - travelled))
  return {
    from: { registry: share(all.registry), peers: share(all.peers), difference: share(all.difference), disk },
    firstMs,
    totalMs: ms,
    at,
  }
}

function originsOf(all: readonly BlobFigures['from'][]): ImageOrigins {
  const of = (origin: BlobOrigin): number => sum(all.map((one) => one[origin] ?? 0))
  return { registry: of('registry'), peers: of('peers'), difference: of('difference'), disk: of('disk') }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0)
}
