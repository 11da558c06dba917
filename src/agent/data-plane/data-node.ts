/**
 * The data plane itself: store, links and sessions, put together. Runs in the worker thread.
 */
import { randomBytes } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import type { Manifest } from '../../core/content/index.ts'
import { equalBytes } from '../../core/lib/bytes.ts'
import type { SwarmMessage } from '../../core/swarm/frames.ts'
import { formatAddress } from '../addresses.ts'
import { BusyInterval } from '../busy-interval.ts'
import { systemClock } from '../clock.ts'
import { fail, isPolycastError, serialiseError } from '../errors.ts'
import { SessionThread } from '../multicast/session/client.ts'
import { trustedAuthorities } from '../sources/authorities.ts'
import type { DataPlaneStats } from '../metrics.ts'
import type { Store, StoredContent, StoreEvent } from '../store/contract.ts'
import { requireRoom } from '../store/free-space.ts'
import { openStore } from '../store/store.ts'
import { Throttle } from '../throttle.ts'
import type { Admission, Issuer } from '../trust/issuer.ts'
import { blake3 } from './blake3.ts'
import { Calls } from './calls.ts'
import { multicastStats, newMulticastFigures, type MulticastPart } from './content-multicast.ts'
import type { Caller, ContentInfo, LinkRate, ReachedNode, Ticket } from './data-plane.ts'
import { DeliveryRates } from './delivery-rates.ts'
import { manifestOf, verifySignature } from './heads.ts'
import type { Hello, Link } from './link.ts'
import { Links } from './links.ts'
import { LiveParts } from './live-parts.ts'
import { MemberPlaces } from './member-places.ts'
import type { OutputRequest, OutputResult } from './placing.ts'
import { Publishing } from './publishing.ts'
import { Pump } from './pump.ts'
import { RateLimit } from './rate-limit.ts'
import { Supplying } from './supplying.ts'
import { Session, type SessionHost } from './session.ts'
import type { Slab } from './slabs.ts'
import { SwarmPasses } from './swarm-passes.ts'
import { SwarmDetails } from './swarm-details.ts'
import { UnderWay } from './under-way.ts'
import type {
  CompletedTransfer,
  FromWorker,
  MulticastSettings,
  WorkerMethod,
  WorkerMethods,
  WorkerOptions,
  WorkerLimits,
} from './worker-protocol.ts'

export interface DataNodeEvents {
  readonly post: (message: FromWorker, handedOver?: readonly ArrayBuffer[]) => void
  readonly incomingCall: (method: string, params: unknown, from: Caller) => Promise<unknown>
}

const PROGRESS_MS = 400
const MAX_EARLY_MESSAGES = 64
/** Machines that ask for certificates at the same time; anybody can connect for that. */
const MAX_APPLICANTS = 512
/** Refused connections are logged so often at the most, ms: anybody can make them. */
const REFUSALS_MS = 10_000

/** A content that somebody here has ordered. */
interface RunningTransfer {
  readonly swarmId: string
  readonly joining: Promise<Session>
  session?: Session
  readonly cancel: () => void
}

/** How a session begins that is not one of the content's own id, or of which more is known. */
interface SessionStart {
  readonly swarmId?: string
  readonly multicastWaitMs?: number | undefined
  readonly receivers?: number | undefined
}

/** Bytes that are read are handed over to the main thread from this length on; shorter ones may lie in a buffer with others. */
export const LEAST_HANDED_OVER: number = 64 * 1024

