/**
 * The order in which an origin hands out its chunks: each chunk once, and all stripes at the same pace.
 *
 * If one stripe finished early, the remaining bytes would flow through trees that are planned for only a share of the load. So the origin
 * pushes no chunk that is far ahead of the first one not yet handed out. A stripe that stays behind for good, because its first peer is
 * slow, does not hold up the others. A peer that subscribes late is told which chunks were handed out before, and gets them from other
 * peers.
 */
import { Bitfield } from '../../lib/bitfield.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'
import { appendRange, splitRanges } from '../ranges.ts'
import type { ChunkRange } from '../upload.ts'

/** How many runs a stripe may be ahead of the first chunk not yet handed out. It is a multiple of every stride. */
const LEAD_RUNS = 48
/** Leading stripes wait at most `HOLD_MS` for a lagging one. After that, no stripe is held for `FREE_MS`. */
const HOLD_MS = 150
const FREE_MS = 2000
/**
 * While new chunks remain, the origin answers one request for an already sent range per this many new ranges. All chunks cross the origin's
 * link, so every peer waits for a range that it sends twice.
 */
export const NEW_PER_REPEAT = 32
/** If no peer has taken a new range for this long, requests are answered anyway, ms. */
const UNTAKEN_MS = 250

export class HandOut {
  readonly #state: PeerState
  /** Chunks that were handed out. */
  readonly released: Bitfield
  #releasedBelow = 0
  /** Since when some stripe has been nearly `LEAD_RUNS` ahead, ms. */
  #leadSince: number = Infinity
  /** Until when no stripe is held back, ms. */
  #freeUntil = 0
  /** Counts of ranges sent for the first time and sent again, and the time of the last new one, ms. */
  #newRanges = 0
  #repeatedRanges = 0
  #newAt = -Infinity

  constructor(state: PeerState) {
    this.#state = state
    this.released = new Bitfield(state.content.knownChunks)
  }

  grow(chunks: number): void {
    if (chunks > this.released.length) this.released.grow(chunks)
  }

  /** The first chunk that must not be pushed yet. */
  holdFrom(now: number): number {
    // A live source keeps the stripes level by itself, and its first chunks may never be wanted.
    if (this.#state.options.isLive === true) return Infinity
    // This also runs when nothing can be sent, so a stripe without a subscriber holds the others no longer than a slow one.
    if (now - this.#leadSince > HOLD_MS) {
      this.#freeUntil = now + FREE_MS
      this.#leadSince = Infinity
    }
    if (now < this.#freeUntil) return Infinity
    const { runChunks, strideRuns } = this.#state
    return (Math.floor(this.#releasedBelow / (runChunks * strideRuns)) * strideRuns + LEAD_RUNS) * runChunks
  }

  /** Whether a neighbour's next request may be answered now. */
  maySendAsked(neighbour: Neighbour, now: number): boolean {
    if (this.#state.options.isLive === true) return true
    const first = neighbour.asked[0]
    if (first === undefined || !this.released.has(first) || this.#releasedBelow >= this.#state.content.knownChunks) return true
    return this.#repeatedRanges * NEW_PER_REPEAT <= this.#newRanges || now - this.#newAt > UNTAKEN_MS
  }

  /** A range is being sent. */
  sent(range: ChunkRange, now: number): void {
    if (this.released.hasRange(range.firstChunk, range.count)) this.#repeatedRanges++
    else {
      this.#newRanges++
      this.#newAt = now
    }
    this.released.setRange(range.firstChunk, range.count)
    this.#noteLead(range.firstChunk + Math.max(0, range.count - this.#state.runChunks), now)
    this.#advance()
  }

  #noteLead(firstChunk: number, now: number): void {
    const lead = (firstChunk - this.#releasedBelow) / this.#state.runChunks
    if (lead < LEAD_RUNS / 2) this.#leadSince = Infinity
    else if (lead >= LEAD_RUNS * 0.75 && this.#leadSince === Infinity) this.#leadSince = now
  }

  /** Multicast carries these chunks. They fill the origin's link as new ranges do. */
  carried(firstChunk: number, count: number, now: number): void {
    this.#newAt = now
    this.elsewhere(firstChunk, count)
  }

  /** A peer already has these chunks, from its own disk or from others. They no longer need to be handed out. */
  elsewhere(firstChunk: number, count: number): void {
    this.released.setRange(firstChunk, Math.min(count, this.released.length - firstChunk))
    this.#advance()
  }

  #advance(): void {
    if (!this.released.has(this.#releasedBelow)) return
    this.#releasedBelow = this.released.nextClear(this.#releasedBelow)
    for (const neighbour of this.#state.neighbours.values()) if (neighbour.subscription !== undefined) this.#state.offer(neighbour)
  }
}

/** Withholds from a new subscriber the chunks that were handed out before it came, if their receivers are still there to relay them. */
export function withhold(state: PeerState, released: Bitfield, neighbour: Neighbour): void {
  const others = [...state.neighbours.values()].filter((other) => other !== neighbour && !other.isSupplied && !other.isLeaf)
  const ranges: number[] = []
  const { served } = neighbour
  for (let chunk = released.nextSet(0); chunk < released.length; chunk = released.nextSet(chunk + 1)) {
    if (served.has(chunk) || !others.some((other) => other.served.has(chunk))) continue
    served.set(chunk)
    appendRange(ranges, chunk, 1)
  }
  for (const part of splitRanges(ranges)) state.send(neighbour.id, { type: 'withheld', ranges: part })
}
