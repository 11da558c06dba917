/** Writes the pieces of a stream to this node's chain, and marks the segments of HLS in them (docs/specs/16-chains.md §8). */
import { encodePiece, type Piece } from '../../../core/live/piece.ts'
import { numberingAfter, Segmenter, type Numbering } from '../../../core/live/segmenter.ts'
import type { CutPiece } from '../../../core/live/ts-cutter.ts'
import type { ChainHost } from '../chains/chain.ts'
import type { OwnChain } from '../chains/own-chain.ts'
import { askForSegments, latestChain } from './source-change.ts'

type MarkedPiece = Piece & Pick<CutPiece, 'isStart'>

const NOTHING = new Uint8Array(0)

export class StreamWriter {
  readonly #chain: OwnChain
  readonly #host: ChainHost
  #segmenter: Segmenter = new Segmenter(numberingAfter(undefined))
  #last: Pick<Piece, 'mediaMs' | 'isEnd'> | undefined
  /** The last piece was a break, and began within a frame. */
  #isBreakDue = false

  constructor(chain: OwnChain, host: ChainHost) {
    this.#chain = chain
    this.#host = host
  }

  /** Whether its last piece has ended the stream. */
  get hasEnded(): boolean {
    return this.#last?.isEnd === true
  }

  /** Finds the numbers that a source has to take over; undefined if the stream's latest pieces are this writer's. */
  async handover(): Promise<Numbering | undefined> {
    const { name, epoch } = this.#chain.head
    const latest = latestChain(this.#host.directory, name)
    if (this.#last !== undefined && latest?.head.epoch === epoch) return undefined
    return numberingAfter(latest?.head, latest && (await askForSegments(this.#host, latest)))
  }

  /** Called before a source is announced as live. */
  takeOver(numbering: Numbering): void {
    this.#segmenter = new Segmenter(numbering)
    this.#noteNumbers(0)
  }

  /** Errors: those of `OwnChain.append`. */
  append(pieces: readonly CutPiece[]): Promise<void> {
    return this.#write(pieces.map((piece) => this.#marked(piece)))
  }

  /** Ends the open segment with an empty piece, because the next source may be at another node. Never rejects. */
  async pause(): Promise<void> {
    const ended = this.#segmenter.pause()
    if (ended === undefined) return
    const empty = { isStart: false, isBreak: false, isEnd: false, tables: NOTHING, packets: NOTHING }
    const written = this.#write([{ ...empty, mediaMs: this.#last!.mediaMs, beginsSegment: false, ended }])
    this.#chain.note(written, 'chain-not-written', 'the end of a segment was not written')
    await Promise.allSettled([written])
  }

  async #write(pieces: readonly MarkedPiece[]): Promise<void> {
    this.#last = pieces.at(-1) ?? this.#last
    this.#noteNumbers(pieces.length)
    await this.#chain.append(pieces.map((piece) => ({ isStart: piece.isStart, count: 1, ttlMs: 0, body: encodePiece(piece) })))
  }

  /** The next announcement carries them. */
  #noteNumbers(unwrittenCount: number): void {
    const chain = this.#chain
    chain.head = { ...chain.head, segments: { ...this.#segmenter.next, batch: chain.tip.number + unwrittenCount } }
  }

  #marked(piece: CutPiece): MarkedPiece {
    const { mediaMs, isStart, isEnd } = piece
    if (isEnd) {
      const ended = this.#segmenter.end()
      const { number, breaks } = this.#segmenter.next
      // Players have finished, so the next source may have a target duration of its own.
      this.#segmenter = new Segmenter({ number, breaks: breaks + 1, targetSeconds: 0 })
      return { ...piece, beginsSegment: false, ended }
    }
    const isBreak = piece.isBreak || this.#isBreakDue
    // A source that wakes goes on with its very next byte, even within a frame.
    const tables = piece.entryTables ?? (this.#segmenter.isPaused && !isBreak ? NOTHING : undefined)
    this.#isBreakDue = isBreak && tables === undefined
    const begun = tables && this.#segmenter.take(mediaMs, isStart, isBreak)
    return begun === undefined ? { ...piece, beginsSegment: false } : { ...piece, tables: tables!, beginsSegment: true, ended: begun.ended }
  }
}
