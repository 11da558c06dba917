/**
 * Brings one image into this node's store, by the order of some node. A public image is read from the registry, by one node for all. For a
 * private image, the origin of the order supplies the parts that no other node has, so its credential never leaves it.
 * An origin with a login does the same for the parts of a public image that the registry refuses, as at its limit for anonymous pulls.
 */
import { buffer } from 'node:stream/consumers'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { onAbort, pause } from '../../../../system/waiting.ts'
import type { ArrivingBlob, BlobSupply } from '../../../deliveries/contents/blobs/blob-supply.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { BlobOrders } from '../resolving/blob-orders.ts'
import type { ImageAccess } from '../resolving/image-access.ts'
import type { KnownManifest } from '../metadata/image-knowledge.ts'
import { inlineBytes, isSchema1, MAX_CONFIG_BYTES, platformText, SCHEMA_1, type Descriptor } from '../oci-manifest.ts'
import type { OwnCredentials } from '../resolving/own-credentials.ts'
import { formatImage } from '../reference.ts'
import { MAX_LACKS, type OfferedMetadata, type Standing } from './preheat-messages.ts'
import { blobsOfImage } from './image-parts.ts'
import { isOnlyInline, openListed } from './listed-blob.ts'
import { unlessMissing } from './missing-parts.ts'
import { ownPlatform, runsOn } from './platforms.ts'
import { BlobGathering, type GatheringParts } from './blob-gathering.ts'
import type { ReceivedPull } from '../../../deliveries/orders/image-kind.ts'
import type { Node } from '../../../cluster/node/node.ts'

export interface ImageDownloadParts extends GatheringParts, Pick<Node, 'clock' | 'log'> {
  readonly access: ImageAccess
  readonly own: OwnCredentials
  readonly orders: BlobOrders
  readonly supply: BlobSupply
}

/** The pause before a missing manifest or blob is asked for again, ms. */
const ASK_AGAIN_MS = 1000
/** A part is waited for until the coordinator has been silent for this long, ms. */
const FORGOTTEN_MS = 600_000
/**
 * The errors for a part of a public image with which the origin may help. It may reach the registry, have a login, or have other upstreams.
 */
const UNREACHABLE = ['registry-failed', 'source-failed', 'member-limited']
const FORBIDDEN = ['image-forbidden', 'source-forbidden']
const MISSING = ['image-not-found', 'source-not-found']

export class ImageDownload {
  /** The number of offers that this download has received. */
  offers: number = 0
  readonly #parts: ImageDownloadParts
  readonly #pull: ReceivedPull
  readonly #onLack: () => void
  readonly #abort = new AbortController()
  readonly #lacks: Set<string> = new Set()
  /** The keys of blobs that the coordinator has given, by digest. */
  readonly #keys: Map<string, string> = new Map()
  readonly #gathering: BlobGathering
  /** The blobs that the coordinator has found only within their manifests. */
  #onlyInline: readonly string[] = []
  #hasLogin = false
  #login: OfferedMetadata['login']
  /** The id of the origin's route, while the origin is there to help. */
  #originRoute: string | undefined
  #offeredAt = 0
  /** Aborted when the coordinator gives something, to end the pause before the next try. */
  #given = new AbortController()

  /** `onLack` is called when the download finds that it lacks a manifest or blob. */
  constructor(parts: ImageDownloadParts, pull: ReceivedPull, onLack: () => void) {
    this.#parts = parts
    this.#pull = pull
    this.#onLack = onLack
    this.#gathering = new BlobGathering(parts, pull.count, this.#abort.signal)
  }

  /** Accepts the manifests and keys of an offer. */
  give({ manifests, keys = {}, inline = [], hasLogin = false, route, login }: OfferedMetadata): void {
    this.#login = login ?? this.#login
    this.#onlyInline = inline
    this.#hasLogin = hasLogin
    this.#originRoute = route
    const { repository, isPublic } = this.#pull.image
    for (const manifest of manifests) this.#parts.access.learnManifest(repository, manifest, isPublic)
    for (const [digest, key] of Object.entries(keys)) this.#keys.set(digest, key)
    this.offers++
    this.#offeredAt = this.#parts.clock.now()
    this.#given.abort()
    this.#given = new AbortController()
  }

