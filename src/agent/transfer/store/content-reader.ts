/** Reads the chunks of one content. Bytes that lie in files of the machine are verified on every read, and bad chunks are dropped. */
import { assert } from '../../../core/lib/assert.ts'
import { remember } from '../../base/remember.ts'
import { chunksOf, readVerified } from './verification.ts'
import type { ContentCore } from './content-core.ts'

/** How many recent reads are cached: those of one chunk, and those across its ends. */
const MAX_NEAR = 4

export class ContentReader {
  readonly #content: ContentCore
  /**
   * Cache of the last reads from files of the machine. One chunk of a directory may span hundreds of files, and each read opens them all.
   */
  readonly #near: Map<string, Promise<Uint8Array>> = new Map()

  constructor(content: ContentCore) {
    this.#content = content
  }

  async read(firstChunk: number, count: number, into?: Uint8Array): Promise<Uint8Array> {
    const content = this.#content
    if (!content.have.hasRange(firstChunk, count)) throw content.incomplete()
    const { manifest, placements } = content.load()
    const position = manifest.chunkOffset(firstChunk)
    const bytes = manifest.chunkOffset(firstChunk + count) - position
    if (placements.length === 0 && !content.isShared && !content.loans.has(firstChunk, count)) return this.#readAt(position, bytes, into)
    return this.#readChecked(firstChunk, count, into ?? Buffer.allocUnsafe(bytes))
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
    const bytes = isOwn ? length : manifest.rangeBytes(first, count)
    const into = spare !== undefined && spare.length >= bytes ? spare.subarray(0, bytes) : undefined
    if (isOwn) return this.#readAt(offset, length, into)
    const at = offset - manifest.chunkOffset(first)
    return (await (into === undefined ? this.#readNear(first, count) : this.#readChecked(first, count, into))).subarray(at, at + length)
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
    const bad = await readVerified(manifest, content.location.sources(), firstChunk, count, buffer)
    if (bad.length === 0) return buffer
    // While an output renames its files, one may be found under neither name for a moment.
    if (!content.isHandingOver) await content.drop(bad)
    throw content.incomplete()
  }

  async #readAt(position: number, bytes: number, into?: Uint8Array): Promise<Uint8Array> {
    const content = this.#content
    assert(into === undefined || into.length === bytes, 'a buffer as long as what is read')
    const buffer = into ?? Buffer.allocUnsafe(bytes)
    content.pages.used(position, bytes)
    const read = await content.data.read(buffer, position).catch(content.onDiskError)
    if (read < bytes) throw content.damage(`its data file ends at byte ${position + read}`)
    return buffer
  }
}
