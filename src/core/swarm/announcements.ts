/**
 * A peer's reports about itself. Neighbours hear which chunks it has. The tracker hears its progress and which peers are too slow.
 *
 * Neighbours are told in batches. Nearly all of them get the same batch, the chunks gained since the last one, so it is built once. Chunks
 * that a neighbour already has are not removed from it, because the gaps would make the list of ranges longer.
 */
import { Bitfield } from '../lib/bitfield.ts'
import { FailingParents } from './failing-parents.ts'
import { MAX_STRIPES } from './frames.ts'
import type { Neighbour } from './neighbour.ts'
import type { PeerState } from './peer-state.ts'
import { NEAR_MS } from './planning/sites.ts'
import { mergeRanges, splitRanges, type Ranges } from './ranges.ts'

/** A neighbour counts as asking for this long after its last request, ms. */
const ASKING_MS = 1000
/** A child is slow if, for this long, it has this many more fresh runs waiting than the child with the fewest. */
const SLOW_CHILD_RUNS = 6
const SLOW_CHILD_MS = 150
/** The period over which a peer checks whether it keeps up with sending to its children, ms. */
const LOAD_PERIOD_MS = 500
/** A peer is overloaded when more than this share of the runs queued for its children in a period stays unsent. */
const OVERLOAD_SHARE = 0.5
/**
 * When runs are rare, neighbours and tracker are told less often, but at least this often, ms. All announcements to the tracker cross the
 * origin's link: 300 peers that announced every two seconds filled half of a 200 kbit/s link.
 */
const MAX_HAVE_PAUSE_MS = 10_000
const MAX_ANNOUNCE_PAUSE_MS = 15_000
/** The same for the roots of an outbound site, because the tracker replaces a slow supplier only when it hears of them. */
const MAX_ROOT_PAUSE_MS = 2000
/** Two announcements to the tracker are at least this long apart, ms. */
const ANNOUNCE_PAUSE_MS = 50
/** While multicast brings everything, neighbours are told this many times less often, since they get the same chunks anyway. */
const HELD_TIMES = 8
const MAX_REPORTED = 32
/** In a mesh this many neighbours hear of each run at once, but not more often than every `MESH_PAUSE_MS`. */
const TOLD_PER_RUN = 2
const MESH_PAUSE_MS = 10

export class Announcements {
  readonly #state: PeerState
  /** Only an outbound peer judges its parents. */
  readonly #failingParents: FailingParents | undefined
  /** The ranges gained since the last batch for all neighbours, in order of arrival. */
  #log: number[] = []
  /** The position of the log's first element: how many numbers were logged before it. */
  #base = 0
  #lastAskedAt = -Infinity
  /** In a mesh: the number of neighbours to tell next, and when some were last told. */
  #dueNeighbours = 0
  #toldAt = -Infinity
  readonly #startedAt: number
  #announcedAt: number = -Infinity
  #lastKey = ''
  #lostPeers: string[] = []
  #loadCheckedAt: number
  #isOverloaded = false
  /** Children reported as slow, and when. */
  readonly #reportedAt: Map<string, number> = new Map()
  /** The chunks that are announced, if those are not all that are here. */
  #shown: Bitfield | undefined

  constructor(state: PeerState, now: number) {
    this.#state = state
    this.#failingParents = state.isOutbound ? new FailingParents(state) : undefined
    this.#startedAt = now
    this.#loadCheckedAt = now
    state.timers.set('have', now + state.limits.fastHaveIntervalMs)
    if (!state.options.isOrigin) state.timers.set('announce', now + state.limits.earlyAnnounceIntervalMs)
  }

  // ---- to neighbours ----

