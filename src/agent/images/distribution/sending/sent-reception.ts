/** A receiver's side of `image send`: it brings the blobs of its platform, and then gives the images their names (spec 12 §12). */
import { buffer } from 'node:stream/consumers'
import { allows } from '../../../../core/lib/hazards/hazard-table.ts'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { EngineFailure } from '../../../../engines/setup-failure.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { pause } from '../../../../system/waiting.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { ArrivingBlob, BlobSupply } from '../../../deliveries/contents/blobs/blob-supply.ts'
import type { FetchedImages, LoadOutcome, ReceivedImages } from '../../../deliveries/orders/image-kind.ts'
import type { SentImage } from '../../../deliveries/orders/rolling/steps.ts'
import type { SentPin, StoredImages } from '../keeping/stored-images.ts'
import type { KnownManifest } from '../metadata/image-knowledge.ts'
import { isArtifact, MAX_CONFIG_BYTES, platformText, type Descriptor } from '../oci-manifest.ts'
import { BlobGathering, type GatheringParts } from '../preheat/blob-gathering.ts'
import { blobsOfImage } from '../preheat/image-parts.ts'
import { ownPlatform, runsOn } from '../preheat/platforms.ts'
import { parseImage } from '../reference.ts'
import { manifestsBelow, readDescription, type ImageDescription } from './image-description.ts'

export interface SentReceptionParts extends GatheringParts, Pick<Node, 'clock'> {
  readonly supply: BlobSupply
  readonly stored: StoredImages
}

/** An image with the parts that this machine takes. */
interface OwnImage extends SentImage {
  readonly repository: string
  readonly tag: string | undefined
  /** The indexes, the manifests of this platform, and the attestations, which docker pulls with them. */
  readonly taken: readonly KnownManifest[]
  /** The manifest that an engine runs here. */
  readonly runnable: KnownManifest
}

const PROGRESS_MS = 500
/** How long and how often a blob that no member has is requested again, ms. Its origin may only be restarting. */
const MISSING = { forMs: 60_000, everyMs: 2000 } as const

export class SentReception {
  readonly #parts: SentReceptionParts
  readonly #order: ReceivedImages
  readonly #description: ImageDescription

  private constructor(parts: SentReceptionParts, order: ReceivedImages, description: ImageDescription) {
    this.#parts = parts
    this.#order = order
    this.#description = description
  }

  /** See `ImageSends.fetch`. */
  static async fetch(parts: SentReceptionParts, order: ReceivedImages): Promise<FetchedImages> {
    return new SentReception(parts, order, await readDescription(parts, order.contentId, order.signal)).#fetch()
  }

