/**
 * Reads the chunks of one content. Every read verifies them and drops the bad ones, unless they are fresh (fresh-chunks.ts) and lie in the
 * store's own file.
 */
import { assert } from '../../../core/lib/assert.ts'
import { remember } from '../../../core/lib/remember.ts'
import { chunksOf, readVerified, runsOf } from './verification.ts'
import type { ContentCore } from './content-core.ts'

/** How many recent reads are cached: those of one chunk, and those across its ends. */
const MAX_NEAR = 4

export class ContentReader {
  readonly #content: ContentCore
  /** Cache of the last verified reads. One chunk of a directory may span hundreds of files, and each read opens them all. */
  readonly #near: Map<string, Promise<Uint8Array>> = new Map()

  constructor(content: ContentCore) {
    this.#content = content
  }

  async read(firstChunk: number, count: number, into?: Uint8Array, isCallerVerifying = false): Promise<Uint8Array> {
    const content = this.#content
    if (!content.have.hasRange(firstChunk, count)) throw content.incomplete()
    const { manifest, placements } = content.load()
    const position = manifest.chunkOffset(firstChunk)
    const bytes = manifest.chunkOffset(firstChunk + count) - position
    const buffer = into ?? Buffer.allocUnsafe(bytes)
    assert(buffer.length === bytes, 'a buffer as long as what is read')
    const isOwn = placements.length === 0 && !content.isShared && !content.loans.has(firstChunk, count)
    if (isOwn && (isCallerVerifying || content.fresh.has(firstChunk, count)) && (await this.#readAt(position, buffer))) return buffer
    return this.#readChecked(firstChunk, count, buffer)
  }

  async readBytes(offset: number, length: number, isChecked = false, spare?: Uint8Array): Promise<Uint8Array> {
    const content = this.#content
    const { manifest, placements } = content.load()
    assert(offset >= 0 && length >= 0, 'a range of bytes')
    if (length === 0) return new Uint8Array(0)
    if (offset + length > manifest.knownBytes) throw content.incomplete()
    const [first, count] = chunksOf(manifest, offset, length)
    if (!content.have.hasRange(first, count)) throw content.incomplete()
    const isOwn =
      !isChecked && !content.isShared && !content.loans.has(first, count) && placements.every(({ start }) => offset + length <= start)
    const inSpare = (bytes: number): Uint8Array | undefined =>
      spare !== undefined && spare.length >= bytes ? spare.subarray(0, bytes) : undefined
    if (isOwn && content.fresh.has(first, count)) {
      const buffer = inSpare(length) ?? Buffer.allocUnsafe(length)
      if (await this.#readAt(offset, buffer)) return buffer
    }
    const into = inSpare(manifest.rangeBytes(first, count))
    const at = offset - manifest.chunkOffset(first)
    return (await (into === undefined ? this.#readNear(first, count) : this.#readChecked(first, count, into))).subarray(at, at + length)
  }

  /** See `ContentState.requireGood`. */
  async requireGood(offset: number, length: number): Promise<void> {
    const content = this.#content
    if (length === 0 || content.placedAt !== undefined) return
    let buffer = Buffer.alloc(0)
    for (const [first, count] of runsOf(content.manifest, [chunksOf(content.manifest, offset, length)])) {
      if (content.fresh.has(first, count)) continue
      const bytes = content.manifest.rangeBytes(first, count)
      if (bytes > buffer.length) buffer = Buffer.allocUnsafeSlow(bytes)
      await this.#readChecked(first, count, buffer.subarray(0, bytes))
    }
  }

  /** Empties the cache, once nobody holds the content. */
  forget(): void {
    this.#near.clear()
  }

  /** Reads verified chunks through a small cache. A reader of consecutive small files asks for the same chunks repeatedly. */
  #readNear(firstChunk: number, count: number): Promise<Uint8Array> {
    const content = this.#content
    const key = `${firstChunk} ${count}`
    const known = this.#near.get(key)
    if (known !== undefined) return known
    const bytes = content.load().manifest.rangeBytes(firstChunk, count)
    const reading = this.#readChecked(firstChunk, count, Buffer.allocUnsafe(bytes))
    if (!content.isHeld || count > 2) return reading
    remember(this.#near, key, reading, MAX_NEAR)
    reading.catch(() => this.#near.delete(key))
    return reading
  }

  async #readChecked(firstChunk: number, count: number, buffer: Uint8Array): Promise<Uint8Array> {
    const content = this.#content
    const { manifest } = content.load()
    const { data } = content
    const bad = await readVerified(manifest, content.location.sources(), firstChunk, count, buffer)
    if (bad.length === 0) return buffer
    content.checkUsable()
    // The bytes have moved during the read.
    if (content.data !== data) return this.#readChecked(firstChunk, count, buffer)
    // While an output renames its files, one may be found under neither name for a moment.
    if (!content.isHandingOver) await content.dropBad(bad)
    throw content.incomplete()
  }

  /** Fills a buffer from the data file. False if the file is too short or cannot be read; a verified read then finds the bad chunks. */
  async #readAt(position: number, buffer: Uint8Array): Promise<boolean> {
    const content = this.#content
    content.pages.used(position, buffer.length)
    return (await content.data.read(buffer, position).catch(() => -1)) === buffer.length
  }
}
