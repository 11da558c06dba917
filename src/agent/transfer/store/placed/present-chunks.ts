/** The chunks of files that are at a destination but belong to no content, for instance because rsync put them there. Only hints. */
import { HASH_BYTES } from '../../../../core/content/primitives.ts'
import { equalBytes } from '../../../../core/lib/bytes.ts'
import type { RunBatch } from '../../../../outputs/disk/file-batches.ts'
import { FileList, type FileColumns } from '../../../../outputs/disk/file-list.ts'
import type { Lender } from './loans.ts'
import { Placement } from './placement.ts'

export class PresentChunks implements Lender {
  readonly placedAt: string
  readonly isRemoved: boolean = false
  readonly laterVersions: undefined
  readonly #placement: Placement
  readonly #runBatch: RunBatch
  readonly #hashes: Uint8Array
  readonly #offsets: number[] = [0]
  /** The number of a chunk, by the first bytes of its hash. */
  readonly #chunks: Map<number, number> = new Map()

  /** The chunks are those of the files at `dest`, one after the other. */
  constructor(
    dest: string,
    { files, lengths, hashes }: { files: FileColumns; lengths: readonly number[]; hashes: Uint8Array },
    runBatch: RunBatch,
  ) {
    this.placedAt = dest
    this.#placement = new Placement(new FileList(files))
    this.#runBatch = runBatch
    this.#hashes = hashes
    for (const [chunk, length] of lengths.entries()) {
      this.#offsets.push(this.#offsets[chunk]! + length)
      this.#chunks.set(keyOf(hashes.subarray(chunk * HASH_BYTES)), chunk)
    }
  }

  get totalBytes(): number {
    return this.#offsets.at(-1)!
  }

  find(hash: Uint8Array): number | undefined {
    const chunk = this.#chunks.get(keyOf(hash))
    return chunk !== undefined && this.has(chunk, hash) ? chunk : undefined
  }

  has(chunk: number, hash: Uint8Array): boolean {
    return equalBytes(this.#hashes.subarray(chunk * HASH_BYTES, (chunk + 1) * HASH_BYTES), hash)
  }

  /** The unverified bytes of consecutive chunks. They are fewer if a file is gone. */
  async read(chunk: number, count: number, into?: Uint8Array): Promise<Uint8Array> {
    const buffer = into ?? Buffer.allocUnsafe(this.#offsets[chunk + count]! - this.#offsets[chunk]!)
    return buffer.subarray(0, await this.#placement.read(buffer, this.#offsets[chunk]!, this.#runBatch))
  }
}

function keyOf(hash: Uint8Array): number {
  return Buffer.from(hash.buffer, hash.byteOffset, HASH_BYTES).readUIntBE(0, 6)
}
