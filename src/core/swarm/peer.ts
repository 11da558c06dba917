/**
 * The peer machine: one node's part in the swarm of one content.
 *
 * A content travels in runs of consecutive chunks. Chunks reach a peer in two ways.
 *
 * Push, by plan. Strides of runs are dealt round-robin into a few stripes. The tracker names a parent for each stripe, and the peer
 * subscribes to it. The parent then sends each run of the stripe as soon as it has it, but only as far as the peer has cleared. A peer
 * clears a chunk once it knows the manifest entry and has searched its own disk for it.
 *
 * Pull, by request. Peers announce their chunks to their neighbours, and request those that the plan does not bring. In trees this repairs
 * gaps. In a mesh only the origin pushes, each run to one peer, and requests carry all the rest. They also do so without a tracker.
 *
 * Either way, a peer verifies each run against the manifest before it writes or relays it. A neighbour that sends wrong bytes is dropped.
 *
 * This file takes the inputs and dispatches them to the parts. `tracker.ts` decides the parents. The driver owns sockets and storage, and
 * supplies hashing through `ContentView`. docs/specs/02-swarm.md has the states, the timers and their reasons.
 */
import { Bitfield } from '../lib/bitfield.ts'
import { Announcements, HELD_TIMES } from './announcements.ts'
import { Availability } from './availability.ts'
import { Downloads } from './download.ts'
import { FrameLength } from './frame-length.ts'
import type { PlanMessage, SwarmMessage } from './frames.ts'
import type { Ranges } from './ranges.ts'
import { HandOut, withhold } from './trees/hand-out.ts'
import { QuietMode } from './trees/quiet-mode.ts'
import { SilentNeighbours } from './trees/silent-neighbours.ts'
import { TreeFetching } from './trees/tree-fetching.ts'
import { TreeReporting } from './trees/tree-reporting.ts'
import { SETTLING_MS } from './judging/measures.ts'
import { ManifestExchange } from './manifest-exchange.ts'
import { MAX_CHUNKS, type Neighbour, type Subscription } from './neighbour.ts'
import { Neighbourhood } from './neighbourhood.ts'
import { PeerState } from './peer-state.ts'
import type { PeerInput, PeerLimits, PeerOptions, PeerOutput, PeerStatus } from './peer-types.ts'
import { Suppliers } from './suppliers.ts'
import { WithheldRuns } from './withheld-runs.ts'
import { MeshFetching } from './mesh/mesh-fetching.ts'
import { MeshReporting } from './mesh/mesh-reporting.ts'
import { SuperSeeding } from './mesh/super-seeding.ts'
import type { OriginLoad } from './planning/tracker-types.ts'
import type { UplinkLoad } from './uplink.ts'
import { covers, noteAsked, noteServed, pushFresh, takeNext, type ChunkRange } from './upload.ts'

/** On slow links the tick interval grows by at most this factor. */
const MAX_TICK_TIMES = 10
/** In quiet mode it grows by this factor. */
const QUIET_TICK_TIMES = 2.5
/** A mesh sends runs in parts, of which this many fill the uplink. A whole run would block a thin one. */
const UPLINK_PARTS = 4
/** A complete receiver rests after this long without an input. Its timers then run only once in `REST_MS`. */
const QUIET_MS = 1000
const REST_MS = 5000
/** With fewer runs waiting at the origin, its source may be the limit. */
const HELD_UP_RUNS = 64

export class SwarmPeer {
  readonly options: PeerOptions
  readonly #state: PeerState
  readonly #announcements: Announcements
  readonly #neighbourhood: Neighbourhood
  readonly #downloads: Downloads
  readonly #suppliers: Suppliers
  readonly #withheld: WithheldRuns
  readonly #silence: SilentNeighbours
  readonly #manifest: ManifestExchange
  readonly #quiet: QuietMode
  readonly #frames: FrameLength
  /** The origin hands out its chunks with `#handOut` while there are trees, and with `#seeding` in a mesh. */
  #handOut: HandOut | undefined
  #seeding: SuperSeeding | undefined
  /** Neighbours that want something sent unasked. */
  #children: Neighbour[] = []
  /** The most chunks that a neighbour other than the origin has announced. */
  #leadChunks = 0
  #reuseAskedTo = 0
  #haveBytes = 0
  #receivedBytes = 0
  #duplicateBytes = 0
  #badBytes = 0
  #lastProgressAt: number
  /** It is known where the last run ends. */
  #isEndKnown = false
  #lastInputAt: number
  /** No timer runs before this. */
  #restsUntil = -Infinity

