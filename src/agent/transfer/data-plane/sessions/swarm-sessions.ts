/**
 * The sessions of this node, one for each swarm that it takes part in. This class opens and ends them, routes the messages of links
 * to them, and keeps the watches and rates that the main thread has set for their contents.
 */
import type { LogFunction } from '../../../base/coded-log.ts'
import { lowerMedian } from '../../../../core/multicast/choice/rate-window.ts'
import type { SwarmMessage } from '../../../../core/swarm/frames.ts'
import { DEFAULT_PEER_LIMITS } from '../../../../core/swarm/peer-types.ts'
import { whenAborted } from '../../../base/waiting.ts'
import { fail, serialiseError } from '../../../base/errors.ts'
import type { Store, StoredContent } from '../../store/contract.ts'
import type { LinkCalls } from '../links/link-calls.ts'
import type { MulticastPart } from '../multicast/content-multicast.ts'
import type { Caller, LinkRate, SwarmDetail, SwarmListener, SwarmPeerProgress, SwarmUnderWay } from '../plane-types.ts'
import { DeliveryRates } from '../rates/delivery-rates.ts'
import type { SessionLanes } from '../lanes/session-lanes.ts'
import type { Link } from '../links/link.ts'
import { Pump } from '../rates/pump.ts'
import type { RateLimit } from '../rates/rate-limit.ts'
import type { Unchecked } from '../links/swarm-calls.ts'
import type { BundleHost } from '../lanes/lane-bundle.ts'
import type { SessionHost } from './swarm-session-host.ts'
import { Session } from './session.ts'
import type { Slab } from '../buffers/slabs.ts'
import { SwarmDetails } from '../meters/swarm-details.ts'
import { TransferMeters } from '../meters/transfer-meters.ts'
import { UnderWay } from '../meters/under-way.ts'
import type { WorkerOptions } from '../data-plane-protocol.ts'

export interface SwarmSessionsHost {
  readonly options: WorkerOptions
  /** For all contents together. */
  readonly uploadLimit: RateLimit
  readonly downloadLimit: RateLimit
  /** Undefined if multicast is turned off. */
  readonly multicast: MulticastPart | undefined
  readonly calls: LinkCalls
  readonly lanes: BundleHost
  readonly store: () => Store
  readonly address: () => string
  readonly zone: () => string
  readonly linkRates: () => readonly LinkRate[]
  readonly linkTo: (name: string) => Link | undefined
  readonly dial: (address: string, name?: string) => Promise<Link>
  /** A session or a watch has begun, so `tick` is needed. */
  readonly wake: () => void
  readonly log: LogFunction
}

export interface SessionStart {
  /** By default the content's id in the store. */
  readonly swarmId?: string
  readonly multicastWaitMs?: number | undefined
  readonly receivers?: number | undefined
}

/** Totals of all sessions since the start; `neighbours` counts the present ones. */
export type SwarmTotals = Record<
  'sentBytes' | 'receivedBytes' | 'duplicateBytes' | 'badBytes' | 'reusedBytes' | 'droppedPeers' | 'neighbours',
  number
>

interface Watch {
  readonly swarmId: string
  readonly listener: SwarmListener
  /** The session at the start of the watch, and the bytes that it had sent by then. Those were for others and are not reported. */
  readonly session: Session | undefined
  readonly sentBytes: number
  /** The count in its last report. */
  reportedBytes: number
}

/** Messages that are kept for a content while it is looked up. Later ones are dropped. */
const MAX_EARLY_MESSAGES = 64
/** A session that nobody uses is kept this long for those who may still ask, unless the thread is to rest sooner. */
const IDLE_MS = 60_000
/** See `usualRate`. */
const MIN_RATED_BYTES = 4 * 1024 * 1024
/** For messages without a payload. */
const NO_SLAB = { retain: () => undefined, release: () => undefined } as unknown as Slab

const now = (): number => performance.now()

