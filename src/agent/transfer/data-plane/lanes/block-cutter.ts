/**
 * One thread's share of an ingest. It reads a block of the source, scans it, cuts it in its turn (`cut-order.ts`), and hashes the chunks.
 * The runs stay in the memory that they were read into, and are sent from there.
 *
 * A run that ends in the next block is left to that block's thread, which reads its beginning again. So each run lies whole in one thread.
 *
 * A block of a download may come with guessed chunks (`range-cutter.ts`). Then only the bytes between the right guesses are read.
 */
import { Chunker } from '../../../../core/content/chunker.ts'
import { HASH_BYTES } from '../../../../core/content/primitives.ts'
import { ScanAhead } from '../../../../core/content/scan-ahead.ts'
import { scanArea, type ScanArea } from '../../../../core/content/scan-kernel.ts'
import { fail } from '../../../../system/errors.ts'
import type { GuessedChunks } from '../../sources/ranges/guessed-chunks.ts'
import type { FileRange, WritableFile } from '../../store/disk/file-ranges.ts'
import { blake3 } from '../blake3.ts'
import { Payload, Slab } from '../buffers/slabs.ts'
import { CutOrder, type CutState } from './cut-order.ts'
import { leadBytes, type Block, type CutBlock, type CutPlan } from './cut-plan.ts'

/** The calls that differ between a lane and the data plane's thread. */
export interface CutterTools {
  /** See `LaneFiles`. */
  read(ranges: readonly FileRange[], buffer: Uint8Array, skipBytes: number): Promise<void> | void
  write(file: WritableFile, bytes: Uint8Array, position: number): Promise<void> | void
  /** Takes over one use of a hashed run. */
  keep(firstChunk: number, count: number, run: Payload): void
}

interface Guess {
  readonly length: number
  readonly hash: Uint8Array
}

/** A block is scanned in pieces that fit the processor's cache. Shorter ones cost more in calls than they save. */
const PIECE_BYTES = 1024 * 1024

/**
 * This thread's scan areas that no longer hold a run. The next block of any content reuses one, unless the garbage collector has freed it.
 */
const free: WeakRef<ScanArea>[] = []

export class BlockCutter {
  readonly #tools: CutterTools
  readonly #plan: CutPlan
  readonly #order: CutOrder

  constructor(plan: CutPlan, tools: CutterTools) {
    this.#tools = tools
    this.#plan = plan
    this.#order = new CutOrder(plan.order)
  }

  /** Errors: those of reading the source and of writing the copy, and `cancelled` if the order was stopped. */
  async cut(block: Block): Promise<CutBlock> {
    const lead = leadBytes(this.#plan)
    const area = takeArea(lead + this.#plan.blockBytes)
    const memory = new Payload(area.bytes, new Slab(Buffer.from(area.bytes.buffer), () => free.push(new WeakRef(area))))
    try {
      if (block.guesses !== undefined) return await this.#cutGuessed(block, byPosition(block.guesses), area)
      const bytes = area.bytes.subarray(lead, lead + block.bytes)
      const { ahead, readMs } = await this.#scan(block, bytes, area)
      const before = await this.#turnOf(block)
      const chunker = new Chunker(this.#plan.averageBytes, ahead.scan, before)
      const lengths = this.#passTurn(block, before, chunker.push(bytes), chunker)
      const start = lead - (block.offset - before.offset)
      if (lengths.length > 0) await this.#tools.read(block.ranges, area.bytes.subarray(start, lead), before.offset - block.rangesFrom)
      const { copy } = this.#plan
      const cut = area.bytes.subarray(
        start,
        lengths.reduce((end, length) => end + length, start),
      )
      // Where the write does not block, the disk works while this thread hashes.
      const written = copy && this.#tools.write(copy, cut, before.offset)
      const aside = block.aside && this.#writeAside(block.aside, cut, before.offset)
      const hashes = this.#hash(before.firstChunk, lengths, memory, start)
      await written
      return { lengths, hashes, readMs, isAside: (await aside) === true }
    } finally {
      memory.release()
    }
  }

  async #cutGuessed(block: Block, guesses: ReadonlyMap<number, Guess>, { bytes: memory, scan }: ScanArea): Promise<CutBlock> {
    const { averageBytes } = this.#plan
    const read = async (position: number, bytes: number): Promise<Uint8Array> => {
      const buffer = memory.subarray(0, bytes)
      await this.#tools.read(block.ranges, buffer, position - block.rangesFrom)
      return buffer
    }
    const before = await this.#turnOf(block)
    const ended: number[] = []
    let chunker = new Chunker(averageBytes, scan, before)
    for (let at = block.offset, end = at + block.bytes; at < end;) {
      const start = at - chunker.pendingBytes
      const { length = Infinity } = guesses.get(start) ?? {}
      if (start + length <= end) {
        ended.push(length)
        at = start + length
        chunker = new Chunker(averageBytes, scan)
      } else {
        const piece = await read(at, Math.min(averageBytes, end - at))
        ended.push(...chunker.push(piece))
        at += piece.length
      }
    }
    const lengths = this.#passTurn(block, before, ended, chunker)
    const hashes = new Uint8Array(lengths.length * HASH_BYTES)
    let position = before.offset
    for (const [index, length] of lengths.entries()) {
      const guess = guesses.get(position)
      hashes.set(guess?.length === length ? guess.hash : blake3(await read(position, length)), index * HASH_BYTES)
      position += length
    }
    return { lengths, hashes, readMs: 0, isAside: false }
  }

  async #turnOf(block: Block): Promise<CutState> {
    const before = await this.#order.turn(block.number)
    if (before === undefined) throw fail('cancelled', { reason: 'the reading has ended' })
    return before
  }

  async #writeAside(file: WritableFile, bytes: Uint8Array, position: number): Promise<boolean> {
    try {
      await this.#tools.write(file, bytes, position)
      return true
    } catch {
      return false // The delivery goes on from the source's files.
    }
  }