  constructor(options: PeerOptions, have: Bitfield, now: number) {
    this.options = options
    const state = new PeerState(options, have)
    this.#state = state
    this.#suppliers = new Suppliers(state, now)
    this.#withheld = new WithheldRuns(state)
    this.#silence = new SilentNeighbours(state)
    this.#quiet = new QuietMode(state)
    this.#frames = new FrameLength(options.isOrigin ? state.cores : undefined)
    this.#useTrees(now)
    this.#announcements = new Announcements(state, now)
    this.#neighbourhood = new Neighbourhood(state, this.#announcements, (neighbour, at) => this.#left(neighbour, at))
    this.#downloads = new Downloads(state, this.#neighbourhood, this.#suppliers, this.#withheld)
    this.#manifest = new ManifestExchange(state, (neighbour, at) => this.#subscribe(neighbour, at), now)
    this.#handOut = options.isOrigin ? new HandOut(state) : undefined
    this.#lastProgressAt = now
    this.#lastInputAt = now
    for (const [first, count] of have.ranges()) this.#haveBytes += state.content.rangeBytes(first, count)
    state.timers.set('tick', now + state.limits.tickMs)
    this.#grow(now)
  }

  /** Chunks of one relay unit, by the plan where there is one. */
  get runChunks(): number {
    return this.#state.runChunks
  }

  /** Chunks of one stride, which is the longest frame. */
  get strideChunks(): number {
    return this.runChunks * this.#state.strideRuns
  }

  get limits(): PeerLimits {
    return this.#state.limits
  }

  /** Chunks that are here. */
  get have(): Bitfield {
    return this.#state.have
  }

  /** The most neighbours that this peer accepts. */
  get maxNeighbours(): number {
    return this.#neighbourhood.limit
  }

  /** For diagnosis and checks. */
  get neighbours(): ReadonlyMap<string, Neighbour> {
    return this.#state.neighbours
  }

  /** Per stripe the planned parent's id, for diagnosis; empty before there is a plan. */
  get parents(): readonly (string | undefined)[] {
    return this.#state.parents
  }

  /** Chunks below this are not wanted here. */
  get wantedFrom(): number {
    return this.#state.wantedFrom
  }

  /** See `Pace.stretch`. */
  get stretch(): number {
    return this.#state.pace.stretch
  }

  /** See `trees/quiet-mode.ts`. */
  get isQuiet(): boolean {
    return this.#state.isQuiet
  }

  get isMesh(): boolean {
    return this.#state.strategy.fetching instanceof MeshFetching
  }

