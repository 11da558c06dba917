/**
 * A chain is one publisher's log on a topic, or a live stream: numbered batches in a row of growing contents, its parts
 * (docs/specs/16-chains.md). This class is one node's copy as readers see it. `own-chain.ts` writes one, `replica.ts` gets one from others.
 */
import type { LogCodeOf } from '../../monitoring/coded-log.ts'
import { laterTip, MAX_BATCH_BYTES, tipAfter, type Batch, type Tip } from '../../../core/live/batch.ts'
import { clearedBelow } from '../../../core/live/clears.ts'
import { decodePiece } from '../../../core/live/piece.ts'
import type { Numbering } from '../../../core/live/segmenter.ts'
import { isWireError } from '../../../core/wire/wire-error.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { Calls, ServiceLog } from '../../cluster/calls/member-calls.ts'
import type { LivePlane } from '../../transfer/data-plane/live/live-plane.ts'
import { asPolycastError, type PolycastError } from '../../../system/errors.ts'
import type { ChainGossip } from '../../cluster/gossip/chain-gossip.ts'
import {
  batchesOf,
  batchText,
  type ChainFigures,
  type Head,
  type Place,
  type ReadParams,
  type ReadResult,
  type Where,
} from './chain-messages.ts'
import type { Directory } from './chain-directory.ts'
import { packed, type Proofs } from './signing/proofs.ts'
import { Window, type WindowBudget } from './window.ts'

/** The ways by which batches come to a node. */
export type Way = 'swarm' | 'broadcast' | 'push' | 'request'

/** The services of the node that chains use. */
export interface ChainHost {
  readonly live: LivePlane
  readonly gossip: ChainGossip
  readonly calls: Calls
  readonly directory: Directory
  readonly clock: Clock
  readonly time: Pick<Clock, 'now'>
  readonly log: ServiceLog
  readonly budget: WindowBudget
  /** Undefined in an unsecured cluster. */
  readonly proofs: Proofs | undefined
  /** The most disk that one chain takes. */
  readonly keepBytes: number
  /** The part of that which this node's copy of a chain's retained values takes. */
  readonly heldBytes: (epoch: string) => number
  /** Bytes that have come, for the metrics. */
  readonly received: Record<Way, number>
}

/** A batch on this node's disk. */
export interface Stored {
  readonly number: number
  readonly part: string
  readonly chunk: number
}

/** Bytes that each batch adds to an answer, for its head and the JSON around it. */
const BATCH_OVERHEAD_BYTES = 64
/** The proofs of one answer. With its batches in base64 they fit one call. */
const MAX_PROOF_BYTES = 192 * 1024
/** A key frame or a segment's end is looked for this many pieces back, which is about five minutes. */
const MAX_GROUP_BATCHES = 3000

export abstract class Chain {
  readonly publisher: string
  head: Head
  tip: Tip
  /** See `ChainFigures`. */
  skipped = 0
  /** Why the publisher cannot be asked, though it is up. Readers are called back when it is set. */
  trouble: PolycastError | undefined
  protected delayMs = 0
  protected readonly host: ChainHost
  protected readonly window: Window
  readonly #readers: Set<() => void> = new Set()
  #isWaking = false
  #bytes = 0
  #bytesPerSec = 0

  constructor(host: ChainHost, publisher: string, head: Head) {
    this.host = host
    this.publisher = publisher
    this.head = head
    this.tip = head.tip
    this.window = new Window(host.budget)
  }

  /** The publisher's steady time, as far as it is known here. */
  abstract now(): number

  /** Finds where a reader begins, and waits while nobody can tell. `where` is called again for each try. Rejects when the signal aborts. */
  abstract locate(where: () => Where, signal: AbortSignal, patienceMs?: number): Promise<Place>

  /**
   * Loads a batch before the tip. If it is gone, returns the next one that is left. If none is left, returns the tip up to which that
   * holds. `patienceMs` is how long a publisher may be down before the batches that only it has count as gone.
   */
  abstract load(number: number, patienceMs?: number): Promise<Batch | Tip>

  /** The first batch from a number on that should be on the disk. */
  protected abstract stored(number: number): Stored | undefined

