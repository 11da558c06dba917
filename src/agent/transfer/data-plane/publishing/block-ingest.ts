/**
 * Ingests a growing content. It deals blocks to the cutters (`lanes/block-cutter.ts`), and signs their entries in order. A large content in
 * files has a cutter in each lane. This thread cuts streams, short contents, and large ones as long as its own links send the runs.
 */
import { HASH_BYTES, type ManifestAuthor } from '../../../../core/content/index.ts'
import { DeadlineTimer } from '../../../../system/time/deadline-timer.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import type { FileRange, WritableFile } from '../../store/disk/file-ranges.ts'
import type { BlockCutter } from '../lanes/block-cutter.ts'
import { ALWAYS_LANES_BYTES, MIN_LANE_CONTENT_BYTES, type HeldLanes } from '../lanes/content-lanes.ts'
import { CutOrder } from '../lanes/cut-order.ts'
import type { GuessQueue } from '../lanes/guess-queue.ts'
import { laneFailure } from '../lanes/lane-pool.ts'
import { leadBytes, type Block, type CutBlock, type CutPlan } from '../lanes/cut-plan.ts'
import { ownCutter, type ReadMemory } from '../lanes/own-cutter.ts'
import type { SourceMeter } from '../meters/source-meter.ts'
import type { Session } from '../sessions/session.ts'
import type { Digests } from './digest-check.ts'

export interface BlockInput {
  readonly name: string
  /** Infinity if it is not known. */
  readonly totalBytes: number
  /** Set for a stream, whose bytes are in this thread's memory. It ends with `end`, and counts its bytes and waits itself. */
  readonly stream?: { readonly read: ReadMemory; readonly isUrgent: boolean }
  /** Whether lanes download the bytes, in which case they cut them too. `digest` is set only for a download. */
  readonly isDownload: boolean
  readonly digest: Digests | undefined
  /** The chunks that the lanes of a download have guessed. */
  readonly guesses?: GuessQueue
  readonly meter: SourceMeter
  /** Where a part of the content is read from. */
  readonly rangesOf: (offset: number, bytes: number) => FileRange[]
  /** The store's file, if the bytes are to be copied into it. */
  readonly copy: WritableFile | undefined
  /** Takes the content's lanes, which are given back after the ingest. Throws `lane-failed`. */
  readonly holdLanes: () => HeldLanes
  /** Keeps the store's file open until this work has ended. */
  readonly holdUntil: (work: Promise<unknown>) => void
  /** Ends the ingest. The ingest itself aborts it with the first error of a lane. */
  readonly abort: AbortController
}

/** A block's length is this share of the content, within the bounds below. Each block costs this thread a wake-up, and its lane memory. */
const BLOCK_SHARE = 1 / 128
const MIN_BLOCK_BYTES = 2 * 1024 * 1024
const MAX_BLOCK_BYTES = Math.max(MIN_BLOCK_BYTES, affordable(8 * 1024 * 1024))
/** The length of the blocks that this thread cuts itself. Each of them is signed separately, so they are longer than the minimum. */
const OWN_BLOCK_BYTES = Math.max(MIN_BLOCK_BYTES, affordable(4 * 1024 * 1024))
/** A block has this many strides if it may, because the unfinished one at its end is read twice. */
const BLOCK_STRIDES = 4
/** Blocks are signed together, one from each lane up to this number. Each signature costs every receiver several wake-ups. */
const MAX_SIGNED_BLOCKS = 4
/**
 * When a source is slow, its bytes are cut before they fill a block: the first bytes at once, and later ones after a wait that grows with
 * the ingest's age. Blocks that have been cut are signed after `SLOW_MS`.
 */
const MIN_SLOW_MS = 20
const SLOW_SHARE = 1 / 16
const SLOW_MS = 100
/** With more lanes than this, the lane that computes the digest cuts no blocks. */
const FEW_LANES = 2