  async #scan(block: Block, bytes: Uint8Array, area: ScanArea): Promise<{ ahead: ScanAhead; readMs: number }> {
    const ahead = new ScanAhead(bytes, this.#plan.averageBytes, area.scan)
    let readMs = 0
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = bytes.subarray(at, at + PIECE_BYTES)
      const begunAt = performance.now()
      await this.#tools.read(block.ranges, piece, block.offset - block.rangesFrom + at)
      readMs += performance.now() - begunAt
      ahead.listTo(at + piece.length)
    }
    return { ahead, readMs }
  }

  /** Passes the turn on, once `chunker` is at the block's end. Returns the lengths of the chunks that this thread hashes. */
  #passTurn(block: Block, before: CutState, ended: readonly number[], chunker: Chunker): number[] {
    const lengths = [...before.lengths, ...ended, ...(block.endsWith === 'byte' ? chunker.finish() : [])]
    const unfinished = block.endsWith === 'run' ? (before.firstChunk + lengths.length) % this.#plan.strideChunks : 0
    const waiting = lengths.splice(Math.max(0, lengths.length - unfinished))
    this.#order.pass(block.number, {
      pendingBytes: chunker.pendingBytes,
      hash: chunker.hash,
      firstChunk: before.firstChunk + lengths.length,
      offset: lengths.reduce((sum, length) => sum + length, before.offset),
      lengths: waiting,
    })
    return lengths
  }

  /** Hashes the chunks that lie in `memory` from `start` on, and keeps each run. */
  #hash(firstChunk: number, lengths: readonly number[], memory: Payload, start: number): Uint8Array {
    const { strideChunks } = this.#plan
    const hashes = new Uint8Array(lengths.length * HASH_BYTES)
    let run = { index: 0, at: start }
    let at = start
    for (const [index, length] of lengths.entries()) {
      hashes.set(blake3(memory.bytes.subarray(at, (at += length))), index * HASH_BYTES)
      if ((firstChunk + index + 1) % strideChunks !== 0 && index + 1 < lengths.length) continue
      this.#tools.keep(firstChunk + run.index, index + 1 - run.index, memory.holding(memory.bytes.subarray(run.at, at)))
      run = { index: index + 1, at }
    }
    return hashes
  }
}

function byPosition(guesses: readonly GuessedChunks[]): Map<number, Guess> {
  const found = new Map<number, Guess>()
  for (const { position, lengths, hashes } of guesses) {
    let at = position
    for (const [index, length] of lengths.entries()) {
      found.set(at, { length, hash: hashes.subarray(index * HASH_BYTES, (index + 1) * HASH_BYTES) })
      at += length
    }
  }
  return found
}

function takeArea(bytes: number): ScanArea {
  for (let next; (next = free.pop()) !== undefined;) {
    const area = next.deref()
    if (area !== undefined && area.bytes.length >= bytes) return area
  }
  return scanArea(bytes)
}
