/**
 * Cuts and hashes a range of a download while its bytes arrive and are still in the processor's cache. That saves reading them back.
 *
 * The chunks in front of the range are not known yet, so the cutter assumes that a chunk begins at its first byte. A chunk's length depends
 * only on where it begins. The assumed and the true boundaries therefore stay the same once they have met, which takes a few chunks. The
 * block cutter uses a guessed chunk only if it begins at a true boundary, so a wrong guess costs time and nothing else.
 */
import { MAX_CHUNK_FACTOR } from '../../../../core/content/chunk-size.ts'
import { Chunker } from '../../../../core/content/chunker.ts'
import { HASH_BYTES } from '../../../../core/content/primitives.ts'
import { scanArea, type ScanArea } from '../../../../core/content/scan-kernel.ts'
import { Blake3Hasher } from '../../../../system/native/blake-hash.ts'
import type { ChunkGuesser, GuessedChunks } from '../../sources/ranges/guessed-chunks.ts'
import { blake3 } from '../blake3.ts'

/** The scan reads only its own memory. Bytes are copied there in pieces that stay in the processor's cache. */
const PIECE_BYTES = 128 * 1024

/** All cutters of this thread share it. */
let area: ScanArea | undefined

export class RangeCutter implements ChunkGuesser {
  readonly #area: ScanArea = (area ??= scanArea(PIECE_BYTES))
  readonly #chunker: Chunker
  readonly #maxChunkBytes: number
  /** The chunks that have not been taken yet, and where they begin. */
  #position: number
  #lengths: number[] = []
  #hashes: Uint8Array[] = []
  /** Has the bytes of the open chunk. */
  #hasher: Blake3Hasher | undefined
  #hasGivenUp = false

  constructor(position: number, averageBytes: number) {
    this.#chunker = new Chunker(averageBytes, this.#area.scan)
    this.#maxChunkBytes = MAX_CHUNK_FACTOR * averageBytes
    this.#position = position
  }

  push(bytes: Uint8Array): void {
    if (this.#hasGivenUp) return
    let at = -this.#chunker.pendingBytes
    for (const length of this.#cut(bytes)) {
      // Bytes without any boundary, such as the zeros of a disk image, are cut at the maximum length. There the guesses never become right.
      if ((this.#hasGivenUp = length === this.#maxChunkBytes)) return
      const end = bytes.subarray(Math.max(0, at), (at += length))
      this.#lengths.push(length)
      this.#hashes.push(this.#hasher?.update(end).digestBuffer() ?? blake3(end))
      this.#hasher = undefined
    }
    if (at < bytes.length) (this.#hasher ??= new Blake3Hasher()).update(bytes.subarray(Math.max(0, at)))
  }

  take(): GuessedChunks | undefined {
    const [position, lengths] = [this.#position, this.#lengths]
    if (lengths.length === 0) return undefined
    const hashes = new Uint8Array(lengths.length * HASH_BYTES)
    for (const [index, hash] of this.#hashes.entries()) hashes.set(hash, index * HASH_BYTES)
    this.#position = lengths.reduce((end, length) => end + length, position)
    this.#lengths = []
    this.#hashes = []
    return { position, end: this.#position, lengths, hashes }
  }

  #cut(bytes: Uint8Array): number[] {
    const lengths: number[] = []
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = bytes.subarray(at, at + PIECE_BYTES)
      this.#area.bytes.set(piece)
      lengths.push(...this.#chunker.push(this.#area.bytes.subarray(0, piece.length)))
    }
    return lengths
  }
}