  /** Gives batches of this node the proofs that they lack, where it can. */
  protected abstract prove(batches: readonly Batch[], proofs: Proofs): Promise<void> | void

  /** The steady time from which no batch is known to be gone. */
  protected get wholeFrom(): number {
    return this.head.bornAt
  }

  get readers(): number {
    return this.#readers.size
  }

  /** Calls a reader back when the chain has grown. The returned function unsubscribes. */
  watch(reader: () => void): () => void {
    this.#readers.add(reader)
    if (this.trouble !== undefined) this.wake()
    return () => void this.#readers.delete(reader)
  }

  /** A batch, if it is in memory. */
  peek(number: number): Batch | undefined {
    return this.window.get(number)
  }

  /** Answers another node from the batches that are here. */
  async serve(where: ReadParams['where']): Promise<ReadResult> {
    const { tip } = this
    if (!('number' in where)) return { tip, place: await this.find(where), now: this.now(), batches: [] }
    const batches: Batch[] = []
    let bytes = 0
    for (
      let batch = await this.held(where.number);
      batch !== undefined && batches.length < where.count;
      batch = this.peek(batch.number + 1)
    ) {
      bytes += batch.body.length + BATCH_OVERHEAD_BYTES
      if (bytes > MAX_BATCH_BYTES && batches.length > 0) break
      batches.push(batch)
    }
    const { proofs } = this.host
    if (proofs === undefined || batches.length === 0) return { tip, now: this.now(), batches: batches.map(batchText) }
    await this.prove(batches, proofs)
    let proofBytes = 0
    const told = packed(batches.map((batch) => proofs.of(batch))).filter((proof) => (proofBytes += proof?.length ?? 0) <= MAX_PROOF_BYTES)
    return { tip, now: this.now(), batches: batches.slice(0, Math.max(1, told.length)).map(batchText), proofs: told }
  }

  /** Hands over the batches that are left, from a number on up to the present tip. */
  async replay(from: number, take: (batch: Batch) => void): Promise<void> {
    for (let number = from, end = this.tip.number; number < end;) {
      const found = this.peek(number) ?? (await this.load(number))
      if (!('body' in found)) return
      take(found)
      number = found.number + 1
    }
  }

  /** The numbers of a stream's next segment, by the pieces that are here; undefined if they do not tell. */
  async nextSegment(): Promise<Numbering | undefined> {
    const { head, tip } = this
    // The batches that a reboot has lost may have ended segments.
    if (head.segments === undefined || tip.number === 0 || tip.seq === head.before?.seq) return undefined
    const oldest = Math.min(head.segments.batch, tip.number - 1)
    let isWhole = tip.number - oldest <= MAX_GROUP_BATCHES
    for (let number = tip.number - 1; number >= Math.max(oldest, tip.number - MAX_GROUP_BATCHES); number--) {
      const batch = await this.held(number, 0)
      const piece = batch?.number === number ? decodePiece(batch.body) : undefined
      if (piece === undefined || isWireError(piece)) isWhole = false
      else if (piece.ended !== undefined) return { ...piece.ended, number: piece.ended.number + 1 }
    }
    return isWhole ? head.segments : undefined
  }

