/**
 * Finds the chunks of a content that lies in files, and reads only the bytes whose chunks are not known from an earlier version.
 *
 * The end of a chunk depends only on the bytes from its beginning. So when a chunk begins where one of the earlier version did, within a
 * stretch of unchanged files, the following ones are the same up to the stretch's end. The result equals that of reading everything.
 */
import { constants } from 'node:fs'
import { Chunker, HASH_BYTES, MAX_CHUNK_FACTOR } from '../../../../core/content/index.ts'
import { scanArea } from '../../../../core/content/scan-kernel.ts'
import type { FileList } from '../../../../outputs/disk/file-list.ts'
import { fail } from '../../../../system/errors.ts'
import { throwIfCancelled } from '../../sources/cancel.ts'
import type { QuickFiles } from '../../sources/quick-files.ts'
import { isUntouched, type ReadableFile } from '../../sources/steady-file.ts'
import { blake3 } from '../blake3.ts'

/** The entries of a manifest. */
export interface ChunkList {
  readonly lengths: readonly number[]
  readonly hashes: Uint8Array
}

export interface FileContent {
  /** The bytes before the first file. */
  readonly head: Uint8Array
  /** In the content's order, without a gap. */
  readonly files: FileList
  readonly averageBytes: number
}

/** An earlier version with the same average length of chunks. */
export interface EarlierChunks extends ChunkList {
  /** For each file of the new content: its offset in the earlier one if it is unchanged, and else -1. */
  readonly offsets: ArrayLike<number>
}

/** Consecutive bytes that the earlier version had too, `shift` bytes later. */
interface Stretch {
  readonly start: number
  end: number
  readonly shift: number
}

const PIECE_BYTES = 256 * 1024
const PIECES_PER_TURN = 64

/** Errors: path-changed if a file differs from its stamp, cancelled, and errno errors. */
export async function chunksOfFiles(
  content: FileContent,
  earlier: EarlierChunks | undefined,
  system: QuickFiles,
  signal: AbortSignal,
): Promise<ChunkList> {
  const { head, files, averageBytes } = content
  const totalBytes = files.count === 0 ? head.length : files.endOf(files.count - 1)
  const known = new KnownChunks(files, earlier, totalBytes)
  const reader = new FileSequence(content, system)
  const area = scanArea(MAX_CHUNK_FACTOR * averageBytes + PIECE_BYTES)
  const [lengths, hashes]: [number[], Uint8Array[]] = [[], []]
  let chunker = new Chunker(averageBytes, area.scan)
  // The open chunk begins at `start`, and its bytes so far are at the beginning of the area.
  let start = 0
  try {
    for (let pieces = 1; start < totalBytes; pieces++) {
      if (pieces % PIECES_PER_TURN === 0) await new Promise(setImmediate)
      throwIfCancelled(signal)
      const pending = chunker.pendingBytes
      const filled = pending + (await reader.read(area.bytes.subarray(pending, pending + PIECE_BYTES), start + pending))
      const ended = chunker.push(area.bytes.subarray(pending, filled))
      let at = 0
      for (const length of start + filled === totalBytes ? [...ended, ...chunker.finish()] : ended) {
        lengths.push(length)
        hashes.push(blake3(area.bytes.subarray(at, (at += length))))
        start += length
        const skipped = known.copyFrom(start, lengths, hashes)
        if (skipped === 0) continue
        start += skipped
        chunker = new Chunker(averageBytes, area.scan)
        break
      }
      area.bytes.copyWithin(0, at, at + chunker.pendingBytes)
    }
    await reader.finish()
  } finally {
    await reader.close()
  }
  return { lengths, hashes: Buffer.concat(hashes) }
}

/** The chunks of the earlier version, by their offsets in the new content. */
class KnownChunks {
  readonly #earlier: ChunkList
  readonly #totalBytes: number
  readonly #stretches: Stretch[] = []
  /** The number of each earlier chunk, by its earlier offset. */
  readonly #chunkAt: Map<number, number> = new Map()
  #next = 0

  constructor(files: FileList, earlier: EarlierChunks | undefined, totalBytes: number) {
    this.#earlier = earlier ?? { lengths: [], hashes: new Uint8Array(0) }
    this.#totalBytes = totalBytes
    let offset = 0
    for (const [chunk, length] of this.#earlier.lengths.entries()) {
      this.#chunkAt.set(offset, chunk)
      offset += length
    }
    for (let index = 0; index < files.count; index++) {
      const before = earlier?.offsets[index] ?? -1
      if (before < 0) continue
      const start = files.offsetAt(index)
      const bytes = files.bytesAt(index)
      const last = this.#stretches.at(-1)
      if (last?.end === start && last.shift === before - start) last.end += bytes
      else this.#stretches.push({ start, end: start + bytes, shift: before - start })
    }
  }

  /** Appends the known chunks that follow a boundary, and returns their length. The boundaries must come in rising order. */
  copyFrom(start: number, lengths: number[], hashes: Uint8Array[]): number {
    while ((this.#stretches[this.#next]?.end ?? Infinity) <= start) this.#next++
    const stretch = this.#stretches[this.#next]
    const first = stretch === undefined || stretch.start > start ? undefined : this.#chunkAt.get(start + stretch.shift)
    if (stretch === undefined || first === undefined) return 0
    const all = this.#earlier.lengths
    let [chunk, at] = [first, start]
    for (; chunk < all.length && at + all[chunk]! <= stretch.end; at += all[chunk++]!) {
      // The last chunk was ended by the end of its content.
      if (chunk === all.length - 1 && at + all[chunk]! < this.#totalBytes) break
      lengths.push(all[chunk]!)
    }
    hashes.push(this.#earlier.hashes.subarray(first * HASH_BYTES, chunk * HASH_BYTES))
    return at - start
  }
}

/** Reads a content from its files, with one of them open at a time. */
class FileSequence {
  readonly #content: FileContent
  readonly #system: QuickFiles
  #index = 0
  #handle: ReadableFile | undefined

  constructor(content: FileContent, system: QuickFiles) {
    this.#content = content
    this.#system = system
  }

  /** Reads at least one byte, and at most to the end of a file. */
  async read(buffer: Uint8Array, position: number): Promise<number> {
    const { head, files } = this.#content
    if (position < head.length) {
      const part = head.subarray(position, position + buffer.length)
      buffer.set(part)
      return part.length
    }
    // A read never reaches beyond the file of the next one, so the files come in order.
    while (files.endOf(this.#index) <= position) {
      if (this.#handle !== undefined) await this.finish()
      this.#index++
    }
    const { path, offset, bytes } = files.at(this.#index)
    this.#handle ??= await this.#system.open(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW)
    const { bytesRead } = await this.#handle.read(buffer, 0, Math.min(buffer.length, offset + bytes - position), position - offset)
    if (bytesRead === 0) throw fail('path-changed', { path })
    return bytesRead
  }

  /** Checks that the open file is still the listed one, and closes it. */
  async finish(): Promise<void> {
    const now = await this.#handle?.stat({ bigint: true })
    const file = now && this.#content.files.at(this.#index)
    if (now !== undefined && file !== undefined && (!isUntouched(file.stamp, now) || now.ctimeNs !== file.stamp.ctimeNs))
      throw fail('path-changed', { path: file.path })
    await this.close()
  }

  async close(): Promise<void> {
    const handle = this.#handle
    this.#handle = undefined
    await handle?.close()
  }
}
