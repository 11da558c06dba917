/**
 * Turns the blocks of a session into whole chunks and whole manifest pieces (docs/specs/08-multicast-content.md §3). It verifies nothing:
 * the caller checks the chunks against the manifest.
 *
 * Blocks arrive in any order, because later blocks overtake one that is being repaired. A chunk that arrives before its manifest entry is
 * kept until the manifest has grown. Manifest pieces are handed out in the sender's order, as long as no block was given up. Chunks that
 * are not missing are skipped, so duplicates cost nothing.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { copyBytes } from '../../lib/bytes.ts'
import { isWireError, type WireError } from '../../wire/wire-error.ts'
import { decodeBlock, type BlockSegment, type ManifestPiece } from './content-block.ts'
import { PartCollector } from './part-collector.ts'

/** The assembler's view of the content. */
export interface AssembledContent {
  /** Entries known, from chunk 0 on. */
  readonly knownChunks: number
  /** Length of a known chunk. */
  chunkBytes(chunk: number): number
  /** Whether the chunk is still missing here. Also called for chunks whose entries are unknown. */
  isMissing(chunk: number): boolean
}

export interface AssemblerLimits {
  /** Limit for the bytes of partly received chunks. Beyond it, the chunk that has been idle longest is dropped. */
  readonly maxPartialBytes: number
  /** Limit for the bytes of chunks whose entries are not known yet. Beyond it, new ones are dropped. */
  readonly maxEarlyBytes: number
  /**
   * Limit for the bytes of partial manifest pieces, and of those that wait for an earlier one. Beyond it, the oldest partial piece is
   * dropped, or the waiting ones are handed out.
   */
  readonly maxManifestBytes: number
}

export const DEFAULT_ASSEMBLER_LIMITS: AssemblerLimits = {
  maxPartialBytes: 64 * 1024 * 1024,
  maxEarlyBytes: 32 * 1024 * 1024,
  maxManifestBytes: 4 * 1024 * 1024,
}

export type AssemblerOutput =
  /** Consecutive chunks, all known and missing. `bytes` holds them all, as a view of a block where possible. */
  | { readonly type: 'chunks'; readonly firstChunk: number; readonly lengths: readonly number[]; readonly bytes: Uint8Array }
  | { readonly type: 'manifest'; readonly piece: ManifestPiece }

export interface AssemblerStatus {
  readonly partialBytes: number
  readonly earlyBytes: number
  /** Partial chunks that were dropped, mostly for lack of room. */
  readonly droppedPartial: number
  /** Chunks that came before their entries and found no room. */
  readonly droppedEarly: number
  /** Chunks or parts whose stated length contradicted the manifest. */
  readonly contradicted: number
  /** Pieces of the manifest that were begun and dropped. */
  readonly droppedPieces: number
}

type Chunks = AssemblerOutput & { type: 'chunks' }

/** The memory overhead charged for an early run. */
const RUN_BYTES = 256

export class ContentAssembler {
  readonly #content: AssembledContent
  readonly #limits: AssemblerLimits
  readonly #chunks: PartCollector
  readonly #pieces: PartCollector
  #early: Chunks[] = []
  #earlyBytes = 0
  /** Whole pieces that wait for an earlier one, by their number. */
  readonly #waiting = new Map<number, ManifestPiece>()
  #waitingBytes = 0
  /** The number of the piece to be handed out next. */
  #nextPiece = 0
  #droppedEarly = 0
  #contradicted = 0

  constructor(content: AssembledContent, limits: Partial<AssemblerLimits> = {}) {
    this.#content = content
    this.#limits = { ...DEFAULT_ASSEMBLER_LIMITS, ...defined(limits) }
    this.#chunks = new PartCollector(this.#limits.maxPartialBytes)
    this.#pieces = new PartCollector(this.#limits.maxManifestBytes)
  }

  status(): AssemblerStatus {
    return {
      partialBytes: this.#chunks.heldBytes,
      earlyBytes: this.#earlyBytes,
      droppedPartial: this.#chunks.dropped,
      droppedEarly: this.#droppedEarly,
      contradicted: this.#contradicted,
      droppedPieces: this.#pieces.dropped,
    }
  }

  /** Takes a decrypted block. The outputs may be views of it, but the assembler keeps none. */
  addBlock(payload: Uint8Array): AssemblerOutput[] | WireError {
    const segments = decodeBlock(payload)
    if (isWireError(segments)) return segments
    const outputs: AssemblerOutput[] = []
    for (const segment of segments) {
      if (segment.type === 'manifest') this.#addPiecePart(segment, outputs)
      else if (segment.type === 'chunks') this.#addChunks(segment, outputs)
      else this.#addChunkPart(segment, outputs)
    }
    return outputs
  }

