/**
 * The origin's side of `image send`: it takes an archive apart, puts its blobs into the store, and publishes their description
 * (docs/specs/12-images.md §12).
 */
import { mkdir, mkdtemp, open, rm, stat, writeFile } from 'node:fs/promises'
import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { rethrow } from '../../../../system/errno.ts'
import { fail, noRoom } from '../../../../system/errors.ts'
import { onAbort } from '../../../../system/waiting.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { keyOfBytes } from '../../../deliveries/contents/blobs/blob-key.ts'
import type { BlobSupply } from '../../../deliveries/contents/blobs/blob-supply.ts'
import type { ContentPublisher } from '../../../deliveries/contents/content-publisher.ts'
import { borrowedPieces } from '../../../deliveries/contents/pieces.ts'
import type { ImageArchive, PackedImages } from '../../../deliveries/orders/image-kind.ts'
import { writableBytes } from '../../../transfer/store/space/free-space.ts'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import { readImageArchive } from '../../archives/read-archive.ts'
import { isArtifact } from '../oci-manifest.ts'
import { encodeDescription, knownManifest, manifestsBelow, MAX_DESCRIPTION_BYTES, readDescription } from './image-description.ts'
import type { ImageDescription } from './image-description.ts'
import { namesOf, warningsOfIds } from './sent-names.ts'

export interface PackingParts extends Pick<Node, 'dataPlane'> {
  readonly supply: BlobSupply
  readonly publisher: Pick<ContentPublisher, 'passing' | 'want'>
}

/** Images shrink to about a third in gzip, and zeros to a thousandth. */
const MAX_USUAL_RATIO = 50

export class ImagePacking {
  readonly #parts: PackingParts
  readonly #folder: string
  readonly #emptied: Promise<void>
  /** The bytes below the folder, of all archives together. */
  #spooledBytes = 0

  /** Archives are taken apart below `folder`. The leftovers of an earlier process there are removed. */
  constructor(parts: PackingParts, folder: string) {
    this.#parts = parts
    this.#folder = folder
    // A failure is ignored here. It shows up later, when the folder is created.
    this.#emptied = rm(folder, { recursive: true, force: true }).catch(() => undefined)
  }

