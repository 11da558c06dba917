/**
 * The origin's part in a mesh. As in BitTorrent's super-seeding, it gives each run to one peer and does not announce it at first.
 *
 * New runs and repeats go to the peers that the tracker ranks best, because they relay the most. The others get the room that is left.
 * The origin announces a run, and so offers to repeat it, only after the peers have had time to spread it. Even then it waits while new
 * runs fill its link, because every peer waits for a run that the origin sends twice. docs/specs/02-swarm.md §5.
 */
import type { Bitfield } from '../../lib/bitfield.ts'
import { RecentRate } from '../../lib/recent-rate.ts'
import type { Announcements } from '../announcements.ts'
import { THIN_SHARE } from '../judging/measures.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'
import { type Ranges } from '../ranges.ts'
import { IDLE_SHARE } from '../suppliers.ts'
import { NEW_PER_REPEAT } from '../trees/hand-out.ts'
import { takeAsked, type ChunkRange } from '../upload.ts'

/** The peers' time to spread a run: `PATIENCE_MS`, some round trips, and `PATIENCE_RUN_MS` times the content's slowness. */
const PATIENCE_MS = 1200
const PATIENCE_TRIPS = 6
const PATIENCE_RUN_MS = 100
/**
 * If the subscribers have less than `BEHIND_SHARE` of the released chunks, they cannot keep up. The patience is then cut to the share
 * `BEHIND_PATIENCE`.
 */
const BEHIND_SHARE = 0.7
const BEHIND_PATIENCE = 0.2
/**
 * If even the leader has less than this share of the released chunks, the peers live on repeats, and one that lags needs them most. The
 * trees' chunks do not count: their roots have most of them even if nobody can relay.
 */
const LEAD_SHARE = 0.4
/**
 * The link has capacity to spare while it carries less than `IDLE_SHARE` of its peak. Delays cannot tell that, because the kernel lets a
 * new flow pass the queues of the others. A rate fades with `RATE_MS`, and the peak with `PEAK_MS`.
 */
const RATE_MS = 400
const PEAK_MS = 30_000
/** If all data waits this long, the link is full, and a lower rate means that it has become slower than its peak. */
const FULL_WAIT_MS = 120
/** Every `PROBE_MS` the ranks are set aside for `RATE_MS`, to find the peak. */
const PROBE_MS = 8000
/**
 * When no new run has been sent for `PAUSE_MS`, or for `PAUSE_RUN_MS` times the slowness if that is longer, repeats are allowed. They then
 * take nothing from new runs.
 */
const PAUSE_MS = 150
const PAUSE_RUN_MS = 36
/**
 * Multicast fills the link too, and its chunks may still wait in its queue. So nothing is announced for this long after a chunk has gone by
 * multicast, ms.
 */
const MULTICAST_MS = 2000

export class SuperSeeding {
  /** Chunks that were handed out. */
  readonly released: Bitfield
  /** The tracker's rank of each peer; the lowest is the best. */
  readonly ranks: Map<string, number> = new Map()
  readonly #state: PeerState
  readonly #announcements: Announcements
  /** For each subscriber, the rest of the run that it was given last, as a range. */
  readonly #begun: WeakMap<Neighbour, number[]> = new WeakMap()
  /** The ranges that are handed out but not announced yet, oldest first. */
  readonly #hidden: (ChunkRange & { readonly at: number })[] = []
  /** The number of chunks that were handed out to trees. */
  readonly #treeChunks: number
  #releasedBelow = 0
  #patienceMs = PATIENCE_MS
  /** The chunks that were here at the last tick and at the one before, and when their number last grew. */
  #haveCount = 0
  #earlierCount = 0
  #grownAt: number
  #pushedAt: number
  #multicastAt = -Infinity
  /** The rate of sent chunks. */
  readonly #rate: RecentRate = new RecentRate(RATE_MS, PEAK_MS)
  readonly #startedAt: number
  #newInTurn = 0
  /** The most chunks that a subscriber has, while it waits for new runs; otherwise 0. */
  #leadChunks = 0