  async #fetch(): Promise<FetchedImages> {
    const { book, clock } = this.#parts
    const { count, signal, holder } = this.#order
    const images = await Promise.all(this.#order.images.map((image) => this.#own(image)))
    // The manifests are recorded first, because the book needs a layer's manifest to find its older builds.
    for (const { repository, taken } of images)
      for (const one of taken) for (const record of book.known.recordsOf(one, repository)) book.note(record)
    const blobs = this.#blobsOf(images.flatMap(({ taken }) => taken))
    const gathering = new BlobGathering(this.#parts, count, signal, holder)
    gathering.expect(blobs)
    const brought = new AbortController()
    const measure = async (): Promise<void> => {
      for (; !brought.signal.aborted; await pause(clock, PROGRESS_MS, brought.signal)) await gathering.measure()
    }
    const bringing = gathering.bringAll(blobs, (blob) => (finish) => this.#patiently(() => this.#open(blob).then(finish)))
    await Promise.all([bringing.finally(() => brought.abort()), measure()])
    const platforms = await Promise.all(images.map((image) => this.#platformOf(image)))
    const otherPlatform = platforms.find((platform) => platform !== undefined && !runsOn(platform, ownPlatform()))
    if (otherPlatform !== undefined && !allows(this.#order, 'image-unfit')) {
      const { name } = images[platforms.indexOf(otherPlatform)]!
      throw fail('image-unfit', { reason: `${name} is only for ${otherPlatform}, and this machine is ${ownPlatform()}` })
    }
    return { otherPlatform: otherPlatform || undefined, install: () => this.#install(images) }
  }

  async #own({ name, digest }: SentImage): Promise<OwnImage> {
    const { manifests } = this.#description
    const parsed = parseImage(name)
    if (typeof parsed === 'string') throw fail('image-name-invalid', { name, reason: parsed })
    const taken = new Set<KnownManifest>()
    const take = (one: string): KnownManifest['content'] => {
      const manifest = manifests.get(one)
      if (manifest === undefined) throw fail('image-not-found', { name, where: `in its delivery, which lacks the manifest ${one}` })
      taken.add(manifest)
      return manifest.content
    }
    await blobsOfImage(name, take(digest), [], async (entry) => take(entry.digest))
    const runnable = [...taken].find(({ content }) => content.manifests.length === 0)!
    for (const { content } of taken)
      for (const entry of content.manifests) if (entry.isAttestation && manifests.has(entry.digest)) take(entry.digest)
    return { name, digest, repository: `${parsed.host}/${parsed.name}`, tag: parsed.tag, taken: [...taken], runnable }
  }

  /** The sent blobs that these manifests list, without duplicates. */
  #blobsOf(manifests: readonly KnownManifest[]): Descriptor[] {
    const blobs = manifests.flatMap(({ content }) => content.blobs).filter(({ digest }) => this.#description.keys.has(digest))
    return [...new Map(blobs.map((blob) => [blob.digest, blob])).values()]
  }

  #open({ digest, size }: Pick<Descriptor, 'digest' | 'size'>): Promise<ArrivingBlob> {
    const { priority, signal, holder } = this.#order
    return this.#parts.supply.open(
      { digest, size, preload: { priority, owner: holder }, key: async () => this.#description.keys.get(digest) ?? '' },
      signal,
    )
  }

  async #patiently(bring: () => Promise<ArrivingBlob>): Promise<ArrivingBlob> {
    const { signal } = this.#order
    for (let waitedMs = 0; ; waitedMs += MISSING.everyMs) {
      try {
        return await bring()
      } catch (error) {
        if (signal.aborted || waitedMs >= MISSING.forMs || !isPolycastError(error, 'content-not-found')) throw error
      }
      await pause(this.#parts.clock, MISSING.everyMs, signal)
    }
  }

  async *#bytesOf(blob: Pick<Descriptor, 'digest' | 'size'>): AsyncGenerator<Uint8Array> {
    const opened = await this.#open(blob)
    try {
      for await (const piece of opened.read(0, blob.size, this.#order.signal)) yield Buffer.from(piece)
    } finally {
      opened.release()
    }
  }

  /** Undefined for an image with an index, whose platform was chosen there, and for an artifact. */
  async #platformOf({ digest, runnable }: OwnImage): Promise<string | undefined> {
    const [config] = runnable.content.blobs
    if (runnable.digest !== digest || config === undefined || config.size > MAX_CONFIG_BYTES) return undefined
    return platformText(parseJson((await buffer(this.#bytesOf(config))).toString()))
  }

  async #install(images: readonly OwnImage[]): Promise<LoadOutcome> {
    const { given, load } = this.#order
    if (load?.isOnly) return this.#unlessShadowed(await this.#load(images, load.engine))
    const pins = images.map((image): OwnImage & SentPin => {
      const all = manifestsBelow(this.#description, image.digest)
      const keys = Object.fromEntries(this.#blobsOf(all).map((blob) => [blob.digest, this.#description.keys.get(blob.digest)!]))
      return { ...image, all, blobs: this.#blobsOf(image.taken), sent: { ...given, keys } }
    })
    let outcome: LoadOutcome = {}
    await this.#parts.stored.name(pins, load && (async (remaining) => void (outcome = await this.#load(remaining, load.engine))))
    return this.#unlessShadowed(outcome)
  }

  /** Errors: image-unreachable. */
  #unlessShadowed(outcome: LoadOutcome): LoadOutcome {
    if (outcome.shadowedBy === undefined || allows(this.#order, 'image-unreachable')) return outcome
    throw fail('image-unreachable', { name: outcome.shadowedBy, variant: 'shadowed' })
  }

  async #load(given: readonly OwnImage[], wanted: NonNullable<ReceivedImages['load']>['engine']): Promise<LoadOutcome> {
    const [{ imageArchive }, { loadIntoEngine }] = await Promise.all([
      import('../../archives/write-archive.ts'),
      import('../../../../engines/images/load-image.ts'),
    ])
    // An engine refuses a whole archive for one chart in it. If there is nothing else, the engine decides.
    const real = given.filter(({ runnable }) => !isArtifact(runnable.content))
    const images = real.length > 0 ? real : given
    const loaded = [...new Set(images.map(({ runnable }) => runnable))].map((manifest) => ({
      names: images.flatMap(({ name, runnable }) => (runnable === manifest ? name : [])),
      mediaType: manifest.mediaType,
      manifest: manifest.bytes,
    }))
    const openBlob = async (digest: string, size: number): Promise<AsyncIterable<Uint8Array>> => this.#bytesOf({ digest, size })
    const options = { engine: wanted, signal: this.#order.signal }
    try {
      return await loadIntoEngine((format) => imageArchive(loaded, openBlob, format), options)
    } catch (error) {
      throw error instanceof EngineFailure ? fail(error.refusal.code, error.refusal.params as never, error) : error
    }
  }
}
