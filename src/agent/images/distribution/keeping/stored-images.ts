/**
 * Removes, pins and unpins images on this node, and names those that were sent. Images share blobs, so a blob is removed or unpinned only
 * with the last image that has it.
 *
 * A name has one pin, which a send, a user or both have set. A send never ends a user's pin: it moves that pin to the image's digest.
 *
 * Each change can be repeated after a crash. A pin is recorded after its blobs are pinned, and a removal after its blobs are gone.
 */
import { defined } from '../../../../core/lib/json/optional-fields.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { Queues } from '../../../../system/queues.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { BlobSupply } from '../../../deliveries/contents/blobs/blob-supply.ts'
import type { ImageAction, ImageReceipt } from '../image-info.ts'
import type { ImageBook } from '../metadata/image-book.ts'
import type { ImageDigests, ImageRecord, KnownManifest, Pin, PulledName, Sending } from '../metadata/image-knowledge.ts'
import { isMeant, isSame } from '../metadata/image-views.ts'
import { inlineBytes, type Descriptor } from '../oci-manifest.ts'
import { formatImage, isDigest, type ImageName } from '../reference.ts'

export interface StoredImagesParts extends Pick<Node, 'dataPlane' | 'clock' | 'log'> {
  readonly book: ImageBook
  readonly supply: BlobSupply
}

/** The result of a change on one node. No digests mean that there was nothing to change. */
export type Changed = Pick<ImageReceipt, 'digests' | 'bytes'>

/** A sent image whose blobs are here. */
export interface SentPin extends PulledName {
  readonly sent: Sending
  /** The manifests of all its platforms, and those of this machine's. */
  readonly all: readonly KnownManifest[]
  readonly taken: readonly KnownManifest[]
  readonly blobs: readonly Descriptor[]
}

const MAX_PINS = 1024

export class StoredImages {
  readonly #parts: StoredImagesParts
  readonly #changes = new Queues()
  /** An engine may take minutes to load an image, so loads wait only for each other. */
  readonly #loads = new Queues()

  constructor(parts: StoredImagesParts) {
    this.#parts = parts
  }

