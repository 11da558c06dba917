/**
 * Takes arriving chunks to an early stage (src/outputs/early-stage.ts) past the data file, so that a new directory is written only once.
 *
 * The stage writes its files in the content's order. Chunks that come within a window after the written bytes wait in a ring buffer.
 * Others go to the data file, so the network never waits for the stage. The content borrows the chunks of the ring and of the staged files
 * (loans.ts). If the stage ends without an output, they are copied into the data file.
 */
import type { Manifest } from '../../../../core/content/manifest.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { BusyInterval } from '../../../../system/time/busy-interval.ts'
import type { ContentState } from '../content-state.ts'
import type { ByteSource } from '../verification.ts'
import type { Lender } from './loans.ts'
import { copyToStore, forgetStage, type ChunkRanges, type StageHost } from './staged-files.ts'

/** Twice the bytes that a stage reads at a time. */
export const WINDOW_BYTES: number = affordable(16 * 1024 * 1024)
/** Further stages get all their bytes through the data file. */
const MAX_RINGS = 4
/** If the stage writes nothing for this long, the ring is saved to the data file. That bounds the download that a crash loses. */
export const SAVE_MS = 5000

export class StageWindow implements Lender {
  static #rings = 0
  readonly placedAt: undefined = undefined
  readonly isRemoved: boolean = false
  readonly laterVersions: undefined = undefined
  readonly #content: ContentState
  readonly #manifest: Manifest
  readonly #files: ByteSource
  readonly #host: StageHost
  /** The byte at a position of the content is at that position modulo the ring's length. */
  #ring: Buffer | undefined
  #isOpen = true
  /** All bytes between the tree and this position are in the staged files. */
  #writtenEnd: number
  /** The ends of the written ranges beyond that position, by their starts. */
  readonly #writtenLater: Map<number, number> = new Map()
  #hasWritten = false
  readonly #saves: BusyInterval = new BusyInterval(() => this.#saveIfStuck(), { everyMs: SAVE_MS, isBusy: () => this.#isOpen })
  #ending: Promise<boolean> | undefined

  constructor(content: ContentState, files: ByteSource, host: StageHost) {
    this.#content = content
    this.#manifest = content.load().manifest
    this.#files = files
    this.#host = host
    this.#writtenEnd = this.#manifest.treeBytes
    this.#saves.wake()
  }

