/**
 * A peer's reports about itself. Neighbours hear which chunks it has. The tracker hears its progress and which peers are too slow.
 *
 * Neighbours are told in batches. Nearly all of them get the same batch, the chunks gained since the last one, so it is built once. Chunks
 * that a neighbour already has are not removed from it, because the gaps would make the list of ranges longer.
 */
import { Bitfield } from '../lib/bitfield.ts'
import { MAX_STRIPES } from './frames.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import { mergeRanges, splitRanges, type Ranges } from './ranges.ts'

/**
 * When runs are rare, neighbours and tracker are told less often, but at least this often, ms. All announcements to the tracker cross the
 * origin's link: 300 peers that announced every two seconds filled half of a 200 kbit/s link.
 */
const MAX_ANNOUNCE_PAUSE_MS = 15_000
/** The longest pause for a root, ms. It is shorter because only its own reports show that a root or a supplier is slow. */
const MAX_ROOT_PAUSE_MS = 2000
/** Two announcements to the tracker are at least this long apart, ms. */
const ANNOUNCE_PAUSE_MS = 50
/** While multicast brings everything, neighbours are told this many times less often, since they get the same chunks anyway. */
export const HELD_TIMES = 8
/** In quiet mode, neighbours are told this many times less often. */
const QUIET_TIMES = 10
const MAX_REPORTED = 32

export class Announcements {
  readonly #state: PeerState
  /** The ranges gained since the last batch for all neighbours, in order of arrival. */
  #log: number[] = []
  /** The position of the log's first element: how many numbers were logged before it. */
  #base = 0
  readonly #startedAt: number
  #announcedAt: number = -Infinity
  #lastKey = ''
  #lostPeers: string[] = []
  /** The chunks that have been announced since `withdraw`. Undefined while the peer announces every chunk that it has. */
  #shown: Bitfield | undefined

  constructor(state: PeerState, now: number) {
    this.#state = state
    this.#startedAt = now
    state.timers.set('have', now + state.limits.fastHaveIntervalMs)
    if (!state.options.isOrigin) state.timers.set('announce', now + state.limits.earlyAnnounceIntervalMs)
  }

  // ---- to neighbours ----

