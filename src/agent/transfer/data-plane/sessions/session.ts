/**
 * One content's swarm on this node. It drives the peer machine, and on the tracker also the tracker machine. All decisions about chunks
 * and peers are made in core/swarm.
 *
 * This file has the session's life and its sending. `session-peers.ts` deals with the other nodes, and `session-intake.ts` with the
 * chunks that come.
 *
 * The store owns the content, and a session follows it. A publication, an upload or another session may fill the content, and the
 * machine's files that hold it may change.
 */
import type { Priority, Yielding } from '../../../../core/lib/priority.ts'
import { Random } from '../../../../core/lib/random.ts'
import type { SwarmMessage } from '../../../../core/swarm/frames.ts'
import { LONG_FRAME_BYTES } from '../../../../core/swarm/links/link-acks.ts'
import { SwarmPeer } from '../../../../core/swarm/peer.ts'
import type { PeerInput, PeerOutput } from '../../../../core/swarm/peer-types.ts'
import type { TrackedPeer, TrackerOutput } from '../../../../core/swarm/planning/tracker-types.ts'
import { asPolycastError, fail, serialiseError, withDamage, type PolycastError } from '../../../../system/errors.ts'
import { MachineDriver, type DrivenMachine } from '../../../../system/time/machine-driver.ts'
import { unlessAborted, whenAborted } from '../../../../system/waiting.ts'
import type { StoredContent } from '../../store/contract.ts'
import { LARGEST_SLAB_BYTES, type Payload, type Slab } from '../buffers/slabs.ts'
import { SessionCompression } from '../compression/session-compression.ts'
import { QUICK_BYTES_PER_SEC } from '../lanes/lane-bundle.ts'
import { diskStalled } from '../lanes/lane-pool.ts'
import { SessionLanes } from '../lanes/session-lanes.ts'
import type { Run } from '../lanes/thread/run-records.ts'
import type { Link } from '../links/link.ts'
import { sealRun } from '../links/sealed-runs.ts'
import { ContentMulticast } from '../multicast/content-multicast.ts'
import type { RateLimit } from '../rates/rate-limit.ts'
import { SessionPriority } from '../rates/session-priority.ts'
import type { TransferProgress } from '../plane-types.ts'
import { PeerBytes } from '../meters/peer-bytes.ts'
import { Arrivals } from './arrivals.ts'
import { ContentIo } from './content-io.ts'
import { expectSwarm, ManifestView } from './manifest-view.ts'
import { ReadAhead } from './read-ahead.ts'
import type { SessionHost, SessionState } from './swarm-session-host.ts'
import { SessionIntake } from './session-intake.ts'
import { SessionPeers } from './session-peers.ts'
import { DEFAULT_PEER_LIMITS } from '../../../../core/swarm/peer-types.ts'

export interface SessionOptions {
  readonly host: SessionHost<Session>
  readonly swarmId: string
  readonly stored: StoredContent
  /** This node hands the content out and plans the swarm. */
  readonly isOrigin: boolean
  /** Swarm addresses of the trackers, without this node. */
  readonly trackers: readonly string[]
  /** How long to wait for an announced multicast invitation before asking peers; 0 if none is announced. */
  readonly multicastWaitMs?: number
  /** The approximate number of receivers; undefined if it is unknown. */
  readonly receivers?: number
}

