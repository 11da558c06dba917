/**
 * The sessions of this node, one for each swarm that it takes part in. This class opens and ends them, routes the messages of links
 * to them, and keeps the watches and rates that the main thread has set for their contents.
 */
import type { Priority } from '../../../../core/lib/priority.ts'
import type { SwarmMessage } from '../../../../core/swarm/frames.ts'
import { wrongChunkIn } from '../../../../core/swarm/neighbourhood.ts'
import { whenAborted } from '../../../../system/waiting.ts'
import { fail, serialiseError, withDamage } from '../../../../system/errors.ts'
import type { StoredContent } from '../../store/contract.ts'
import type { Caller, SwarmListener, SwarmPeerProgress } from '../plane-types.ts'
import { DeliveryRates } from '../rates/delivery-rates.ts'
import type { SessionLanes } from '../lanes/session-lanes.ts'
import type { Link } from '../links/link.ts'
import { Pump } from '../rates/pump.ts'
import type { Unchecked } from '../links/swarm-calls.ts'
import type { LongPaths } from '../paths/long-paths.ts'
import type { BundleHost } from '../lanes/lane-bundle.ts'
import type { SessionHost } from './swarm-session-host.ts'
import { Session, type SessionOptions } from './session.ts'
import type { Payload, Slab } from '../buffers/slabs.ts'
import { SwarmDetails } from '../meters/swarm-details.ts'
import { TransferMeters } from '../meters/transfer-meters.ts'
import { UnderWay } from '../meters/under-way.ts'
import type { NodeParts } from '../node-parts.ts'
import type { DataPlaneStats } from '../../../monitoring/metrics.ts'

/** `swarmId` is by default the content's id in the store. */
type SessionStart = Partial<Pick<SessionOptions, 'swarmId' | 'multicastWaitMs' | 'receivers'>>

interface Watch {
  readonly swarmId: string
  readonly listener: SwarmListener
  /** The session at the start of the watch, and the bytes that it had sent by then. Those were for others and are not reported. */
  readonly session: Session | undefined
  readonly sentBytes: number
  /** The count of sent bytes in the watch's last report. */
  reportedBytes: number
}

/** Messages that are kept for a content while it is looked up. Later ones are dropped. */
const MAX_EARLY_MESSAGES = 64
/** When a delivery ends early, its receivers go on fetching until they hear of that. Its rate stays for at most this long, ms. */
const MAX_LINGERING_RATE_MS = 10_000
/** For messages without a payload. */
const NO_SLAB = { retain: () => undefined, release: () => undefined } as unknown as Slab

export class SwarmSessions {
  readonly pump: Pump
  readonly meters: TransferMeters
  readonly underWay: UnderWay = new UnderWay()
  readonly details: SwarmDetails
  readonly #host: SessionHost<Session>
  readonly #sessions: Map<string, Session> = new Map()
  /** Contents that a peer has opened and that are being looked up, with the peers and messages that came meanwhile. */
  readonly #opening: Map<string, { links: Set<Link>; early: { link: Link; message: SwarmMessage }[] }> = new Map()
  readonly #watches: Set<Watch> = new Set()
  readonly #rates: DeliveryRates
  /** The sessions whose last delivery has ended, and the time at which each loses its rate at the latest. */
  readonly #liftAt: WeakMap<Session, number> = new WeakMap()
  /** The running deliveries and fetches that name a priority. */
  readonly #prioritised: Set<{ readonly swarmId: string; readonly priority: Priority }> = new Set()
  /** The running deliveries that have turned compression off. */
  readonly #uncompressed: Set<{ readonly swarmId: string }> = new Set()

