/**
 * The origin's part in a mesh. As in BitTorrent's super-seeding, it gives each run to one peer and does not announce it at first.
 *
 * New runs go to the subscribers that keep up and pass them on. The origin announces a run, and so offers to repeat it, only after the
 * peers have had time to spread it. Even then it waits while new runs fill its link, because every peer waits for a run that the origin
 * sends twice. docs/specs/02-swarm.md §5.
 */
import { Bitfield } from '../../lib/bitfield.ts'
import type { Announcements } from '../announcements.ts'
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'
import { mergeRanges, splitRanges, type Ranges } from '../ranges.ts'
import { takeAsked, type ChunkRange } from '../upload.ts'

/** The peers' time to spread a run: `PATIENCE_MS`, plus `PATIENCE_TRIPS` times the quickest confirmation of a run by its receiver. */
const PATIENCE_MS = 600
const PATIENCE_TRIPS = 6
/** A subscriber that has not passed on this share of its last runs in that time gets no new ones for `PENALTY_TIMES` as long. */
const MAX_STUCK_SHARE = 0.4
const STUCK_RUNS = 4
const PENALTY_TIMES = 4
/** While the link is busy with new runs, it repeats one run for this many new ones. */
const NEW_PER_REPEAT = 8
/**
 * The link has room to spare while it carries less than this share of its peak. A rate spans one patience, and the peak fades with each.
 */
const BUSY_SHARE = 0.7
const PEAK_FADE = 0.9

interface Given extends ChunkRange {
  readonly to: Neighbour | undefined
  readonly at: number
}

export class SuperSeeding {
  /** Chunks that were handed out. */
  readonly released: Bitfield = new Bitfield(0)
  readonly #state: PeerState
  readonly #announcements: Announcements
  /** The ranges that the peers still have time to spread, oldest first, and the number of chunks that the origin has sent of them. */
  readonly #young: Given[] = []
  #youngChunks = 0
  /** Older ranges that are not announced yet. */
  #deferred: number[] = []
  /** The ranges given out since the subscribers were last told, and the time of that. */
  #untold: number[] = []
  #toldAt = 0
  /** The subscribers that get new runs; all of them if it is empty. */
  #chosen: Set<Neighbour> = new Set()
  readonly #penalisedUntil: WeakMap<Neighbour, number> = new WeakMap()
  /** For each subscriber, the smoothed share of its runs that no second peer got in time. */
  readonly #stuckShares: WeakMap<Neighbour, number> = new WeakMap()
  #quickestMs = Infinity
  #pushedAt: number
  /** The number of chunks that are here, and since when. The source is stalled if none has come for one patience. */
  #haveCount = 0
  #grownAt: number
  #isStalled = false
  #sentChunks = 0
  #ratedAt: number
  #peakRate = 0
  #hasSpare = false
  /** Whether repeats take nothing from new runs, and the new runs since the last repeat. */
  #mayRepeat = false
  #newInTurn = 0

  /** Withdraws the origin's announcements. */
  constructor(state: PeerState, announcements: Announcements, now: number) {
    this.#state = state
    this.#announcements = announcements
    this.#ratedAt = now
    announcements.withdraw()
    this.#pushedAt = now
    this.#grownAt = now
  }

  /** Whether `tick` has nothing left to do. */
  get isIdle(): boolean {
    return this.#young.length === 0 && this.#deferred.length === 0
  }

  /** The next range for a neighbour whose link has room. */
  next(neighbour: Neighbour, now: number): ChunkRange | undefined {
    const { have, runChunks } = this.#state
    let range = this.#mayRepeat || this.#newInTurn >= NEW_PER_REPEAT ? takeAsked(neighbour, have, runChunks) : undefined
    if (range !== undefined) this.#newInTurn = 0
    else if ((neighbour.subscription?.mask ?? 0) !== 0) range = this.#push(neighbour, now)
    if (range === undefined) return undefined
    neighbour.served.setRange(range.firstChunk, range.count)
    this.#sentChunks += range.count
    return range
  }