export class DataNode {
  readonly #options: WorkerOptions
  readonly #events: DataNodeEvents
  readonly #instance: Uint8Array = randomBytes(16)
  readonly #links: Links
  readonly #places: MemberPlaces
  /** Of a node in a secured cluster. */
  readonly #passes: SwarmPasses | undefined
  readonly #calls: Calls
  readonly #sessions: Map<string, Session> = new Map()
  /** Contents that are being looked up for somebody who has opened them, with what was said since. */
  readonly #opening: Map<string, { link: Link; message: SwarmMessage }[]> = new Map()
  readonly #pump: Pump
  readonly #publishing: Publishing
  readonly #supplying: Supplying = new Supplying((swarmId) => this.#wantedSession(swarmId))
  readonly #parts: LiveParts = new LiveParts({
    store: () => this.store,
    begin: (stored) => this.#session(stored, true, []),
    join: (ticket) => this.#join(ticket, false, new AbortController().signal),
    remove: (id) => this.#remove(id, true),
    address: () => this.#address(),
    post: (event, handedOver) => this.#events.post(event, handedOver),
  })
  readonly #transfers: Map<number, RunningTransfer> = new Map()
  /** Followed swarms, with what a session had sent before: that was for others. */
  readonly #watches: Map<number, { swarmId: string; session: Session | undefined; sentBytes: number }> = new Map()
  readonly #running: Map<number, AbortController> = new Map()
  /** Undefined where it is turned off. */
  readonly #multicast: { readonly part: MulticastPart; readonly sessions: SessionThread } | undefined
  #reached: readonly ReachedNode[] = []
  #groupKeys: readonly Uint8Array[] = []
  readonly #uploadLimit: RateLimit
  readonly #downloadLimit: RateLimit
  readonly #deliveryRates: DeliveryRates = new DeliveryRates(now)
  #store: Store | undefined
  #swarmPort = 0
  #advertise: string
  #zone: string
  readonly #progress: BusyInterval = new BusyInterval(() => this.#tick(), {
    everyMs: PROGRESS_MS,
    isBusy: () => this.#transfers.size + this.#watches.size + this.#sessions.size > 0,
  })
  readonly #underWay: UnderWay = new UnderWay()
  readonly #details: SwarmDetails = new SwarmDetails()
  #ended = { sentBytes: 0, receivedBytes: 0, duplicateBytes: 0, badBytes: 0, reusedBytes: 0 }
  #droppedPeers = 0
  /** Since the log told of them last, and the last one. */
  #refused = { connections: 0, from: '', reason: '' }
  readonly #refusals: Throttle = new Throttle(systemClock, REFUSALS_MS, () => {
    this.#log('warn', 'connections to the port for deliveries were refused', this.#refused)
    this.#refused = { connections: 0, from: '', reason: '' }
  })
  #evictedContents = 0
  #damagedChunks = 0
  #issuer: Issuer | undefined
  #applicants = 0

  constructor(options: WorkerOptions, events: DataNodeEvents) {
    this.#options = options
    this.#advertise = options.advertise
    this.#places = new MemberPlaces(options.trust !== undefined)
    this.#passes = options.trust && new SwarmPasses(options.name, options.trust.key)
    this.#zone = options.zone
    this.#events = events
    this.#uploadLimit = new RateLimit(options.uploadRateBytesPerSec, now)
    this.#downloadLimit = new RateLimit(options.downloadRateBytesPerSec, now)
    this.#pump = new Pump(this.#uploadLimit, now)
    this.#publishing = new Publishing({
      settings: options.source,
      downloadLimit: this.#downloadLimit,
      store: () => this.store,
      begin: (stored, receivers) => this.#session(stored, true, [], { receivers }),
      bringing: (stored) => this.#bringing(stored),
      isGiven: (swarmId) => this.#sessions.has(swarmId),
      address: () => this.#address(),
      post: events.post,
      log: (level, message, fields) => this.#log(level, message, fields),
    })
    this.#multicast = options.multicast.isOn ? this.#openMulticast(options.multicast) : undefined
    this.#calls = new Calls(options.name, (method, params, from) => this.#serveCall(method, params, from))
    this.#links = new Links({
      self: () => this.#self(),
      minWindowBytes: Math.min(256 * 1024, options.uploadWindowBytes),
      maxWindowBytes: options.uploadWindowBytes,
      dialTimeoutMs: options.dialTimeoutMs,
      downloadLimit: this.#downloadLimit,
      trust: options.trust,
      onJoin: (socket) => void this.#letIn(socket),
      onRefused: (from, reason) => {
        this.#refused = { connections: this.#refused.connections + 1, from, reason }
        this.#refusals.poke()
      },
      now,
      owner: {
        guard: this.#passes && { passes: this.#passes, onUnproved: (link, swarmId) => turnAway(link, swarmId, this.#notHere(swarmId)) },
        onHello: () => undefined,
        onMessage: (link, swarmId, message, slab) => this.#message(link, swarmId, message, slab),
        onCall: (link, frameType, body) => this.#calls.receive(link, frameType, body),
        onRoom: (link) => this.#pump.fill(link),
        onClose: (link, reason) => this.#linkClosed(link, reason),
      },
    })
  }

  /** Few nodes are asked for certificates: the others need not load what that takes. */
  async #letIn(socket: TLSSocket): Promise<void> {
    if (this.#applicants >= MAX_APPLICANTS) return void socket.destroy()
    this.#applicants++
    socket.once('close', () => this.#applicants--)
    const [{ serveJoin }, { Issuer }, { ADMIT }] = await Promise.all([
      import('../trust/join-server.ts'),
      import('../trust/issuer.ts'),
      import('../trust/join-protocol.ts'),
    ])
    this.#issuer ??= new Issuer(this.#options.dataDirectory)
    const self: Caller = { name: this.#options.name, address: this.#address(), hasSeedRole: true }
    await serveJoin(socket, this.#issuer, (application) => this.#events.incomingCall(ADMIT, application, self) as Promise<Admission>)
  }

  /** Opens the store and the port; resolves with the port. */
  async start(): Promise<number> {
    const { dataDirectory, storeLimits, partialKeepMs, bind, swarmPort, source } = this.#options
    // Where the file is of no use, the operator is to know now and not at the first source.
    if (source.caFile !== '') await trustedAuthorities({ caFile: source.caFile, given: [], environment: process.env })
    this.#store = await openStore({
      directory: dataDirectory,
      hash: blake3,
      verify: verifySignature,
      limits: storeLimits,
      isNeeded: (ids) => ids.some((id) => this.#deliveryRates.isUnderWay(id)),
      partialMaxAgeMs: partialKeepMs > 0 ? partialKeepMs : Infinity,
      onEvent: (event) => this.#storeEvent(event),
    })
    try {
      this.#swarmPort = await this.#links.listen(bind, swarmPort)
    } catch (error) {
      await this.#store.close()
      throw error
    }
    return this.#swarmPort
  }

  handle(method: WorkerMethod, params: WorkerMethods[WorkerMethod]['params']): Promise<unknown> {
    return (this.#handlers[method] as (params: unknown) => Promise<unknown>)(params)
  }

  readonly #handlers: { [M in WorkerMethod]: (params: WorkerMethods[M]['params']) => Promise<WorkerMethods[M]['result']> } = {
    publish: (p) => this.#publishing.publish(p),
    feed: (p) => this.#publishing.feeds.add(p),
    endFeed: async (p) => this.#publishing.feeds.end(p),
    fetch: (p) => this.#fetch(p),
    beginSupply: (p) => this.#supplying.begin(p),
    supply: (p) => this.#supplying.add(p),
    endSupply: (p) => this.#supplying.end(p),
    openPart: (p) => this.#parts.open(p.name),
    appendPart: (p) => this.#parts.append(p),
    closePart: (p) => this.#parts.close(p.id),
    sharePart: async (p) => this.#parts.share(p.id),
    followPart: (p) => this.#parts.follow(p),
    moveFollow: (p) => this.#parts.move(p),
    readPart: (p) => this.#parts.read(p),
    measurePart: (p) => this.#parts.measure(p.id),
    removePart: (p) => this.#parts.remove(p.id),
    keepParts: (p) => this.#parts.keepOnly(p.ids),
    cancelFetch: async (p) => this.#transfers.get(p.transferId)?.cancel(),
    watchSwarm: async (p) => {
      const session = this.#sessions.get(p.swarmId)
      this.#watches.set(p.watchId, { swarmId: p.swarmId, session, sentBytes: session?.sentBytes ?? 0 })
      this.#progress.wake()
      this.#reportSwarm(p.watchId)
    },
    unwatchSwarm: async (p) => void this.#watches.delete(p.watchId),
    beginRate: async (p) => this.#beginRate(p),
    endRate: async (p) => this.#endRate(p.rateId),
    checkRoom: (p) => this.#checkRoom(p.ticket, p.dest),
    output: (p) => this.#output(p.contentId, p.dest, p.request),
    contents: async () => this.store.contents(),
    underWay: async () => [...this.#sessions.values()].flatMap((session) => this.#underWay.of(session, now()) ?? []),
    swarmDetail: async (p) => this.#details.of(p.swarmId, this.#sessions.get(p.swarmId)),
    content: (p) => this.#content(p.id),
    read: (p) => (p.callId === undefined ? this.#read(p) : this.#cancellable(p.callId, ({ signal }) => this.#read(p, signal))),
    pin: (p) => this.store.pin(p.id),
    unpin: (p) => this.store.unpin(p.id),
    setImageBase: (p) => this.store.setImageBase(p.id, p.isBase),
    remove: (p) => this.#remove(p.id, p.force),
    gc: (p) => this.#gc(p.needed),
    verify: (p) => this.#verify(p.id),
    call: (p) => this.#cancellable(p.callId, (abort) => this.#call(p, abort)),
    tryPort: (p) => this.#links.tryPort(p.address, p.name, p.timeoutMs),
    linkRates: async () => this.#linkRates(),
    setAddress: async (p) => this.#setAddress(p.address),
    setLimits: (p) => this.#setLimits(p),
    setTrust: async (p) => this.#links.setTrust(p.trust),
    noteMembers: async (p) => this.#places.note(p.members),
    setMulticast: async (p) => this.#setMulticast(p.reached, p.keys),
    cancelCall: async (p) => this.#running.get(p.callId)?.abort(fail('cancelled', { reason: 'the call is not needed any more' })),
    stats: async () => this.#stats(),
    close: () => this.#close(),
  }

  get store(): Store {
    if (this.#store === undefined) throw fail('shutting-down', {})
    return this.#store
  }

  // ---- fetching ----

  async #fetch({ ticket, transferId, isForImages }: WorkerMethods['fetch']['params']): Promise<CompletedTransfer> {
    const abort = new AbortController()
    const joining = this.#join(ticket, isForImages, abort.signal)
    const transfer: RunningTransfer = {
      swarmId: ticket.swarmId,
      joining,
      cancel: () => abort.abort(fail('cancelled', { reason: 'it is not wanted any more' })),
    }
    this.#transfers.set(transferId, transfer)
    this.#progress.wake()
    try {
      const session = await joining
      transfer.session = session
      // What a session brought before it had all was for others.
      const before = session.isFinished ? session.progress() : { receivedBytes: 0, multicastBytes: 0, reusedBytes: 0 }
      const stopUsing = session.use()
      try {
        await session.completed(abort.signal)
      } finally {
        stopUsing(abort.signal.aborted)
      }
      const progress = session.progress()
      const contentId = session.stored.manifest.contentId()
      const receivedBytes = progress.receivedBytes - before.receivedBytes
      return {
        contentId: contentId === undefined ? session.swarmId : Buffer.from(contentId).toString('hex'),
        totalBytes: progress.haveBytes,
        receivedBytes,
        multicastBytes: progress.multicastBytes - before.multicastBytes,
        // A chunk may come while this disk gives it, too: it was received then.
        reusedBytes: Math.min(progress.reusedBytes - before.reusedBytes, Math.max(0, progress.haveBytes - receivedBytes)),
      }
    } finally {
      this.#transfers.delete(transferId)
    }
  }

  async #join(ticket: Ticket, isForImages: boolean | undefined, signal: AbortSignal): Promise<Session> {
    const { swarmId, pass } = ticket
    const trackers = ticket.trackers.filter((address) => address !== this.#address())
    const isNewPass = pass !== undefined && this.#passes?.has(swarmId, pass) === false
    const told = isNewPass ? await this.#takePass({ ...ticket, pass }, trackers, signal) : undefined
    const running = this.#sessions.get(swarmId)
    if (running !== undefined && (!running.isFinished || (await isWhole(running.stored)))) {
      running.addTrackers(trackers)
      return running
    }
    running?.end('files that held the content were changed')
    const stored = this.store.find(swarmId)
    if (stored !== undefined) {
      await stored.recovered()
      if (!(await isWhole(stored))) await stored.reclaim()
      return this.#session(stored, false, trackers, { swarmId, multicastWaitMs: ticket.multicastWaitMs })
    }
    const manifest = told ?? (await this.#manifestBy(ticket, trackers, signal))
    const created = await this.store.create(manifest, { name: ticket.name, diskBytes: ticket.diskBytes, isForImages })
    return this.#session(created, false, trackers, { swarmId, multicastWaitMs: ticket.multicastWaitMs })
  }

  /** Keeps the pass of a ticket that leads to the head of its content. A content that is whole here needs no pass. */
  async #takePass(ticket: Ticket & { pass: string }, trackers: readonly string[], signal: AbortSignal): Promise<Manifest | undefined> {
    try {
      const manifest = await this.#manifestBy(ticket, trackers, signal)
      this.#passes?.add(ticket.swarmId, ticket.pass)
      return manifest
    } catch (error) {
      if (this.store.find(ticket.swarmId)?.info().state !== 'complete') throw error
      return undefined
    }
  }

  async #manifestBy(ticket: Ticket, trackers: readonly string[], signal: AbortSignal): Promise<Manifest> {
    const { swarmId, header } = ticket
    const head = header === undefined ? await this.#askHead(ticket, trackers, signal) : Buffer.from(header, 'base64')
    const manifest = manifestOf(head, Buffer.from(swarmId, 'hex'))
    if (manifest === undefined) throw fail('bad-request', { reason: `the ticket's header is not that of ${swarmId}` })
    return manifest
  }

  /** Header or root of a content, from the first tracker that has it. */
  async #askHead({ swarmId, pass }: Ticket, trackers: readonly string[], signal: AbortSignal): Promise<Uint8Array> {
    let last: unknown = fail('content-not-found', { id: swarmId, where: 'on the nodes that its ticket names' })
    for (const address of trackers) {
      try {
        const link = await this.#dial(address)
        const proofs = this.#passes && Buffer.from(this.#passes.proofsFor(link.name, swarmId, pass)).toString('hex')
        const answer = await this.#calls.call(
          link,
          'swarm.head',
          { swarmId, proofs },
          AbortSignal.any([signal, AbortSignal.timeout(10_000)]),
        )
        if (typeof answer === 'string') return Buffer.from(answer, 'base64')
      } catch (error) {
        last = error
      }
    }
    throw last
  }

  #head(swarmId: string): string {
    const manifest = this.store.find(swarmId)?.manifest
    const isByContentId = manifest !== undefined && equalBytes(manifest.contentId() ?? new Uint8Array(0), Buffer.from(swarmId, 'hex'))
    const head = isByContentId ? manifest.rootBytes() : manifest?.headerBytes
    if (head === undefined) throw this.#notHere(swarmId)
    return Buffer.from(head).toString('base64')
  }

  // ---- sessions ----

  #session(
    stored: StoredContent,
    isOrigin: boolean,
    trackers: readonly string[],
    { swarmId = stored.id, multicastWaitMs = 0, receivers }: SessionStart = {},
  ): Session {
    const existing = this.#sessions.get(swarmId)
    if (existing !== undefined) {
      if (isOrigin) existing.becomeTracker()
      // Another ticket has begun the session a moment ago, and its tracker may be dead.
      else existing.addTrackers(trackers)
      return existing
    }
    const session = new Session({ host: this.#host(), swarmId, stored, isOrigin, trackers, multicastWaitMs, receivers })
    if (!session.isEnded) this.#sessions.set(swarmId, session)
    this.#progress.wake()
    this.#pump.fillAll()
    return session
  }

  #host(): SessionHost {
    const { name, maxNeighbours, requestTimeoutMs, stripes, stallTimeoutMs } = this.#options
    const address = (): string => this.#address()
    /** Who was met at an address: another one there is not the one that the ticket meant. */
    const names = new Map<string, string>()
    return {
      name,
      get address() {
        return address()
      },
      zone: this.#zone,
      peerLimits: { maxNeighbours, minRequestTimeoutMs: requestTimeoutMs },
      trackerLimits: { stripes },
      stallTimeoutMs,
      canReuse: this.store.count > 1,
      multicast: this.#multicast?.part,
      now,
      linkTo: (peer) => this.#links.byName(peer),
      dial: async (to) => {
        const link = await this.#dial(to, names.get(to))
        names.set(to, link.name)
        return link
      },
      offer: (link, session) => this.#pump.offer(link, session),
      refill: (link) => this.#pump.fill(link),
      uploaded: (bytes) => this.#uploadLimit.take(bytes),
      isFollowed: (swarmId) => [...this.#watches.values()].some((watch) => watch.swarmId === swarmId),
      uploadLimitOf: (swarmId) => this.#deliveryRates.limitOf(swarmId),
      uploadBytesPerSec: () => this.#uploadLimit.bytesPerSec,
      peerDropped: (peer, swarmId, reason) => {
        this.#droppedPeers++
        this.#log('warn', `peer ${peer} was dropped: ${reason}`, { peer, content: swarmId, reason })
      },
      sessionEnded: (session) => this.#sessionEnded(session),
    }
  }

  #sessionEnded(session: Session): void {
    this.#sessions.delete(session.swarmId)
    this.#details.keep(session)
    this.#deliveryRates.forget(session.swarmId)
    this.#pump.sessionEnded(session)
    const status = session.peer.status()
    this.#ended.sentBytes += session.sentBytes
    this.#ended.receivedBytes += session.receivedBytes
    this.#ended.duplicateBytes += status.duplicateBytes
    this.#ended.badBytes += status.badBytes
    this.#ended.reusedBytes += session.reusedBytes
  }

  // ---- the rates of deliveries ----

  #beginRate({ rateId, swarmId, bytesPerSec }: WorkerMethods['beginRate']['params']): void {
    this.#deliveryRates.begin(rateId, swarmId, bytesPerSec)
    this.#rateChanged(this.#sessions.get(swarmId))
  }

  /** Who plans a swarm knows that its delivery is over. Any other receiver may be passing on to some that are not done. */
  #endRate(rateId: number): void {
    const swarmId = this.#deliveryRates.end(rateId)
    if (swarmId === undefined) return
    const session = this.#sessions.get(swarmId)
    if (session === undefined) return this.#deliveryRates.forget(swarmId)
    if (session.tracker !== undefined) this.#deliveryRates.lift(swarmId)
    this.#rateChanged(session)
  }

  #rateChanged(...sessions: (Session | undefined)[]): void {
    for (const session of sessions) session?.multicast?.rateChanged()
    this.#pump.ratesChanged()
  }

  // ---- multicast ----

  #openMulticast(settings: MulticastSettings): { part: MulticastPart; sessions: SessionThread } {
    const sessions = new SessionThread()
    const part: MulticastPart = {
      settings,
      sessions,
      figures: newMulticastFigures(),
      reached: () => this.#reached,
      keys: () => this.#groupKeys,
      log: (level, message, fields) => this.#log(level, message, fields),
    }
    return { part, sessions }
  }

  #setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void {
    this.#reached = reached
    this.#groupKeys = keys
    // A content for several of them may come at any time: starting the thread takes as long as sending some MiB.
    if (reached.length >= this.#options.multicast.minReceivers) this.#multicast?.sessions.prepare()
    for (const session of this.#sessions.values()) session.multicast?.candidatesChanged()
  }

  #message(link: Link, swarmId: string, message: SwarmMessage, slab: Slab): void {
    const session = this.#sessions.get(swarmId)
    if (session !== undefined) session.message(link, message, slab)
    else this.#earlyMessage(link, swarmId, message)
    this.#pump.fillAll()
  }

  /** Somebody speaks of a content that no session is about: look whether it is in the store. */
  #earlyMessage(link: Link, swarmId: string, message: SwarmMessage): void {
    const waiting = this.#opening.get(swarmId)
    if (waiting !== undefined) {
      if (waiting.length < MAX_EARLY_MESSAGES && message.type !== 'data') waiting.push({ link, message })
      return
    }
    if (message.type !== 'open') return
    const stored = this.store.find(swarmId)
    if (stored === undefined) return turnAway(link, swarmId, this.#notHere(swarmId))
    this.#opening.set(swarmId, [])
    const ready = stored.recovered().then(async () => {
      // Nobody else makes this machine fetch what it has changed or removed, or go on with what nobody here waits for.
      if (!(await isWhole(stored)) && !this.#sessions.has(swarmId)) throw this.#notHere(swarmId)
    })
    const opened = ready.then(() => {
      const early = this.#opening.get(swarmId) ?? []
      this.#opening.delete(swarmId)
      const session = this.#session(stored, false, [], { swarmId })
      for (const { link: from, message: said } of early) if (!from.isClosed) session.message(from, said, NO_SLAB)
      this.#pump.fillAll()
    })
    opened.catch((error: unknown) => {
      this.#opening.delete(swarmId)
      turnAway(link, swarmId, error)
    })
  }

  #notHere(swarmId: string): Error {
    return fail('content-not-found', { id: swarmId, where: `on ${this.#options.name}` })
  }

  #linkClosed(link: Link, reason: string): void {
    this.#pump.linkClosed(link)
    this.#calls.linkClosed(link, reason)
    for (const session of this.#sessions.values()) session.linkClosed(link)
    this.#pump.fillAll()
  }

  // ---- the rest ----

  /** What is there of a content, after a look at the files of the machine that hold it. */
  async #content(id: string): Promise<ContentInfo | undefined> {
    return (await this.#find(id))?.info()
  }

  /** One that is gone from the files of the machine may be here a second time. */
  async #find(id: string): Promise<StoredContent | undefined> {
    const stored = this.store.find(id)
    return stored?.placedAt === undefined || (await stored.checkUnchanged()) ? stored : this.store.find(id)
  }

  /** With `arriving` it waits for bytes that are on their way here. */
  async #read(
    { contentId, offset, length, isEager = false }: WorkerMethods['read']['params'],
    arriving?: AbortSignal,
  ): Promise<Uint8Array> {
    const joining = arriving === undefined ? undefined : this.#joining(contentId)
    if (joining !== undefined) await Promise.race([joining, aborted(arriving!)])
    const stored = await this.#find(contentId)
    if (stored === undefined) throw fail('content-not-found', { id: contentId, where: 'here' })
    stored.touch()
    if (arriving === undefined) return ownBytes(stored, offset, await stored.readBytes(offset, length))
    const session = this.#bringing(stored)
    const { state, haveBytes, totalBytes } = stored.info()
    if (session !== undefined) await session.arrivals.wait(offset, isEager ? 1 : length, arriving)
    else if (state !== 'complete') throw fail('content-incomplete', { id: contentId, have: haveBytes, total: totalBytes ?? 'unknown' })
    const { manifest, have } = stored
    const isCut = isEager && offset < manifest.knownBytes && session !== undefined
    const end = Math.min(offset + length, isCut ? manifest.chunkOffset(have.nextClear(manifest.chunkAt(offset))) : manifest.knownBytes)
    // Chunks that came just now were verified then; those that have lain on the disk since are verified now.
    return ownBytes(stored, offset, await stored.readBytes(offset, Math.max(0, end - offset), session === undefined))
  }

  /** The session that has the rest of a content brought here. One may be there only to give others what is here: then nothing more comes. */
  #bringing(stored: StoredContent): Session | undefined {
    return [...this.#sessions.values()].find((one) => one.stored === stored && one.isWanted)
  }

  /** The session that brings a content here; of a transfer that was just ordered, once there is one. */
  async #wantedSession(swarmId: string): Promise<Session | undefined> {
    await this.#joining(swarmId)?.catch(() => undefined)
    return this.#sessions.get(swarmId)
  }

  /** Resolves once a transfer that was just ordered has found its way into the store; undefined where there is none. */
  #joining(swarmId: string): Promise<Session> | undefined {
    return [...this.#transfers.values()].find((one) => one.swarmId === swarmId && one.session === undefined)?.joining
  }

  /** The disk of the store is looked at when the content is created there; from it to another one the files are copied. */
  async #checkRoom({ swarmId, header, diskBytes = Infinity }: Ticket, dest: string): Promise<void> {
    const manifest = header === undefined ? undefined : manifestOf(Buffer.from(header, 'base64'), Buffer.from(swarmId, 'hex'))
    const totalBytes = manifest?.root()?.totalBytes ?? manifest?.header?.expectedBytes
    if (totalBytes !== undefined) await requireRoom(dest, this.store.directory, Math.min(totalBytes, diskBytes))
  }

  async #output(contentId: string, dest: string, request: OutputRequest): Promise<OutputResult> {
    const stored = this.store.find(contentId)
    if (stored === undefined) throw fail('content-not-found', { id: contentId, where: 'here' })
    return stored.output(dest, request).catch((error: unknown) => {
      // One that is gone from the files of the machine may be here a second time.
      const other = isPolycastError(error, 'content-damaged') ? this.store.find(contentId) : stored
      if (other === undefined || other === stored) throw error
      return other.output(dest, request)
    })
  }

  async #remove(id: string, force: boolean): Promise<void> {
    const stored = this.store.find(id)
    if (stored !== undefined) {
      const delivered = new Set([...this.#watches.values()].map(({ swarmId }) => swarmId))
      for (const session of [...this.#sessions.values()]) {
        const isFetched = [...this.#transfers.values()].some((transfer) => transfer.session === session)
        const isIdleNow = !isFetched && !delivered.has(session.swarmId) && !this.#publishing.isRunning(stored.id)
        if (session.stored === stored && (force || isIdleNow)) session.end('the content was removed')
      }
    }
    await this.store.remove(id, { force })
  }

  /** A session holds its content for a while after its last use: that is no reason to keep it here. */
  async #gc(needed: readonly string[]): Promise<{ removed: number; bytes: number }> {
    const watched = new Set([...this.#watches.values()].map(({ swarmId }) => swarmId))
    for (const session of [...this.#sessions.values()]) {
      const isNeeded = needed.includes(session.swarmId) || watched.has(session.swarmId) || this.#publishing.isRunning(session.stored.id)
      if (!isNeeded && !session.isUsed(now())) session.end('the content was removed')
    }
    return this.store.gc(needed)
  }

  async #verify(id: string): Promise<{ chunks: number; bad: number[] }> {
    const stored = this.store.find(id)
    const result = await this.store.verify(id)
    for (const session of this.#sessions.values()) if (session.stored === stored && result.bad.length > 0) session.lost(result.bad)
    return result
  }

  /** Does what `cancelCall` gives up. */
  async #cancellable<T>(callId: number, work: (abort: AbortController) => Promise<T>): Promise<T> {
    const abort = new AbortController()
    this.#running.set(callId, abort)
    try {
      return await work(abort)
    } finally {
      this.#running.delete(callId)
    }
  }

  async #call(p: WorkerMethods['call']['params'], abort: AbortController): Promise<unknown> {
    const timer = setTimeout(() => {
      abort.abort(fail('member-unreachable', { address: p.address, reason: `no answer to ${p.method} within ${p.timeoutMs} ms` }))
    }, p.timeoutMs)
    try {
      const { name } = this.#options
      const isSelf = p.member === undefined ? p.address === this.#address() : p.member === name
      if (isSelf) return await this.#serveCall(p.method, p.params, { name, address: this.#address() })
      const link = await Promise.race([this.#dial(p.address, p.member), aborted(abort.signal)])
      if (p.needsSeedRole === true && link.peer?.identity.role !== 'seed') throw fail('not-a-seed', { name: link.name })
      return await this.#calls.call(link, p.method, p.params, abort.signal)
    } finally {
      clearTimeout(timer)
    }
  }

  /** Addresses come from other members: see `MemberPlaces`. */
  async #dial(address: string, name?: string): Promise<Link> {
    await this.#places.known(address)
    return this.#links.dial(address, name)
  }

  #serveCall(method: string, params: unknown, from: Caller): Promise<unknown> {
    if (method !== 'swarm.head') return this.#events.incomingCall(method, params, from)
    const asked = Object(params) as Record<string, unknown>
    const swarmId = String(asked['swarmId'])
    if (this.#passes?.admits(from.name, swarmId, Buffer.from(String(asked['proofs']), 'hex')) === false) throw this.#notHere(swarmId)
    return Promise.resolve(this.#head(swarmId))
  }

  #tick(): void {
    for (const [transferId, { session }] of this.#transfers) {
      if (session === undefined) continue
      this.#events.post({ type: 'progress', transferId, progress: session.progress(), isWaitingForDisk: session.isWaitingForDisk })
    }
    for (const watchId of this.#watches.keys()) this.#reportSwarm(watchId)
    this.#publishing.stopUnwanted((id) => this.#isWanted(id))
    for (const session of [...this.#sessions.values()]) {
      this.#underWay.note(session, now())
      if (session.isGivenUp(now())) session.end('nobody here wants it any more')
      else if (session.isIdle(now())) session.end('nobody needed it for long')
    }
  }

  /** Whether somebody here waits for a content of the store, or another node fetches it from this one. */
  #isWanted(id: string): boolean {
    const given = [...this.#sessions.values()].filter(({ stored }) => stored.id === id)
    const watched = new Set([...this.#watches.values()].map(({ swarmId }) => swarmId))
    return given.some((session) => watched.has(session.swarmId) || session.trackedPeers().some(({ isComplete }) => !isComplete))
  }

  #reportSwarm(watchId: number): void {
    const watch = this.#watches.get(watchId)
    const session = watch && this.#sessions.get(watch.swarmId)
    if (session === undefined) return
    const peers = session.trackedPeers().map(({ id, address, haveBytes, isComplete }) => ({ name: id, address, haveBytes, isComplete }))
    const before = session === watch?.session ? watch.sentBytes : 0
    this.#events.post({ type: 'swarm', watchId, sentBytes: session.sentBytes - before, peers })
  }

  #linkRates(): LinkRate[] {
    const wall = Date.now() - now()
    return this.#links.rates.list().map(({ member, carried: { bytes, busyMs, at } }) => ({
      member,
      bytesPerSec: Math.round((1000 * bytes) / Math.max(1, busyMs)),
      bytes,
      at: Math.round(wall + at),
    }))
  }

  #stats(): DataPlaneStats {
    const total = { ...this.#ended }
    let neighbours = 0
    for (const session of this.#sessions.values()) {
      const status = session.peer.status()
      total.sentBytes += session.sentBytes
      total.receivedBytes += session.receivedBytes
      total.duplicateBytes += status.duplicateBytes
      total.badBytes += status.badBytes
      total.reusedBytes += session.reusedBytes
      neighbours += status.neighbours
    }
    const links = this.#links.totals()
    return {
      'swarm.sentBytes': total.sentBytes,
      'swarm.receivedBytes': total.receivedBytes,
      'swarm.duplicateBytes': total.duplicateBytes,
      'swarm.badBytes': total.badBytes,
      'swarm.droppedPeers': this.#droppedPeers,
      'swarm.connections': this.#links.count,
      'swarm.neighbours': neighbours,
      'swarm.active': this.#sessions.size,
      'link.sentBytes': links.sentBytes,
      'link.receivedBytes': links.receivedBytes,
      ...multicastStats(this.#multicast?.part.figures ?? newMulticastFigures()),
      'store.contents': this.store.count,
      'store.bytes': this.store.usedBytes(),
      'store.imageBytes': this.store.imageBytes(),
      'store.quotaBytes': Number.isFinite(this.store.quotaBytes()) ? this.store.quotaBytes() : 0,
      'store.reusedBytes': total.reusedBytes,
      'store.damagedChunks': this.#damagedChunks,
      'store.evictedContents': this.#evictedContents,
      'source.fetches': this.#publishing.figures.fetches,
      'source.receivedBytes': this.#publishing.figures.receivedBytes,
      'source.registryBytes': this.#publishing.figures.registryBytes,
      'source.retries': this.#publishing.figures.retries,
    }
  }

  #storeEvent(event: StoreEvent): void {
    const { type, ...fields } = event
    if (type === 'evicted') this.#evictedContents++
    if (event.type === 'damaged') this.#damagedChunks += event.badChunks
    const level = type === 'evicted' || type === 'recovered' || type === 'changed' ? 'info' : 'warn'
    this.#log(level, `store: ${type}`, fields)
    if (type === 'lock-lost') {
      const error = fail('data-dir-lost', { path: this.#options.dataDirectory })
      this.#events.post({ type: 'failed', error: serialiseError(error) })
    }
  }

  #log(level: 'info' | 'warn' | 'error', message: string, fields: Record<string, unknown>): void {
    this.#events.post({ type: 'log', level, message, fields })
  }

  async #close(): Promise<void> {
    this.#progress.stop()
    this.#pump.stop()
    this.#publishing.stop()
    for (const session of [...this.#sessions.values()]) session.end('the agent is shutting down')
    this.#links.close()
    await this.#multicast?.sessions.close()
    await this.#store?.close()
    this.#store = undefined
  }

  #self(): Hello {
    return { name: this.#options.name, address: this.#address(), instance: this.#instance }
  }

  /** Where others find this node; empty as long as they cannot. */
  #address(): string {
    return this.#advertise === '' ? '' : formatAddress(this.#advertise, this.#swarmPort)
  }

  async #setLimits({ zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, multicast }: WorkerLimits): Promise<void> {
    this.#zone = zone
    this.#uploadLimit.set(uploadRateBytesPerSec)
    this.#downloadLimit.set(downloadRateBytesPerSec)
    if (this.#multicast !== undefined) this.#multicast.part.settings = multicast
    this.#rateChanged(...this.#sessions.values())
    await this.store.setLimits(storeLimits)
  }

  #setAddress(address: string): void {
    if (address === this.#advertise) return
    this.#advertise = address
    void this.#links.moved()
  }
}

/** For messages without a payload. */
const NO_SLAB: Slab = { retain: () => undefined, release: () => undefined } as unknown as Slab

const now = (): number => performance.now()

/** Whether all of a content is here, after a look at the files that hold it: what is gone may have been noticed before. */
async function isWhole(stored: StoredContent): Promise<boolean> {
  return (await stored.checkUnchanged()) && stored.isComplete
}

/** Tells a peer why this node does not speak with it about a content. */
function turnAway(link: Link, swarmId: string, error: unknown): void {
  link.send(swarmId, { type: 'close', reason: JSON.stringify(serialiseError(error)) })
  link.forget(swarmId)
}

function aborted(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    if (signal.aborted) reject(signal.reason as Error)
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true })
  })
}

/** Bytes that the thread may hand over: the store keeps one chunk or two for whoever reads on. */
function ownBytes({ manifest }: StoredContent, offset: number, bytes: Uint8Array): Uint8Array {
  if (bytes.length < LEAST_HANDED_OVER) return bytes
  const chunks = manifest.chunkAt(offset + bytes.length - 1) - manifest.chunkAt(offset) + 1
  return chunks > 2 ? bytes : new Uint8Array(bytes)
}