  constructor(node: NodeParts, lanes: BundleHost, paths: LongPaths) {
    this.pump = new Pump(node)
    this.#rates = new DeliveryRates(node.now)
    this.meters = new TransferMeters(node, lanes.pool)
    this.details = new SwarmDetails(node.earlier.details)
    this.#host = {
      ...node,
      lanes,
      paths,
      pump: this.pump,
      isWatched: (swarmId) => this.#isWatched(swarmId),
      isUncompressed: (swarmId) => [...this.#uncompressed].some((delivery) => delivery.swarmId === swarmId),
      uploadLimitOf: (swarmId) => this.#rates.limitOf(swarmId),
      prioritiesOf: (swarmId) => [...this.#prioritised].flatMap((user) => (user.swarmId === swarmId ? [user.priority] : [])),
      priorityChanged: (session) => this.#makeRoomFor(session),
      linkChanged: (session, link) => this.meters.linkChanged(session, link),
      sessionEnded: (session) => {
        this.meters.end(session)
        this.#sessions.delete(session.swarmId)
        this.details.keep(session)
        this.#rates.forget(session.swarmId)
        this.pump.sessionEnded(session)
        addBytes(node.counts, session)
      },
    }
  }

  get(swarmId: string): Session | undefined {
    return this.#sessions.get(swarmId)
  }

  /** Returns a copy of the list of sessions, so the caller may end sessions while it iterates. */
  all(): Session[] {
    return [...this.#sessions.values()]
  }

  /** The session that is fetching the rest of a content. A session that only serves the chunks already here does not count. */
  bringing(stored: StoredContent): Session | undefined {
    return this.all().find((session) => session.stored === stored && session.isWanted)
  }

  /** Begins the session of a swarm, or returns the running one if that can still give or get the content. */
  open(
    stored: StoredContent,
    isOrigin: boolean,
    trackers: readonly string[],
    { swarmId = stored.id, multicastWaitMs, receivers }: SessionStart = {},
  ): Session {
    if (stored.isComplete) this.#sessions.get(swarmId)?.yieldTo(stored)
    const existing = this.#sessions.get(swarmId)
    if (existing !== undefined) {
      if (isOrigin) existing.peers.becomeTracker()
      // Another ticket began the session a moment ago, and its tracker may be dead.
      else existing.peers.addTrackers(trackers)
      return existing
    }
    const session = new Session({ host: this.#host, swarmId, stored, isOrigin, trackers, multicastWaitMs, receivers })
    if (!session.isEnded) {
      this.#sessions.set(swarmId, session)
      this.meters.begin(session)
      this.#makeRoomFor(session)
    }
    this.#host.wake()
    this.#host.sharing.wake()
    this.pump.fillAll()
    return session
  }

  // ---- watches and rates ----

  /** Reports the progress of a swarm, now and at each tick, and keeps its content, until the signal aborts. */
  watch(swarmId: string, listener: SwarmListener, signal: AbortSignal): Promise<void> {
    const session = this.#sessions.get(swarmId)
    const watch: Watch = { swarmId, listener, session, sentBytes: session?.sentBytes ?? 0, reportedBytes: 0 }
    this.#watches.add(watch)
    this.#host.wake()
    this.#report(watch)
    const release = this.#host.store().need(swarmId)
    return whenAborted(signal, () => {
      this.#watches.delete(watch)
      release()
    })
  }

  /** Reports the counts of sent bytes that have changed. It leaves out the peers, of which there may be thousands. */
  reportSent(): void {
    for (const watch of this.#watches) {
      const session = this.#sessions.get(watch.swarmId)
      if (session !== undefined && sentSince(watch, session) !== watch.reportedBytes) tell(watch, session, [])
    }
  }

  #isWatched(swarmId: string): boolean {
    return [...this.#watches].some((watch) => watch.swarmId === swarmId)
  }

  /** Counts a delivery as under way until the signal aborts. See `DataPlane.beginDelivery`. */
  deliver(swarmId: string, bytesPerSec: number, signal: AbortSignal, isUncompressed = false, priority?: Priority): Promise<void> {
    const endPriority = priority && this.#beginPriority(swarmId, priority)
    const end = this.#rates.begin(swarmId, bytesPerSec)
    const session = this.#sessions.get(swarmId)
    if (session !== undefined) {
      this.meters.begin(session)
      this.#liftAt.delete(session)
    }
    this.rateChanged(session)
    const delivery = { swarmId }
    if (isUncompressed) {
      this.#uncompressed.add(delivery)
      session?.compression.tellAll()
    }
    const release = this.#host.store().need(swarmId)
    return whenAborted(signal, () => {
      this.#uncompressed.delete(delivery)
      endPriority?.()
      if (end()) this.#lastDeliveryEnded(swarmId)
      release()
    })
  }

  /** Whether a user on this node has named the priority `high` for a content, which need not have a session yet. */
  isUrgent(swarmId: string): boolean {
    return this.#host.prioritiesOf(swarmId).includes('high')
  }

  /** See `DataPlane.prioritise`. */
  prioritise(swarmId: string, priority: Priority, signal: AbortSignal): Promise<void> {
    return whenAborted(signal, this.#beginPriority(swarmId, priority))
  }

  /** Gives a content at least this priority until the returned function is called. */
  #beginPriority(swarmId: string, priority: Priority): () => void {
    const user = { swarmId, priority }
    this.#prioritised.add(user)
    this.#sessions.get(swarmId)?.priorities.update()
    return () => {
      this.#prioritised.delete(user)
      this.#sessions.get(swarmId)?.priorities.update()
    }
  }

  /** Holds lower priorities back for a session that begins or has a new priority. It is expected to take no less than a second. */
  #makeRoomFor(session: Session): void {
    const { priority, stored, uploadBytesPerSec } = session
    if (priority === undefined) return
    this.#host.precedence.release(this.all())
    const { expectedBytes = Infinity } = stored.manifest
    this.#host.precedence.expect('up', priority, Math.min(expectedBytes, uploadBytesPerSec))
    if (!session.isOrigin && session.isPending('down'))
      this.#host.precedence.expect('down', priority, Math.min(expectedBytes, session.uploadLimit.bytesPerSec))
    for (const { multicast } of this.#sessions.values()) multicast?.origin?.rateChanged()
  }

  rateChanged(...sessions: (Session | undefined)[]): void {
    for (const session of sessions) session?.multicast?.origin?.rateChanged()
    this.pump.ratesChanged()
  }

  /** Only the tracker knows that the whole delivery is over. Other nodes keep the rate, because their peers may not be done. */
  #lastDeliveryEnded(swarmId: string): void {
    const session = this.#sessions.get(swarmId)
    if (session === undefined) return this.#rates.forget(swarmId)
    if (session.peers.tracker !== undefined) this.#liftAt.set(session, this.#host.timeouts.now() + MAX_LINGERING_RATE_MS)
    this.#liftRateIfDue(session)
    this.rateChanged(session)
  }

  /** Without this wait, a cancelled delivery would send its remaining bytes at full speed. */
  #liftRateIfDue(session: Session): void {
    const liftAt = this.#liftAt.get(session)
    if (liftAt === undefined || (this.#host.timeouts.now() < liftAt && hasUnfinishedPeers(session))) return
    this.#liftAt.delete(session)
    this.#rates.lift(session.swarmId)
  }

  #report(watch: Watch): void {
    const session = this.#sessions.get(watch.swarmId)
    if (session === undefined) return
    const peers = session.trackedPeers().map(({ id, address, haveBytes, isComplete }) => ({ name: id, address, haveBytes, isComplete }))
    tell(watch, session, peers)
  }

  // ---- links ----

  message(link: Link, swarmId: string, message: SwarmMessage, slab: Slab, sealed?: Payload): void {
    const session = this.#sessions.get(swarmId)
    if (session !== undefined) session.message(link, message, slab, sealed)
    else this.#earlyMessage(link, swarmId, message)
    this.pump.fillAll()
  }

  /** A tracker that has come back calls its receivers. Their sessions hear of the new link here, and need not wait for their next dial. */
  linkOpened({ remote }: Link): void {
    for (const session of this.#sessions.values()) session.peers.contact.heard(remote!.address)
  }

  /** A peer that has got wrong bytes gives that as its reason. It names no content, so each shared one is checked. */
  linkClosed(link: Link, reason: string): void {
    const chunk = wrongChunkIn(reason)
    if (chunk !== undefined) for (const session of this.all()) if (session.peer.neighbours.has(link.name)) void session.accused(chunk)
    this.pump.linkClosed(link)
    this.#host.sharing.linkClosed(link)
    for (const session of this.#sessions.values()) session.linkClosed(link)
    this.pump.fillAll()
  }

  /** The lanes of a session, for a peer that is its neighbour. Such a peer has proved that it may have the content. */
  lanesFor(swarmId: string, peer: string): SessionLanes | undefined {
    const session = this.#sessions.get(swarmId)
    return session?.peer.neighbours.has(peer) === true ? session.lanes : undefined
  }

  /** Serves `swarm.accuse`. The answer is always the same, so it tells a stranger nothing about this node's contents. */
  serveAccusation({ swarmId, peer }: Unchecked<'swarm.accuse'>, from: Caller): void {
    if (typeof swarmId !== 'string' || typeof peer !== 'string' || this.#sessions.get(swarmId)?.peers.accused(from.name, peer) !== true)
      return
    const message = `${from.name} got wrong bytes from peer ${peer}, which is no longer used to pass the content on`
    this.#host.log('warn', message, { logCode: 'peer-sent-wrong-bytes', peer, by: from.name, content: swarmId })
  }

  /** Answers whether the caller is a neighbour in that swarm. */
  servePriority({ swarmId, priority }: Unchecked<'swarm.priority'>, link: Link): boolean {
    return typeof swarmId === 'string' && this.#sessions.get(swarmId)?.priorities.heard(link, priority) === true
  }

  /** Serves `swarm.group-pace`. A stranger gets null, whether the content is here or not. */
  serveGroupPace({ swarmId, bytesPerSec }: Unchecked<'swarm.group-pace'>, from: Caller): unknown {
    const session = typeof swarmId === 'string' ? this.#sessions.get(swarmId) : undefined
    return session?.multicast?.serveLimit(from.name, bytesPerSec)
  }

  /** Tells a peer why this node does not serve a content to it. The default reason is that the content is not here. */
  turnAway(link: Link, swarmId: string, error: unknown = this.notHere(swarmId)): void {
    link.send(swarmId, { type: 'close', reason: JSON.stringify(serialiseError(error)) })
  }

  notHere(swarmId: string): Error {
    return fail('content-not-found', { id: swarmId, where: `on ${this.#host.options.name}` })
  }

  /**
   * Handles a message about a content that has no session. An `open` begins a session if the whole content is in the store.
   * So does an `announce`, because the session may have ended between the two messages, and the peer then waits for an answer.
   */
  #earlyMessage(link: Link, swarmId: string, message: SwarmMessage): void {
    const waiting = this.#opening.get(swarmId)
    if (waiting !== undefined) {
      waiting.links.add(link)
      if (waiting.early.length < MAX_EARLY_MESSAGES && message.type !== 'data') waiting.early.push({ link, message })
      return
    }
    if (message.type !== 'open' && message.type !== 'announce') return
    const stored = this.#host.store().find(swarmId)
    if (stored === undefined) return this.turnAway(link, swarmId)
    const links = new Set([link])
    this.#opening.set(swarmId, { links, early: [{ link, message }] })
    this.#openForPeers(stored, swarmId).catch((error: unknown) => {
      this.#opening.delete(swarmId)
      for (const one of links) this.turnAway(one, swarmId, error)
    })
  }

  async #openForPeers(stored: StoredContent, swarmId: string): Promise<void> {
    await stored.recovered()
    // A peer must not make this node fetch chunks again that were changed or removed here, or resume a transfer that was given up.
    if (!(await isWhole(stored)) && !this.#sessions.has(swarmId)) throw withDamage(this.notHere(swarmId), stored.info().damage)
    const early = this.#opening.get(swarmId)?.early ?? []
    this.#opening.delete(swarmId)
    const session = this.open(stored, false, [], { swarmId })
    for (const { link, message } of early) if (!link.isClosed) session.message(link, message, NO_SLAB)
    this.pump.fillAll()
  }

  // ---- upkeep and figures ----

  /** Whether any session runs or is about to, or any swarm is watched. `tick` is needed only then. */
  get isBusy(): boolean {
    return this.#sessions.size + this.#opening.size + this.#watches.size > 0
  }

  /** Reports to the watches, and ends the sessions that nobody needs. */
  tick(): void {
    const { now } = this.#host
    for (const watch of this.#watches) this.#report(watch)
    for (const session of this.all()) {
      this.underWay.note(session, now())
      this.meters.tick(session)
      session.lanes.tick()
      void session.multicast?.tellLimit()
      this.#liftRateIfDue(session)
      session.checkSupply()
      if (session.isGivenUp(now())) session.end('the transfer was cancelled')
      else if (session.isIdle(now())) session.end('the session was idle for too long')
    }
    const { precedence, uploadLimit, downloadLimit } = this.#host
    precedence.tick(this.all(), { up: uploadLimit.bytesPerSec, down: downloadLimit.bytesPerSec })
    this.rateChanged(...this.all())
  }

  /** Whether a content of the store is watched here, or another node is fetching it from this one. */
  isWanted(id: string): boolean {
    const given = this.all().filter(({ stored }) => stored.id === id)
    return given.some((session) => this.#isWatched(session.swarmId) || hasUnfinishedPeers(session))
  }

  /** Adds the figures of the running sessions. Those of ended ones are in the node's counts. */
  addRunning(stats: DataPlaneStats): void {
    for (const session of this.#sessions.values()) {
      addBytes(stats, session)
      stats['swarm.neighbours'] += session.peer.status().neighbours
    }
  }

  close(): void {
    this.pump.stop()
    for (const session of this.all()) session.end('the agent is shutting down')
  }
}

/** Whether all of a content is here, after a check of the files that hold it. An earlier check may have found chunks missing, too. */
export async function isWhole(stored: StoredContent): Promise<boolean> {
  return (await stored.checkUnchanged()) && stored.isComplete
}

function sentSince(watch: Watch, session: Session): number {
  return session.sentBytes - (session === watch.session ? watch.sentBytes : 0)
}

function tell(watch: Watch, session: Session, peers: SwarmPeerProgress[]): void {
  watch.reportedBytes = sentSince(watch, session)
  watch.listener({ sentBytes: watch.reportedBytes, peers })
}

function addBytes(stats: DataPlaneStats, session: Session): void {
  const { duplicateBytes, badBytes } = session.peer.status()
  stats['swarm.sentBytes'] += session.sentBytes
  stats['swarm.receivedBytes'] += session.receivedBytes
  stats['compression.inputBytes'] += session.compression.compressor.inputBytes
  stats['compression.savedBytes'] += session.compression.savedSentBytes
  stats['store.reusedBytes'] += session.reusedBytes
  stats['swarm.duplicateBytes'] += duplicateBytes
  stats['swarm.badBytes'] += badBytes
}

function hasUnfinishedPeers(session: Session): boolean {
  return session.trackedPeers().some(({ isComplete }) => !isComplete)
}
