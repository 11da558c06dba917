/**
 * One live viewer of a stream on this node. It begins at a key frame, and skips to one when it falls behind.
 * It resumes when the stream's source comes back on any node (docs/specs/16-chains.md §8).
 */
import type { Batch } from '../../../core/live/batch.ts'
import { decodePiece, type Piece } from '../../../core/live/piece.ts'
import { isWireError } from '../../../core/wire/wire-error.ts'
import type { Chain } from '../chains/chain.ts'
import type { Chains } from '../chains/chains.ts'
import { Cursor, type CursorReader } from '../chains/cursor.ts'
import type { Directory, Listed } from '../chains/chain-directory.ts'
import type { PolycastError } from '../../../system/errors.ts'

/** The place that a viewer's pieces go to. */
export interface Screen {
  readonly isFull: boolean
  /** `entry` says that the piece is the first of all, or the first after a gap. */
  show(piece: Piece, batch: Batch, entry: 'first' | 'gap' | undefined): void
  /** Pieces after the last one shown are passed over. A break in the source itself does not count. One gap may be told several times. */
  missed?(): void
  /** All pieces that the stream has so far were shown. */
  caughtUp?(): void
  /** The viewer has ended. An error means that this was not the stream's end. */
  end(error?: PolycastError): void
}

/** A live viewer or a recorder, as the node looks after it. */
export interface Watcher {
  readonly name: string
  /** Whether it has more to show, though the source may be gone. */
  readonly isReplaying: boolean
  /** Whether it has read all there is, and found nothing to begin with. */
  readonly isStarved: boolean
  /** Takes up the chain that is live now; false where none is. */
  followSource(): boolean
  /** The screen has room again. */
  resume(): void
  end(error?: PolycastError): void
}

export interface ViewerOptions {
  readonly screen: Screen
  readonly onSkip: () => void
  readonly onEnd: () => void
}

/** A viewer skips when its delay exceeds its best delay by this much. */
const MAX_BEHIND_MS = 2000

/** The chain that stands for a stream's name: the live one, else one that has ended. Chains of nodes that are down do not count. */
export function chainOfStream(directory: Directory, name: string): Listed | undefined {
  // The empty chain of a stand-by must not hide the recording at another node.
  const up = directory.find('stream', name).filter(({ publisher, head }) => directory.isUp(publisher) && hasPieces(head))
  return up.toSorted((a, b) => Number(b.head.isLive) - Number(a.head.isLive) || (a.publisher < b.publisher ? -1 : 1))[0]
}

/** A live chain counts too, because its head may be older than its first pieces. */
export function hasPieces({ isLive, tip }: Listed['head']): boolean {
  return isLive || tip.number > 0
}

export class Viewer implements CursorReader, Watcher {
  readonly name: string
  readonly isReplaying: boolean = false
  isStarved = false
  readonly #chains: Chains
  readonly #options: ViewerOptions
  readonly #cleanups: (() => void)[]
  #chain: Chain
  #cursor: Cursor
  /** The batch that follows the last one shown; undefined while a key frame is waited for. */
  #next: number | undefined
  /** Like `#next`, but a skip does not clear it. Undefined until a piece of the present source is shown. */
  #due: number | undefined
  #hasShown = false
  #leastAgeMs = Infinity
  #isEnded = false

  constructor(chains: Chains, listed: Listed, options: ViewerOptions) {
    const { directory } = chains.host
    this.name = listed.head.name
    this.#chains = chains
    this.#options = options
    this.#chain = chains.copyOf(listed)
    this.#cursor = new Cursor(this.#chain, this)
    const changed = directory.heads.add(({ head, isGone }) => {
      if (isGone && head.epoch === this.#chain.head.epoch) this.#cursor.stop()
      if (head.kind === 'stream' && head.name === this.name) this.followSource()
    })
    this.#cleanups = [directory.listen('stream', this.name), changed, options.onEnd]
    this.#seek()
  }

  followSource(): boolean {
    const listed = chainOfStream(this.#chains.host.directory, this.name)
    if (this.#isEnded || listed?.head.isLive !== true) return false
    const chain = this.#chains.copyOf(listed)
    if (chain === this.#chain) return true
    this.#cursor.stop()
    const { number } = this.#cursor
    this.#cursor = new Cursor(chain, this)
    if (chain.head.epoch === this.#chain.head.epoch) this.#cursor.number = number
    else {
      if ((this.#due ?? Infinity) < this.#chain.tip.number) this.#miss()
      this.#due = undefined
    }
    this.#chain = chain
    this.#seek()
    return true
  }

  resume(): void {
    this.#cursor.pump()
  }

  hasRoom(): boolean {
    return !this.#options.screen.isFull
  }

  placed(): void {
    this.#leastAgeMs = Infinity
  }

  take(batch: Batch): void {
    const piece = decodePiece(batch.body)
    if (isWireError(piece)) return
    if (this.#due === undefined ? !piece.isBreak : batch.number !== this.#due) this.#miss()
    else if (piece.isEnd) this.#due = batch.number + 1
    if (piece.isEnd) return batch.number + 1 === this.#chain.tip.number ? this.end() : undefined
    const ageMs = this.#chain.now() - batch.time
    this.#leastAgeMs = Math.min(this.#leastAgeMs, ageMs)
    if (ageMs > this.#leastAgeMs + MAX_BEHIND_MS) {
      this.#chain.skipped++
      this.#options.onSkip()
      return this.#seek()
    }
    const isNext = batch.number === this.#next
    if (!isNext && !batch.isStart) return
    this.#options.screen.show(piece, batch, isNext && !piece.isBreak ? undefined : this.#hasShown ? 'gap' : 'first')
    this.#next = this.#due = batch.number + 1
    this.#hasShown = true
    this.isStarved = false
  }

  /** Ends a viewer that began after the stream's end. */
  reached(): void {
    this.isStarved = !this.#hasShown
    if (!this.#hasShown && !this.#chain.head.isLive) this.end()
  }

  /** A player that has nothing yet is told the cause. One that plays waits, as it does for a source that has broken off. */
  troubled(error: PolycastError): void {
    if (!this.#hasShown) this.end(error)
  }

  failed(error: PolycastError): void {
    this.end(error)
  }

  end(error?: PolycastError): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#cursor.stop()
    for (const clean of this.#cleanups) clean()
    this.#options.screen.end(error)
  }

  #miss(): void {
    if (this.#hasShown) this.#options.screen.missed?.()
  }

  #seek(): void {
    this.#next = undefined
    void this.#cursor.seek(() => ({ isNewestStart: true }))
  }
}