  /** `image` has a tag or a digest. Errors: image-not-here, image-pinned, content-in-use, overloaded, data-dir-unusable, no-space. */
  change(action: ImageAction, image: ImageName, isForced: boolean): Promise<Changed> {
    return this.#changes.run('', async () => {
      const changed = await (action === 'remove' ? this.#remove(image, isForced) : action === 'pin' ? this.#pin(image) : this.#unpin(image))
      if (changed.digests.length > 0)
        this.#parts.log.info({ action, image: formatImage(image), ...changed }, 'an image was changed, as was ordered')
      return changed
    })
  }

  /** Whether a name means an image that was sent here. */
  isSent(image: ImageName): boolean {
    return this.#sentPin(image) !== undefined
  }

  /**
   * Pins sent images under their names, after `load` has put them into an engine. A name that a newer order has given to another image is
   * left out of both. Errors: delivery-superseded if no name remains, image-limit, data-dir-unusable, no-space, those of `load`.
   */
  name<Image extends SentPin>(images: readonly Image[], load?: (images: readonly Image[]) => Promise<void>): Promise<void> {
    if (load === undefined) return this.#changes.run('', () => this.#name(this.#remaining(images)))
    // The next load waits for this one's pins too, because it compares its rank with theirs.
    return this.#loads.run('', async () => {
      const remaining = this.#remaining(images)
      await load(remaining)
      await this.name(remaining)
    })
  }

  async #name(images: readonly SentPin[]): Promise<void> {
    const { book, clock } = this.#parts
    // If a newer order has sent the same image, the name keeps that order's rank.
    for (const image of images.filter((one) => this.#newerPin(one) === undefined)) {
      const { repository, tag, digest, sent, all, taken, blobs } = image
      const digests = { manifests: all.map((one) => one.digest), blobs: blobs.map((one) => one.digest) }
      const records = all.flatMap((one) => book.known.recordsOf(one, taken.includes(one) ? repository : undefined))
      const at = clock.now()
      const pins = [...this.#displacedBy(image), { t: 'pin', repository, tag, digest, at, sent, ...digests } as const]
      await this.#keep(
        pins.map((pin) => this.#joined(pin)),
        blobs,
        records,
      )
      book.note({ t: 'pull', repository, tag, digest, at })
    }
  }

  /** The images whose names no newer order has given to other images. Errors: delivery-superseded if there are none, image-limit. */
  #remaining<Image extends SentPin>(images: readonly Image[]): Image[] {
    const remaining = images.filter((image) => (this.#newerPin(image) ?? image).digest === image.digest)
    if (remaining.length === 0) {
      const { id: newer, from, rank } = this.#newerPin(images[0]!)!.sent!
      throw fail('delivery-superseded', { path: nameOf(images[0]!), newer, from, time: new Date(rank).toISOString() })
    }
    this.#mustHaveRoom(remaining)
    return remaining
  }

  /** The pin of an image's name, if a newer order has set it. */
  #newerPin(image: SentPin): Pin | undefined {
    const pin = this.#pinOfName(image)
    return pin?.sent !== undefined && pin.sent.rank > image.sent.rank ? pin : undefined
  }

  /** If a user has pinned another image under this image's name, returns that pin without its tag. */
  #displacedBy(image: PulledName): Pin[] {
    const former = this.#pinOfName(image)
    return former !== undefined && isUserPin(former) && former.digest !== image.digest ? [{ ...former, tag: undefined }] : []
  }

  /** Adds to a new pin the present pin of the same name and image, so that neither a send nor a user loses its claim. */
  #joined(pin: Pin): Pin {
    const former = this.#pinOfName(pin)
    if (former?.digest !== pin.digest) return pin
    const union = (list: keyof ImageDigests): string[] => [...new Set([...former[list], ...pin[list]])]
    return {
      ...former,
      ...defined(pin),
      manifests: union('manifests'),
      blobs: union('blobs'),
      isUserPin: isUserPin(former) || isUserPin(pin),
    }
  }

  #sentPin(image: ImageName): Pin | undefined {
    return this.#parts.book.known.pins().find((one) => one.sent !== undefined && isMeant(image, one))
  }

  #pinOfName(image: PulledName): Pin | undefined {
    return this.#parts.book.known.pins().find((one) => nameOf(one) === nameOf(image))
  }

  #mustHaveRoom(images: readonly PulledName[]): void {
    const added = images.filter((image) => this.#pinOfName(image) === undefined || this.#displacedBy(image).length > 0).length
    if (this.#parts.book.known.pins().length + added > MAX_PINS) throw fail('image-limit', { limit: MAX_PINS })
  }

  async #pin(image: ImageName): Promise<Changed> {
    const { book, clock } = this.#parts
    const { known } = book
    const name = formatImage(image)
    const sent = this.#sentPin(image)
    const pull = sent ?? [...known.pins(), ...known.pulls()].findLast((one) => isMeant(image, one))
    if (pull === undefined) throw fail('image-not-here', { name, reason: 'it was not pulled through this node' })
    const { repository, digest } = pull
    const { manifests, blobs } = await this.#wholeParts(pull, name)
    const digests = { manifests: manifests.map((one) => one.digest), blobs: blobs.map((one) => one.digest) }
    // If a sent image hides the tag, the registry's image is pinned by its digest.
    const tag = this.#pinOfName({ ...pull, tag: image.tag })?.sent === undefined ? image.tag : undefined
    const pin: Pin =
      sent === undefined ? { t: 'pin', repository, tag, digest, at: clock.now(), ...digests } : { ...sent, ...digests, isUserPin: true }
    if (sent === undefined && known.pins().length >= MAX_PINS)
      throw fail('overloaded', { reason: `${MAX_PINS} images are pinned here already` })
    await this.#keep(
      [this.#joined(pin)],
      blobs,
      manifests.flatMap((manifest) => known.recordsOf(manifest, repository)),
    )
    return { digests: [digest], bytes: blobs.reduce((sum, { size }) => sum + size, 0) }
  }

  /**
   * Replaces the pins of some names. `blobs` and `manifests` are those of the last pin; the others are pinned already. The manifests are
   * written again after the pins, because a replay of the log may have evicted the earlier records by the time it reaches the pins.
   */
  async #keep(pins: readonly Pin[], blobs: readonly Descriptor[], manifests: readonly ImageRecord[]): Promise<void> {
    const { book, dataPlane, supply } = this.#parts
    const formers = pins.map((pin) => this.#pinOfName(pin))
    try {
      for (const blob of blobs) {
        const contentId = await supply.held(blob.digest)
        if (contentId !== undefined) await dataPlane.pin(contentId)
        else if (inlineBytes(blob) === undefined)
          throw fail('image-not-here', { name: nameOf(pins.at(-1)!), reason: 'a layer of it was just evicted' })
      }
      await book.noteDurably([...pins, ...manifests])
    } catch (error) {
      for (const [index, pin] of pins.entries()) book.note(formers[index] ?? unpinOf(pin))
      await this.#release(blobs.map(({ digest }) => digest))
      throw error
    }
    await this.#release(formers.flatMap((former) => former?.blobs ?? []))
  }

  /** The indexes of an image, and the platforms of which all blobs are here. Errors: image-not-here. */
  async #wholeParts(pull: PulledName, name: string): Promise<{ manifests: KnownManifest[]; blobs: Descriptor[] }> {
    const { book, supply } = this.#parts
    const all = book.known.manifestsOf(pull)
    const isHere = async (blob: Descriptor): Promise<boolean> =>
      inlineBytes(blob) !== undefined || (await supply.held(blob.digest)) !== undefined
    const manifests: KnownManifest[] = []
    for (const one of all)
      if (one.content.fault === undefined && !(await Promise.all(one.content.blobs.map(isHere))).includes(false)) manifests.push(one)
    const attestations = all.flatMap(({ content }) =>
      content.manifests.flatMap((entry) => (entry.isAttestation === true ? entry.digest : [])),
    )
    if (!manifests.some(({ digest, content }) => content.blobs.length > 0 && !attestations.includes(digest)))
      throw fail('image-not-here', { name, reason: "some of its layers are not in this node's store" })
    return {
      manifests,
      blobs: [...new Map(manifests.flatMap(({ content }) => content.blobs.map((one) => [one.digest, one] as const))).values()],
    }
  }

  async #unpin(image: ImageName, isRemoved = false): Promise<Changed> {
    const { book } = this.#parts
    const meant = book.known.pins().filter((pin) => isMeant(image, pin))
    const pins = meant.filter((pin) => isRemoved || isUserPin(pin))
    if (pins.length === 0 && meant.length > 0) throw fail('image-pinned', { name: formatImage(image), variant: 'sent' })
    await book.noteDurably(pins.map((pin) => (isRemoved || pin.sent === undefined ? unpinOf(pin) : { ...pin, isUserPin: false })))
    return { digests: digestsOf(pins), bytes: await this.#release(pins.flatMap(({ blobs }) => blobs)) }
  }

  /** Unpins the blobs that no pin lists, and returns their total size. */
  async #release(blobs: readonly string[]): Promise<number> {
    const { book, dataPlane, supply } = this.#parts
    const pinned = new Set(book.known.pins().flatMap((pin) => pin.blobs))
    let bytes = 0
    for (const digest of new Set(blobs)) {
      const contentId = pinned.has(digest) ? undefined : await supply.held(digest)
      if (contentId === undefined) continue
      bytes += (await dataPlane.content(contentId))?.haveBytes ?? 0
      await dataPlane.unpin(contentId)
    }
    return bytes
  }

  async #remove(image: ImageName, isForced: boolean): Promise<Changed> {
    const { book } = this.#parts
    const { known } = book
    if (!isForced && known.pins().some((pin) => isUserPin(pin) && isMeant(image, pin)))
      throw fail('image-pinned', { name: formatImage(image) })
    const listed = [...known.pins(), ...known.pulls()]
    const meant = listed.filter((one) => isMeant(image, one))
    const others = listed.filter((one) => !meant.includes(one)).map((one) => this.#digestsOf(one))
    const kept = new Set(others.flatMap(({ manifests, blobs }) => [...manifests, ...blobs]))
    const unlisted = this.#unlisted(image).filter((one) => !meant.some((pull) => isSame(pull, one)))
    await this.#unpin(image, true)
    const records: ImageRecord[] = []
    let bytes = 0
    for (const { repository, tag, digest } of [...meant, ...unlisted]) {
      const all = this.#digestsOf({ repository, digest })
      const [manifests, blobs] = [all.manifests.filter((one) => !kept.has(one)), all.blobs.filter((one) => !kept.has(one))]
      for (const blob of blobs) bytes += await this.#removeBlob(blob, isForced)
      records.push({ t: 'removed', repository, tag, digest, manifests, blobs })
    }
    await book.noteDurably(records)
    return { digests: digestsOf(meant.length > 0 || bytes === 0 ? meant : unlisted), bytes }
  }

  /** The images of this name that no pull lists: a pull may have failed halfway, or its tag may have moved on. */
  #unlisted(image: ImageName): PulledName[] {
    const repository = formatImage({ host: image.host, name: image.name })
    const named = this.#parts.book.known
      .references(repository)
      .map(({ reference, digest }) => ({ repository, tag: isDigest(reference) ? undefined : reference, digest }))
    return [...named, ...(image.digest === undefined ? [] : [{ repository, digest: image.digest }])].filter((one) => isMeant(image, one))
  }

  #digestsOf(image: PulledName): ImageDigests {
    const { known } = this.#parts.book
    const manifests = known.isGiven(image.repository, image.digest) ? known.manifestsOf(image) : []
    return {
      manifests: manifests.map(({ digest }) => digest),
      blobs: manifests.flatMap(({ content }) => content.blobs.map(({ digest }) => digest)),
    }
  }

  /** Removes a blob, and returns the number of bytes freed. A content that was also delivered as a file stays. */
  async #removeBlob(digest: string, isForced: boolean): Promise<number> {
    const { dataPlane, supply } = this.#parts
    const contentId = await supply.held(digest)
    const content = contentId === undefined ? undefined : await dataPlane.content(contentId)
    if (content === undefined || content.kept === 'last-version' || content.kept === 'former-version') return 0
    try {
      if (content.pinned && isForced) await dataPlane.unpin(content.id)
      await dataPlane.remove(content.id)
    } catch (error) {
      // The store may have evicted the content in the meantime.
      if (!isPolycastError(error, 'content-not-found')) throw error
    }
    return content.haveBytes
  }
}

function isUserPin(pin: Pin): boolean {
  return pin.sent === undefined || pin.isUserPin === true
}

function unpinOf({ repository, tag, digest }: PulledName): ImageRecord {
  return { t: 'unpin', repository, tag, digest }
}

function nameOf({ repository, tag, digest }: PulledName): string {
  return tag === undefined ? `${repository}@${digest}` : `${repository}:${tag}`
}

function digestsOf(images: readonly PulledName[]): string[] {
  return [...new Set(images.map(({ digest }) => digest))]
}