interface Waiter {
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/** An unused session is kept this long for peers that may still ask for chunks, unless the thread is due to rest sooner. */
const IDLE_MS = 60_000
/** A cancelled transfer continues this long, because it may be ordered again at once. */
const GIVEN_UP_MS = 1000
/** A session counts as sending for this long after a run. */
const SENDING_MS = 1000
/** The pause before a neighbour that has not met this node yet is told its priority again. */
const REPEAT_PRIORITY_MS = 50
/** On a slow link, a run longer than this may be sent in parts, so that the peer sees progress and relays sooner. */
const MIN_PART_BYTES = 128 * 1024
/** A content that is held back goes in small parts, so that each of its peers still gets some in time. */
const HELD_PARTS_PER_SEC = 16

export class Session implements SessionState {
  readonly host: SessionHost<Session>
  readonly swarmId: string
  readonly stored: StoredContent
  readonly isOrigin: boolean
  readonly view: ManifestView
  readonly peer: SwarmPeer
  readonly peers: SessionPeers
  readonly peerBytes: PeerBytes = new PeerBytes()
  readonly intake: SessionIntake = new SessionIntake(this)
  readonly compression: SessionCompression = new SessionCompression(this)
  readonly io: ContentIo
  readonly readAhead: ReadAhead
  readonly lanes: SessionLanes
  readonly multicast: ContentMulticast | undefined
  /** The local readers of the content while it arrives. */
  readonly arrivals: Arrivals
  /** How much of the content this node may send, for the deliveries that it takes part in. */
  readonly uploadLimit: RateLimit
  readonly priorities: SessionPriority<Link>
  /** Bytes of chunks sent to peers, and all bytes sent by multicast, both before compression. */
  sentBytes = 0
  /** When every chunk was here and durable, by the host's clock. */
  finishedAt: number | undefined
  isEnded = false
  /** The error that ended the session, if it failed. */
  error: PolycastError | undefined
  /** Whether the session has ended because the whole content arrived in another way. */
  isReplaced = false
  /** This node is the tracker, and chunks that it has offered are gone. */
  hasLost = false
  readonly #driver: MachineDriver<PeerInput, PeerOutput | TrackerOutput>
  readonly #releaseHold: () => void
  readonly #end: AbortController = new AbortController()
  readonly #waiters: Set<Waiter> = new Set()
  readonly #idleMs: number
  readonly #isDelivered: boolean
  #users = 0
  #sentAt = -Infinity
  /** By the clock of timeouts. */
  #idleSince: number
  #givenUpAt = Infinity
  #isFinishing = false
  /** A peer has asked for a chunk that is gone. */
  #isLossFelt = false

  constructor({ host, swarmId, stored, isOrigin, trackers, multicastWaitMs = 0, receivers }: SessionOptions) {
    this.host = host
    this.swarmId = swarmId
    this.stored = stored
    this.isOrigin = isOrigin
    this.#isDelivered = (receivers ?? 0) > 0
    this.uploadLimit = host.uploadLimitOf(swarmId)
    this.priorities = this.#makePriorities()
    this.#idleSince = host.timeouts.now()
    this.#driver = new MachineDriver(this.#machines(), host, (output) => this.#carryOut(output), { isLazy: true })
    this.peers = new SessionPeers(this, trackers)
    this.arrivals = new Arrivals(stored, (ranges) => this.handle({ type: 'wanted', ranges }))
    this.io = new ContentIo(
      stored,
      (error) => this.fail(error),
      () => this.arrivals.look(),
    )
    this.readAhead = new ReadAhead({
      mayBeQuick: () => (receivers ?? this.peer.neighbours.size) > 0 && this.uploadBytesPerSec >= QUICK_BYTES_PER_SEC,
      tripMs: () => this.peers.nearestMs,
      unsentBytes: () => this.peer.unsentChunks * stored.manifest.averageBytes,
      isRead: () => this.peer.isDone,
      offsetOf: (chunk) => stored.manifest.chunkOffset(chunk),
    })
    this.lanes = new SessionLanes(host.lanes, this)
    this.#releaseHold = stored.hold('a transfer', {
      isIdle: () => !this.isUsed(host.now()),
      isWaiting: () => this.isWanted || host.isWatched(swarmId),
      grew: () => queueMicrotask(() => this.#catchUp()),
      lost: (chunks) => this.#lost(chunks),
      removed: () => this.end('the content was removed'),
    })
    const expected = receivers === undefined ? undefined : expectSwarm(receivers, host.linkRates(), this.uploadBytesPerSec)
    const view = new ManifestView(stored.manifest, Buffer.from(swarmId, 'hex'), () => this.#persistManifest(), expected)
    this.view = view
    const { name, maxNeighbours, requestTimeoutMs, restMs } = host.options
    this.#idleMs = restMs > 0 ? Math.min(restMs, IDLE_MS) : IDLE_MS
    const isChosen = maxNeighbours !== DEFAULT_PEER_LIMITS.maxNeighbours
    this.peer = new SwarmPeer(
      {
        id: name,
        address: host.address(),
        zone: host.zone(),
        content: view,
        isOrigin,
        canReuse: (host.store().count > 1 || stored.present !== undefined) && !isOrigin && !view.isLive,
        canPing: true,
        isLive: view.isLive,
        pathMs: (id) => this.peers.pathMs(id),
        unreadUntil: (id) => this.peers.unreadUntil(id),
        random: new Random(`${name} ${swarmId}`),
        limits: { maxNeighbours, minRequestTimeoutMs: requestTimeoutMs, fedNeighbours: isChosen ? 0 : undefined },
      },
      stored.have.clone(),
      host.now(),
    )
    this.multicast = host.multicast && new ContentMulticast(host.multicast, this)
    if (isOrigin) this.peers.becomeTracker()
    if (multicastWaitMs > 0) this.multicast?.expect(multicastWaitMs)
    this.flush()
    if (!this.peer.isDone) void this.peers.contact.connect()
  }