  /** See `ImageSends.pack`. */
  async pack(archive: ImageArchive, signal: AbortSignal): Promise<PackedImages> {
    const { supply, publisher } = this.#parts
    const unwritable = rethrow('data-dir', this.#folder)
    await this.#emptied
    await mkdir(this.#folder, { recursive: true, mode: 0o700 }).catch(unwritable)
    const work = await mkdtemp(join(this.#folder, 'archive-')).catch(unwritable)
    let [reservedBytes, usualBytes] = [0, Infinity]
    // A small archive in gzip may hold more than the disk does, so each file counts against the quota before it is written. If the archive
    // grows more than images do, its files also count as a content of unknown length, which `keep-free` limits.
    const reserve = async (bytes: number): Promise<void> => {
      reservedBytes += bytes
      this.#spooledBytes += bytes
      await this.#parts.dataPlane.checkQuota(this.#spooledBytes)
      if (reservedBytes > usualBytes) await this.#parts.dataPlane.checkGrowth(this.#spooledBytes, bytes)
      const freeBytes = await writableBytes(work).catch(unwritable)
      if (bytes > freeBytes) throw noRoom(work, bytes, freeBytes)
    }
    try {
      const source = await this.#open(archive, work, reserve, signal)
      if ('stream' in source) usualBytes = MAX_USUAL_RATIO * source.bytes
      const found = await readImageArchive(source, work, { signal, reserve, pick: archive.pick })
      const images = namesOf(found.images, archive.name)
      const keys = new Map<string, string>()
      for (const [digest, { path, size }] of found.blobs) {
        const key = await keyOfFile(path, digest, size)
        await supply.put({ digest, path, key }, signal)
        keys.set(digest, key)
        await rm(path)
      }
      const manifests = [...found.manifests].map(([digest, { mediaType, bytes }]) => knownManifest(digest, mediaType, bytes))
      const description = { manifests: new Map(manifests.map((one) => [one.digest, one])), keys }
      const bytes = encodeDescription(description)
      if (bytes.length > MAX_DESCRIPTION_BYTES)
        throw fail('usage', { reason: 'The manifests of these images are too large for one delivery. Send fewer images at a time.' })
      const file = join(work, 'description')
      await writeFile(file, bytes).catch(unwritable)
      const { ticket, sealed } = await publisher.passing(file, 'images')
      onAbort(signal, publisher.want(ticket.swarmId))
      const artifacts = images.filter(({ digest }) => isArtifact(description.manifests.get(digest)!.content)).map(({ name }) => name)
      const warnings = [...found.warnings, ...warningsOfIds(found.images, archive.name)]
      return {
        contentId: (await sealed).contentId,
        images,
        bytes: largestShare(description, images),
        artifacts,
        warnings,
        edited: found.edited,
      }
    } finally {
      this.#spooledBytes -= reservedBytes
      await rm(work, { recursive: true, force: true })
    }
  }

  /** See `ImageSends.keep`. */
  async keep(contentId: string, signal: AbortSignal): Promise<void> {
    const { dataPlane, supply } = this.#parts
    if ((await dataPlane.content(contentId))?.state !== 'complete') return
    for (const digest of (await readDescription(this.#parts, contentId, signal)).keys.keys()) {
      const held = await supply.held(digest)
      if (held !== undefined) onAbort(signal, dataPlane.beginDelivery(held, 0))
    }
  }

  async #open(
    { source }: ImageArchive,
    work: string,
    reserve: (bytes: number) => Promise<void>,
    signal: AbortSignal,
  ): Promise<{ folder: string } | { stream: AsyncIterable<Uint8Array>; bytes: number }> {
    const { dataPlane } = this.#parts
    if (source.kind === 'path') {
      const { path } = source
      const found = await stat(path).catch(rethrow('read-path', path))
      if (found.isDirectory()) return { folder: path }
      // Opening a pipe could wait for ever.
      if (!found.isFile()) throw fail('usage', { reason: `${path} is neither a file nor a directory.` })
      return { stream: fileBytes(path), bytes: found.size }
    }
    const content = source.kind === 'id' ? await dataPlane.content(source.id) : undefined
    if (content?.state !== 'complete')
      throw fail('usage', { reason: "The archive of an image must be a path of the agent's machine, or a content that its store has." })
    if (content.mediaType !== TREE_MEDIA_TYPE)
      return { stream: copied(borrowedPieces(dataPlane, content.id, signal)), bytes: content.haveBytes }
    const folder = join(work, 'layout')
    await reserve(content.haveBytes)
    await dataPlane.output(
      content.id,
      folder,
      { roots: [work], mayBeReserved: true, placing: { isUnprivileged: true } },
      () => undefined,
      signal,
    )
    return { folder }
  }
}

async function* fileBytes(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(path, { highWaterMark: 1024 * 1024 })
  } catch (error) {
    rethrow('read-path', path)(error)
  }
}

/** Copies each piece, because the reader of archives may keep one after it has asked for the next. */
async function* copied(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const piece of pieces) yield Buffer.from(piece)
}

async function keyOfFile(path: string, digest: string, size: number): Promise<string> {
  const file = await open(path)
  const read = async (offset: number, length: number): Promise<Buffer> => (await file.read(Buffer.alloc(length), 0, length, offset)).buffer
  return keyOfBytes(read, digest, size).finally(() => file.close())
}

/** The bytes of a receiver that takes the largest platform of each image. */
function largestShare(description: ImageDescription, images: PackedImages['images']): number {
  const sum = (blobs: readonly { size: number }[]): number => blobs.reduce((total, { size }) => total + size, 0)
  const blobs = images.flatMap(({ digest }) => {
    const platforms = manifestsBelow(description, digest).map(({ content }) =>
      content.blobs.filter((one) => description.keys.has(one.digest)),
    )
    return platforms.toSorted((a, b) => sum(b) - sum(a))[0] ?? []
  })
  return sum([...new Map(blobs.map((blob) => [blob.digest, blob])).values()])
}