  gained(firstChunk: number, count: number, now: number): void {
    const { timers, limits, pace, isMesh } = this.#state
    if (this.#shown !== undefined) return
    this.#log.push(firstChunk, count)
    if (isMesh) {
      this.#dueNeighbours += (TOLD_PER_RUN * count) / this.#state.runChunks
      timers.setSooner('fastHave', Math.max(now, this.#toldAt + MESH_PAUSE_MS))
    } else if (now - this.#lastAskedAt < ASKING_MS) timers.setSooner('fastHave', now + limits.fastHaveIntervalMs * pace.slowness)
  }

  /** Announces chunks to all neighbours, after `withdraw`. */
  show(ranges: readonly number[]): void {
    this.#shown?.grow(this.#state.have.length)
    for (let at = 0; at < ranges.length; at += 2) this.#shown?.setRange(ranges[at]!, ranges[at + 1]!)
    this.#log = this.#log.concat(ranges)
    this.#tellThose(() => true)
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
    if (neighbour.asked.length === 0) neighbour.waitingSince = now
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

  /**
   * Sends the batch to the neighbours that made a request recently. In a mesh it goes to a few for each new run, however many neighbours
   * there are: to those that lack a new run and have waited longest.
   */
  tellAsking(now: number): void {
    if (!this.#state.isMesh) return this.#tellThose((one) => now - one.askedAt < ASKING_MS)
    const newest = this.#log.at(-2) ?? 0
    const end = this.#base + this.#log.length
    const waiting = [...this.#state.neighbours.values()].filter(
      (one) => !one.isOrigin && !one.isOutbound && one.logPosition < end && !one.announced.has(newest),
    )
    const count = Math.floor(this.#dueNeighbours)
    this.#state.random.shuffle(waiting).sort((a, b) => a.logPosition - b.logPosition)
    for (const neighbour of waiting.slice(0, count)) this.tell(neighbour)
    this.#dueNeighbours -= count
    this.#toldAt = now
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

  parentsChanged(): void {
    this.#failingParents?.reset()
  }

  /** Called when chunks come from a neighbour. If they show that another parent fails, the tracker should hear of it at once. */
  checkParents(from: Neighbour, firstChunk: number, count: number, now: number): void {
    if (this.#failingParents?.arrived(from, firstChunk, count, now) === true) this.announceSoon(now)
  }

  /** Called when a run is queued for a child that has a backlog. If the backlog is long, the tracker should hear of it at once. */
  checkChild(child: Neighbour, now: number): void {
    if (this.#state.isOutbound) return
    if (child.freshCount() < SLOW_CHILD_RUNS || now - child.freshSince < SLOW_CHILD_MS * this.#state.pace.slowness) return
    if (now - (this.#reportedAt.get(child.id) ?? -Infinity) < LOAD_PERIOD_MS * this.#state.pace.slowness) return
    this.#reportedAt.set(child.id, now)
    this.announceSoon(now)
  }

  announce(haveBytes: number, sentBytes: number, lateStripes: readonly number[], now: number): void {
    const { options, limits, timers, isDone, isMesh, pace } = this.#state
    const isEarly = now - this.#startedAt < limits.earlyMs
    const mostMs = this.#isSiteRoot() ? MAX_ROOT_PAUSE_MS : MAX_ANNOUNCE_PAUSE_MS
    const pauseMs = Math.min((isEarly ? limits.earlyAnnounceIntervalMs : limits.announceIntervalMs) * pace.slowness, mostMs)
    if (!options.isOrigin) timers.set('announce', now + pauseMs)
    const slowPeers = this.#failingParents?.take(now) ?? this.#slowPeers(now)
    const lostPeers = this.#lostPeers
    const key = `${haveBytes} ${isDone} ${lateStripes.join()} ${slowPeers.join()} ${sentBytes}`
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
        slowPeers: slowPeers.slice(0, MAX_REPORTED),
        lostPeers,
        ...(isMesh && { sentBytes, ...this.#nearPeer() }),
      },
    })
  }

  /** Whether this peer is outbound, and gets a stripe from its site's supplier or from a complete machine. */
  #isSiteRoot(): boolean {
    const state = this.#state
    return state.isOutbound && [...state.neighbours.values()].some((one) => one.mask !== 0 && (one.isOrigin || state.isFull(one)))
  }

  /** The tracker has no timers. It notices that a supplier sends nothing only if the outbound peer keeps announcing. */
  #awaitsSupplier(): boolean {
    const { isOutbound, content, options } = this.#state
    if (!isOutbound) return false
    const { from, to } = this.#state.wantedSpan()
    return from < to || (!content.isComplete && options.isLive !== true)
  }

  /** One of the neighbours in other subnets that seem to be at this site. */
  #nearPeer(): { nearPeer: string } | undefined {
    const { neighbours, options, random } = this.#state
    const isNear = ({ id, isRemote, isOrigin }: Neighbour): boolean =>
      isRemote && !isOrigin && (options.pathMs?.(id) ?? Infinity) <= NEAR_MS
    const near = options.zone === '' ? [...neighbours.values()].filter(isNear) : []
    return near.length === 0 ? undefined : { nearPeer: random.pick(near).id }
  }

  /**
   * The peers to report as slow: children with a much longer backlog than the others, and this peer itself if it cannot keep up. An equal
   * backlog at all children means either a burst or an overload of this peer. Watching a whole period tells the two apart. In a mesh
   * a peer reports only itself, while requests wait for it.
   */
  #slowPeers(now: number): string[] {
    const { isMesh, neighbours, options } = this.#state
    const isWaiting = ({ asked, waitingSince }: Neighbour): boolean => asked.length > 0 && now - waitingSince > SLOW_CHILD_MS
    if (isMesh) return [...neighbours.values()].some(isWaiting) ? [options.id] : []
    let least = Infinity
    let waiting = 0
    let pushed = 0
    const children: Neighbour[] = []
    for (const neighbour of this.#state.neighbours.values()) {
      // The line of an outbound site says nothing about the trees.
      if (!neighbour.isChild || neighbour.isOutbound) continue
      // A child that has not cleared the waiting runs is not slow.
      if (neighbour.hasFresh() && neighbour.fresh[neighbour.freshHead]! >= neighbour.clearTo) continue
      children.push(neighbour)
      least = Math.min(least, neighbour.freshCount())
      waiting += neighbour.freshCount()
      pushed += neighbour.freshPushed
    }
    if (now - this.#loadCheckedAt > LOAD_PERIOD_MS * this.#state.pace.slowness) {
      const before = children.reduce((sum, child) => sum + child.freshWaitingBefore, 0)
      this.#isOverloaded = children.length > 1 && least >= SLOW_CHILD_RUNS && waiting - before > OVERLOAD_SHARE * pushed
      this.#loadCheckedAt = now
      for (const child of children) {
        child.freshWaitingBefore = child.freshCount()
        child.freshPushed = 0
      }
    }
    const base = children.length > 1 ? least : 0
    const slow = children.filter(
      (child) => child.freshCount() >= base + SLOW_CHILD_RUNS && now - child.freshSince >= SLOW_CHILD_MS * this.#state.pace.slowness,
    )
    const ids = slow.map((child) => child.id)
    return this.#isOverloaded && !this.#state.options.isOrigin ? [...ids, this.#state.options.id] : ids
  }
}