export class BlockIngest {
  readonly #input: BlockInput
  readonly #author: ManifestAuthor
  readonly #session: Session
  /** The lanes that cut the blocks. Undefined while this thread cuts them itself. */
  #held: HeldLanes | undefined
  #own: BlockCutter | undefined
  #isAlone: boolean
  readonly #over: AbortController = new AbortController()
  readonly #order: CutOrder = new CutOrder()
  readonly #plan: CutPlan
  /** The indexes of the lanes without a block, the longest idle first. */
  #idle: number[] = [0]
  /** Blocks that were cut before an earlier one, by number. */
  readonly #early: Map<number, CutBlock & { readonly lane: number }> = new Map()
  readonly #begunAt: number = performance.now()
  /** Infinity until a stream has ended. */
  #totalBytes: number
  #readableBytes = 0
  #dealtBytes = 0
  #isAllDealt = false
  /** The last block may have left an unfinished run. If the source pauses, an empty block hands its chunks on. */
  #isRunOpen = false
  #onDealt: (() => void) | undefined
  #dealtBlocks = 0
  #appendedBlocks = 0
  /** The number of blocks whose entries were given to the author but are not signed yet, and when the first of them came. */
  #unsigned = { blocks: 0, since: 0 }
  #digestedBytes = 0
  #isDigesting = false
  /** Since when an idle lane has waited for the source; undefined if it has not. */
  #starvedSince: number | undefined
  readonly #timer: DeadlineTimer = new DeadlineTimer(() => this.#advance(), { clock: performance, isLazy: true })
  #onDone: (() => void) | undefined

  constructor(input: BlockInput, author: ManifestAuthor, session: Session) {
    const { averageBytes } = author.manifest
    const { strideChunks } = session.peer
    const leastBytes = Math.min(MAX_BLOCK_BYTES, BLOCK_STRIDES * strideChunks * averageBytes)
    const laneBlockBytes = Math.min(MAX_BLOCK_BYTES, Math.max(MIN_BLOCK_BYTES, leastBytes, Math.ceil(input.totalBytes * BLOCK_SHARE)))
    this.#input = input
    this.#author = author
    this.#session = session
    this.#isAlone = input.stream !== undefined
    this.#totalBytes = this.#isAlone ? Infinity : input.totalBytes
    const blockBytes = this.#needsLanes ? laneBlockBytes : Math.min(Math.max(1, input.totalBytes), Math.max(leastBytes, OWN_BLOCK_BYTES))
    this.#plan = { order: this.#order.memory, averageBytes, strideChunks, blockBytes, copy: input.copy }
  }

  /** The content's first `bytes` can be read now. */
  readable(bytes: number): void {
    this.#readableBytes = bytes
    this.#advance()
  }