  /** Copies verified consecutive chunks into the ring, and lends them to the content. False if they have to go to the data file. */
  take(firstChunk: number, count: number, parts: readonly Uint8Array[]): boolean {
    let position = this.#manifest.chunkOffset(firstChunk)
    if (!this.#isOpen || position < this.#writtenEnd || this.#manifest.chunkOffset(firstChunk + count) > this.#writtenEnd + WINDOW_BYTES)
      return false
    const ring = this.#ring ?? this.#makeRing()
    if (ring === undefined) return false
    for (const part of parts) {
      const at = position % ring.length
      ring.set(part.subarray(0, ring.length - at), at)
      ring.set(part.subarray(ring.length - at))
      position += part.length
    }
    for (let chunk = firstChunk; chunk < firstChunk + count; chunk++) this.#content.loans.add(chunk, { owner: this, chunk })
    return true
  }

  has(chunk: number): boolean {
    return this.#content.loans.placeOf(chunk)?.owner === this
  }

  /** Fills `buffer` with bytes of its chunks that the stage has not written yet. */
  copyUnwritten(buffer: Uint8Array, position: number): void {
    const ring = this.#ring!
    const copied = ring.copy(buffer, 0, position % ring.length)
    ring.copy(buffer, copied)
  }

  /** The stage has written a range. */
  wrote(offset: number, bytes: number): void {
    if (bytes === 0) return
    this.#hasWritten = true
    if (offset > this.#writtenEnd) return void this.#writtenLater.set(offset, offset + bytes)
    for (let end: number | undefined = offset + bytes; end !== undefined; end = this.#writtenLater.get(end)) {
      this.#writtenLater.delete(this.#writtenEnd)
      this.#writtenEnd = end
    }
    if (this.#writtenEnd === this.#manifest.expectedBytes) this.#dropRing()
  }

  /** The bytes are not verified. Rejects if a staged file is gone or too short. */
  async read(firstChunk: number, count: number, into?: Uint8Array): Promise<Uint8Array> {
    const buffer = into ?? Buffer.allocUnsafe(this.#manifest.rangeBytes(firstChunk, count))
    if ((await this.#read(buffer, this.#manifest.chunkOffset(firstChunk))) < buffer.length) throw new Error('a staged file has changed')
    return buffer
  }

  /** Copies the ring's chunks into the data file. Rejects with errno errors. */
  async saveRing(): Promise<void> {
    await this.#giveBack(this.#lent(this.#writtenEnd, this.#writtenEnd + WINDOW_BYTES), () => false)
  }

  /**
   * Copies the chunks that it still lends into the data file, and drops those for which that fails. Resolves with false if the store
   * closes first: the staged files then have to stay for the next start.
   */
  end(): Promise<boolean> {
    this.#isOpen = false
    this.#saves.stop()
    return (this.#ending ??= this.#end().finally(() => this.#dropRing()))
  }

  async #end(): Promise<boolean> {
    const content = this.#content
    // Chunks that cannot be copied are dropped below, and their next fetch reports the disk's fault.
    await this.#giveBack(this.#lent(0, Infinity), () => this.#host.isClosing()).catch(() => undefined)
    const lost = this.#lent(0, Infinity).flatMap(chunksIn)
    if (this.#host.isClosing()) return lost.length === 0
    if (content.isRemoved) return true
    const dropped = lost.length > 0 ? content.drop(lost) : Promise.resolve()
    // After a failure the side file stays, so the next start verifies the claims.
    await dropped.then(() => forgetStage(content)).catch(() => undefined)
    return true
  }

  async #giveBack(ranges: ChunkRanges, shouldStop: () => boolean): Promise<void> {
    const content = this.#content
    if (ranges.length === 0) return
    const lost = await copyToStore(content, { read: (buffer, position) => this.#read(buffer, position) }, ranges, shouldStop)
    if (lost === undefined) return
    // The last sync of a complete content may be over, and without loans the journal calls it complete.
    if (content.load().isComplete) await content.data.sync()
    const kept = new Set(lost)
    for (const chunk of ranges.flatMap(chunksIn)) if (!kept.has(chunk) && this.has(chunk)) content.loans.remove(chunk)
  }

  #saveIfStuck(): void {
    const isStuck = !this.#hasWritten && !this.#content.load().isComplete
    this.#hasWritten = false
    // After a failure the chunks stay in the ring.
    if (isStuck) this.saveRing().catch(() => undefined)
  }

  async #read(buffer: Uint8Array, position: number): Promise<number> {
    const writtenBytes = Math.min(buffer.length, Math.max(0, this.#writtenEnd - position))
    // The ring comes first, because it may be overwritten while the files are read.
    if (writtenBytes < buffer.length && this.#ring !== undefined) this.copyUnwritten(buffer.subarray(writtenBytes), position + writtenBytes)
    const read = await this.#files.read(buffer.subarray(0, writtenBytes), position)
    return read < writtenBytes ? read : buffer.length
  }

  /** Its chunks that have bytes in a range of the content. */
  #lent(from: number, to: number): ChunkRanges {
    const manifest = this.#manifest
    const ranges: [first: number, count: number][] = []
    if (from >= manifest.knownBytes) return ranges
    for (let chunk = manifest.chunkAt(from); chunk < manifest.knownChunks && manifest.chunkOffset(chunk) < to; chunk++) {
      if (!this.has(chunk)) continue
      const last = ranges.at(-1)
      if (last !== undefined && last[0] + last[1] === chunk) last[1]++
      else ranges.push([chunk, 1])
    }
    return ranges
  }

  #makeRing(): Buffer | undefined {
    if (StageWindow.#rings >= MAX_RINGS) return undefined
    StageWindow.#rings++
    return (this.#ring = Buffer.allocUnsafeSlow(Math.min(WINDOW_BYTES, this.#manifest.expectedBytes!)))
  }

  #dropRing(): void {
    if (this.#ring !== undefined) StageWindow.#rings--
    this.#ring = undefined
  }
}

function chunksIn([first, count]: ChunkRanges[number]): number[] {
  return Array.from({ length: count }, (_, index) => first + index)
}