  /** Called when the manifest has grown, by any route. Returns the chunks that waited for it. */
  manifestGrew(): AssemblerOutput[] {
    const outputs: AssemblerOutput[] = []
    const early = this.#early
    this.#early = []
    this.#earlyBytes = 0
    for (const run of early) this.#addChunks(run, outputs)
    return outputs
  }

  /** Hands out the waiting pieces despite gaps. Called when a block was given up, or this receiver joined late. */
  releasePieces(): AssemblerOutput[] {
    const outputs: AssemblerOutput[] = []
    this.#release(outputs)
    return outputs
  }

  #addChunks(run: BlockSegment & { type: 'chunks' }, outputs: AssemblerOutput[]): void {
    const { knownChunks } = this.#content
    let from = 0
    let start = 0
    let position = 0
    // Cuts the run where a chunk is not wanted, and where the manifest ends.
    const cut = (end: number, endPosition: number): void => {
      if (end > from) {
        const lengths = run.lengths.slice(from, end)
        const part: Chunks = { type: 'chunks', firstChunk: run.firstChunk + from, lengths, bytes: run.bytes.subarray(start, endPosition) }
        if (part.firstChunk < knownChunks) outputs.push(part)
        else this.#keepEarly(part)
      }
    }
    for (const [i, length] of run.lengths.entries()) {
      const chunk = run.firstChunk + i
      const isWanted = this.#isWanted(chunk, length)
      if (!isWanted || chunk === knownChunks) {
        cut(i, position)
        from = isWanted ? i : i + 1
        start = isWanted ? position : position + length
      }
      position += length
    }
    cut(run.lengths.length, position)
  }

  #keepEarly(run: Chunks): void {
    const cost = run.bytes.length + RUN_BYTES + 8 * run.lengths.length
    if (this.#earlyBytes + cost > this.#limits.maxEarlyBytes) {
      this.#droppedEarly += run.lengths.length
      return
    }
    this.#earlyBytes += cost
    this.#early.push({ ...run, bytes: copyBytes(run.bytes) })
  }

  #addChunkPart(segment: BlockSegment & { type: 'chunk-part' }, outputs: AssemblerOutput[]): void {
    const { chunk, chunkBytes, offset, part } = segment
    const name = String(chunk)
    if (!this.#isWanted(chunk, chunkBytes)) {
      this.#chunks.drop(name)
      return
    }
    const bytes = this.#chunks.add(name, chunkBytes, offset, part)
    if (bytes !== undefined) this.#addChunks({ type: 'chunks', firstChunk: chunk, lengths: [chunkBytes], bytes }, outputs)
  }

  #isWanted(chunk: number, bytes: number): boolean {
    if (!this.#content.isMissing(chunk)) return false
    if (chunk >= this.#content.knownChunks || this.#content.chunkBytes(chunk) === bytes) return true
    this.#contradicted++
    return false
  }

  #addPiecePart(segment: BlockSegment & { type: 'manifest' }, outputs: AssemblerOutput[]): void {
    const { kind, index, piece, pieceBytes, offset, part } = segment
    const isWhole = part.length === pieceBytes
    const bytes = isWhole ? part : this.#pieces.add(`${piece}/${kind}/${index}`, pieceBytes, offset, part)
    if (bytes === undefined) return
    if (piece > this.#nextPiece) {
      if (this.#waiting.has(piece)) return
      this.#waiting.set(piece, { kind, index, bytes: isWhole ? copyBytes(bytes) : bytes })
      this.#waitingBytes += bytes.length + RUN_BYTES
      if (this.#waitingBytes > this.#limits.maxManifestBytes) this.#release(outputs)
      return
    }
    outputs.push({ type: 'manifest', piece: { kind, index, bytes } })
    if (piece === this.#nextPiece) this.#nextPiece++
    for (let next = this.#waiting.get(this.#nextPiece); next !== undefined; next = this.#waiting.get(this.#nextPiece)) {
      this.#handOut(this.#nextPiece, next, outputs)
    }
  }

  #release(outputs: AssemblerOutput[]): void {
    for (const [number, piece] of [...this.#waiting].toSorted(([a], [b]) => a - b)) this.#handOut(number, piece, outputs)
  }

  #handOut(number: number, piece: ManifestPiece, outputs: AssemblerOutput[]): void {
    this.#waiting.delete(number)
    this.#waitingBytes -= piece.bytes.length + RUN_BYTES
    this.#nextPiece = number + 1
    outputs.push({ type: 'manifest', piece })
  }
}