  /** Resolves when less than a block waits for a cutter, so that a stream may give more. */
  async wanted(): Promise<void> {
    while (this.#readableBytes - this.#dealtBytes >= this.#plan.blockBytes)
      await unlessAborted(new Promise<void>((resolve) => (this.#onDealt = resolve)), this.#input.abort.signal)
  }

  /** Call when a stream has no more bytes. */
  end(): void {
    this.#totalBytes = this.#readableBytes
    this.#advance()
  }

  /** Resolves when all chunks are in the manifest and the digest is right. It does not wait for a lane that hangs. */
  async run(): Promise<void> {
    const { abort } = this.#input
    const done = new Promise<void>((resolve) => (this.#onDone = resolve))
    try {
      this.#advance()
      await unlessAborted(done, abort.signal)
    } finally {
      this.#onDone = undefined
      this.#timer.stop()
      this.#order.stop()
      this.#over.abort()
    }
  }

  /** Starts all work that can start now. It is called after every event. */
  #advance(): void {
    const { digest, abort } = this.#input
    if (this.#onDone === undefined || abort.signal.aborted) return
    const now = performance.now()
    if (this.#signAt <= now) this.#sign()
    if (abort.signal.aborted) return
    if (this.#held === undefined && this.#idle.length > 0 && !this.#isAllDealt && this.#needsLanes) this.#moveToLanes()
    while (this.#dealAt(now) <= now) this.#watch(this.#cut(this.#idle.shift()!))
    this.#timer.arm(Math.min(this.#signAt, this.#dealAt(now)))
    if (digest !== undefined && !this.#isDigesting && this.#digestedBytes < this.#readableBytes) this.#watch(this.#digest())
    const isDigested = digest === undefined || this.#digestedBytes === this.#totalBytes
    if (this.#isAllAppended && this.#unsigned.blocks === 0 && isDigested) this.#onDone()
  }

  get #isAllAppended(): boolean {
    return this.#isAllDealt && this.#appendedBlocks === this.#dealtBlocks
  }

  /**
   * Whether lanes should cut the blocks. Runs are best cut by the thread that sends them, but that matters only for this machine's own
   * files, because only they are read at the pace of the sending.
   */
  get #needsLanes(): boolean {
    const { totalBytes, isDownload } = this.#input
    const { stored, readAhead, lanes } = this.#session
    if (this.#isAlone) return false
    if (isDownload || totalBytes >= ALWAYS_LANES_BYTES) return true
    return totalBytes >= MIN_LANE_CONTENT_BYTES && (stored.placedAt === undefined || lanes.isSending || (!readAhead.isOn && lanes.wouldPay))
  }

  get #threads(): number {
    return this.#held?.lanes.length ?? 1
  }

  #moveToLanes(): void {
    const { name, digest, holdLanes } = this.#input
    try {
      this.#held = holdLanes()
    } catch {
      // The system cannot start another thread, so this thread cuts all blocks itself.
      this.#isAlone = true
      return
    }
    const { id, lanes } = this.#held
    const { signal } = this.#over
    this.#own = undefined
    this.#idle = [...lanes.keys()].slice(digest !== undefined && lanes.length > FEW_LANES ? 1 : 0)
    for (const { remote } of lanes) this.#watch(remote.call('beginCutting', id, this.#plan, signal))
    if (digest !== undefined) this.#watch(lanes[0]!.remote.call('beginDigest', id, name, digest, signal))
  }

  /** When the next block is due; Infinity if that needs an event. */
  #dealAt(now: number): number {
    if (this.#idle.length === 0 || this.#isAllDealt) return Infinity
    if (this.#readableBytes >= this.#blockEnd) return now
    this.#starvedSince ??= now
    if (this.#readableBytes === this.#dealtBytes && !this.#isRunOpen) return Infinity
    if (this.#dealtBlocks === 0) return now
    return this.#starvedSince + Math.min(SLOW_MS, Math.max(MIN_SLOW_MS, (this.#starvedSince - this.#begunAt) * SLOW_SHARE))
  }

  /** When the appended blocks are due to be signed. The content's first and last blocks do not wait for others. */
  get #signAt(): number {
    const { blocks, since } = this.#unsigned
    if (blocks === 0) return Infinity
    const isFirst = this.#appendedBlocks === blocks
    return isFirst || this.#isAllAppended || blocks >= Math.min(MAX_SIGNED_BLOCKS, this.#threads) ? since : since + SLOW_MS
  }

  /** The end of the next block, if the source keeps up. */
  get #blockEnd(): number {
    return Math.min(this.#totalBytes, this.#dealtBytes + this.#plan.blockBytes)
  }

  async #cut(lane: number): Promise<void> {
    const { stream, meter, rangesOf, abort } = this.#input
    const { blockBytes, strideChunks, averageBytes } = this.#plan
    const offset = this.#dealtBytes
    const end = Math.min(this.#blockEnd, this.#readableBytes)
    this.#isAllDealt = end === this.#totalBytes
    const isFlushed = this.#isAllDealt || (stream?.isUrgent === true && end === this.#readableBytes)
    this.#isRunOpen = !isFlushed && end - offset >= Math.min(blockBytes, strideChunks * averageBytes)
    const endsWith = isFlushed ? 'byte' : this.#isRunOpen ? 'run' : 'chunk'
    const rangesFrom = Math.max(0, offset - leadBytes(this.#plan))
    const ranges = rangesOf(rangesFrom, end - rangesFrom)
    const guesses = this.#input.guesses?.forBlock(rangesFrom, offset, end)
    const block: Block = { number: this.#dealtBlocks++, offset, bytes: end - offset, ranges, rangesFrom, endsWith, guesses }
    if (stream === undefined) meter.took(block.bytes, this.#starvedSince === undefined ? 0 : performance.now() - this.#starvedSince)
    this.#dealtBytes = end
    this.#starvedSince = undefined
    this.#onDealt?.()

    const { stored, readAhead } = this.#session
    const isPaced = stored.placedAt !== undefined || (this.#input.isDownload && guesses === undefined && this.#session.isReadForPeers)
    if (isPaced) await meter.held(readAhead.turn(blockBytes), this.#threads)
    const aside = await stored.location.kept?.fileFor(rangesFrom, end, readAhead.isOn)
    if (abort.signal.aborted) return aside?.release()
    const dealt = { ...block, aside: aside?.file }
    const cut = await (this.#held?.lanes[lane]!.remote.call('cut', this.#held.id, dealt) ?? this.#cutHere(dealt)).finally(aside?.release)
    if (abort.signal.aborted) return
    meter.took(0, cut.readMs / this.#threads)
    this.#early.set(block.number, { ...cut, lane })
    this.#idle.push(lane)
    this.#append()
    this.#advance()
  }

  #cutHere(block: Block): Promise<CutBlock> {
    const { readAhead, host } = this.#session
    const { abort, stream } = this.#input
    const { stallTimeoutMs } = host.options
    const keep = readAhead.keep.bind(readAhead)
    this.#own ??= ownCutter(this.#plan, { keep, stallTimeoutMs, signal: abort.signal, readMemory: stream?.read })
    const cut = this.#own.cut(block)
    this.#input.holdUntil(cut)
    return cut
  }

  /** Gives the author the entries of the blocks that are next in order. */
  #append(): void {
    const author = this.#author
    for (let cut; (cut = this.#early.get(this.#appendedBlocks)) !== undefined; this.#early.delete(this.#appendedBlocks++)) {
      const { lengths, hashes } = cut
      const firstChunk = author.manifest.knownChunks + author.pendingChunks
      if (cut.isAside) this.#session.stored.location.kept?.noteKept(firstChunk, lengths.length)
      if (this.#held !== undefined) this.#session.lanes.content.passed(firstChunk, lengths.length, cut.lane)
      for (let index = 0; index < lengths.length; index++)
        author.append(lengths[index]!, hashes.subarray(index * HASH_BYTES, (index + 1) * HASH_BYTES))
      if (this.#unsigned.blocks++ === 0) this.#unsigned.since = performance.now()
    }
  }

  /** Signs the appended entries, and offers their chunks to the swarm. */
  #sign(): void {
    const { stored } = this.#session
    const [first, count] = [this.#author.manifest.knownChunks, this.#author.pendingChunks]
    this.#unsigned.blocks = 0
    if (count === 0) return
    try {
      while (this.#author.pendingChunks > 0) this.#author.flush()
      this.#watch(stored.manifestGrew(true))
      stored.noteWritten(first, count)
    } catch (error) {
      return this.#input.abort.abort(error)
    }
    this.#session.manifestGrew()
    this.#session.appended(first, count)
  }

  /** A digest is computed in order, so one lane does all of it. */
  async #digest(): Promise<void> {
    const { totalBytes, rangesOf, meter } = this.#input
    const offset = this.#digestedBytes
    const end = Math.min(this.#readableBytes, offset + MAX_BLOCK_BYTES)
    this.#isDigesting = true
    const { id, lanes } = this.#held!
    const ms = await lanes[0]!.remote.call('digest', id, rangesOf(offset, end - offset), end === totalBytes)
    meter.digested(ms)
    this.#isDigesting = false
    this.#digestedBytes = end
    this.#advance()
  }

  /** Ends the ingest if some work beside it fails. */
  #watch(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.#input.abort.abort(laneFailure(error)))
  }
}