export class SwarmSessions {
  readonly pump: Pump
  readonly meters: TransferMeters
  readonly details: SwarmDetails = new SwarmDetails()
  readonly #host: SwarmSessionsHost
  readonly #sessions: Map<string, Session> = new Map()
  /** Contents that a peer has opened and that are being looked up, with the peers and messages that came meanwhile. */
  readonly #opening: Map<string, { links: Set<Link>; early: { link: Link; message: SwarmMessage }[] }> = new Map()
  readonly #watches: Set<Watch> = new Set()
  readonly #rates: DeliveryRates = new DeliveryRates(now)
  readonly #underWay: UnderWay = new UnderWay()
  readonly #ended: SwarmTotals = {
    sentBytes: 0,
    receivedBytes: 0,
    duplicateBytes: 0,
    badBytes: 0,
    reusedBytes: 0,
    droppedPeers: 0,
    neighbours: 0,
  }

  constructor(host: SwarmSessionsHost) {
    this.#host = host
    this.pump = new Pump(host.uploadLimit, now)
    const { options, uploadLimit, downloadLimit, multicast } = host
    this.meters = new TransferMeters(
      { name: options.name, threads: options.threads, uploadLimit, downloadLimit, multicast },
      host.lanes.pool,
      now,
    )
  }

  get(swarmId: string): Session | undefined {
    return this.#sessions.get(swarmId)
  }

  /** A copy, so the caller may end sessions while it walks the list. */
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
    { swarmId = stored.id, multicastWaitMs = 0, receivers }: SessionStart = {},
  ): Session {
    if (stored.isComplete) this.#sessions.get(swarmId)?.yieldTo(stored)
    const existing = this.#sessions.get(swarmId)
    if (existing !== undefined) {
      if (isOrigin) existing.peers.becomeTracker()
      // Another ticket began the session a moment ago, and its tracker may be dead.
      else existing.peers.addTrackers(trackers)
      return existing
    }
    const session = new Session({ host: this.#sessionHost(), swarmId, stored, isOrigin, trackers, multicastWaitMs, receivers })
    if (!session.isEnded) {
      this.#sessions.set(swarmId, session)
      this.meters.begin(session)
    }
    this.#host.wake()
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
  deliver(swarmId: string, bytesPerSec: number, signal: AbortSignal): Promise<void> {
    const end = this.#rates.begin(swarmId, bytesPerSec)
    const session = this.#sessions.get(swarmId)
    if (session !== undefined) this.meters.begin(session)
    this.rateChanged(session)
    const release = this.#host.store().need(swarmId)
    return whenAborted(signal, () => {
      if (end()) this.#lastDeliveryEnded(swarmId)
      release()
    })
  }

  rateChanged(...sessions: (Session | undefined)[]): void {
    for (const session of sessions) session?.multicast?.rateChanged()
    this.pump.ratesChanged()
  }

  /** Only the tracker knows that the whole delivery is over. Other nodes keep the rate, because their peers may not be done. */
  #lastDeliveryEnded(swarmId: string): void {
    const session = this.#sessions.get(swarmId)
    if (session === undefined) return this.#rates.forget(swarmId)
    if (session.peers.tracker !== undefined) this.#rates.lift(swarmId)
    this.rateChanged(session)
  }

  #report(watch: Watch): void {
    const session = this.#sessions.get(watch.swarmId)
    if (session === undefined) return
    const peers = session.trackedPeers().map(({ id, address, haveBytes, isComplete }) => ({ name: id, address, haveBytes, isComplete }))
    tell(watch, session, peers)
  }

  // ---- links ----

  message(link: Link, swarmId: string, message: SwarmMessage, slab: Slab): void {
    const session = this.#sessions.get(swarmId)
    if (session !== undefined) session.message(link, message, slab)
    else this.#earlyMessage(link, swarmId, message)
    this.pump.fillAll()
  }

  /** A tracker that is back calls its receivers, so they need not wait for their next dial. */
  linkOpened({ remote }: Link): void {
    for (const session of this.#sessions.values()) session.peers.contact.heard(remote!.address)
  }

  linkClosed(link: Link): void {
    this.pump.linkClosed(link)
    for (const session of this.#sessions.values()) session.linkClosed(link)
    this.pump.fillAll()
  }

  /** The lanes of a session, for a peer that is its neighbour. Such a peer has proved that it may have the content. */
  lanesFor(swarmId: string, peer: string): SessionLanes | undefined {
    const session = this.#sessions.get(swarmId)
    return session?.peer.neighbours.has(peer) === true ? session.lanes : undefined
  }

  /** The answer is always the same, so it tells a stranger nothing about this node's contents. */
  serveAccusation({ swarmId, peer }: Unchecked<'swarm.accuse'>, from: Caller): void {
    if (typeof swarmId !== 'string' || typeof peer !== 'string' || this.#sessions.get(swarmId)?.peers.accused(from.name, peer) !== true)
      return
    const message = `${from.name} got wrong bytes from peer ${peer}, which is no longer used to pass the content on`
    this.#host.log('warn', message, { logCode: 'peer-sent-wrong-bytes', peer, by: from.name, content: swarmId })
  }

  /** Tells a peer why this node does not serve a content to it. The default reason is that the content is not here. */
  turnAway(link: Link, swarmId: string, error: unknown = this.notHere(swarmId)): void {
    link.send(swarmId, { type: 'close', reason: JSON.stringify(serialiseError(error)) })
  }

  notHere(swarmId: string): Error {
    return fail('content-not-found', { id: swarmId, where: `on ${this.#host.options.name}` })
  }

  /**
   * A message about a content without a session. An `open` begins one if the whole content is in the store. So does an `announce`: the
   * session may have ended between the two, and the peer then waits for an answer.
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
    if (!(await isWhole(stored)) && !this.#sessions.has(swarmId)) throw this.notHere(swarmId)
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
    for (const watch of this.#watches) this.#report(watch)
    for (const session of this.all()) {
      this.#underWay.note(session, now())
      this.meters.tick(session)
      session.lanes.tick()
      session.checkSupply()
      if (session.isGivenUp(now())) session.end('the transfer was cancelled')
      else if (session.isIdle(now())) session.end('the session was idle for too long')
    }
  }

  /** Whether a content of the store is watched here, or another node is fetching it from this one. */
  isWanted(id: string): boolean {
    const given = this.all().filter(({ stored }) => stored.id === id)
    return given.some((session) => this.#isWatched(session.swarmId) || session.trackedPeers().some(({ isComplete }) => !isComplete))
  }

  underWay(): SwarmUnderWay[] {
    return this.all().flatMap((session) => this.#underWay.of(session, now()) ?? [])
  }

  detail(swarmId: string): SwarmDetail | undefined {
    return this.details.of(swarmId, this.#sessions.get(swarmId))
  }

  totals(): SwarmTotals {
    const totals = { ...this.#ended }
    for (const session of this.#sessions.values()) {
      addBytes(totals, session)
      totals.neighbours += session.peer.status().neighbours
    }
    return totals
  }

  close(): void {
    this.pump.stop()
    for (const session of this.all()) session.end('the agent is shutting down')
  }

  #sessionHost(): SessionHost<Session> {
    const host = this.#host
    const { name, maxNeighbours, requestTimeoutMs, stripes, stallTimeoutMs, restMs } = host.options
    // A limit that the operator has chosen holds for the origin of a mesh too.
    const isChosen = maxNeighbours !== DEFAULT_PEER_LIMITS.maxNeighbours
    /** The node first met at each address. Another node at that address is not the one that the ticket meant. */
    const names = new Map<string, string>()
    return {
      name,
      get address() {
        return host.address()
      },
      zone: host.zone(),
      peerLimits: { maxNeighbours, minRequestTimeoutMs: requestTimeoutMs, ...(isChosen && { fedNeighbours: 0 }) },
      trackerLimits: { stripes, ...(isChosen && { maxFed: maxNeighbours }) },
      stallTimeoutMs,
      idleMs: restMs > 0 ? Math.min(restMs, IDLE_MS) : IDLE_MS,
      canReuse: host.store().count > 1,
      multicast: host.multicast,
      lanes: host.lanes,
      now,
      linkTo: host.linkTo,
      dial: async (to) => {
        const link = await host.dial(to, names.get(to))
        names.set(to, link.name)
        return link
      },
      offer: (link, session) => this.pump.offer(link, session),
      refill: (link) => this.pump.fill(link),
      uploaded: (bytes) => host.uploadLimit.take(bytes),
      isWatched: (swarmId) => this.#isWatched(swarmId),
      uploadLimitOf: (swarmId) => this.#rates.limitOf(swarmId),
      uploadBytesPerSec: () => host.uploadLimit.bytesPerSec,
      usualBytesPerSec: () => usualRate(host.linkRates()),
      uplinkBytes: () => this.pump.sentBytes,
      peerDropped: (peer, swarmId, reason) => {
        this.#ended.droppedPeers++
        host.log('warn', `peer ${peer} was dropped: ${reason}`, { logCode: 'peer-dropped', peer, content: swarmId, reason })
      },
      becameMesh: (content) => host.log('info', 'the links are uneven, so the swarm becomes a mesh', { content }),
      accuse: (tracker, swarmId, peer) => {
        // An older tracker does not know the call, and any tracker may be gone. This node has dropped the peer either way.
        host.calls.ask(tracker, 'swarm.accuse', { swarmId, peer }).catch(() => undefined)
      },
      // An older agent does not know the call, and any peer may be gone.
      probe: async (link, bytes) => (await host.calls.ask(link, 'swarm.probe', { padding: ' '.repeat(bytes) }).catch(() => false)) === true,
      linkChanged: (session, link) => this.meters.linkChanged(session, link),
      sessionEnded: (session) => {
        this.meters.end(session)
        this.#sessions.delete(session.swarmId)
        this.details.keep(session)
        this.#rates.forget(session.swarmId)
        this.pump.sessionEnded(session)
        addBytes(this.#ended, session)
      },
    }
  }
}

/** Whether all of a content is here, after a check of the files that hold it. An earlier check may have found chunks missing, too. */
export async function isWhole(stored: StoredContent): Promise<boolean> {
  return (await stored.checkUnchanged()) && stored.isComplete
}

/** The median rate. Short transfers are left out, because they end before a link has reached its rate. */
function usualRate(rates: readonly LinkRate[]): number | undefined {
  const rated = rates.flatMap(({ bytes, bytesPerSec }) => (bytes < MIN_RATED_BYTES ? [] : [bytesPerSec]))
  return rated.length === 0 ? undefined : lowerMedian(rated)
}

function sentSince(watch: Watch, session: Session): number {
  return session.sentBytes - (session === watch.session ? watch.sentBytes : 0)
}

function tell(watch: Watch, session: Session, peers: SwarmPeerProgress[]): void {
  watch.reportedBytes = sentSince(watch, session)
  watch.listener({ sentBytes: watch.reportedBytes, peers })
}

function addBytes(totals: SwarmTotals, session: Session): void {
  const { duplicateBytes, badBytes } = session.peer.status()
  totals.sentBytes += session.sentBytes
  totals.receivedBytes += session.receivedBytes
  totals.reusedBytes += session.reusedBytes
  totals.duplicateBytes += duplicateBytes
  totals.badBytes += badBytes
}
