/**
 * A lane: a thread that reads, cuts, hashes, receives, verifies, writes and sends the bytes of large contents. It decides nothing. The
 * data plane's thread names the runs to send, and hears which runs have come. Its calls are the public methods of this class.
 *
 * A call with a signal lasts until the signal aborts. So the caller also learns by it that the lane has crashed.
 */
import { FileBatches } from '../../../../../outputs/disk/file-batches.ts'
import { fail } from '../../../../../system/errors.ts'
import { whenAborted } from '../../../../../system/waiting.ts'
import type { Watched } from '../../../sources/watched-call.ts'
import type { RangeReader } from '../../../sources/ranges/range-reader.ts'
import type { FileRange, WritableFile } from '../../../store/disk/file-ranges.ts'
import type { DetachedConnection } from '../../links/link.ts'
import { DigestCheck, type Digests } from '../../publishing/digest-check.ts'
import type { TreeReader } from '../../publishing/tree-reader.ts'
import type { BlockCutter } from '../block-cutter.ts'
import type { Block, CutBlock, CutPlan } from '../cut-plan.ts'
import type { LifeSigns } from '../../../../../system/threads/life-signs.ts'
import { RangeCutter } from '../range-cutter.ts'
import { SharedEntries } from '../shared-entries.ts'
import { LaneContent, type LaneRole, type LaneTools } from './lane-content.ts'
import { LaneFiles } from './lane-files.ts'
import { WriteTurns } from './write-turns.ts'
import { readLanePiece, type LanePiece } from './lane-piece.ts'
import { RunBuffers } from './run-buffers.ts'
import { RunReceiver, type RunReport } from './run-receiver.ts'
import { RunSender, type LocatedRun, type UnreadListener } from './run-sender.ts'

const DIGEST_PIECE_BYTES = 256 * 1024

export class Lane {
  /** Downloads ranges of sources. It is there once `loadRanges` has resolved. */
  ranges!: RangeReader
  /** Reads directories. It is there once `loadTrees` has resolved. */
  trees!: TreeReader
  readonly batches: FileBatches
  readonly #watched: Watched
  readonly #tools: LaneTools
  /** All by the numbers that the data plane has given them. */
  readonly #contents: Map<number, LaneContent> = new Map()
  readonly #senders: Map<number, RunSender> = new Map()
  readonly #cutters: Map<number, BlockCutter> = new Map()
  readonly #digests: Map<number, DigestCheck> = new Map()

  constructor(disk: LifeSigns, writeTurns: SharedArrayBuffer | undefined) {
    this.#tools = { files: new LaneFiles(disk, writeTurns && new WriteTurns(writeTurns)), buffers: new RunBuffers() }
    this.#watched = (path, work) => disk.call(path, work)
    this.batches = new FileBatches(this.#watched)
  }

  /** Knows a content until the signal aborts. */
  async attach(id: number, entries: SharedArrayBuffer, role: LaneRole, signal: AbortSignal): Promise<void> {
    const content = new LaneContent(new SharedEntries(entries), role, this.#tools)
    await keep(this.#contents, id, content, signal)
    content.clear()
  }

  /** Does nothing. Its answer shows that the lane has dealt with all earlier calls. */
  answer(): void {}

  // ---- connections ----

  /** See `RunReceiver.closed`. */
  receive(
    contentId: number,
    connection: DetachedConnection,
    file: WritableFile,
    onReport: (report: RunReport) => void,
    signal: AbortSignal,
  ): Promise<string> {
    return new RunReceiver(found(this.#contents, contentId), connection, file, onReport, signal).closed
  }

  /** Receives no run of a content for so long, to keep a limit of the rate. */
  rest(contentId: number, waitMs: number): void {
    const content = this.#contents.get(contentId)
    if (content !== undefined) content.restsUntil = performance.now() + waitMs
  }

  /** Sends the runs that are queued for `id`. Resolves with the reason for the connection's end. */
  async send(
    contentId: number,
    id: number,
    connection: DetachedConnection,
    onUnread: UnreadListener,
    signal: AbortSignal,
  ): Promise<string> {
    const sender = new RunSender(found(this.#contents, contentId), connection, onUnread, signal)
    this.#senders.set(id, sender)
    return sender.closed.finally(() => this.#senders.delete(id))
  }

  queue(id: number, runs: readonly LocatedRun[]): void {
    this.#senders.get(id)?.queue(runs)
  }

  // ---- handing out ----

  readPiece(piece: LanePiece): Uint8Array | undefined {
    return readLanePiece(this.#tools.files, piece)
  }

  // ---- ingest ----

  /** Cuts the blocks of a content until the signal aborts. */
  beginCutting(contentId: number, plan: CutPlan, signal: AbortSignal): Promise<void> {
    return keep(this.#cutters, contentId, found(this.#contents, contentId).cutter(plan), signal)
  }

  cut(contentId: number, block: Block): Promise<CutBlock> {
    return found(this.#cutters, contentId).cut(block)
  }

  /** Computes the digest of a content until the signal aborts. */
  beginDigest(contentId: number, name: string, digest: Digests, signal: AbortSignal): Promise<void> {
    return keep(this.#digests, contentId, new DigestCheck(name, digest), signal)
  }

  /** Adds the next bytes to the content's digest, and returns the time for that, ms. It may throw `digest-mismatch`. */
  digest(contentId: number, ranges: readonly FileRange[], isLast: boolean): number {
    const begunAt = performance.now()
    const check = found(this.#digests, contentId)
    const bytes = ranges.reduce((sum, range) => sum + range.bytes, 0)
    const buffer = this.#tools.buffers.take(DIGEST_PIECE_BYTES)
    try {
      for (let at = 0; at < bytes; at += DIGEST_PIECE_BYTES) {
        const piece = buffer.bytes.subarray(0, bytes - at)
        this.#tools.files.read(ranges, piece, at)
        check.update(piece)
      }
    } finally {
      buffer.release()
    }
    if (isLast) check.require()
    return performance.now() - begunAt
  }

  async loadTrees(): Promise<void> {
    const { TreeReader } = await import('../../publishing/tree-reader.ts')
    this.trees ??= new TreeReader(this.#watched)
  }

  /** Loads the client for HTTP, which most lanes never need. */
  async loadRanges(): Promise<void> {
    const { RangeReader } = await import('../../../sources/ranges/range-reader.ts')
    this.ranges ??= new RangeReader(
      ({ fd, path }, bytes, position) => this.#tools.files.write({ fd, path, hasHoles: true }, bytes, position),
      (position, averageBytes) => new RangeCutter(position, averageBytes),
    )
  }
}

/** Keeps a value in a table until the signal aborts. */
function keep<T>(table: Map<number, T>, id: number, value: T, signal: AbortSignal): Promise<void> {
  table.set(id, value)
  return whenAborted(signal, () => table.delete(id))
}

function found<T>(table: ReadonlyMap<number, T>, id: number): T {
  const value = table.get(id)
  if (value === undefined) throw fail('cancelled', { reason: 'the transfer has ended' })
  return value
}