  /**
   * A run goes to one subscriber as a whole, because peers request only from neighbours that have all of a run. For the same reason, a run
   * in which the source has stalled goes to every subscriber.
   */
  #push(neighbour: Neighbour, now: number): ChunkRange | undefined {
    const { have, runChunks } = this.#state
    const { clearTo, served } = neighbour
    for (let firstChunk = have.nextSetOutside(served, 0); firstChunk < clearTo;) {
      const from = firstChunk - (firstChunk % runChunks)
      const end = Math.min(from + runChunks, this.#state.contentEnd())
      if (end <= clearTo && have.hasRange(firstChunk, end - firstChunk)) {
        // The subscriber may have had chunks in the middle of the run that it was given last.
        const isBegun = this.#young.findLast(({ to }) => to === neighbour)?.firstChunk === from
        if (!isBegun && this.#chosen.size > 0 && !this.#chosen.has(neighbour)) return undefined
        if (!isBegun) this.#give({ firstChunk: from, count: end - from, to: neighbour, at: now })
        return { firstChunk, count: Math.min(end, served.nextSet(firstChunk)) - firstChunk }
      }
      const held = Math.min(end, clearTo, have.nextClear(firstChunk), served.nextSet(firstChunk))
      if (this.#isStalled && held > firstChunk && !have.hasRange(from, end - from)) return { firstChunk, count: held - firstChunk }
      firstChunk = have.nextSetOutside(served, end)
    }
    return undefined
  }

  /** A peer has these chunks, or multicast carries them. Those that were not handed out yet now need not be. */
  elsewhere(firstChunk: number, count: number, now: number): void {
    const end = Math.min(firstChunk + count, this.#state.have.length)
    this.released.grow(this.#state.have.length)
    for (let from = this.released.nextClear(firstChunk); from < end; from = this.released.nextClear(from)) {
      this.#give({ firstChunk: from, count: Math.min(end, this.released.nextSet(from)) - from, to: undefined, at: now })
    }
  }

  /** A neighbour has announced chunks. It may have been given them, or have whole runs from elsewhere. */
  announced(neighbour: Neighbour, ranges: Ranges, now: number): void {
    const { runChunks } = this.#state
    for (let at = 0; at < ranges.length; at += 2) {
      const end = Math.min(ranges[at]! + ranges[at + 1]!, this.#state.have.length)
      for (let run = Math.floor(ranges[at]! / runChunks); run * runChunks < end; run++) {
        if (this.#state.hasAnnounced(neighbour, run)) this.elsewhere(run * runChunks, runChunks, now)
      }
    }
    const given = this.#young.findLast(({ to, firstChunk }) => to === neighbour && neighbour.announced.has(firstChunk))
    if (given !== undefined) this.#quickestMs = Math.min(this.#quickestMs, now - given.at)
  }

  tick(now: number): void {
    const patienceMs =
      PATIENCE_MS + PATIENCE_TRIPS * Math.min(this.#quickestMs, now - (this.#young[0]?.at ?? now), this.#state.limits.originGraceMs)
    const subscribers = [...this.#state.neighbours.values()].filter(({ subscription }) => (subscription?.mask ?? 0) !== 0)
    const leader = subscribers.reduce<Neighbour | undefined>((a, b) => (b.announced.count > (a?.announced.count ?? -1) ? b : a), undefined)
    this.#measure(patienceMs, now)
    if (this.#state.have.count !== this.#haveCount) [this.#haveCount, this.#grownAt] = [this.#state.have.count, now]
    this.#isStalled = now - this.#grownAt > patienceMs
    while (this.#young.length > 0 && now - this.#young[0]!.at >= patienceMs) this.#review(this.#young.shift()!, patienceMs, now)
    this.#mayRepeat = this.#hasSpare || now - this.#pushedAt > patienceMs / 4
    if (this.#mayRepeat && this.#deferred.length > 0) this.#announcements.show(this.#deferred.splice(0), now)
    const keepsUp = ({ announced }: Neighbour): boolean => announced.count + this.#youngChunks >= leader!.announced.count
    const level = this.#mayRepeat ? [] : subscribers.filter(keepsUp)
    const reliable = level.filter((one) => (this.#penalisedUntil.get(one) ?? 0) <= now)
    this.#chosen = new Set(reliable.length > 0 ? reliable : level)
    if (now - this.#toldAt >= patienceMs / 4) this.#tellWithheld(subscribers, now)
  }

  #give(given: Given): void {
    const { firstChunk, count, to, at } = given
    this.released.grow(this.#state.have.length)
    // A range that was given out before is open only at the subscribers that have requested it, and their requests must not lapse.
    const isNew = !this.released.hasRange(firstChunk, count)
    this.released.setRange(firstChunk, count)
    for (const other of isNew ? this.#state.neighbours.values() : [])
      if (other !== to && other.subscription !== undefined) other.served.setRange(firstChunk, count)
    this.#young.push(given)
    this.#untold.push(firstChunk, count)
    if (to === undefined) return
    this.#youngChunks += count
    this.#newInTurn++
    this.#pushedAt = at
  }

  /** Judges the receiver of a range whose time is over. If no second peer has the range, one other subscriber may request it. */
  #review({ firstChunk, count, to }: Given, patienceMs: number, now: number): void {
    const { availability, random, runChunks } = this.#state
    this.#deferred.push(firstChunk, count)
    if (to === undefined) return
    this.#youngChunks -= count
    const isStuck = availability.holders(Math.floor(firstChunk / runChunks)) < 2
    const share = ((STUCK_RUNS - 1) * (this.#stuckShares.get(to) ?? 0) + Number(isStuck)) / STUCK_RUNS
    this.#stuckShares.set(to, share)
    if (!isStuck || share < MAX_STUCK_SHARE) return
    this.#penalisedUntil.set(to, now + PENALTY_TIMES * patienceMs)
    const others = [...this.#chosen].filter((other) => other !== to)
    if (others.length > 0) this.#state.send(random.pick(others).id, { type: 'have', ranges: [firstChunk, count] })
  }

  #measure(periodMs: number, now: number): void {
    if (now - this.#ratedAt < periodMs) return
    const rate = this.#sentChunks / (now - this.#ratedAt)
    this.#peakRate = Math.max(rate, PEAK_FADE * this.#peakRate)
    this.#hasSpare = rate < BUSY_SHARE * this.#peakRate
    this.#sentChunks = 0
    this.#ratedAt = now
  }

  /** Older agents request a run of their subscription only when they hear that it is withheld. */
  #tellWithheld(subscribers: readonly Neighbour[], now: number): void {
    this.#toldAt = now
    for (const ranges of splitRanges(mergeRanges(this.#untold))) {
      for (const { id } of subscribers) this.#state.send(id, { type: 'withheld', ranges })
    }
    this.#untold = []
  }
}