  /** At the origin: the number of its chunks that no peer has or was sent. */
  get unsentChunks(): number {
    return Math.max(0, this.have.count - ((this.#seeding ?? this.#handOut)?.released.count ?? Infinity))
  }

  /** At the origin: its part of the `OriginLoad` that the driver gives the tracker. */
  get load(): Pick<OriginLoad, 'cpuWaitMs' | 'haveBytes' | 'isHeldUp' | 'frameRuns'> {
    const isHeldUp = !this.isMesh && this.unsentChunks > HELD_UP_RUNS * this.runChunks
    return { cpuWaitMs: this.#state.cores.waitMs, haveBytes: this.#haveBytes, isHeldUp, frameRuns: this.#state.frameRuns }
  }

  get isDone(): boolean {
    return this.#state.isDone
  }

  /** Whether a chunk is still to be pushed to some child. */
  owes(chunk: number): boolean {
    return this.#children.some(
      ({ subscription, served }) => subscription !== undefined && covers(subscription, chunk) && !served.has(chunk),
    )
  }

  status(): PeerStatus {
    return {
      neighbours: this.#state.neighbours.size,
      haveChunks: this.#state.have.count,
      haveBytes: this.#haveBytes,
      receivedBytes: this.#receivedBytes,
      duplicateBytes: this.#duplicateBytes,
      badBytes: this.#badBytes,
      requestedRuns: this.#downloads.requestedRuns,
      pulledRuns: this.#downloads.pulledRuns,
      lastProgressAt: this.#lastProgressAt,
    }
  }

  /** Takes the pending outputs. The caller owns the list. */
  drain(): PeerOutput[] {
    return this.#state.drain()
  }

  /** The earliest timer, ms; Infinity for none. */
  nextDeadline(): number {
    return Math.max(this.#state.timers.earliest(), this.#restsUntil)
  }

  handle(input: PeerInput, now: number): void {
    this.#lastInputAt = now
    this.#restsUntil = -Infinity
    switch (input.type) {
      case 'message':
        return this.#message(input.from, input.message, now)
      case 'received':
        return this.#received(input, now)
      case 'neighbour-up':
        return this.#neighbourUp(input, now)
      case 'neighbour-down':
        return this.#neighbourhood.down(input.id, now)
      case 'heard':
        return this.#silence.heard(input.from, now)
      case 'stored':
        this.#grow(now)
        return this.#gain(undefined, input.firstChunk, input.count, now)
      case 'manifest-grew':
        return this.#grow(now)
      case 'lost':
        return this.#lost(input.firstChunk, input.count)
      case 'reused':
        return this.#reused(input.upTo, now)
      case 'hold':
        return this.#hold(input.fromChunk, now)
      case 'brought':
        this.#grow(now)
        return this.#brought(input.firstChunk, input.count, input.payload, now)
      case 'wanted':
        return this.#downloads.want(input.ranges, now)
      case 'skip':
        return this.#skip(input.toChunk, now)
      case 'handed-out':
        return (this.#seeding ?? this.#handOut)?.carried(input.firstChunk, input.count, now)
      case 'planned':
        return this.#planned(input, now)
      case 'tracker':
        return this.#trackerChanged(input.isUp, now)
    }
  }

  handleTimeout(now: number): void {
    this.#state.cores.waited(Math.max(0, now - this.nextDeadline()), now)
    for (;;) {
      const name = this.#state.timers.takeDue(now)
      switch (name) {
        case undefined:
          if (this.#mayRest(now)) this.#restsUntil = now + REST_MS
          return
        case 'tick':
          this.#tick(now)
          break
        case 'have':
          this.#announcements.tellEveryone(now)
          break
        case 'fastHave':
          this.#announcements.tellEarly(now)
          break
        case 'announce':
          this.#announcements.announce(this.#haveBytes, now)
          break
        case 'pick':
          this.#downloads.pick(now)
          break
        case 'peers':
          this.#state.timers.set('peers', now + this.limits.peersIntervalMs)
          this.#neighbourhood.nameOthers()
          break
      }
    }
  }

  /**
   * The next range to send to a neighbour whose link has room. If there is none, `uploadable` will be emitted when that changes.
   * A mesh does better on uneven links if the driver tells it the load of the `uplink`. A run goes in parts of `mostChunks`.
   */
  nextUpload(id: string, now: number, uplink?: UplinkLoad, mostChunks: number = Infinity): ChunkRange | undefined {
    const { have, content, neighbours, runChunks, strategy } = this.#state
    const neighbour = neighbours.get(id)
    if (neighbour === undefined) return undefined
    const partChunks =
      have.count > 0
        ? Math.max(1, Math.floor(((uplink?.limitBytes ?? Infinity) / UPLINK_PARTS) * (have.count / this.#haveBytes)))
        : Infinity
    const { handOut, seeding } = this.#originFor(neighbour)
    const mostAsked = handOut?.maySendAsked(neighbour, now) === false ? 0 : Math.min(partChunks, mostChunks)
    const frameRuns = (this.#state.frameRuns = Math.min(this.#state.strideRuns, this.#frames.runs(runChunks, this.#children.length, now)))
    const range =
      seeding === undefined
        ? takeNext(neighbour, have, content.knownChunks, runChunks, handOut?.holdFrom(now), mostAsked, mostChunks, frameRuns * runChunks)
        : seeding.next(neighbour, now, mostChunks, uplink?.waitMs)
    if (range !== undefined) this.#frames.sent(range.count, content.rangeBytes(range.firstChunk, range.count), now)
    if (range === undefined) neighbour.isOffered = false
    else if (handOut !== undefined) handOut.sent(range, now)
    else if (
      this.#seeding === undefined &&
      strategy.reporting.sent?.(content.rangeBytes(range.firstChunk, range.count), uplink?.waitMs ?? 0, now)
    )
      this.#announcements.tell(neighbour)
    return range
  }

  /** The origin's parts that apply to a neighbour. A supplied one is served in full, and its chunks do not count as handed out. */
  #originFor({ isSupplied }: Neighbour): { readonly handOut?: HandOut | undefined; readonly seeding?: SuperSeeding | undefined } {
    return isSupplied ? {} : { handOut: this.#handOut, seeding: this.#seeding }
  }

  // ---- neighbours ----

  #neighbourUp({ id, address, tripMs = Infinity }: Extract<PeerInput, { type: 'neighbour-up' }>, now: number): void {
    const neighbour = this.#neighbourhood.up(id, address, tripMs, now)
    if (neighbour === undefined) return
    this.#state.pace.met(now)
    this.#quiet.needed(now)
    this.#subscribe(neighbour, now)
  }

  #left(neighbour: Neighbour, now: number): void {
    this.#children = this.#children.filter((child) => child !== neighbour)
    this.#downloads.neighbourGone(neighbour, now)
    this.#manifest.neighbourGone(neighbour, now)
    this.#downloads.pickSoon(now)
  }

  #silent(neighbour: Neighbour, now: number): void {
    this.#downloads.withdrawFrom(neighbour)
    // A silent parent is reported only for a short while. In a partition, thousands of peers would otherwise keep reporting at each tick.
    if (neighbour.mask === 0 || now - neighbour.silentSince > SETTLING_MS) return
    this.#announcements.reportLost(neighbour.id, now)
  }

  #plan(plan: PlanMessage, now: number): void {
    const state = this.#state
    const { strideChunks } = this
    if (plan.runChunks !== state.runChunks) this.#changeRuns(plan.runChunks, now)
    const lastParents = state.parents
    if (plan.mesh !== undefined) this.#useMesh()
    else if (this.isMesh) this.#useTrees(now)
    state.strideRuns = plan.strideRuns ?? 1
    if (strideChunks !== this.strideChunks && plan.mesh === undefined)
      for (const neighbour of state.neighbours.values()) neighbour.isStale = neighbour.mask !== 0
    state.stripes = plan.stripes
    this.#quiet.planned(now)
    state.parents = plan.parents.map((index) => (index < 0 ? undefined : plan.peers[index]?.id))
    if (state.parents.join() !== lastParents.join()) state.strategy.reporting.parentsChanged?.()
    this.#downloads.planned(plan, lastParents, now)
    this.#neighbourhood.follow(plan, this.#quiet.defersDials(now), now)
    this.#checkQuiet(now)
    for (const neighbour of state.neighbours.values()) this.#subscribe(neighbour, now)
    this.#downloads.pickSoon(now)
  }

  /** The tracker on this node has sent a plan. */
  #planned({ to, plan, rank = 0 }: Extract<PeerInput, { type: 'planned' }>, now: number): void {
    if (this.#state.frameRuns > 1 && rank < Infinity && plan.parents.some((parent) => parent >= 0)) this.#frames.replanned(now)
    if (plan.mesh !== undefined && rank < Infinity) {
      this.#seeding ??= new SuperSeeding(this.#state, this.#announcements, this.#handOut?.released ?? this.#passedOn(), now)
      this.#handOut = undefined
      this.#useMesh()
      this.#state.isFeeding = true
      this.#seeding.ranks.set(to, rank)
    }
    // The origin stops pushing the stripes that the peer has lost at once, because the plan waits behind a window of data. Until the peer
    // answered it, the origin would send the same runs both to the peer and to its successor.
    let mask = 0
    plan.parents.forEach((parent, stripe) => (mask |= plan.peers[parent]?.id === this.options.id ? 1 << stripe : 0))
    const neighbour = this.#state.neighbours.get(to)
    if (neighbour !== undefined) neighbour.isLeaf = rank > 0
    if (this.#seeding === undefined || mask === 0 || neighbour?.isSupplied === true) neighbour?.narrow(mask)
  }

  /** The chunks that neighbours have or were sent. A receiver that has become the tracker has no other record of what it handed out. */
  #passedOn(): Bitfield {
    const chunks = new Bitfield(this.have.length)
    for (const { served, isSupplied } of this.#state.neighbours.values()) {
      chunks.grow(Math.max(chunks.length, served.length))
      for (const [first, count] of isSupplied ? [] : served.ranges()) chunks.setRange(first, count)
    }
    return chunks
  }

  #useTrees(now: number): void {
    const fetching = new TreeFetching(this.#state, this.#suppliers, this.#withheld, now)
    this.#state.strategy = { fetching, reporting: new TreeReporting(this.#state, fetching.lateness, now) }
  }

  #useMesh(): void {
    if (this.isMesh) return
    const fetching = new MeshFetching(this.#state, this.#suppliers)
    this.#state.strategy = { fetching, reporting: new MeshReporting(this.#state, fetching.siteLink) }
  }

  #changeRuns(runChunks: number, now: number): void {
    const state = this.#state
    this.#downloads.reset()
    state.runChunks = runChunks
    state.searchAnew()
    state.availability = new Availability(runChunks)
    state.availability.grow(state.content.knownChunks)
    for (const neighbour of state.neighbours.values()) {
      if (neighbour.isOrigin) continue
      state.availability.grow(neighbour.announced.length)
      state.availability.add(neighbour.announced, state.contentEnd(), now)
    }
  }

  /** Sends a neighbour a new subscription, if it differs from the last one. */
  #subscribe(neighbour: Neighbour, now: number): void {
    const state = this.#state
    let mask = 0
    if (!this.isDone) state.parents.forEach((parent, stripe) => (mask |= parent === neighbour.id ? 1 << stripe : 0))
    this.#manifest.prefer(neighbour, now)
    const wantsManifest = this.#manifest.isWantedFrom(neighbour)
    if (mask === neighbour.mask && wantsManifest === neighbour.isManifestParent && !neighbour.isStale) return
    neighbour.isStale = false
    // A complete neighbour has been getting no announcements. When it becomes a parent it is told everything, or it would send chunks that
    // are already here.
    if ((mask & ~neighbour.mask) !== 0 && state.isFull(neighbour)) this.#announcements.tellAll(neighbour)
    else this.#announcements.tell(neighbour)
    neighbour.mask = mask
    neighbour.isManifestParent = wantsManifest
    state.send(neighbour.id, {
      type: 'subscribe',
      runChunks: this.strideChunks,
      stripes: state.stripes,
      mask: mask >>> 0,
      manifestFrom: wantsManifest ? state.content.knownChunks : -1,
    })
    if (mask !== 0) this.#downloads.cancelAsked(neighbour, mask)
    this.#tellSkipped(neighbour)
    const clearedTo = Math.min(state.clearedTo, state.heldFrom)
    if (mask !== 0 && (clearedTo > 0 || state.heldFrom > 0)) state.send(neighbour.id, { type: 'clear', to: clearedTo })
  }

  #trackerChanged(isUp: boolean, now: number): void {
    const { timers } = this.#state
    if (isUp === this.#state.isTrackerUp) return
    this.#state.isTrackerUp = isUp
    this.#checkQuiet(now)
    if (!isUp) timers.set('peers', now)
    else {
      timers.delete('peers')
      if (!this.options.isOrigin) this.#announcements.startAgain(now)
    }
  }

  // ---- messages ----

  #message(from: string, message: SwarmMessage, now: number): void {
    if (message.type === 'plan') return this.#plan(message, now)
    if (message.type === 'close') {
      this.#state.emit({ type: 'closed', by: from, reason: message.reason })
      return this.#neighbourhood.down(from, now)
    }
    const neighbour = this.#state.neighbours.get(from)
    if (neighbour === undefined) return
    if (message.type !== 'have') neighbour.activeAt = now
    switch (message.type) {
      case 'data':
        return this.#data(neighbour, message.firstChunk, message.count, message.payload, now)
      case 'have':
        return this.#theirHave(neighbour, message.ranges, now)
      case 'lost':
        return this.#theirLost(neighbour, message.ranges, now)
      case 'request':
        this.#announcements.wasAsked(neighbour, now)
        this.#quiet.needed(now)
        if (!noteAsked(neighbour, message.ranges, this.#state.content.knownChunks)) {
          return this.#neighbourhood.drop(from, 'it asked for more than a peer may have outstanding')
        }
        return this.#state.offer(neighbour)
      case 'cancel':
        return noteServed(neighbour, message.ranges, this.#state.content.knownChunks)
      case 'subscribe':
        return this.#theirSubscription(neighbour, message, message.manifestFrom, now)
      case 'clear':
        neighbour.clearTo = message.to
        return this.#state.offer(neighbour)
      case 'withheld':
        this.#downloads.withheld(neighbour, message.ranges, now)
        return this.#checkQuiet(now)
      case 'manifest': {
        const error = this.#manifest.accept(message.part)
        return error === undefined ? this.#grow(now) : this.#neighbourhood.drop(from, error.message)
      }
      case 'peers':
        return this.#neighbourhood.named(neighbour, message.peers, now)
      case 'open':
      case 'announce':
      case 'invite':
      case 'compression':
        return
    }
  }

  #theirHave(neighbour: Neighbour, ranges: Ranges, now: number): void {
    const { availability, pace } = this.#state
    const { handOut, seeding } = this.#originFor(neighbour)
    const isFirst = neighbour.announced.count === 0
    const seenRuns = availability.seenRuns
    const end = ranges.length === 0 ? 0 : ranges[ranges.length - 2]! + ranges[ranges.length - 1]!
    if (end > MAX_CHUNKS) return this.#neighbourhood.drop(neighbour.id, 'it announced chunks that no content can have')
    const chunks = this.#state.contentEnd()
    if (end > chunks) return this.#neighbourhood.drop(neighbour.id, 'it announced chunks past the end of the content')
    neighbour.grow(end)
    availability.grow(end)
    noteServed(neighbour, ranges, end)
    for (let i = 0; i < ranges.length; i += 2) {
      const first = ranges[i]!
      const count = ranges[i + 1]!
      handOut?.elsewhere(first, count)
      if (neighbour.isOrigin) neighbour.announced.setRange(first, count)
      else availability.announce(neighbour.announced, first, count, chunks, now)
      if (neighbour.isOrigin && this.isMesh)
        for (let at = first; at < first + count; at += this.runChunks) availability.markSeen(Math.floor(at / this.runChunks), now)
    }
    neighbour.drySearches = 0
    // The origin announces runs when it has room for them.
    if (neighbour.isOrigin) neighbour.pausedUntil = 0
    seeding?.announced(neighbour, ranges, now)
    if (ranges.length > 0) pace.begun(now)
    const leadChunks = neighbour.isOrigin ? 0 : Math.max(0, neighbour.announced.count - this.#leadChunks)
    this.#leadChunks += leadChunks
    // A site's mesh has seen all runs at its supplier from the start, so there the leading neighbour shows the pace.
    const newRuns = this.#state.isOutbound && this.isMesh ? leadChunks / this.runChunks : availability.seenRuns - seenRuns
    if (!isFirst) pace.announced(newRuns, now)
    if (!this.isDone) this.#downloads.announced(now)
  }

  #theirLost(neighbour: Neighbour, ranges: Ranges, now: number): void {
    const { runChunks, availability } = this.#state
    const { announced, served } = neighbour
    for (let i = 0; i < ranges.length; i += 2) {
      const end = Math.min(ranges[i]! + ranges[i + 1]!, announced.length)
      // Visit only the chunks that it was known to have, however many it claims to have lost.
      const next = (from: number): number => Math.min(announced.nextSet(from), served.nextSet(from))
      for (let chunk = next(ranges[i]!); chunk < end; chunk = next(chunk + 1)) {
        const run = Math.floor(chunk / runChunks)
        const wasWhole = announced.hasRange(run * runChunks, Math.min(runChunks, this.#state.contentEnd() - run * runChunks))
        if (announced.clear(chunk) && wasWhole && !neighbour.isOrigin) availability.removeRun(run)
        served.clear(chunk)
        this.#downloads.refused(neighbour, run, now)
      }
      neighbour.cursor = Math.min(neighbour.cursor, ranges[i]!)
    }
    this.#downloads.pickSoon(now)
  }

  #theirSubscription(neighbour: Neighbour, wanted: Subscription, manifestFrom: number, now: number): void {
    const { runChunks, stripes, mask } = wanted
    neighbour.subscribe({ runChunks, stripes, mask }, this.options.isOrigin ? this.#state.content.knownChunks : undefined, now)
    this.#children = this.#children.filter((child) => child !== neighbour)
    if (mask !== 0) {
      this.#children.push(neighbour)
      const { handOut } = this.#originFor(neighbour)
      if (handOut !== undefined) withhold(this.#state, handOut.released, neighbour)
    }
    neighbour.manifestFrom = manifestFrom
    if (manifestFrom >= 0) this.#manifest.sendTo(neighbour)
    this.#state.offer(neighbour)
  }

  // ---- chunks ----

  #data(neighbour: Neighbour, firstChunk: number, count: number, payload: Uint8Array, now: number): void {
    const { content, have } = this.#state
    if (firstChunk + count > content.knownChunks)
      return this.#neighbourhood.drop(neighbour.id, 'it sent a chunk that it was not told to send')
    const wrongChunk = have.hasRange(firstChunk, count) ? -1 : content.verify(firstChunk, count, payload)
    this.#verified(neighbour, firstChunk, count, wrongChunk, payload, now)
  }

  #received({ from, firstChunk, count, wrongChunk }: Extract<PeerInput, { type: 'received' }>, now: number): void {
    // The chunks are on the disk, so they count even if their sender is no neighbour any more.
    const neighbour = this.#state.neighbours.get(from)
    if (this.#state.have.length < firstChunk + count) this.#grow(now)
    if (neighbour !== undefined) {
      neighbour.activeAt = now
      this.#verified(neighbour, firstChunk, count, wrongChunk, undefined, now)
    } else if (wrongChunk < 0) {
      this.#take(undefined, firstChunk, count, undefined, now)
      this.#downloads.brought(firstChunk, count, now)
    }
  }

  #verified(
    neighbour: Neighbour,
    firstChunk: number,
    count: number,
    wrongChunk: number,
    payload: Uint8Array | undefined,
    now: number,
  ): void {
    const { content, have } = this.#state
    const bytes = content.rangeBytes(firstChunk, count)
    if (wrongChunk >= 0) {
      this.#badBytes += bytes
      this.#neighbourhood.dropForWrongBytes(neighbour.id, wrongChunk)
      return this.#downloads.pickSoon(now)
    }
    if (have.hasRange(firstChunk, count)) this.#duplicateBytes += bytes
    else this.#take(neighbour, firstChunk, count, payload, now)
    if (this.#state.strategy.reporting.received?.(neighbour, firstChunk, count, now)) this.#announcements.announceSoon(now)
    const { runChunks, parents } = this.#state
    const stripe = this.#state.stripeOf(Math.floor(firstChunk / runChunks))
    if (parents[stripe] === neighbour.id) {
      const runs = Math.ceil(count / runChunks)
      this.#frames.arrived(runs, now)
      this.#quiet.arrived(stripe, runs, now)
    }
    this.#downloads.arrived(neighbour, firstChunk, count, now)
  }

  /** Handles chunks that came by another route than from a neighbour. */
  #brought(firstChunk: number, count: number, payload: Uint8Array, now: number): void {
    const { content, have } = this.#state
    const bytes = content.rangeBytes(firstChunk, count)
    if (have.hasRange(firstChunk, count)) this.#duplicateBytes += bytes
    else if (content.verify(firstChunk, count, payload) >= 0) this.#badBytes += bytes
    else {
      this.#take(undefined, firstChunk, count, payload, now)
      this.#downloads.brought(firstChunk, count, now)
    }
  }

  /** Takes the chunks of the range that are new. Usually all of them are. Without `payload` they are written already. */
  #take(neighbour: Neighbour | undefined, firstChunk: number, count: number, payload: Uint8Array | undefined, now: number): void {
    const { content, have } = this.#state
    const end = firstChunk + count
    neighbour?.served.setRange(firstChunk, count)
    for (let from = have.nextClear(firstChunk); from < end; from = have.nextClear(from)) {
      const to = Math.min(end, have.nextSet(from))
      const bytes = content.rangeBytes(from, to - from)
      const begin = from === firstChunk ? 0 : content.rangeBytes(firstChunk, from - firstChunk)
      const part = to - from === count ? payload : payload?.subarray(begin, begin + bytes)
      this.#receivedBytes += bytes
      if (part !== undefined)
        this.#state.emit({ type: 'write', from: neighbour?.id ?? '', firstChunk: from, count: to - from, payload: part })
      this.#gain(neighbour, from, to - from, now)
    }
  }

  /** Records new chunks and queues them for the children. */
  #gain(from: Neighbour | undefined, firstChunk: number, count: number, now: number): void {
    const { have, content } = this.#state
    if (!this.#addChunks(firstChunk, count)) return
    this.#lastProgressAt = now
    this.#announcements.gained(firstChunk, count, now)
    for (const child of this.#children) {
      if (child === from || child.subscription === undefined) continue
      if (this.#seeding === undefined || child.isSupplied) pushFresh(child, this.runChunks, firstChunk, count, now)
      if (!child.isOffered) this.#state.offer(child)
      else if (child.hasFresh() && this.#state.strategy.reporting.queued?.(child, now)) this.#announcements.announceSoon(now)
    }
    if (have.count === content.knownChunks) this.#checkDone(now)
  }

  #addChunks(firstChunk: number, count: number): boolean {
    const { have, content } = this.#state
    if (have.nextSet(firstChunk) >= firstChunk + count) {
      have.setRange(firstChunk, count)
      this.#haveBytes += content.rangeBytes(firstChunk, count)
      return true
    }
    const before = have.count
    for (let chunk = firstChunk; chunk < firstChunk + count; chunk++) {
      if (have.set(chunk)) this.#haveBytes += content.rangeBytes(chunk, 1)
    }
    return have.count > before
  }

  #lost(firstChunk: number, count: number): void {
    const { have, content, neighbours } = this.#state
    for (let chunk = firstChunk; chunk < firstChunk + count; chunk++) {
      if (have.clear(chunk)) this.#haveBytes -= content.rangeBytes(chunk, 1)
    }
    this.#state.isDone = false
    this.#state.searchAnew()
    for (const neighbour of neighbours.values()) this.#state.send(neighbour.id, { type: 'lost', ranges: [firstChunk, count] })
  }

  #checkDone(now: number): void {
    const state = this.#state
    if (state.isDone || !state.content.isComplete || state.have.count < state.content.knownChunks) return
    state.isDone = true
    state.emit({ type: 'complete' })
    if (!this.options.isOrigin) state.timers.set('announce', 0)
    // End all subscriptions. Each keeps the content in use at the parent, and without a tracker no plan would end it.
    for (const neighbour of state.neighbours.values()) if (neighbour.mask !== 0) this.#subscribe(neighbour, now)
  }

  // ---- the manifest, and this node's disk ----

  /** Catches up with the content's view, which may have new entries. */
  #grow(now: number): void {
    const state = this.#state
    const known = state.content.knownChunks
    if (known > state.have.length) {
      this.#manifest.grew(now)
      state.have.grow(known)
    }
    this.#handOut?.grow(known)
    state.availability.grow(known)
    for (const neighbour of state.neighbours.values()) {
      neighbour.grow(known)
      if (neighbour.subscription !== undefined) state.offer(neighbour)
    }
    if (state.content.isComplete && !this.#isEndKnown) this.#endKnown(now)
    this.#manifest.sendToAll()
    if (!this.options.canReuse) this.#clear(known, now)
    else if (known > this.#reuseAskedTo) {
      state.emit({ type: 'reuse', fromChunk: this.#reuseAskedTo, upTo: known })
      this.#reuseAskedTo = known
    }
    this.#checkDone(now)
  }

  /**
   * Counts the holders of the last run. It may be shorter than the others, so that is possible only once the end of the content is known.
   */
  #endKnown(now: number): void {
    const { content, runChunks, availability, neighbours } = this.#state
    this.#isEndKnown = true
    const count = content.knownChunks % runChunks
    if (count === 0) return
    const first = content.knownChunks - count
    for (const { announced, isOrigin } of neighbours.values()) {
      if (!isOrigin && announced.hasRange(first, count)) availability.addRun(first / runChunks, now)
    }
  }

  #reused(upTo: number, now: number): void {
    const { have, clearedTo, neighbours } = this.#state
    // Tell the parents which chunks were found before clearing them to send.
    const isSomeHere = have.nextSet(clearedTo) < upTo
    if (isSomeHere) for (const neighbour of neighbours.values()) if (neighbour.mask !== 0) this.#announcements.tell(neighbour)
    this.#clear(upTo, now)
  }

  /** Tells the parents how far they may send. No chunk may come before its manifest entry, or before the disk was searched for it. */
  #clear(upTo: number, now: number): void {
    if (upTo <= this.#state.clearedTo) return
    const before = Math.min(this.#state.clearedTo, this.#state.heldFrom)
    const isFirstWanted = this.#state.clearedTo <= this.wantedFrom
    this.#state.clearedTo = upTo
    if (upTo <= this.wantedFrom) return
    // A parent that knew less of the manifest has noted only part of the skipped range.
    if (isFirstWanted) for (const neighbour of this.#state.neighbours.values()) this.#tellSkipped(neighbour)
    if (Math.min(upTo, this.#state.heldFrom) > before) this.#tellCleared()
    this.#downloads.cleared(now)
  }

  #skip(toChunk: number, now: number): void {
    if (toChunk <= this.wantedFrom) return
    this.#state.wantedFrom = toChunk
    this.#downloads.skipped(now)
    for (const neighbour of this.#state.neighbours.values()) this.#tellSkipped(neighbour)
  }

  #tellSkipped({ id, mask }: Neighbour): void {
    if (mask !== 0 && this.wantedFrom > 0) this.#state.send(id, { type: 'cancel', ranges: [0, this.wantedFrom] })
  }

  #tellCleared(): void {
    const { clearedTo, heldFrom, neighbours } = this.#state
    for (const neighbour of neighbours.values()) {
      if (neighbour.mask !== 0) this.#state.send(neighbour.id, { type: 'clear', to: Math.min(clearedTo, heldFrom) })
    }
  }

  #hold(fromChunk: number, now: number): void {
    const state = this.#state
    if (fromChunk === state.heldFrom || this.options.isOrigin) return
    const isMore = fromChunk < state.heldFrom
    state.heldFrom = fromChunk
    // Announce the chunks gained during the hold before the parents resume, so that they leave them out.
    if (!isMore) for (const neighbour of state.neighbours.values()) if (neighbour.mask !== 0) this.#announcements.tell(neighbour)
    if (isMore) this.#downloads.held()
    else this.#downloads.released(now)
    this.#tellCleared()
  }

  #tick(now: number): void {
    // When runs are seconds apart, nothing that the tick checks changes any faster.
    const times = this.options.isOrigin ? 1 : Math.min(MAX_TICK_TIMES, Math.max(1, this.#state.pace.slowness / 4))
    // While another route brings all chunks of a known manifest, no request is open.
    const isHeld = this.#state.heldFrom === 0 && this.#state.content.isComplete
    this.#checkQuiet(now)
    const quietTimes = this.isQuiet && !this.options.isOrigin ? QUIET_TICK_TIMES : 1
    this.#state.tickMs = this.limits.tickMs * Math.max(times, isHeld ? HELD_TIMES : quietTimes)
    this.#state.timers.set('tick', now + this.#state.tickMs)
    this.#neighbourhood.dismissIdle(now)
    this.#seeding?.tick(now)
    // Chunks that the origin held back may be due now.
    if ((this.#seeding ?? this.#handOut) !== undefined) {
      for (const one of this.#state.neighbours.values()) if (one.isChild || one.asked.length > 0) this.#state.offer(one)
    }
    if (!this.isDone) this.#manifest.tick(now)
    if (!this.isMesh) for (const neighbour of this.#silence.tick(now)) this.#silent(neighbour, now)
    this.#downloads.tick(now)
  }

  /** Enters or leaves quiet mode. A peer that leaves it dials its further neighbours, and announces its chunks. */
  #checkQuiet(now: number): void {
    const state = this.#state
    const hasLostParent = state.parents.some((id) => id === undefined || (state.neighbours.get(id)?.silentSince ?? Infinity) <= now)
    if (!state.isTrackerUp || this.#withheld.size > 0 || hasLostParent) this.#quiet.troubled(now)
    const wasQuiet = state.isQuiet
    state.isQuiet = this.#handOut === undefined ? this.#quiet.isOn(now) : state.frameRuns > 1
    state.isCrowded = state.isQuiet && this.#quiet.isCrowded(now)
    if (wasQuiet && !state.isQuiet) state.timers.setSooner('have', now)
    if (!state.isDone && !this.#quiet.defersDials(now)) this.#neighbourhood.dialFurther(now)
  }

  /**
   * Whether the timers may slow down. A node stays in each swarm for a minute after the end, and may be in hundreds of swarms, whose timers
   * must not keep it busy.
   */
  #mayRest(now: number): boolean {
    if (!this.isDone || this.options.isOrigin || this.#seeding?.isIdle === false || now - this.#lastInputAt < QUIET_MS) return false
    for (const neighbour of this.#state.neighbours.values()) if (neighbour.outstanding.size > 0 || neighbour.hasFresh()) return false
    return true
  }
}
