/**
 * Reads a stream from a time in the past, piece by piece and without skipping (docs/specs/16-chains.md §8).
 *
 * Each node that has had the source has a chain of its own. The recorder keeps a place in each one. Where a source ends, it goes on with
 * the chain whose next piece is the oldest.
 */
import type { Batch, Tip } from '../../../core/live/batch.ts'
import { decodePiece, type Piece } from '../../../core/live/piece.ts'
import { isWireError } from '../../../core/wire/wire-error.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import type { Chain } from '../chains/chain.ts'
import type { Listed } from '../chains/chain-directory.ts'
import type { Chains } from '../chains/chains.ts'
import { Cursor } from '../chains/cursor.ts'
import { isAwaited } from './source-change.ts'
import { chainOfStream, hasPieces, type Screen, type Watcher } from './viewer.ts'

export interface RecorderOptions {
  readonly screen: Screen
  /** How far in the past it begins. */
  readonly backMs: number
  /** It goes on after pieces that are gone, and waits for no chain that is out of reach. Otherwise it ends with an error. */
  readonly mayLose: boolean
  readonly onEnd: () => void
}

/** The place in one chain. */
interface Reel {
  readonly chain: Chain
  readonly cursor: Cursor
  /** The batch after the last one that was read; undefined until the place is found. */
  expected: number | undefined
  /** A piece that was read and not shown yet. */
  next: { readonly piece: Piece; readonly batch: Batch } | undefined
  /** Batches before `next` are gone. */
  hasLost: boolean
  isRemoved: boolean
}

/** A source may begin this long before the one that it replaces has ended, ms. */
const OVERLAP_MS = 10_000

export class Recorder implements Watcher {
  readonly name: string
  readonly #chains: Chains
  readonly #options: RecorderOptions
  readonly #cleanups: (() => void)[]
  /** By epoch. */
  readonly #reels: Map<string, Reel> = new Map()
  readonly #beginAt: number
  /** The reel of the last piece that was shown, and when that piece was made, by this node's time. */
  #current: Reel | undefined
  #shownAt = -Infinity
  #hasSeenEnd = false
  /** The stream has been live since the recorder's start. Then only the stream's end is the recording's end. */
  #hasSeenLive: boolean
  #isAdvancing = false
  #isEnded = false

  constructor(chains: Chains, name: string, options: RecorderOptions) {
    const { directory, time } = chains.host
    this.name = name
    this.#chains = chains
    this.#options = options
    this.#beginAt = time.now() - options.backMs
    this.#hasSeenLive = this.#liveEpoch() !== undefined
    const changed = directory.heads.add(({ head, isGone }) => {
      if (head.kind !== 'stream' || head.name !== name) return
      const gone = isGone ? this.#reels.get(head.epoch) : undefined
      if (gone !== undefined) gone.isRemoved = true
      // A chain's next epoch is listed right after the old one has gone.
      queueMicrotask(() => this.followSource())
    })
    this.#cleanups = [directory.listen('stream', name), changed, options.onEnd]
    this.#addReels()
  }

  get isReplaying(): boolean {
    return this.#options.screen.isFull || this.#all().some((reel) => !this.#isSettled(reel) && !this.#isOutOfReach(reel))
  }

  get isStarved(): boolean {
    return this.#current === undefined && this.#liveEpoch() !== undefined && this.#all().every((reel) => this.#isSettled(reel))
  }

  /** The age of the last piece shown, if newer ones wait; else 0. */
  get behindMs(): number {
    const reel = this.#current
    return reel === undefined || this.#isSettled(reel) ? 0 : this.#chains.host.time.now() - this.#shownAt
  }