  figures(): ChainFigures {
    const { readers, delayMs, skipped, trouble } = this
    const figures = { epoch: this.head.epoch, lastSeq: this.tip.seq - 1, readers, delayMs, skipped, bytesPerSec: this.#bytesPerSec }
    return trouble === undefined ? figures : { ...figures, trouble: trouble.message }
  }

  /** Called periodically, with the time since the last call. An idle chain gives its memory back. */
  sweep(passedMs: number): void {
    if (this.#bytes === 0 || this.host.budget.isSpent) this.window.shrink()
    this.#bytesPerSec = Math.round((1000 * this.#bytes) / passedMs)
    this.#bytes = 0
  }

  /** Logs the failure of work that nobody waits for. */
  note(work: Promise<unknown>, logCode: LogCodeOf<'warn'>, message: string): void {
    work.catch((error: unknown) => {
      const { code, message: reason } = asPolycastError(error)
      if (code !== 'shutting-down')
        this.host.log.warn({ logCode, [this.head.kind]: this.head.name, publisher: this.publisher, code, reason }, message)
    })
  }

  /** Takes new batches, and the tip that came with them. */
  protected grow(batches: readonly Batch[], tip: Tip = this.tip): void {
    this.window.add(batches)
    this.tip = batches.map(tipAfter).reduce(laterTip, laterTip(this.tip, tip))
    for (const { body } of batches) this.#bytes += body.length
    this.wake()
  }

  protected wake(): void {
    if (this.#isWaking || this.#readers.size === 0) return
    this.#isWaking = true
    // All batches of one turn of the event loop go to each reader in one write.
    setImmediate(() => {
      this.#isWaking = false
      for (const reader of this.#readers) reader()
    })
  }

  /** The first batch from a number on that this node has. `aheadBytes` of those behind it are read from the disk with it. */
  protected async held(number: number, aheadBytes: number = MAX_BATCH_BYTES): Promise<Batch | undefined> {
    for (let from = number; ;) {
      const stored = this.stored(from)
      const inMemory = this.window.get(stored?.number === from ? from : this.window.next(from))
      if (stored === undefined || (inMemory !== undefined && inMemory.number <= stored.number)) return inMemory
      const read = batchesOf(await this.host.live.read(stored.part, stored.chunk, aheadBytes))
      const batches = read.filter((batch) => this.stored(batch.number)?.part === stored.part)
      this.window.add(batches)
      if (batches[0]?.number === stored.number) return batches[0]
      from = stored.number + 1
    }
  }

  /** A place among the batches that this node has. */
  protected async find(where: Where): Promise<Place> {
    const { tip } = this
    if ('isNewestStart' in where) return { number: tip.start, seq: 0 }
    const since = 'seq' in where ? Infinity : this.now() - where.ageMs
    const seq = 'seq' in where ? where.seq : tip.seq - where.last
    const isWanted = ({ firstSeq, count, time }: Batch): boolean => time > since || firstSeq + Math.max(1, count) > seq
    const first = seq >= tip.seq && since >= tip.time ? undefined : await this.#search(tip.number, isWanted)
    if (this.head.kind === 'stream' && first !== undefined) return { number: await this.#keyFrameFor(first), seq: 0 }
    const number = first?.number ?? tip.number
    if ('seq' in where) return { number, seq }
    // A reader that wants messages from before those that are kept starts at 1, so that it is told that they are gone.
    if (since < this.wholeFrom) return { number, seq: 1 }
    const firstSeq = first === undefined ? tip.seq : first.time > since ? first.firstSeq : Math.max(seq, first.firstSeq)
    return this.uncleared(where, { number, seq: firstSeq })
  }

  /** Moves the place of a reader that asks for the last messages behind those that are cleared. Readers of the history get these too. */
  protected uncleared(where: Where, place: Place): Place {
    if (!('last' in where) || where.last === 0 || where.last === Number.MAX_SAFE_INTEGER) return place
    const below = Math.max(this.head.clearedBelow ?? 0, clearedBelow(this.host.directory.clears(this.head)))
    return { number: place.number, seq: Math.max(place.seq, below) }
  }

  /** The piece of a stream from which a batch can be decoded: the last start or break up to it. Without one it is the batch itself. */
  async #keyFrameFor(wanted: Batch): Promise<number> {
    for (let number = wanted.number; number >= Math.max(0, wanted.number - MAX_GROUP_BATCHES); number--) {
      const batch = await this.held(number, 0)
      if (batch?.number !== number) break
      const piece = decodePiece(batch.body)
      if (batch.isStart || (!isWireError(piece) && piece.isBreak)) return number
    }
    return wanted.number
  }

  async #search(end: number, isWanted: (batch: Batch) => boolean): Promise<Batch | undefined> {
    let found: Batch | undefined
    // Most readers want the last few batches, which are in memory: the steps grow from the end.
    for (let low = 0, high = end, step = 1; low < high; step *= 2) {
      const middle = Math.max(high - step, Math.floor((low + high) / 2))
      const batch = await this.held(middle, 0)
      if (batch !== undefined && !isWanted(batch)) low = batch.number + 1
      else {
        found = batch ?? found
        high = middle
      }
    }
    return found
  }
}
