/**
 * A peer's reports about itself. Neighbours hear which chunks it has. The tracker hears its progress and its troubles.
 *
 * Neighbours are told in batches. Nearly all of them get the same batch, the chunks gained since the last one, so it is built once. Chunks
 * that a neighbour already has are not removed from it, because the gaps would make the list of ranges longer.
 */
import { Bitfield } from '../lib/bitfield.ts'
import { MAX_STRIPES } from './frames.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import { mergeRanges, splitRanges, type Ranges } from './ranges.ts'

/** A neighbour counts as asking for this long after its last request, ms. */
const ASKING_MS = 1000
/**
 * When runs are rare, neighbours and tracker are told less often, but at least this often, ms. All announcements to the tracker cross the
 * origin's link: 300 peers that announced every two seconds filled half of a 200 kbit/s link.
 */
const MAX_HAVE_PAUSE_MS = 10_000
const MAX_ANNOUNCE_PAUSE_MS = 15_000
/** Two announcements to the tracker are at least this long apart, ms. */
const ANNOUNCE_PAUSE_MS = 50
/** While multicast brings everything, neighbours are told this many times less often, since they get the same chunks anyway. */
const HELD_TIMES = 8
const MAX_REPORTED = 32

export class Announcements {
  readonly #state: PeerState
  /** The ranges gained since the last batch for all neighbours, in order of arrival. */
  #log: number[] = []
  /** The position of the log's first element: how many numbers were logged before it. */
  #base = 0
  #lastAskedAt = -Infinity
  readonly #startedAt: number
  #announcedAt: number = -Infinity
  #lastKey = ''
  #lostPeers: string[] = []
  /** The chunks that are announced, if those are not all that are here. */
  #shown: Bitfield | undefined

  constructor(state: PeerState, now: number) {
    this.#state = state
    this.#startedAt = now
    state.timers.set('have', now + state.limits.fastHaveIntervalMs)
    if (!state.options.isOrigin) state.timers.set('announce', now + state.limits.earlyAnnounceIntervalMs)
  }

  // ---- to neighbours ----

  gained(firstChunk: number, count: number, now: number): void {
    if (this.#shown === undefined) this.show([firstChunk, count], now)
  }

  /** Announces chunks with the next batch. */
  show(ranges: readonly number[], now: number): void {
    const { timers, limits, have, pace, isMesh } = this.#state
    this.#shown?.grow(have.length)
    for (let at = 0; at < ranges.length; at += 2) {
      this.#shown?.setRange(ranges[at]!, ranges[at + 1]!)
      this.#log.push(ranges[at]!, ranges[at + 1]!)
    }
    if (isMesh || now - this.#lastAskedAt < ASKING_MS) timers.setSooner('fastHave', now + limits.fastHaveIntervalMs * pace.slowness)
  }

  /** Takes back all announcements. From now on only `show` makes new ones. */
  withdraw(): void {
    const { have, neighbours } = this.#state
    this.#shown = new Bitfield(0)
    this.#base += this.#log.length
    this.#log = []
    if (have.length > 0) for (const { id } of neighbours.values()) this.#state.send(id, { type: 'lost', ranges: [0, have.length] })
  }

  /** A neighbour made a request. It gets fast announcements from now on. */
  wasAsked(neighbour: Neighbour, now: number): void {
    neighbour.askedAt = now
    this.#lastAskedAt = now
  }

  /** Tells a new neighbour all chunks that are here. */
  tellAll(neighbour: Neighbour): void {
    neighbour.logPosition = this.#base + this.#log.length
    const ranges: number[] = []
    for (const range of (this.#shown ?? this.#state.have).ranges()) ranges.push(range[0], range[1])
    this.#sendHave(neighbour, ranges)
  }

  /** Tells a neighbour the chunks gained since it was last told. */
  tell(neighbour: Neighbour): void {
    if (neighbour.logPosition < this.#base + this.#log.length) this.#sendHave(neighbour, this.#since(neighbour.logPosition))
    neighbour.logPosition = this.#base + this.#log.length
  }

  /** Sends the batch to all neighbours. The first batches come quickly, because a small content is over before one normal interval. */
  tellEveryone(now: number): void {
    const { timers, limits, pace } = this.#state
    const youngMs = Math.max(limits.fastHaveIntervalMs, (now - this.#startedAt) / 4)
    const times = Math.max(pace.slowness, this.#state.heldFrom === 0 ? HELD_TIMES : 1)
    timers.set('have', now + Math.min(limits.haveIntervalMs * times, MAX_HAVE_PAUSE_MS, youngMs))
    if (this.#log.length === 0) return
    this.#tellThose(() => true)
    this.#base += this.#log.length
    this.#log = []
  }

  /** Sends the batch to the neighbours that made a request recently. In a mesh it goes to all peers that lack some of it. */
  tellAsking(now: number): void {
    const { isMesh } = this.#state
    const lacks = ({ announced, logPosition }: Neighbour): boolean => {
      for (let at = Math.max(0, logPosition - this.#base); at < this.#log.length; at += 2) if (!announced.has(this.#log[at]!)) return true
      return false
    }
    this.#tellThose((one) => (isMesh && !one.isLeftOver ? !one.isOrigin && lacks(one) : now - one.askedAt < ASKING_MS))
  }

  #tellThose(isDue: (neighbour: Neighbour) => boolean): void {
    const end = this.#base + this.#log.length
    let position = -1
    let ranges: Ranges = []
    for (const neighbour of this.#state.neighbours.values()) {
      if (neighbour.logPosition >= end || !isDue(neighbour)) continue
      if (neighbour.logPosition !== position) {
        position = neighbour.logPosition
        ranges = this.#since(position)
      }
      neighbour.logPosition = end
      // A neighbour that has everything needs no announcements.
      if (!this.#state.isFull(neighbour)) this.#sendHave(neighbour, ranges)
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

  announce(haveBytes: number, lateStripes: readonly number[], now: number): void {
    const { options, limits, timers, isDone, pace } = this.#state
    const isEarly = now - this.#startedAt < limits.earlyMs
    const pauseMs = Math.min((isEarly ? limits.earlyAnnounceIntervalMs : limits.announceIntervalMs) * pace.slowness, MAX_ANNOUNCE_PAUSE_MS)
    if (!options.isOrigin) timers.set('announce', now + pauseMs)
    const lostPeers = this.#lostPeers
    const key = `${haveBytes} ${isDone} ${lateStripes.join()}`
    if (key === this.#lastKey && lostPeers.length === 0) return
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
        slowPeers: [],
        lostPeers,
      },
    })
  }
}