  followSource(): boolean {
    if (this.#isEnded) return false
    const isLive = this.#liveEpoch() !== undefined
    this.#hasSeenLive ||= isLive
    this.#addReels()
    this.resume()
    return isLive
  }

  resume(): void {
    if (this.#isAdvancing) return
    this.#isAdvancing = true
    try {
      while (!this.#isEnded && !this.#options.screen.isFull) {
        const reel = this.#choose()
        if (reel === undefined) return
        this.#show(reel)
      }
    } finally {
      this.#isAdvancing = false
    }
  }

  end(error?: PolycastError): void {
    if (this.#isEnded) return
    this.#isEnded = true
    for (const { cursor } of this.#reels.values()) cursor.stop()
    for (const clean of this.#cleanups) clean()
    this.#options.screen.end(error)
  }

  #all(): Reel[] {
    return [...this.#reels.values()]
  }

  #liveEpoch(): string | undefined {
    const head = chainOfStream(this.#chains.host.directory, this.name)?.head
    return head?.isLive === true ? head.epoch : undefined
  }

  #addReels(): void {
    const { directory } = this.#chains.host
    for (const listed of directory.find('stream', this.name)) {
      if (!this.#reels.has(listed.head.epoch) && directory.isUp(listed.publisher) && hasPieces(listed.head)) this.#addReel(listed)
    }
    for (const [epoch, reel] of this.#reels) {
      if (!reel.isRemoved) continue
      reel.cursor.stop()
      if (reel.next !== undefined) continue
      this.#reels.delete(epoch)
      if ((reel.expected ?? Infinity) < reel.chain.tip.number) this.#lose()
    }
  }

  #addReel(listed: Listed): void {
    const { time } = this.#chains.host
    const chain = this.#chains.copyOf(listed)
    const cursor = new Cursor(chain, {
      hasRoom: () => reel.next === undefined,
      placed: () => void (reel.expected ??= cursor.number),
      take: (batch) => this.#take(reel, batch),
      reached: (tip) => this.#reached(reel, tip),
      troubled: (error) => this.#troubled(reel, error),
      failed: (error) => this.end(error),
    })
    const reel: Reel = { chain, cursor, expected: undefined, next: undefined, hasLost: false, isRemoved: false }
    this.#reels.set(listed.head.epoch, reel)
    // After a reboot a chain has a new epoch, which shares the batches of the old one.
    const { before } = listed.head
    const old = before && this.#reels.get(before.epoch)
    if (old?.expected !== undefined) {
      const number = Math.min(old.next?.batch.number ?? old.expected, before!.seq - 1)
      Object.assign(old, { next: undefined, expected: undefined })
      if (this.#current === old) this.#current = reel
      reel.expected = cursor.number = number
    }
    const since = Math.max(this.#beginAt, this.#shownAt - OVERLAP_MS)
    void cursor.seek(() => ({ last: 0, ageMs: time.now() - since }))
  }

  #take(reel: Reel, batch: Batch): void {
    const piece = decodePiece(batch.body)
    reel.hasLost ||= batch.number !== reel.expected || isWireError(piece)
    reel.expected = batch.number + 1
    if (!isWireError(piece)) reel.next = { piece, batch }
    this.resume()
  }

  #reached(reel: Reel, { number }: Tip): void {
    if (number > reel.expected!) {
      Object.assign(reel, { expected: number, hasLost: true })
      this.#lose()
    }
    this.resume()
  }

  /** A client that has nothing yet is told the cause. One that has begun waits, as it does for a source that has broken off. */
  #troubled({ chain }: Reel, error: PolycastError): void {
    const isNeeded = !this.#options.mayLose || chain.head.epoch === (this.#liveEpoch() ?? chain.head.epoch)
    if (this.#current === undefined && isNeeded) this.end(error)
    else this.resume()
  }

  /** The reel with the next piece; undefined while that is not known. It ends the recorder after the last piece. */
  #choose(): Reel | undefined {
    const current = this.#current
    if (current?.next?.piece.isBreak === false) return current
    const liveEpoch = this.#liveEpoch()
    const isCurrentLive = liveEpoch !== undefined && liveEpoch === current?.chain.head.epoch
    const isFed = isCurrentLive && current.next === undefined && !this.#hasSeenEnd
    const down = isFed || this.#options.mayLose ? undefined : this.#neededAndDown()
    if (down !== undefined) {
      this.end(fail('recording-incomplete', { name: this.name, publisher: down.publisher }))
      return undefined
    }
    const reels = isFed ? [current] : this.#all()
    if (!reels.every((reel) => this.#isSettled(reel))) return undefined
    const ageOf = ({ chain, next }: Reel): number => chain.now() - next!.batch.time
    const [oldest] = reels.filter(({ next }) => next !== undefined).toSorted((a, b) => ageOf(b) - ageOf(a))
    if (oldest !== undefined) return oldest
    this.#options.screen.caughtUp?.()
    const isOver = liveEpoch === undefined && (!this.#hasSeenLive || current === undefined) && !isAwaited(this.#chains.host, this.name)
    if (!isOver && !(this.#hasSeenEnd && (isCurrentLive || liveEpoch === undefined))) return undefined
    // Only a recorder that may lose pieces ends before it has read a chain that is out of reach.
    if (this.#all().some(({ chain, expected }) => (expected ?? Infinity) < chain.tip.number)) this.#lose()
    this.end()
    return undefined
  }

  /**
   * A chain that may have pieces of this recording, and whose node went down before the place in it was found.
   * A head has no time that another node can read, so the chain counts as written until its node went down.
   */
  #neededAndDown(): Listed | undefined {
    const { directory, calls, time } = this.#chains.host
    return directory.find('stream', this.name).find(({ publisher, head }) => {
      if (directory.isUp(publisher) || !hasPieces(head) || this.#reels.get(head.epoch)?.expected !== undefined) return false
      return calls.goneForMs(publisher) < Math.min(time.now() - this.#beginAt, head.keepMs)
    })
  }

  /** Whether the reel's next piece is known, or that it has none. */
  #isSettled(reel: Reel): boolean {
    const { chain, expected, next, isRemoved } = reel
    if (next !== undefined || isRemoved || (expected ?? -1) >= chain.tip.number) return true
    return this.#options.mayLose ? this.#isOutOfReach(reel) : expected === undefined && !this.#chains.host.directory.isUp(chain.publisher)
  }

  #isOutOfReach({ chain }: Reel): boolean {
    return chain.trouble !== undefined || !this.#chains.host.directory.isUp(chain.publisher)
  }

  #show(reel: Reel): void {
    const { piece, batch } = reel.next!
    const isFirst = this.#current === undefined
    const isGap = reel.hasLost || reel !== this.#current || piece.isBreak
    if (reel.hasLost) this.#lose()
    if (this.#isEnded) return
    reel.next = undefined
    reel.hasLost = false
    // The empty piece that ends a source's last segment is of no use once the next source has begun.
    const isLate = reel !== this.#current && piece.packets.length === 0 && !piece.isEnd
    if (isFirst ? !piece.isEnd && (batch.isStart || piece.isBreak) : !isLate) {
      this.#current = reel
      this.#shownAt = this.#chains.host.time.now() - (reel.chain.now() - batch.time)
      this.#hasSeenEnd = piece.isEnd
      this.#options.screen.show(piece, batch, isFirst ? 'first' : isGap ? 'gap' : undefined)
    }
    reel.cursor.pump()
  }

  /** Pieces are gone. Before the first one is shown, that only means a later beginning. */
  #lose(): void {
    if (this.#current === undefined || this.#isEnded) return
    if (this.#options.mayLose) return this.#options.screen.missed?.()
    this.#chains.host.log.warn(
      { logCode: 'recording-cut-off', stream: this.name },
      'a recording is cut off, because its next pieces are gone',
    )
    this.end(fail('stream-broken', { name: this.name }))
  }
}