  gained(firstChunk: number, count: number, now: number): void {
    if (this.#shown !== undefined) {
      for (const one of this.#state.neighbours.values()) if (one.isSupplied) this.#sendHave(one, [firstChunk, count])
      return
    }
    this.#log.push(firstChunk, count)
    const dueAt = this.#state.strategy.reporting.gained(count, now)
    if (dueAt < Infinity) this.#state.timers.setSooner('fastHave', dueAt)
  }

  /** Announces chunks to all neighbours, after `withdraw`. */
  show(ranges: readonly number[]): void {
    this.#shown?.grow(this.#state.have.length)
    for (let at = 0; at < ranges.length; at += 2) this.#shown?.setRange(ranges[at]!, ranges[at + 1]!)
    this.#log = this.#log.concat(ranges)
    this.#tellThese(this.#state.neighbours.values())
  }

  /** Takes back all announcements. From now on only `show` makes new ones. Supplied neighbours still hear of every chunk. */
  withdraw(): void {
    const { have, neighbours } = this.#state
    this.#shown = new Bitfield(0)
    this.#base += this.#log.length
    this.#log = []
    for (const one of neighbours.values()) {
      if (one.isSupplied) this.tellAll(one)
      else if (have.length > 0) this.#state.send(one.id, { type: 'lost', ranges: [0, have.length] })
    }
  }

  /** A neighbour made a request. It gets fast announcements from now on. */
  wasAsked(neighbour: Neighbour, now: number): void {
    neighbour.askedAt = now
    if (neighbour.asked.length === 0) neighbour.waitingSince = now
    this.#state.askedAt = now
  }

  /** Tells a new neighbour all chunks that are here. */
  tellAll(neighbour: Neighbour): void {
    neighbour.logPosition = this.#base + this.#log.length
    const ranges: number[] = []
    for (const range of ((neighbour.isSupplied ? undefined : this.#shown) ?? this.#state.have).ranges()) ranges.push(range[0], range[1])
    this.#sendHave(neighbour, ranges)
  }

  /** Tells a neighbour the chunks gained since it was last told. */
  tell(neighbour: Neighbour): void {
    if (neighbour.logPosition < this.#base + this.#log.length) this.#sendHave(neighbour, this.#since(neighbour.logPosition))
    neighbour.logPosition = this.#base + this.#log.length
  }

  /** Sends the batch to all neighbours. The first batches come quickly, because a small content is over before one normal interval. */
  tellEveryone(now: number): void {
    const { timers, limits, pace, isQuiet } = this.#state
    const youngMs = isQuiet ? Infinity : Math.max(limits.fastHaveIntervalMs, (now - this.#startedAt) / 4)
    const times = Math.max(pace.slowness, this.#state.heldFrom === 0 ? HELD_TIMES : isQuiet ? QUIET_TIMES : 1)
    timers.set('have', now + Math.min(limits.haveIntervalMs * times, MAX_ANNOUNCE_PAUSE_MS, youngMs))
    if (this.#log.length === 0) return
    this.#tellThese(this.#state.neighbours.values())
    this.#base += this.#log.length
    this.#log = []
  }

  /** Sends the batch to the neighbours that should not wait for the next one. */
  tellEarly(now: number): void {
    const { neighbours, strategy } = this.#state
    const untold = [...neighbours.values()].filter(({ logPosition }) => logPosition < this.#base + this.#log.length)
    this.#tellThese(strategy.reporting.toTellEarly(untold, this.#log.at(-2) ?? 0, now))
  }

  #tellThese(neighbours: Iterable<Neighbour>): void {
    const end = this.#base + this.#log.length
    let position = -1
    let ranges: Ranges = []
    for (const neighbour of neighbours) {
      if (neighbour.logPosition >= end) continue
      if (neighbour.logPosition !== position) {
        position = neighbour.logPosition
        ranges = this.#since(position)
      }
      neighbour.logPosition = end
      // A neighbour that has everything needs no announcements, except a parent during a hold: it would send those chunks afterwards.
      const isHeldParent = neighbour.mask !== 0 && this.#state.heldFrom < Infinity
      if (isHeldParent || !this.#state.isFull(neighbour)) this.#sendHave(neighbour, ranges)
    }
  }

  #since(position: number): Ranges {
    const from = Math.max(0, position - this.#base)
    return mergeRanges(from === 0 ? this.#log : this.#log.slice(from))
  }

  #sendHave(neighbour: Neighbour, ranges: Ranges): void {
    for (const part of splitRanges(ranges)) this.#state.send(neighbour.id, { type: 'have', ranges: part })
  }

  // ---- to the tracker ----

  /** The tracker is new or has lost its state, so announce everything at once. */
  startAgain(now: number): void {
    this.#lastKey = ''
    this.announceSoon(now)
  }

  announceSoon(now: number): void {
    this.#state.timers.setSooner('announce', Math.max(now, this.#announcedAt + ANNOUNCE_PAUSE_MS))
  }

  reportLost(id: string, now: number): void {
    if (this.#state.options.isOrigin || this.#lostPeers.length >= MAX_REPORTED) return
    this.#lostPeers.push(id)
    this.announceSoon(now)
  }

  announce(haveBytes: number, now: number): void {
    const { options, limits, timers, isDone, pace, strategy } = this.#state
    const isEarly = now - this.#startedAt < limits.earlyMs * pace.stretch
    const mostMs = this.#isRoot() ? MAX_ROOT_PAUSE_MS : MAX_ANNOUNCE_PAUSE_MS
    const pauseMs = Math.min((isEarly ? limits.earlyAnnounceIntervalMs : limits.announceIntervalMs) * pace.slowness, mostMs)
    if (!options.isOrigin) timers.set('announce', now + pauseMs)
    const { lateStripes, slowPeers, sentBytes } = strategy.reporting.report(now)
    const lostPeers = this.#lostPeers
    const key = `${haveBytes} ${isDone} ${lateStripes.join()} ${slowPeers.join()} ${sentBytes ?? 0}`
    if (key === this.#lastKey && lostPeers.length === 0 && !this.#awaitsSupplier()) return
    this.#lostPeers = []
    this.#lastKey = key
    this.#announcedAt = now
    this.#state.emit({
      type: 'announce',
      message: {
        type: 'announce',
        address: options.address,
        zone: options.zone,
        haveBytes,
        isComplete: isDone,
        lateStripes: lateStripes.slice(0, MAX_STRIPES),
        // A peer in both lists is silent, which only a neighbour can be.
        slowPeers: slowPeers.filter((id) => this.#state.neighbours.has(id) || !lostPeers.includes(id)).slice(0, MAX_REPORTED),
        lostPeers,
        ...(sentBytes !== undefined && { sentBytes, ...strategy.reporting.nearPeer?.() }),
      },
    })
  }

  /** Whether this peer is the root of a tree, or is connected to its site's supplier. */
  #isRoot(): boolean {
    const state = this.#state
    return [...state.neighbours.values()].some(({ isOrigin, mask }) => isOrigin && (state.isOutbound || (mask !== 0 && state.stripes > 1)))
  }

  /**
   * Whether this outbound peer still waits for data, and so must announce even without progress. The tracker has no timers, and would not
   * otherwise notice a supplier that sends nothing.
   */
  #awaitsSupplier(): boolean {
    const { isOutbound, content, options } = this.#state
    if (!isOutbound) return false
    const { from, to } = this.#state.wantedSpan()
    return from < to || (!content.isComplete && options.isLive !== true)
  }
}