  /** Withdraws the origin's announcements. `released` are the chunks that it has handed out to trees. */
  constructor(state: PeerState, announcements: Announcements, released: Bitfield, now: number) {
    this.#state = state
    this.#announcements = announcements
    this.released = released
    this.#treeChunks = released.count
    this.#pushedAt = this.#grownAt = this.#startedAt = now
    announcements.withdraw()
    for (const [firstChunk, count] of released.ranges()) this.#hide({ firstChunk, count }, now)
  }

  /** Whether `tick` has nothing left to do. */
  get isIdle(): boolean {
    return this.#hidden.length === 0
  }

  /** The next range for a neighbour whose link has room, of `most` chunks at most. */
  next(neighbour: Neighbour, now: number, most: number = Infinity, uplinkWaitMs: number = 0): ChunkRange | undefined {
    const { have, runChunks } = this.#state
    if (uplinkWaitMs > this.#rate.stretch * FULL_WAIT_MS) this.#rate.peak = Math.min(this.#rate.peak, this.#rate.at(now) / IDLE_SHARE)
    const take = (ranges: number[]): ChunkRange | undefined => takeAsked(ranges, neighbour.served, have, runChunks, most)
    let range = take(this.#begun.get(neighbour) ?? [])
    // A reader may ask for a run before it is handed out.
    const isNew = neighbour.asked.length > 0 && this.released.nextSet(neighbour.asked[0]!) !== neighbour.asked[0]
    if (range === undefined && (isNew || this.#hasSpare(now) || this.#newInTurn >= NEW_PER_REPEAT)) {
      range = take(neighbour.asked)
      if (range !== undefined && isNew) this.#release(range.firstChunk, range.count, now)
      else if (range !== undefined) this.#newInTurn = 0
    }
    if (range === undefined && neighbour.isChild) range = this.#give(neighbour, now, most)
    const isInTurn = (): boolean => this.#hasSpare(now) || !this.#isOutranked(neighbour, ({ asked }) => asked.length > 0)
    if (range === undefined && neighbour.asked.length > 0 && this.#mayRepeat(now) && isInTurn()) range = take(neighbour.asked)
    if (range === undefined) return undefined
    neighbour.served.setRange(range.firstChunk, range.count)
    this.#rate.add(range.count, now)
    return range
  }

  /**
   * Gives a subscriber the next whole run, because peers request only from neighbours that have all of a run. For the same reason, the
   * beginning of a run in which the source has stalled goes to every subscriber.
   */
  #give(neighbour: Neighbour, now: number, most: number): ChunkRange | undefined {
    const { have, runChunks } = this.#state
    const { clearTo, served } = neighbour
    this.released.grow(have.length)
    this.#releasedBelow = this.released.nextClear(this.#releasedBelow)
    for (let chunk = have.nextSetOutside(this.released, this.#releasedBelow); chunk < Math.min(clearTo, have.length);) {
      const first = chunk - (chunk % runChunks)
      const end = Math.min(first + runChunks, this.#state.contentEnd())
      if (!have.hasRange(first, end - first)) {
        const from = have.nextSetOutside(served, first)
        const to = Math.min(end, clearTo, have.nextClear(from), served.nextSet(from))
        if (to > from && now - this.#grownAt > this.#patienceMs) return { firstChunk: from, count: to - from }
      } else if (end > clearTo || !this.#isDue(neighbour, first, now)) return undefined
      else {
        const rest = [first, end - first]
        this.#begun.set(neighbour, rest)
        this.#release(first, end - first, now)
        this.#newInTurn++
        this.#pushedAt = now
        const range = takeAsked(rest, served, have, runChunks, most)
        if (range !== undefined) return range
      }
      chunk = have.nextSetOutside(this.released, end)
    }
    return undefined
  }

  /**
   * Whether a run should go to this subscriber: either no better-ranked subscriber waits, or none has taken the run although the link has
   * room.
   */
  #isDue(neighbour: Neighbour, firstChunk: number, now: number): boolean {
    const isProbing = (now - this.#startedAt) % PROBE_MS < RATE_MS
    return (
      ((isProbing || this.#hasSpare(now)) && firstChunk < this.#earlierCount) || !this.#isOutranked(neighbour, ({ isChild }) => isChild)
    )
  }

  /** Whether a better-ranked peer for which `isWaiting` is true waits for its turn on the link. */
  #isOutranked(neighbour: Neighbour, isWaiting: (other: Neighbour) => boolean): boolean {
    const rank = this.#rankOf(neighbour)
    for (const other of rank === 0 ? [] : this.#state.neighbours.values())
      if (other.isOffered && !other.isSupplied && isWaiting(other) && this.#rankOf(other) < rank) return true
    return false
  }

  /** A peer that lags far behind would take long to receive a run, and so to pass it on. */
  #rankOf({ id, announced }: Neighbour): number {
    return (this.ranks.get(id) ?? 0) + (announced.count < THIN_SHARE * this.#leadChunks ? 2 : 0)
  }

  #hasSpare(now: number): boolean {
    // The peak was measured just after a run was sent, so one run is added to the current rate too. That matters on slow links.
    return this.#rate.at(now) + this.#state.runChunks / RATE_MS / this.#rate.stretch <= IDLE_SHARE * this.#rate.peak
  }

  #mayRepeat(now: number): boolean {
    return this.#hasSpare(now) || now - this.#pushedAt > Math.max(PAUSE_MS, PAUSE_RUN_MS * this.#state.pace.slowness)
  }

  /** Multicast carries these chunks. */
  carried(firstChunk: number, count: number, now: number): void {
    this.#multicastAt = now
    this.#release(firstChunk, count, now)
  }

  /** Marks chunks as handed out, because some peers have them or are getting them. */
  #release(firstChunk: number, count: number, now: number): void {
    const { released } = this
    const end = Math.min(firstChunk + count, this.#state.have.length)
    released.grow(this.#state.have.length)
    for (let from = released.nextClear(firstChunk); from < end; from = released.nextClear(from)) {
      const length = Math.min(end, released.nextSet(from)) - from
      released.setRange(from, length)
      this.#hide({ firstChunk: from, count: length }, now)
    }
  }

  #hide({ firstChunk, count }: ChunkRange, at: number): void {
    this.#hidden.push({ firstChunk, count, at })
  }

  /** A neighbour has announced chunks. It may have whole runs that were not handed out. */
  announced(neighbour: Neighbour, ranges: Ranges, now: number): void {
    const { have, runChunks } = this.#state
    // A single claim to have everything would end the handing out, true or not. Its runs count once other peers have got them.
    if (this.#state.isFull(neighbour)) return
    for (let at = 0; at < ranges.length; at += 2) {
      const end = Math.min(ranges[at]! + ranges[at + 1]!, have.length)
      for (let run = Math.floor(Math.max(ranges[at]!, this.#releasedBelow) / runChunks); run * runChunks < end; run++) {
        if (this.#state.hasAnnounced(neighbour, run)) this.#release(run * runChunks, runChunks, now)
      }
    }
  }

  tick(now: number): void {
    const { have, neighbours, pace } = this.#state
    this.#rate.stretch = pace.stretch
    if (have.count !== this.#haveCount) this.#grownAt = now
    this.#earlierCount = this.#haveCount
    this.#haveCount = have.count
    const subscribers = [...neighbours.values()].filter(({ isChild, isSupplied }) => isChild && !isSupplied)
    const hasNew = this.released.count < have.count
    const leadChunks = Math.max(0, ...subscribers.map(({ announced }) => announced.count))
    const isSpreading = leadChunks - this.#treeChunks >= LEAD_SHARE * (this.released.count - this.#treeChunks)
    this.#leadChunks = isSpreading && hasNew ? leadChunks : 0
    const spread = subscribers.reduce((sum, { announced }) => sum + announced.count, 0) / subscribers.length / this.released.count
    const young = this.#hidden.findIndex(({ at }) => now - at < (spread < BEHIND_SHARE ? BEHIND_PATIENCE : 1) * this.#patienceMs)
    const due = this.#mayRepeat(now) && now - this.#multicastAt > MULTICAST_MS ? this.#hidden.splice(0, young < 0 ? Infinity : young) : []
    if (due.length > 0) this.#announcements.show(due.flatMap(({ firstChunk, count }) => [firstChunk, count]))
    let tripMs = Infinity
    for (const neighbour of neighbours.values()) tripMs = Math.min(tripMs, neighbour.tripMs)
    this.#patienceMs =
      (hasNew ? pace.stretch : 1) * PATIENCE_MS + PATIENCE_TRIPS * (tripMs < Infinity ? tripMs : 0) + PATIENCE_RUN_MS * pace.slowness
  }
}