  async standing(): Promise<Standing> {
    const haveBytes = await this.#gathering.measure()
    return { haveBytes, totalBytes: this.#gathering.totalBytes, lacks: [...this.#lacks].slice(0, MAX_LACKS) }
  }

  /** Downloads the image. Blobs that have arrived are kept even if the download fails. */
  async run(): Promise<void> {
    const { access, own, pulls, log } = this.#parts
    const { repository, digest, tag, isPublic, mediaType, size, ageMs } = this.#pull.image
    const image = formatImage({ ...repository, tag })
    const unlisten = onAbort(this.#pull.signal, () => this.#abort.abort())
    try {
      access.learnReference(repository, tag ?? digest, { digest, mediaType, size }, { isPublic, ageMs, route: this.#originRoute ?? '' })
      await this.#bring(image)
      // In an outage the engines get a private image only if the registry has accepted this node's own login. The order is done either way.
      if (!isPublic && own.isPrivate(repository)) void access.resolve(repository, digest, undefined).catch(() => undefined)
      pulls.gave(repository, tag ?? digest, digest)
      log.info({ image, digest, bytes: this.#gathering.totalBytes }, 'an image is here, as was ordered')
    } finally {
      unlisten()
      this.#abort.abort()
    }
  }

  async #bring(image: string): Promise<void> {
    const { repository, isPublic, digest, size, platforms } = this.#pull.image
    const top = await this.#manifest({ digest, size })
    const manifests = [digest]
    const blobs = await blobsOfImage(image, top.content, platforms, async (entry) => {
      if (isSchema1(entry.mediaType)) throw fail('image-unsupported', { name: image, reason: SCHEMA_1 })
      const base64 = inlineBytes(entry)?.toString('base64')
      if (base64 !== undefined) this.#parts.access.learnManifest(repository, { ...entry, base64 }, isPublic)
      manifests.push(entry.digest)
      return (await this.#manifest(entry, entry)).content
    })
    this.#gathering.expect(blobs)
    const config = top.content.manifests.length === 0 ? blobs[0] : undefined
    const checking = config && this.#platformIn(config).then((platform) => this.#checkPlatform(image, platform))
    // If the order names platforms, no layer is fetched before the check has passed. Other pulls rarely fail it, so they do not wait.
    if (platforms.length > 0) await checking
    const others = blobs.filter((blob) => blob !== config)
    await Promise.all([checking, this.#gathering.bringAll(others, (blob) => (finish) => this.#findWay(blob, finish))])
    const brought = [...manifests, ...blobs.map((blob) => blob.digest)]
    if (!isPublic && this.#login !== undefined) this.#parts.access.loginsOf(repository).learn(this.#login, brought)
  }

  /** Brings the config of an image without an index. Undefined if it names no platform, as that of an artifact. */
  async #platformIn(config: Descriptor): Promise<string | undefined> {
    const blob = await this.#gathering.bring(config, (finish) => this.#findWay(config, finish))
    if (config.size > MAX_CONFIG_BYTES) return undefined
    const bytes = inlineBytes(config) ?? (blob && (await buffer(blob.read(0, config.size, this.#abort.signal))))
    return bytes && platformText(parseJson(bytes.toString()))
  }

  /** An image without an index is refused as an index is: if it lacks a platform that the order names, or else this machine's. */
  #checkPlatform(name: string, platform: string | undefined): void {
    if (platform === undefined) return
    const { platforms } = this.#pull.image
    const lacking = (platforms.length === 0 ? [ownPlatform()] : platforms).find((wanted) => !runsOn(platform, wanted))
    if (lacking !== undefined)
      throw fail('image-not-found', { name, where: `for ${lacking}: it is there for ${platform}`, variant: 'platform' })
  }

  async #manifest({ digest, size }: Pick<Descriptor, 'digest' | 'size'>, entry?: Descriptor): Promise<KnownManifest> {
    const { access } = this.#parts
    const { repository } = this.#pull.image
    for (let isFirst = true; ; isFirst = false) {
      const known = access.known(repository, digest)
      if (known !== undefined) return known
      if (this.#readsItself(isFirst)) {
        const found = await this.#anonymously(async () =>
          unlessMissing(access, { repository, reference: digest, entry }, await access.fetch(repository, digest, undefined, size)),
        )
        if (found !== undefined) return found
      }
      await this.#untilGiven(digest)
    }
  }

  /** The registry is asked again only if the coordinator can no longer help. This node's own login may then open a private image too. */
  #readsItself(isFirst: boolean): boolean {
    const { repository, isPublic } = this.#pull.image
    return isPublic ? isFirst || !this.#isHelped : !this.#isHelped && this.#parts.own.isPrivate(repository)
  }

  get #isHelped(): boolean {
    return this.#originRoute !== undefined
  }

  /** Undefined if the read has failed, and the origin may help. */
  async #anonymously<T>(read: () => Promise<T>): Promise<T | undefined> {
    try {
      return await read()
    } catch (error) {
      const isOtherRoute = this.#originRoute !== this.#parts.access.routeOf(this.#pull.image.repository).id
      const avoidable = [...UNREACHABLE, ...(this.#hasLogin || isOtherRoute ? FORBIDDEN : []), ...(isOtherRoute ? MISSING : [])]
      if (this.#isHelped && isPolycastError(error) && avoidable.includes(error.code)) return undefined
      if (!this.#pull.image.isPublic && isPolycastError(error) && [...UNREACHABLE, ...FORBIDDEN, ...MISSING].includes(error.code))
        return undefined
      throw error
    }
  }

  /** Opens a blob in the first way that works, and has `finish` wait for it. Undefined for one that exists only within its manifest. */
  async #findWay(listed: Descriptor, finish: (opened: ArrivingBlob) => Promise<ArrivingBlob>): Promise<ArrivingBlob | undefined> {
    const { supply, orders } = this.#parts
    const { repository, isPublic } = this.#pull.image
    const { digest, size } = listed
    const { signal } = this.#abort
    const preload = { priority: this.#pull.priority }
    const request = { repository, blob: listed, credential: undefined, preload }
    if (isPublic && (await isOnlyInline(this.#parts, request))) return undefined
    for (let isFirst = true; ; isFirst = false) {
      if (this.#onlyInline.includes(digest) && inlineBytes(listed) !== undefined) return undefined
      if (this.#readsItself(isFirst)) {
        const opened = await this.#anonymously(() => openListed(this.#parts, request, signal).then(finish))
        if (opened !== undefined) return opened
      }
      const key = this.#keys.get(digest)
      try {
        const blob = await supply.open({ digest, size, preload, key: key === undefined ? undefined : () => Promise.resolve(key) }, signal)
        // With the key, local engines get the blob even while the registry is down.
        if (key !== undefined) orders.learnKey({ repository, digest }, key)
        return await finish(blob)
      } catch (error) {
        // For some seconds the cluster answers with the error of the last member that has tried the registry.
        const isLacking = isPolycastError(error, 'content-not-found') || (this.#isHelped && isPolycastError(error, 'source-failed'))
        if (signal.aborted || !isLacking) throw error
      }
      if (this.#keys.get(digest) === key) await this.#untilGiven(digest)
    }
  }

  /** Reports that a manifest or blob is missing, and waits until it may be available. */
  async #untilGiven(digest: string): Promise<void> {
    const { signal } = this.#abort
    if (this.#parts.clock.now() - this.#offeredAt > FORGOTTEN_MS) throw fail('cancelled', { reason: 'the node that ordered it is gone' })
    this.#lacks.add(digest)
    this.#onLack()
    await pause(this.#parts.clock, ASK_AGAIN_MS, AbortSignal.any([signal, this.#given.signal]))
    this.#lacks.delete(digest)
    if (signal.aborted) throw fail('cancelled', { reason: 'it is not needed any more' })
  }
}