  // ---- figures ----

  /** Every chunk is here and durable. */
  get isFinished(): boolean {
    return this.finishedAt !== undefined
  }

  /** Chunks have come that the disk has not written or synced yet. */
  get isWaitingForDisk(): boolean {
    return this.io.unwrittenBytes > 0 || (!this.isFinished && (this.#isFinishing || this.lanes.content.slowCall !== undefined))
  }

  /** Whether the content is read for a delivery's receivers, and no reader on this node waits for its next bytes. */
  get isReadForPeers(): boolean {
    return this.#isDelivered && !this.arrivals.hasReaders
  }

  /** Bytes of chunks that came from other nodes. */
  get receivedBytes(): number {
    return this.peer.status().receivedBytes - this.intake.suppliedBytes
  }

  /** Bytes taken from other contents on this disk, or rebuilt from them. */
  get reusedBytes(): number {
    return this.io.reusedBytes + this.intake.suppliedBytes
  }

  /** The lowest of the limits on sending the content; Infinity for none. */
  get uploadBytesPerSec(): number {
    return Math.min(this.host.uploadLimit.bytesPerSec, this.uploadLimit.bytesPerSec)
  }

  /** Undefined for topics and live streams, which wait for no other content and hold none back. */
  get priority(): Priority | undefined {
    return this.view.isLive ? undefined : this.priorities.value
  }

  /** Set while the content holds back for other traffic. */
  get yielding(): Yielding | undefined {
    return this.host.precedence.yielding(this) ?? this.host.sharing.yielding(this)
  }

  /** Set while foreign traffic has taken the content's place, even if only TCP has given way. */
  get displacedBy(): Yielding | undefined {
    const { sharing } = this.host
    return (this.isPending('down') ? sharing.displacedBy('down') : undefined) ?? sharing.displacedBy('up')
  }

  /** The bytes of chunks that were sent or received, after compression. */
  wireBytes(direction: 'up' | 'down'): number {
    const { savedSentBytes, savedReceivedBytes } = this.compression
    return direction === 'up' ? this.sentBytes - savedSentBytes : this.receivedBytes - savedReceivedBytes
  }

  /** Whether more bytes are likely to follow. Neighbours say whether they fetch, except at the priority normal. */
  isPending(direction: 'up' | 'down'): boolean {
    if (direction === 'down' || !this.peer.isDone) return !this.peer.isDone
    if (this.host.isWatched(this.swarmId) || this.multicast?.isActive === true) return true
    return this.priority === 'normal' ? this.host.now() - this.#sentAt < SENDING_MS : this.priorities.isNeighbourFetching
  }

  progress(): TransferProgress {
    const status = this.peer.status()
    return {
      haveBytes: status.haveBytes,
      totalBytes: this.stored.manifest.expectedBytes,
      receivedBytes: this.receivedBytes,
      savedBytes: this.compression.savedReceivedBytes,
      multicastBytes: this.intake.multicastBytes,
      reusedBytes: this.reusedBytes,
      peers: status.neighbours,
    }
  }

  trackedPeers(): TrackedPeer[] {
    return this.peers.tracker?.peers() ?? []
  }

  // ---- users ----

  /** Marks the session as needed until the returned function is called. `isGivenUp` then says that the rest is not wanted. */
  use(): (isGivenUp?: boolean) => void {
    this.#users++
    this.#givenUpAt = Infinity
    return (isGivenUp = false) => {
      this.#users--
      this.#idleSince = this.host.timeouts.now()
      if (isGivenUp && this.#users === 0) this.#givenUpAt = this.host.now()
    }
  }

  /** Whether something on this node wants the rest of the content fetched. */
  get isWanted(): boolean {
    return this.#users > 0
  }

  /** Whether a local user waits for the content, or another node is fetching it from this node. */
  isUsed(now: number): boolean {
    if (this.#users > 0 || this.#waiters.size > 0 || this.multicast?.isActive === true) return true
    for (const neighbour of this.peer.neighbours.values()) if (neighbour.isChild || now - neighbour.askedAt < this.#idleMs) return true
    return false
  }

  /** Whether the session has been unused for longer than its idle time. */
  isIdle(now: number): boolean {
    const { timeouts } = this.host
    if (this.isUsed(now)) this.#idleSince = timeouts.now()
    return timeouts.now() - this.#idleSince > this.#idleMs
  }

  /** Whether the last local user has cancelled and none has come since. The rest of the content is then not fetched. */
  isGivenUp(now: number): boolean {
    return !this.isOrigin && !this.isFinished && now - this.#givenUpAt >= GIVEN_UP_MS
  }

  /**
   * Resolves once every chunk is here, written and durable. Rejects when that has become impossible, or when `signal` aborts.
   */
  completed(signal?: AbortSignal): Promise<void> {
    if (this.error !== undefined) return Promise.reject(this.error)
    if (this.isFinished) return Promise.resolve()
    let waiter: Waiter
    const whole = new Promise<void>((resolve, reject) => this.#waiters.add((waiter = { resolve, reject })))
    return unlessAborted(whole, signal).finally(() => this.#waiters.delete(waiter))
  }

  /**
   * Calls back with each arriving chunk, as a view that is valid during the call. Resolves when the session ends, and rejects if it fails.
   */
  async follow(onChunk: (chunk: number, bytes: Uint8Array) => void): Promise<void> {
    this.use()
    this.intake.onChunk = onChunk
    await whenAborted(this.ended)
    if (this.error !== undefined) throw this.error
  }

  // ---- events ----

  /** Gives the peer machine an input, and carries out its outputs. */
  handle(input: PeerInput): void {
    this.#driver.handle(input)
    this.readAhead.look()
  }

  /** Carries out all that the machines want, and arms the timer. */
  flush(): void {
    this.#driver.flush()
  }

  /** The author has put these chunks into the store. */
  appended(firstChunk: number, count: number): void {
    this.handle({ type: 'stored', firstChunk, count })
    this.multicast?.grew()
    this.arrivals.look()
  }

  manifestGrew(): void {
    this.handle({ type: 'manifest-grew' })
    this.multicast?.grew()
    this.arrivals.look()
  }

  message(link: Link, message: SwarmMessage, slab: Slab, sealed?: Payload): void {
    if (this.isEnded) return
    if (message.type !== 'data') return this.peers.message(link, message)
    this.peers.meet(link)
    this.intake.fromLink(link, message, slab, sealed)
  }

  linkClosed(link: Link): void {
    this.io.forget(link)
    this.peers.linkClosed(link)
  }

  // ---- changes of the stored content ----

  /** Tells the machine of the entries and chunks that others have put into the store. */
  #catchUp(): void {
    if (this.isEnded || this.peer.isDone) return
    const { manifest, isComplete } = this.stored
    if (this.peer.have.length < manifest.knownChunks || isComplete) this.manifestGrew()
    if (isComplete && !this.peer.isDone) this.appended(0, manifest.knownChunks)
  }

  /**
   * Handles chunks that the store has lost. A session that is still fetching gets them again. A finished session does not, because no order
   * wants them. A tracker stays in the swarm as long as its peers can do without those chunks.
   */
  #lost(chunks: readonly number[]): void {
    const isSource = this.isOrigin && this.stored.placedAt !== undefined
    if (this.view.isLive || (!this.isFinished && !isSource)) {
      for (const chunk of chunks) this.peer.handle({ type: 'lost', firstChunk: chunk, count: 1 }, this.host.now())
      this.flush()
    } else if (this.peers.tracker === undefined) this.end('chunks of the content are lost here')
    else this.hasLost = true
  }

  /** A peer has dropped this node for a wrong chunk. If the peer is wrong, that costs the reading of this one chunk. Never rejects. */
  async accused(chunk: number): Promise<void> {
    // A failure to read says nothing about the chunk, and the next read meets it again.
    if (!(await this.stored.doubt(chunk).catch(() => false))) return
    this.#isLossFelt ||= this.hasLost
    this.checkSupply()
  }

  // ---- sending ----

  /** Sends the next range on a link with room, or in its lanes. Returns its bytes on the wire, or 0 if there is none. */
  sendNext(link: Link, now: number): number {
    const { sharing } = this.host
    if (this.io.isBusy(link) || this.lanes.isAwaited(link) || !sharing.admits(link, this)) return 0
    const bytes = this.#sendRange(link, sharing.frameBytes(link, this), now)
    if (bytes > 0) sharing.sent(link, this, bytes)
    return bytes
  }

  #sendRange(link: Link, mostBytes: number, now: number): number {
    // Windows and rates count the bytes on the wire, and the peer machine counts those of the content.
    const share = this.compression.shareOn(link)
    const partBytes = Math.min(mostBytes, this.#partBytes(link)) / share
    const mostChunks = Math.ceil(partBytes / this.view.manifest.averageBytes)
    const load = link.loadFor(this.peer, now)
    const range = this.peer.nextUpload(link.name, now, load && { limitBytes: load.limitBytes / share, waitMs: load.waitMs }, mostChunks)
    if (range === undefined) return 0
    const { firstChunk, count } = range
    const kept = this.readAhead.take(firstChunk, count)
    this.readAhead.look()
    const run = { firstChunk, count, bytes: this.view.rangeBytes(firstChunk, count) }
    this.sentBytes += run.bytes
    this.#sentAt = now
    this.peerBytes.add(link.name, 'sentBytes', run.bytes)
    const compressed = this.compression.kept(link, run)
    const isTried = compressed === undefined && this.compression.wantsNext(link)
    if (compressed !== undefined || (!isTried && this.lanes.send(link, run))) {
      kept?.release()
      return compressed === undefined ? run.bytes : this.#sendData(link, run, compressed)
    }
    const sealed = isTried || !link.takesSealedRuns ? undefined : this.io.sealed(firstChunk, count, this.peer.owes(firstChunk))
    if (sealed !== undefined) {
      kept?.release()
      link.sendSealed(this.swarmId, firstChunk, count, sealed)
      return run.bytes
    }
    const cached = kept ?? this.io.cached(firstChunk, count)
    if (cached !== undefined) return this.#sendData(link, run, isTried ? this.compression.compress(run, cached) : cached)
    const expectedBytes = isTried ? Math.ceil(share * run.bytes) : undefined
    void this.readAndSend(link, run, expectedBytes)
    return expectedBytes ?? run.bytes
  }

  /** The most bytes on the wire for one frame. */
  #partBytes(link: Link): number {
    const { offsite, precedence } = this.host
    const bytesPerSec = Math.min(this.uploadBytesPerSec, offsite.of('upload', link.remote)?.bytesPerSec ?? Infinity)
    const usualBytes = Math.max(MIN_PART_BYTES, Math.min(link.window.partBytes, bytesPerSec))
    return Math.min(usualBytes, precedence.limitBytesPerSec('up', this.priority) / HELD_PARTS_PER_SEC)
  }

  /** Reads a run and sends it. If `expectedBytes` is set, the run is compressed, and the rate limits have already counted that estimate. */
  async readAndSend(link: Link, run: Run, expectedBytes?: number): Promise<void> {
    const { firstChunk, count, bytes } = run
    const payload = await this.io.read(link, firstChunk, count, bytes, expectedBytes)
    // If the run could not be read, the peer is told, and asks another peer for it.
    if (payload === undefined) link.send(this.swarmId, { type: 'lost', ranges: [firstChunk, count] })
    else if (expectedBytes === undefined) this.#sendData(link, run, payload)
    else this.host.pump.count(link, this, this.#sendData(link, run, this.compression.compress(run, payload)) - expectedBytes)
    this.#isLossFelt ||= payload === undefined && this.hasLost
    this.checkSupply()
    this.offer(link)
    if (!link.isClosed) this.host.pump.fill(link)
  }

  /** Returns the bytes on the wire. */
  #sendData(link: Link, { firstChunk, count, bytes }: Run, payload: Payload): number {
    const wireBytes = payload.bytes.length
    this.compression.savedSentBytes += bytes - wireBytes
    // Runs of a live content are not spread over parallel connections, because its receiver treats an overtaken run as lost.
    const carrier = this.host.paths.carrier(link, !this.view.isLive && this.priority !== 'low')
    if (link.takesSealedRuns && wireBytes === bytes && bytes >= LONG_FRAME_BYTES && bytes <= LARGEST_SLAB_BYTES) {
      link.sendSealed(this.swarmId, firstChunk, count, sealRun(payload.bytes))
      payload.release()
    } else link.sendData(this.swarmId, firstChunk, count, payload, carrier)
    return wireBytes
  }

  offer(link: Link): void {
    if (!this.isEnded && !link.isClosed) this.host.pump.offer(link, this)
  }

  meterLink(link: Link): void {
    this.host.linkChanged(this, link)
  }

  // ---- the end ----

  /** Aborts when the session ends, with its error or with `cancelled`. */
  get ended(): AbortSignal {
    return this.#end.signal
  }

  /**
   * Called when a content has become complete. Ends the session if it cannot serve that content, because it has told its peers of a loss,
   * or is still fetching another stored copy of it.
   */
  yieldTo(complete: StoredContent): void {
    if (!this.hasLost && (complete === this.stored || this.peer.isDone)) return
    this.isReplaced = true
    this.end('the whole content is here now')
  }

  /** Gives up if peers wait for chunks that this tracker has lost, and no peer has all of the content. */
  checkSupply(): void {
    if (this.#isLossFelt && !this.trackedPeers().some(({ isComplete }) => isComplete)) this.giveUp()
  }

  /** Ends the session of a tracker that has lost chunks. The error makes its receivers ask for another ticket at once. */
  giveUp(): void {
    const { swarmId: id, isOrigin, stored, host } = this
    const path = isOrigin ? stored.placedAt : undefined
    if (this.isEnded) return
    const error =
      path === undefined ? fail('content-not-found', { id, where: `on ${host.options.name} any more` }) : fail('path-changed', { path })
    this.#endWith(withDamage(error, stored.info().damage))
  }

  /** Ends the session for a fault, unless it has finished. */
  fail(error: unknown): void {
    if (this.error === undefined && !this.isFinished) this.#endWith(asPolycastError(error))
  }

  /** Leaves the swarm. */
  end(reason: string): void {
    if (this.isEnded) return
    this.isEnded = true
    this.#driver.stop()
    this.multicast?.end()
    this.intake.end()
    this.lanes.end()
    this.peers.leave(reason)
    this.io.end()
    this.compression.end()
    this.readAhead.end()
    this.#releaseHold()
    const error = this.error ?? fail('cancelled', { reason })
    for (const waiter of this.#waiters) waiter.reject(error)
    this.#waiters.clear()
    this.arrivals.end(error)
    this.#end.abort(error)
    this.host.sessionEnded(this)
  }

  #endWith(error: PolycastError): void {
    this.error = error
    this.end(JSON.stringify(serialiseError(error)))
  }

  async #finish(): Promise<void> {
    this.#isFinishing = true
    try {
      await this.io.finish()
    } catch (error) {
      // Peers are to ask another holder if the source has changed since it was read, or if this node only serves them.
      const onlyServes = !this.isOrigin && !this.isWanted && this.#waiters.size === 0
      return this.hasLost || onlyServes ? this.giveUp() : this.fail(error)
    }
    this.finishedAt = this.host.now()
    this.#idleSince = this.host.timeouts.now()
    for (const waiter of this.#waiters) waiter.resolve()
    this.#waiters.clear()
  }

  #checkStall(now: number): void {
    if (this.peer.isDone || this.isOrigin || this.#waiters.size === 0) return
    const { lastProgressAt, haveBytes } = this.peer.status()
    if (now - Math.max(lastProgressAt, this.intake.heldUntil) < this.host.options.stallTimeoutMs) return
    if (this.isWaitingForDisk)
      return this.fail(diskStalled(this.lanes.content.slowCall ?? { path: this.stored.path, ms: now - lastProgressAt }))
    const totalBytes = this.stored.manifest.expectedBytes
    this.fail(fail('transfer-stalled', { id: this.swarmId, missing: totalBytes === undefined ? 'unknown' : totalBytes - haveBytes }))
  }

  // ---- wiring ----

  #makePriorities(): SessionPriority<Link> {
    const { host, swarmId } = this
    return new SessionPriority({
      named: () => host.prioritiesOf(swarmId),
      usual: () => (this.view.isLive ? 'normal' : host.options.priority),
      isFetching: () => !this.isOrigin && !this.peer.isDone,
      tell: (link, priority) => void this.#tellPriority(link, priority),
      changed: () => host.priorityChanged(this),
    })
  }

  async #tellPriority(link: Link, priority: Priority | undefined): Promise<void> {
    if (this.isEnded) return
    // The peer may be gone.
    const isHeard = await this.host.calls.ask(link, 'swarm.priority', { swarmId: this.swarmId, priority }).catch(() => undefined)
    if (isHeard === false) setTimeout(() => this.priorities.repeat(link), REPEAT_PRIORITY_MS).unref()
  }

  /** Peer and tracker as one machine. The tracker has no timers, and its plans follow the peer's outputs. */
  #machines(): DrivenMachine<PeerInput, PeerOutput | TrackerOutput> {
    return {
      handle: (input, now) => this.peer.handle(input, now),
      handleTimeout: (now) => {
        this.peer.handleTimeout(now)
        this.#checkStall(now)
      },
      nextDeadline: () => this.peer.nextDeadline(),
      drain: () => {
        const outputs = this.peer.drain()
        return outputs.length > 0 ? outputs : (this.peers.tracker?.drain() ?? outputs)
      },
    }
  }

  #carryOut(output: PeerOutput | TrackerOutput): void {
    switch (output.type) {
      case 'write':
        return this.intake.write(output.firstChunk, output.count, output.payload)
      case 'reuse':
        return this.intake.reuse(output.fromChunk, output.upTo)
      case 'complete':
        this.priorities.update()
        this.multicast?.origin?.grew()
        if (!this.#isFinishing) void this.#finish()
        return
      default:
        return this.peers.carryOut(output)
    }
  }

  #persistManifest(): void {
    this.stored.manifestGrew(true).catch((error: unknown) => this.fail(error))
    this.multicast?.grew()
    this.intake.manifestGrew()
    this.arrivals.look()
  }
}
