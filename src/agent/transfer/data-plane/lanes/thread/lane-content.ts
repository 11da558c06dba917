/** One content as a lane knows it: its entries, and the runs that have just passed through this lane and may be sent on. */
import { affordable } from '../../../../../system/memory/process-limits.ts'
import type { ByteLocation } from '../../../store/disk/file-ranges.ts'
import { RelayCache } from '../../buffers/relay-cache.ts'
import type { Payload } from '../../buffers/slabs.ts'
import { BlockCutter } from '../block-cutter.ts'
import type { CutPlan } from '../cut-plan.ts'
import type { SharedEntries } from '../shared-entries.ts'
import type { LaneFiles } from './lane-files.ts'
import type { RunBuffers } from './run-buffers.ts'
import type { Run } from './run-records.ts'

/** The parts of a lane that all its contents use. */
export interface LaneTools {
  readonly files: LaneFiles
  readonly buffers: RunBuffers
}

/** How a node has come by a content. A `file-origin` reads it from files of the machine, and an `origin` has it in the store. */
export type LaneRole = 'relay' | 'origin' | 'file-origin'

/**
 * A relay keeps little, because the page cache has the runs too. Runs from files of the machine would have to be hashed again, so there is
 * room for all blocks that may wait for their signature and for the link. An origin sends each run once, and then frees it.
 */
const KEEPS_BYTES: Readonly<Record<LaneRole, number>> = { relay: 6 * 2 ** 20, origin: 16 * 2 ** 20, 'file-origin': 48 * 2 ** 20 }

export class LaneContent {
  readonly entries: SharedEntries
  readonly tools: LaneTools
  /** The bytes of recent runs that are kept, and as many again in the queue of each connection. */
  readonly keepsBytes: number
  /** The number of connections that send it. */
  senders = 0
  /** No run is read from a connection before this time, ms. */
  restsUntil = 0
  readonly #cache: RelayCache
  readonly #isOrigin: boolean
  #newestChunk = -1

  constructor(entries: SharedEntries, role: LaneRole, tools: LaneTools) {
    this.entries = entries
    this.tools = tools
    this.#isOrigin = role !== 'relay'
    this.keepsBytes = affordable(KEEPS_BYTES[role])
    this.#cache = new RelayCache(this.keepsBytes, (chunk) => entries.offset(chunk))
  }

  /** A cutter whose runs this content keeps. */
  cutter(plan: CutPlan): BlockCutter {
    const { files } = this.tools
    return new BlockCutter(plan, { read: files.read.bind(files), write: files.write.bind(files), keep: this.keep.bind(this) })
  }

  /** Takes over one use of verified chunks. The newest run stays, however long it is. */
  keep(firstChunk: number, count: number, chunks: Payload): void {
    if (this.senders === 0) return chunks.release()
    this.#cache.written(this.#newestChunk)
    this.#cache.add(firstChunk, count, chunks)
    this.#newestChunk = firstChunk
  }

  /** A run that is still kept. The caller gets one use of it. */
  kept({ firstChunk, count }: Run): Payload | undefined {
    return this.#isOrigin ? this.#cache.take(firstChunk, count) : this.#cache.get(firstChunk, count)
  }

  /** A run from the disk; undefined if it is not there any more, or has changed. */
  read({ firstChunk, count, bytes }: Run, { ranges, mustVerify }: ByteLocation): Payload | undefined {
    const chunks = this.tools.buffers.take(bytes)
    try {
      this.tools.files.read(ranges, chunks.bytes)
      if (!mustVerify || this.entries.firstWrong(firstChunk, count, chunks.bytes) < 0) return chunks
    } catch {
      // The data plane reads the run again by the store, which finds its new place or the fault.
    }
    chunks.release()
    return undefined
  }

  clear(): void {
    this.#cache.clear()
  }
}
