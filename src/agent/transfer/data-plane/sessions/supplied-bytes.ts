/**
 * Takes the bytes of a content that this node makes in order, such as an image's layer that is rebuilt from its last build. While they
 * come, peers are asked only for chunks that are wrong or skipped.
 *
 * The bytes are not trusted: the peer machine verifies each chunk like those of a neighbour.
 */
import type { Manifest } from '../../../../core/content/index.ts'
import { LARGEST_SLAB_BYTES } from '../buffers/slabs.ts'

/** The content's session, as the supply sees it. */
export interface SuppliedHost {
  readonly manifest: Pick<Manifest, 'knownBytes' | 'chunkAt' | 'chunkOffset' | 'chunkBytes'>
  isMissing(chunk: number): boolean
  /** Missing chunks from this one on are not to be asked for; Infinity: all are. */
  hold(fromChunk: number): void
  /** Takes consecutive, unverified chunks. Their bytes come in parts, and are copied. */
  bring(firstChunk: number, count: number, parts: readonly Uint8Array[]): void
  /** Resolves once the disk is not far behind. Bytes can be made faster than it takes them, and would pile up in memory. */
  caughtUp(): Promise<void>
  /** Bytes that were added are not needed any more. */
  spent(bytes: Uint8Array): void
}

/** Bytes that may wait for their entries in the manifest before no more are taken. */
const MAX_WAITING_BYTES = 8 * 1024 * 1024

export class SuppliedBytes {
  readonly #host: SuppliedHost
  /** The waiting bytes, which are consecutive and begin at the offset `#from`. */
  #parts: Uint8Array[] = []
  /** Bytes of the first part that were taken already. */
  #taken = 0
  #from = 0
  #length = 0
  readonly #waiting: (() => void)[] = []
  /** No more bytes come. Those that are here wait for their entries in the manifest. */
  #isOver = false
  isEnded = false

  constructor(host: SuppliedHost) {
    this.#host = host
    host.hold(0)
  }

  /** Takes the next bytes; resolves when more can be taken. Bytes may be left out. */
  async add(offset: number, bytes: Uint8Array): Promise<void> {
    if (this.isEnded || this.#isOver) return
    if (offset !== this.#from + this.#length) {
      // The bytes before the gap would be lost if their entries are still to come.
      while (this.#length > 0 && this.#from + this.#length > this.#host.manifest.knownBytes && !this.isEnded) await this.#grown()
      if (this.isEnded) return
      this.#leaveOut(offset)
    }
    this.#parts.push(bytes)
    this.#length += bytes.length
    this.#take()
    while (this.#length > MAX_WAITING_BYTES && !this.isEnded) await this.#grown()
    await this.#host.caughtUp()
  }

  /** The manifest knows more. */
  grew(): void {
    this.#take()
    for (const goOn of this.#waiting.splice(0)) goOn()
    if (this.#isOver) this.finish()
  }

  /**
   * Ends the supply, so that the rest is requested from peers. Bytes beyond the known manifest are kept until their entries arrive, since
   * peers cannot be asked for them before that.
   */
  finish(): void {
    this.#isOver = true
    if (this.#length === 0 || this.#from < this.#host.manifest.knownBytes) this.end()
  }

  /** Nothing more is taken. */
  end(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.#parts = []
    for (const goOn of this.#waiting.splice(0)) goOn()
    this.#host.hold(Infinity)
  }

  #grown(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  #leaveOut(offset: number): void {
    const { manifest } = this.#host
    this.#parts = []
    this.#taken = 0
    this.#length = 0
    this.#from = offset
    if (offset < manifest.knownBytes) this.#host.hold(manifest.chunkAt(offset))
  }

  #take(): void {
    const { manifest } = this.#host
    while (!this.isEnded && this.#length > 0 && this.#from < manifest.knownBytes) {
      const first = manifest.chunkAt(this.#from)
      const start = manifest.chunkOffset(first)
      // The beginning of this chunk was left out.
      if (start < this.#from) {
        const rest = start + manifest.chunkBytes(first) - this.#from
        if (rest > this.#length) return
        this.#drop(rest)
        continue
      }
      const lengths = this.#wholeChunks(first)
      if (lengths.length === 0) return
      const bytes = lengths.reduce((sum, length) => sum + length, 0)
      this.#bring(first, lengths, bytes)
      this.#drop(bytes)
    }
  }

  /** Lengths of the chunks from one on that are here as a whole. */
  #wholeChunks(first: number): number[] {
    const { manifest } = this.#host
    const lengths: number[] = []
    for (let end = 0; this.#from + end < manifest.knownBytes;) {
      const length = manifest.chunkBytes(first + lengths.length)
      end += length
      if (end > this.#length || (end > LARGEST_SLAB_BYTES && lengths.length > 0)) break
      lengths.push(length)
    }
    return lengths
  }

  #bring(first: number, lengths: readonly number[], bytes: number): void {
    const host = this.#host
    host.bring(first, lengths.length, this.#views(0, bytes))
    const end = first + lengths.length
    // One chunk that is wrong spoils all that is brought with it.
    let at = 0
    let lastWrong = -1
    for (let chunk = first; chunk < end; chunk++) {
      const length = lengths[chunk - first]!
      if (host.isMissing(chunk) && lengths.length > 1 && !this.isEnded) host.bring(chunk, 1, this.#views(at, length))
      if (host.isMissing(chunk)) lastWrong = chunk
      at += length
    }
    if (lastWrong >= 0) host.hold(lastWrong + 1)
  }

  /** Views of so many waiting bytes, from an offset among them on. */
  #views(offset: number, count: number): Uint8Array[] {
    const views: Uint8Array[] = []
    let from = this.#taken + offset
    for (const part of this.#parts) {
      if (from < part.length && from + count > 0) views.push(part.subarray(Math.max(0, from), from + count))
      from -= part.length
    }
    return views
  }

  /** Takes so many bytes away from the front. */
  #drop(count: number): void {
    this.#from += count
    this.#length -= count
    this.#taken += count
    for (let [first] = this.#parts; first !== undefined && this.#taken >= first.length; [first] = this.#parts) {
      this.#taken -= first.length
      this.#parts.shift()
      this.#host.spent(first)
    }
  }
}
