/**
 * The data plane inside its thread: it puts the store, the links and the sessions together, and starts and closes them.
 * The main thread calls the public methods of this class and of its public parts (`threads/thread-port.ts`).
 */
import { randomBytes } from 'node:crypto'
import type { Priority } from '../../../core/lib/priority.ts'
import { BusyInterval } from '../../../system/time/busy-interval.ts'
import { zoneOf } from '../../../core/lib/site.ts'
import { monotonicClock, type Clock } from '../../../system/time/clock.ts'
import { maxKeptEntries } from '../../../system/memory/directory-memory.ts'
import { fail } from '../../../system/errors.ts'
import { budgetThrough } from '../../../system/memory/thread-claims.ts'
import type { DataPlaneStats } from '../../monitoring/metrics.ts'
import { NodeSessions } from '../multicast/session/session-client.ts'
import type { Store, StoreEvent } from '../store/contract.ts'
import { openStore } from '../store/store.ts'
import type { Remote } from '../../../system/threads/thread-port.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { ownLimits } from '../../credentials/certificates/peer-check.ts'
import { blake3 } from './blake3.ts'
import type { NodeParts } from './node-parts.ts'
import { Findings } from './multicast/network-findings.ts'
import { LimitShares } from './multicast/limit-shares.ts'
import type { Caller, LinkRate, PortAnswer, ReachedNode } from './plane-types.ts'
import { Fetching } from './sessions/fetching.ts'
import { verifySignature } from './content-heads.ts'
import { FileThreads } from './lanes/file-threads.ts'
import { TreeInputs } from './publishing/tree-inputs.ts'
import { descriptors } from '../../../system/sockets/descriptors.ts'
import { NodeLanes } from './lanes/node-lanes.ts'
import { LongPaths } from './paths/long-paths.ts'
import { Strangers, type AskSelf } from './links/strangers.ts'
import type { Hello, Link } from './links/link.ts'
import { Links } from './links/links.ts'
import { TransferWaits } from './meters/transfer-waits.ts'
import { LiveParts } from './live/live-parts.ts'
import { MemberPlaces } from './links/member-places.ts'
import { makeCall, type CalledNode, type OutgoingCall } from './links/call-checks.ts'
import { LinkCalls } from './links/link-calls.ts'
import { KeepingAside } from './publishing/keeping-aside.ts'
import { Publishing } from './publishing/publishing.ts'
import { OffsiteLimits } from './rates/offsite-limits.ts'
import { Precedence } from './rates/precedence.ts'
import { RateLimit } from './rates/rate-limit.ts'
import { StoreOperations } from './store-operations.ts'
import { VersionOperations } from './version-operations.ts'
import { UploadIntake } from './uploads/upload-intake.ts'
import { Supplying } from './sessions/supplying.ts'
import { SwarmPasses } from './links/swarm-passes.ts'
import { SwarmSessions } from './sessions/swarm-sessions.ts'
import { ownSwarmAddress, type DataNodeOwner, type NodeSettings, type WorkerLimits } from './data-plane-protocol.ts'
import type { SwarmCalls, Unchecked } from './links/swarm-calls.ts'
import { INITIAL_STATE, type SavedState } from './rest/saved-state.ts'
import { isSlowToOpen, recoverPartial } from './rest/reopening.ts'
import { OutboundPlane } from './outbound/outbound-plane.ts'
import { SiteProviders } from './outbound/site-providers.ts'
import { NodeSharing } from './sharing/node-sharing.ts'
import { isWaitingForDisk } from '../../../system/mounts/hung-disks.ts'

const PROGRESS_MS = 400
/** The log code of each event of the store. Events without one are not warnings. */
const STORE_WARNINGS = {
  evicted: undefined,
  trimmed: undefined,
  recovered: undefined,
  changed: undefined,
  discarded: 'store-content-discarded',
  damaged: 'store-damaged',
  'journal-cut': 'store-journal-cut',
  'lock-lost': 'store-lock-lost',
  failed: 'store-work-failed',
  replacing: 'directory-replaced',
  kept: 'changed-files-kept',
  rescued: 'own-files-rescued',
  unrecorded: 'written-files-not-recorded',
} as const

const now = (): number => performance.now()

export class DataNode {
  readonly sessions: SwarmSessions
  readonly fetching: Fetching
  readonly publishing: Publishing
  readonly contents: StoreOperations
  readonly supplying: Supplying
  readonly versions: VersionOperations = new VersionOperations(
    () => this.#store,
    () => this.sessions,
  )
  readonly intake: UploadIntake
  readonly parts: LiveParts
  readonly links: Links
  readonly places: MemberPlaces
  /** Set in a secured cluster. */
  readonly outbound: OutboundPlane | undefined
  readonly #options: NodeSettings & { advertise: string; swarmPort: number; zone: string; priority: Priority }
  readonly #node: NodeParts
  readonly #owner: Remote<DataNodeOwner>
  readonly #lanes: NodeLanes
  readonly #paths: LongPaths
  readonly #fileThreads: FileThreads
  readonly #waits: TransferWaits
  readonly #keepingAside: KeepingAside = new KeepingAside()
  readonly #strangers: Strangers
  readonly #siteProviders: SiteProviders
  readonly #progress: BusyInterval = new BusyInterval(() => this.#tick(), {
    everyMs: PROGRESS_MS,
    isBusy: () => this.fetching.isBusy || this.sessions.isBusy,
  })
  #openStore: Store | undefined
  readonly #instance: Uint8Array = randomBytes(16)

  /** For `timeouts` see `NodeParts`. */
  constructor(options: NodeSettings, owner: Remote<DataNodeOwner>, timeouts: Clock = monotonicClock) {
    this.#options = { ...options }
    this.#owner = owner
    this.places = new MemberPlaces(options.trust !== undefined, options.trust !== undefined && ownLimits(options.trust) !== undefined)
    const node = (this.#node = this.#makeParts(timeouts))
    const askSelf: AskSelf = (...call) => owner.call('serve', ...call, { name: options.name, address: node.address(), hasSeedRole: true })
    this.#strangers = new Strangers(options.dataDirectory, askSelf, node.log)
    this.#lanes = this.#makeLanes()
    this.#paths = new LongPaths({ ...node, isNeighbour: (name) => this.sessions.all().some(({ peer }) => peer.neighbours.has(name)) })
    const sessions = (this.sessions = new SwarmSessions(node, this.#lanes, this.#paths))
    this.#fileThreads = new FileThreads({ stallTimeoutMs: options.stallTimeoutMs, now, timeouts }, options.dataDirectory)
    const trees = new TreeInputs({ ...node, threads: this.#fileThreads, maxFiles: options.maxDirectoryFiles })
    this.fetching = new Fetching({
      ...node,
      trees,
      sessions,
      onFetch: options.outbound && ((...fetch) => void this.#siteProviders.ask(...fetch)),
    })
    const parts = { ...node, trees, sessions, fetching: this.fetching }
    this.publishing = new Publishing(parts)
    this.#siteProviders = new SiteProviders(parts, this.places)
    this.#waits = new TransferWaits(parts)
    this.contents = new StoreOperations({ ...parts, waits: this.#waits, lanes: this.#lanes.pool })
    this.supplying = new Supplying(parts)
    this.intake = new UploadIntake(node)
    this.parts = new LiveParts(parts)
    this.links = this.#makeLinks()
    this.outbound = options.trust && this.#makeOutbound(options.trust)
  }

  /** Opens the store, and the port unless the main thread holds it. */
  async start(): Promise<{ swarmPort: number }> {
    const { dataDirectory, storeLimits, partialKeepMs, bind, swarmPort, isClaimed = false, isHosted = false, saved } = this.#options
    this.#openStore = await openStore({
      directory: dataDirectory,
      member: this.#node.options.name,
      isClaimed,
      awaitsTrim: this.#options.awaitsTrim === true,
      hash: blake3,
      verify: verifySignature,
      limits: storeLimits,
      otherBytes: this.#node.earlier.otherBytes,
      runBatch: this.#fileThreads.runBatch,
      partialMaxAgeMs: partialKeepMs > 0 ? partialKeepMs : Infinity,
      onEvent: (event) => this.#storeEvent(event),
    })
    if (saved !== undefined) await recoverPartial(this.#openStore)
    try {
      if (!isHosted) this.#options.swarmPort = await this.links.listen(bind, swarmPort)
    } catch (error) {
      await this.#openStore.close()
      throw error
    }
    return { swarmPort: this.#options.swarmPort }
  }

  async close(): Promise<void> {
    this.#progress.stop()
    this.#node.sharing.stop()
    this.publishing.stop()
    this.sessions.close()
    this.links.close()
    this.outbound?.close()
    await Promise.all([this.#lanes.pool.close(), this.#fileThreads.pool.close()])
    await this.#node.multicast?.sessions.close()
    await this.#openStore?.close()
    this.#openStore = undefined
  }

  /** See `DataPlane.call`. A call to this node stays in the main thread. */
  call(call: OutgoingCall, signal?: AbortSignal): Promise<unknown> {
    const { dial, calls } = this.#node
    const { member } = call
    if (member !== undefined && this.outbound?.forwarding.carries(member) === true)
      return this.outbound.forwarding.call({ ...call, member }, signal)
    const reach = async (): Promise<CalledNode> => {
      const link = await dial(call.address, call.member)
      return { name: link.name, identity: link.peer?.identity, send: (ended) => calls.call(link, call.method, call.params, ended) }
    }
    return makeCall(call, reach, signal)
  }

  /** See `Links.tryPort` and `OutboundPlane.tryPort`. */
  tryPort(address: string, name: string, timeoutMs: number, bytes?: number): Promise<PortAnswer> {
    return this.outbound?.tryPort(address, name, timeoutMs, bytes) ?? this.links.tryPort(address, name, timeoutMs)
  }

  // ---- rest; see `rest/plane-thread.ts` ----

  /** Takes over a connection that the main thread has accepted, by a copy of its descriptor. */
  adopt(fd: number): void {
    const own = descriptors()!.duplicate(fd)
    if (own >= 0) this.links.adopt(own)
  }

  /** Closes the links if the node is idle. Once this has returned true, only the main thread can give this thread work. */
  async windDown(): Promise<boolean> {
    if (this.#isBusy || isSlowToOpen(this.#store)) return false
    const areClosed = await this.links.requestClose((link, frames) => this.#node.calls.ask(link, 'swarm.close', { frames }))
    return areClosed && !this.#isBusy
  }

  savedState(): SavedState {
    return {
      stats: { ...this.stats(), 'swarm.lanes': 0 },
      contents: this.#store.contents(),
      canEvictImages: this.#store.canEvictImages(),
      otherBytes: this.#store.otherBytes(),
      transfers: this.sessions.meters.facts(),
      details: this.sessions.details.ended,
      passes: this.#node.passes?.given ?? new Map(),
      linkRates: this.linkRates(),
      findings: this.#node.multicast?.findings.kept ?? [],
    }
  }

  /** Whether there is work besides the running calls of the main thread. */
  get #isBusy(): boolean {
    const parts = [this.sessions, this.#node.calls, this.intake, this.parts, this.#store, this.#strangers]
    return isWaitingForDisk() || [...parts, this.#lanes.pool, this.#fileThreads.pool, this.outbound].some((part) => part?.isBusy === true)
  }

  // ---- settings and figures; `AgentDataPlane` documents them ----

  setAddress(address: string): void {
    if (address === this.#options.advertise) return
    if (this.#options.advertise !== '') this.outbound?.moved()
    this.#options.advertise = address
    void this.links.moved()
  }

  async setLimits(limits: WorkerLimits): Promise<void> {
    const { zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, offsiteBytesPerSec, priority, multicast } = limits
    this.#options.zone = zone
    this.#options.priority = priority
    this.#node.uploadLimit.set(uploadRateBytesPerSec)
    this.#node.downloadLimit.set(downloadRateBytesPerSec)
    this.#node.offsite.set(offsiteBytesPerSec)
    if (this.#node.multicast !== undefined) this.#node.multicast.settings = multicast
    this.sessions.rateChanged(...this.sessions.all())
    for (const session of this.sessions.all()) {
      session.compression.tellAll()
      session.multicast?.settingsChanged()
    }
    await this.#store.setLimits(storeLimits)
  }

  trimStore(needed: readonly string[]): void {
    this.#store.trim(needed)
  }

  setTrust(trust: TrustMaterial): void {
    this.links.setTrust(trust)
    this.outbound?.setTrust(trust)
    if (this.#node.passes !== undefined) this.#node.passes.nodeKey = trust.key
  }

  setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void {
    if (this.#node.multicast !== undefined) Object.assign(this.#node.multicast, { reached, keys })
    for (const session of this.sessions.all()) session.multicast?.origin?.changed()
  }

  linkRates(): LinkRate[] {
    return this.links.rates.list(Date.now() - now(), this.#node.earlier.linkRates)
  }

  stats(): DataPlaneStats {
    const store = this.#store
    const stats: DataPlaneStats = {
      ...this.#node.counts,
      'offsite.uploadSeconds': this.#node.offsite.upload.spentMs / 1000,
      'offsite.downloadSeconds': this.#node.offsite.download.spentMs / 1000,
      'swarm.connections': this.links.count,
      'swarm.lanes': this.#lanes.pool.count,
      'swarm.neighbours': 0,
      'swarm.active': this.sessions.all().length,
      'store.contents': store.count,
      'store.bytes': store.usedBytes(),
      'store.imageBytes': store.imageBytes(),
      'store.quotaBytes': Number.isFinite(store.quotaBytes()) ? store.quotaBytes() : 0,
    }
    this.sessions.addRunning(stats)
    this.links.addBytes(stats)
    return stats
  }

  // ---- wiring ----

  #makeParts(timeouts: Clock): NodeParts {
    const options = this.#options
    const { name, trust, multicast: settings, saved: earlier = INITIAL_STATE } = options
    const uploadLimit = new RateLimit(options.uploadRateBytesPerSec, now)
    const [findings, shares] = [new Findings(earlier.findings), new LimitShares(uploadLimit)]
    const self = () => ({ name, address: this.#node.address(), zone: this.#node.zone() })
    const offsite = new OffsiteLimits({ self, placeOf: (peer) => this.places.byName(peer), now })
    offsite.set(options.offsiteBytesPerSec)
    return {
      ...{ options, earlier, uploadLimit, offsite, now, timeouts },
      counts: { ...earlier.stats },
      downloadLimit: new RateLimit(options.downloadRateBytesPerSec, now),
      precedence: new Precedence(now),
      multicast: settings.isOn ? { settings, sessions: new NodeSessions(), findings, shares, reached: [], keys: [] } : undefined,
      sharing: this.#makeSharing(),
      passes: trust && new SwarmPasses(name, trust.key, earlier.passes),
      calls: new LinkCalls(name, (...call) => this.#serve(...call), timeouts),
      budget: budgetThrough({
        hold: (...claim) => this.#owner.call('holdMemory', ...claim),
        release: (id) => this.#owner.tell('releaseMemory', id),
      }),
      store: () => this.#store,
      address: () => ownSwarmAddress(options),
      zone: () => zoneOf(name, options.zone, options.outbound && { site: this.places.byName(name)?.outbound?.site ?? '' }),
      linkRates: () => this.linkRates(),
      linkTo: (peer) => this.links.byName(peer),
      // Other members supply the addresses, so `MemberPlaces` checks each one first.
      dial: (address, peer, isOptional = false) =>
        this.places.known(address).then(() => this.outbound?.dial(address, peer, !isOptional) ?? this.links.dial(address, peer)),
      wake: () => this.#progress.wake(),
      log: (...entry) => this.#owner.tell('log', ...entry),
    }
  }

  #makeSharing(): NodeSharing {
    return new NodeSharing({
      now,
      sessions: () => this.sessions.all(),
      sourceBytes: () => this.#node.counts['source.receivedBytes'],
      links: () => this.links.all,
      isOffsite: ({ remote }) => remote !== undefined && this.#node.offsite.isOffsite(remote),
      precedence: () => this.#node.precedence,
      fill: (link) => this.sessions.pump.fill(link),
      askPace: (link, pace) => this.#node.calls.ask(link, 'swarm.pace', pace),
      askQueue: (link) => this.#node.calls.ask(link, 'swarm.queue', {}),
    })
  }

  #makeLanes(): NodeLanes {
    return new NodeLanes({
      ...this.#node,
      lanesFor: (swarmId, peer) => this.sessions.lanesFor(swarmId, peer),
      dial: async ({ name, remote }, token) => {
        await this.places.known(remote!.address)
        return this.links.dialLane(remote!.address, name, token)
      },
    })
  }

  #makeLinks(): Links {
    const { uploadWindowBytes, dialTimeoutMs, trust, isForOwnUser } = this.#options
    const { sessions } = this
    const { calls, passes } = this.#node
    return new Links({
      ...this.#node,
      self: () => this.#hello,
      minWindowBytes: Math.min(256 * 1024, uploadWindowBytes),
      maxWindowBytes: uploadWindowBytes,
      dialTimeoutMs,
      trust,
      isForOwnUser,
      strangers: this.#strangers,
      onOutbound: (purpose, sealed) => this.outbound!.take(purpose, sealed),
      owner: {
        guard: passes && { passes, onUnproved: (link, swarmId) => sessions.turnAway(link, swarmId) },
        onHello: (link) => sessions.linkOpened(link),
        onLane: (connection, token) => {
          if (!this.#paths.adopt(connection, token)) this.#lanes.adopt(connection, token)
        },
        onMessage: (link, swarmId, message, slab, sealed) => sessions.message(link, swarmId, message, slab, sealed),
        onCall: (link, frameType, body) => calls.receive(link, frameType, body),
        onRoom: (link) => sessions.pump.fill(link),
        onClose: (link, reason) => {
          calls.linkClosed(link, reason)
          sessions.linkClosed(link, reason)
        },
      },
    })
  }

  #makeOutbound(trust: TrustMaterial): OutboundPlane {
    const { places, links } = this
    return new OutboundPlane({
      ...{ places, links, now, calls: this.#node.calls, options: { ...this.#options, trust } },
      self: () => this.#hello,
      serve: (...call) => this.#serveInMainThread(...call),
      tellGossip: (input) => this.#owner.tell('tellGossip', input),
    })
  }

  get #hello(): Hello {
    return { name: this.#options.name, address: this.#node.address(), instance: this.#instance }
  }

  /** Answers a call of another node. The main thread has the handlers of all calls that are not about a swarm. */
  async #serve(method: string, params: unknown, from: Caller, link: Link): Promise<unknown> {
    const isCall = (name: keyof SwarmCalls): boolean => method === name
    const asked = Object(params) as object
    if (isCall('swarm.lanes')) return this.#lanes.serveOpen(asked, link)
    if (isCall('swarm.lanes-end')) return this.#lanes.serveEnd(asked, link)
    if (isCall('swarm.parallel')) return this.#paths.serve(asked, link)
    if (isCall('swarm.close')) return this.links.serveClose(link, (asked as Unchecked<'swarm.close'>).frames)
    if (isCall('swarm.head')) return this.fetching.serveHead(asked, from)
    if (isCall('swarm.share')) return this.#siteProviders.serve(asked)
    if (isCall('swarm.accuse')) return this.sessions.serveAccusation(asked, from)
    if (isCall('swarm.queue')) return this.#node.sharing.serveQueue(link)
    if (isCall('swarm.pace')) return this.#node.sharing.servePace(asked, link)
    if (isCall('swarm.group-pace')) return this.sessions.serveGroupPace(asked, from)
    if (isCall('swarm.priority')) return this.sessions.servePriority(asked, link)
    if (isCall('swarm.probe')) return link.mostReadBytes === Infinity
    return this.outbound?.serve(method, params, from) ?? this.#serveInMainThread(method, params, from)
  }

  #serveInMainThread(method: string, params: unknown, from: Caller): Promise<unknown> {
    // The call may be the receipt that ends a delivery, whose count of sent bytes is then written down.
    this.sessions.reportSent()
    return this.#owner.call('serve', method, params, from)
  }

  #tick(): void {
    this.fetching.tick()
    this.publishing.stopUnwanted((id) => this.sessions.isWanted(id))
    this.sessions.tick()
    for (const session of this.sessions.all()) this.#keepingAside.tick(session)
    this.#waits.tick()
    this.#openStore?.freeLists(maxKeptEntries())
  }

  #storeEvent(event: StoreEvent): void {
    const { type, ...fields } = event
    const { counts, log } = this.#node
    if (type === 'evicted') counts['store.evictedContents']++
    if (event.type === 'trimmed') counts['store.evictedContents'] += event.contents
    if (event.type === 'damaged') counts['store.damagedChunks'] += event.badChunks
    if (event.type === 'damaged') this.#owner.tell('damaged', event.id)
    const logCode = STORE_WARNINGS[event.type === 'output' ? event.what : event.type]
    if (logCode === undefined) log('info', `store: ${type}`, fields)
    else log('warn', `store: ${type}`, { logCode, ...fields })
  }

  get #store(): Store {
    if (this.#openStore === undefined) throw fail('shutting-down', {})
    return this.#openStore
  }
}
