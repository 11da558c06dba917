/**
 * The data plane inside its thread: it puts the store, the links and the sessions together, and starts and closes them.
 * The main thread calls the public methods of this class and of its public parts (`threads/thread-port.ts`).
 */
import { randomBytes } from 'node:crypto'
import { formatAddress } from '../../base/addresses.ts'
import { BusyInterval } from '../../base/time/busy-interval.ts'
import { fail } from '../../base/errors.ts'
import type { DataPlaneStats } from '../../base/monitoring/metrics.ts'
import { NodeSessions } from '../multicast/session/session-client.ts'
import type { Store, StoreEvent } from '../store/contract.ts'
import { openStore } from '../store/store.ts'
import type { Remote } from '../../base/threads/thread-port.ts'
import type { TrustMaterial } from '../../base/certificates/material.ts'
import { blake3 } from './blake3.ts'
import { newMulticastFigures, type MulticastPart } from './multicast/content-multicast.ts'
import { Findings } from './multicast/network-findings.ts'
import { LimitShares } from './multicast/limit-shares.ts'
import type { Caller, LinkRate, PortAnswer, ReachedNode } from './plane-types.ts'
import { Fetching } from './sessions/fetching.ts'
import { verifySignature } from './content-heads.ts'
import { FileThreads } from './lanes/file-threads.ts'
import { TreeInputs } from './publishing/tree-inputs.ts'
import { descriptors } from './lanes/descriptors.ts'
import { NodeLanes } from './lanes/node-lanes.ts'
import { Applicants } from './links/applicants.ts'
import { RefusalLog } from './links/refusal-log.ts'
import type { Link } from './links/link.ts'
import { Links } from './links/links.ts'
import { TransferWaits } from './meters/transfer-waits.ts'
import { LiveParts } from './live/live-parts.ts'
import { MemberPlaces, type MemberPlace } from './links/member-places.ts'
import { NodeCalls } from './links/node-calls.ts'
import { Publishing } from './publishing/publishing.ts'
import { RateLimit } from './rates/rate-limit.ts'
import { StoreOperations } from './store-operations.ts'
import { UploadIntake } from './uploads/upload-intake.ts'
import { Supplying } from './sessions/supplying.ts'
import { SwarmPasses } from './links/swarm-passes.ts'
import { SwarmSessions } from './sessions/swarm-sessions.ts'
import type { DataNodeOwner, MulticastSettings, NodeSettings, WorkerLimits } from './data-plane-protocol.ts'
import type { SwarmCalls, Unchecked } from './links/swarm-calls.ts'
import { MAX_RATED_MEMBERS } from './links/link-rates.ts'
import { INITIAL_STATE, withEarlierCounts, type SavedState } from './rest/saved-state.ts'
import { isSlowToOpen, recoverPartial } from './rest/reopening.ts'

const PROGRESS_MS = 400
/** The log code of each event of the store. Events without one are not warnings. */
const STORE_WARNINGS = {
  evicted: undefined,
  recovered: undefined,
  changed: undefined,
  discarded: 'store-content-discarded',
  damaged: 'store-damaged',
  'journal-cut': 'store-journal-cut',
  'lock-lost': 'store-lock-lost',
  failed: 'store-work-failed',
  replacing: 'directory-replaced',
  kept: 'changed-files-kept',
  unrecorded: 'written-files-not-recorded',
} as const

const now = (): number => performance.now()

export class DataNode {
  readonly calls: NodeCalls
  readonly sessions: SwarmSessions
  readonly fetching: Fetching
  readonly publishing: Publishing
  readonly contents: StoreOperations
  readonly supplying: Supplying
  readonly intake: UploadIntake
  readonly parts: LiveParts
  readonly #options: NodeSettings
  readonly #earlier: SavedState
  readonly #passes: SwarmPasses | undefined
  readonly #owner: Remote<DataNodeOwner>
  readonly #links: Links
  readonly #lanes: NodeLanes
  readonly #fileThreads: FileThreads
  readonly #waits: TransferWaits
  readonly #places: MemberPlaces
  readonly #applicants: Applicants
  readonly #refusals: RefusalLog
  /** Undefined if multicast is turned off. */
  readonly #multicast: MulticastPart | undefined
  readonly #uploadLimit: RateLimit
  readonly #downloadLimit: RateLimit
  readonly #progress: BusyInterval = new BusyInterval(() => this.#tick(), {
    everyMs: PROGRESS_MS,
    isBusy: () => this.fetching.isBusy || this.sessions.isBusy,
  })
  #openStore: Store | undefined
  #swarmPort = 0
  #advertise: string
  #zone: string
  #reached: readonly ReachedNode[] = []
  #groupKeys: readonly Uint8Array[] = []
  #evictedContents = 0
  #damagedChunks = 0

  constructor(options: NodeSettings, owner: Remote<DataNodeOwner>) {
    this.#options = options
    this.#earlier = options.saved ?? INITIAL_STATE
    this.#owner = owner
    this.#advertise = options.advertise
    this.#zone = options.zone
    this.#places = new MemberPlaces(options.trust !== undefined)
    this.#applicants = new Applicants(options.dataDirectory, (method, params) =>
      owner.call('serve', method, params, { name: options.name, address: this.#address(), hasSeedRole: true }),
    )
    this.#refusals = new RefusalLog(this.#log)
    this.#uploadLimit = new RateLimit(options.uploadRateBytesPerSec, now)
    this.#downloadLimit = new RateLimit(options.downloadRateBytesPerSec, now)
    this.#multicast = options.multicast.isOn ? this.#makeMulticast(options.multicast) : undefined
    const passes = options.trust && new SwarmPasses(options.name, options.trust.key, this.#earlier.passes)
    this.#passes = passes
    const node = {
      store: (): Store => this.#store,
      address: (): string => this.#address(),
      dial: (address: string, name?: string): Promise<Link> => this.#dial(address, name),
      wake: (): void => this.#progress.wake(),
      log: this.#log,
    }
    this.calls = new NodeCalls({ ...node, name: options.name, serve: (...call) => this.#serve(...call) })
    this.#lanes = this.#makeLanes()
    const sessions = new SwarmSessions({
      ...node,
      options,
      calls: this.calls.onLinks,
      lanes: this.#lanes,
      uploadLimit: this.#uploadLimit,
      downloadLimit: this.#downloadLimit,
      multicast: this.#multicast,
      zone: () => this.#zone,
      linkRates: () => this.linkRates(),
      linkTo: (name) => this.#links.byName(name),
    })
    this.#fileThreads = new FileThreads({ stallTimeoutMs: options.stallTimeoutMs, now })
    const trees = new TreeInputs({ ...node, threads: this.#fileThreads, maxFiles: options.maxDirectoryFiles })
    const fetching = new Fetching({ ...node, trees, sessions, passes, calls: this.calls.onLinks })
    const publishing = new Publishing({
      ...node,
      trees,
      settings: options.source,
      downloadLimit: this.#downloadLimit,
      begin: (stored, swarmId, receivers) => sessions.open(stored, true, [], { swarmId, receivers }),
      readsFrom: (session, source) => sessions.meters.readsFrom(session, source),
      bringing: (stored) => sessions.bringing(stored),
      signAgain: (signerId, keys) => owner.call('signAgain', signerId, keys),
      nextPiece: (feedId) => owner.call('nextPiece', feedId),
    })
    sessions.meters.restore(this.#earlier.transfers)
    sessions.details.restore(this.#earlier.details)
    this.sessions = sessions
    this.fetching = fetching
    this.publishing = publishing
    this.#waits = new TransferWaits({ ...node, sessions, fetching, uploadLimit: this.#uploadLimit, downloadLimit: this.#downloadLimit })
    this.contents = new StoreOperations({ ...node, waits: this.#waits, sessions, fetching, lanes: this.#lanes.pool })
    this.supplying = new Supplying(async (swarmId) => {
      await fetching.joining(swarmId)?.catch(() => undefined) // The transfer reports its own failure.
      return sessions.get(swarmId)
    })
    this.intake = new UploadIntake({ ...node, maxFiles: options.maxDirectoryFiles })
    this.parts = new LiveParts({
      ...node,
      begin: (stored) => sessions.open(stored, true, []),
      join: (ticket) => fetching.join(ticket, {}, new AbortController().signal),
      remove: (id) => this.contents.remove(id, { force: true }),
    })
    this.#links = this.#makeLinks(passes)
  }

  /** Opens the store, and the port unless the main thread holds it. */
  async start(): Promise<{ swarmPort: number }> {
    const { dataDirectory, storeLimits, partialKeepMs, bind, swarmPort, isClaimed = false, isHosted = false, saved } = this.#options
    this.#openStore = await openStore({
      directory: dataDirectory,
      isClaimed,
      hash: blake3,
      verify: verifySignature,
      limits: storeLimits,
      otherBytes: this.#earlier.otherBytes,
      runBatch: this.#fileThreads.runBatch,
      partialMaxAgeMs: partialKeepMs > 0 ? partialKeepMs : Infinity,
      onEvent: (event) => this.#storeEvent(event),
    })
    if (saved !== undefined) await recoverPartial(this.#openStore)
    try {
      this.#swarmPort = isHosted ? swarmPort : await this.#links.listen(bind, swarmPort)
    } catch (error) {
      await this.#openStore.close()
      throw error
    }
    return { swarmPort: this.#swarmPort }
  }

  async close(): Promise<void> {
    this.#progress.stop()
    this.publishing.stop()
    this.sessions.close()
    this.#links.close()
    await Promise.all([this.#lanes.pool.close(), this.#fileThreads.pool.close()])
    await this.#multicast?.sessions.close()
    await this.#openStore?.close()
    this.#openStore = undefined
  }

  // ---- rest; see `rest/plane-thread.ts` ----

  /** Takes over a connection that the main thread has accepted, by a copy of its descriptor. */
  adopt(fd: number): void {
    const own = descriptors()!.duplicate(fd)
    if (own >= 0) this.#links.adopt(own)
  }

  /** Gives up the links if nothing is going on. After the result true, only the main thread can give this thread work. */
  async windDown(): Promise<boolean> {
    if (this.#isBusy || isSlowToOpen(this.#store)) return false
    const areClosed = await this.#links.requestClose((link, frames) => this.calls.onLinks.ask(link, 'swarm.close', { frames }))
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
      passes: this.#passes?.given ?? new Map(),
      linkRates: this.linkRates(),
      findings: this.#multicast?.findings.kept ?? [],
    }
  }

  /** Whether there is work besides the running calls of the main thread. */
  get #isBusy(): boolean {
    const parts = [this.sessions, this.calls.onLinks, this.intake, this.parts, this.#store, this.#applicants, this.#refusals]
    return [...parts, this.#lanes.pool, this.#fileThreads.pool].some(({ isBusy }) => isBusy)
  }

  // ---- settings and figures; `AgentDataPlane` documents them ----

  setAddress(address: string): void {
    if (address === this.#advertise) return
    this.#advertise = address
    void this.#links.moved()
  }

  async setLimits({ zone, storeLimits, uploadRateBytesPerSec, downloadRateBytesPerSec, multicast }: WorkerLimits): Promise<void> {
    this.#zone = zone
    this.#uploadLimit.set(uploadRateBytesPerSec)
    this.#downloadLimit.set(downloadRateBytesPerSec)
    if (this.#multicast !== undefined) this.#multicast.settings = multicast
    this.sessions.rateChanged(...this.sessions.all())
    await this.#store.setLimits(storeLimits)
  }

  setTrust(trust: TrustMaterial): void {
    this.#links.setTrust(trust)
    if (this.#passes !== undefined) this.#passes.nodeKey = trust.key
  }

  noteMembers(members: readonly MemberPlace[]): void {
    this.#places.note(members)
  }

  setMulticast(reached: readonly ReachedNode[], keys: readonly Uint8Array[]): void {
    this.#reached = reached
    this.#groupKeys = keys
    for (const session of this.sessions.all()) session.multicast?.candidatesChanged()
  }

  tryPort(address: string, name: string, timeoutMs: number): Promise<PortAnswer> {
    return this.#links.tryPort(address, name, timeoutMs)
  }

  linkRates(): LinkRate[] {
    const wall = Date.now() - now()
    const rates = this.#links.rates.list().map(({ member, carried: { bytes, busyMs, at } }) => ({
      member,
      bytesPerSec: Math.round((1000 * bytes) / Math.max(1, busyMs)),
      bytes,
      at: Math.round(wall + at),
    }))
    const members = new Set(rates.map(({ member }) => member))
    return [...this.#earlier.linkRates.filter(({ member }) => !members.has(member)), ...rates].slice(-MAX_RATED_MEMBERS)
  }

  stats(): DataPlaneStats {
    const swarms = this.sessions.totals()
    const links = this.#links.totals()
    const store = this.#store
    const sources = this.publishing.figures
    const { sent, received } = this.#multicast?.figures ?? newMulticastFigures()
    const own: DataPlaneStats = {
      'swarm.sentBytes': swarms.sentBytes,
      'swarm.receivedBytes': swarms.receivedBytes,
      'swarm.duplicateBytes': swarms.duplicateBytes,
      'swarm.badBytes': swarms.badBytes,
      'swarm.droppedPeers': swarms.droppedPeers,
      'swarm.connections': this.#links.count,
      'swarm.lanes': this.#lanes.pool.count,
      'swarm.neighbours': swarms.neighbours,
      'swarm.active': this.sessions.all().length,
      'link.sentBytes': links.sentBytes,
      'link.receivedBytes': links.receivedBytes,
      'multicast.sentSessions': sent.sessions,
      'multicast.sentBytes': sent.sentBytes,
      'multicast.sourcePackets': sent.sourcePackets,
      'multicast.proactivePackets': sent.proactivePackets,
      'multicast.repairPackets': sent.repairPackets,
      'multicast.receivedSessions': received.sessions,
      'multicast.receivedBytes': received.bytes,
      'multicast.receivedBlocks': received.blocks,
      'multicast.givenUpBlocks': received.givenUpBlocks,
      'store.contents': store.count,
      'store.bytes': store.usedBytes(),
      'store.imageBytes': store.imageBytes(),
      'store.quotaBytes': Number.isFinite(store.quotaBytes()) ? store.quotaBytes() : 0,
      'store.reusedBytes': swarms.reusedBytes,
      'store.damagedChunks': this.#damagedChunks,
      'store.evictedContents': this.#evictedContents,
      'source.fetches': sources.fetches,
      'source.receivedBytes': sources.receivedBytes,
      'source.registryBytes': sources.registryBytes,
      'source.retries': sources.retries,
    }
    return withEarlierCounts(own, this.#earlier.stats)
  }

  // ---- wiring ----

  #makeMulticast(settings: MulticastSettings): MulticastPart {
    return {
      settings,
      sessions: new NodeSessions(),
      figures: newMulticastFigures(),
      findings: new Findings(this.#earlier.findings),
      shares: new LimitShares(this.#uploadLimit),
      reached: () => this.#reached,
      keys: () => this.#groupKeys,
      log: this.#log,
    }
  }

  #makeLanes(): NodeLanes {
    const { threads, stallTimeoutMs } = this.#options
    return new NodeLanes({
      ...{ threads, stallTimeoutMs, now, log: this.#log },
      calls: this.calls.onLinks,
      downloadLimit: this.#downloadLimit,
      lanesFor: (swarmId, peer) => this.sessions.lanesFor(swarmId, peer),
      dial: async ({ name, remote }, token) => {
        await this.#places.known(remote!.address)
        return this.#links.dialLane(remote!.address, name, token)
      },
    })
  }

  #makeLinks(passes: SwarmPasses | undefined): Links {
    const { name, uploadWindowBytes, dialTimeoutMs, trust } = this.#options
    const { sessions } = this
    const calls = this.calls.onLinks
    const instance = randomBytes(16)
    return new Links({
      self: () => ({ name, address: this.#address(), instance }),
      minWindowBytes: Math.min(256 * 1024, uploadWindowBytes),
      maxWindowBytes: uploadWindowBytes,
      dialTimeoutMs,
      downloadLimit: this.#downloadLimit,
      trust,
      onJoin: (socket) => void this.#applicants.serve(socket),
      onRefused: (from, reason) => this.#refusals.note(from, reason),
      now,
      owner: {
        guard: passes && { passes, onUnproved: (link, swarmId) => sessions.turnAway(link, swarmId) },
        onHello: (link) => sessions.linkOpened(link),
        onLane: (connection, token) => this.#lanes.adopt(connection, token),
        onMessage: (link, swarmId, message, slab) => sessions.message(link, swarmId, message, slab),
        onCall: (link, frameType, body) => calls.receive(link, frameType, body),
        onRoom: (link) => sessions.pump.fill(link),
        onClose: (link, reason) => {
          calls.linkClosed(link, reason)
          sessions.linkClosed(link)
        },
      },
    })
  }

  /** Answers a call of another node. The main thread has the handlers of all calls that are not about a swarm. */
  async #serve(method: string, params: unknown, from: Caller, link: Link): Promise<unknown> {
    const isCall = (name: keyof SwarmCalls): boolean => method === name
    const asked = Object(params) as object
    if (isCall('swarm.lanes')) return this.#lanes.serveOpen(asked, link)
    if (isCall('swarm.lanes-end')) return this.#lanes.serveEnd(asked, link)
    if (isCall('swarm.close')) return this.#links.serveClose(link, (asked as Unchecked<'swarm.close'>).frames)
    if (isCall('swarm.head')) return this.fetching.serveHead(asked, from)
    if (isCall('swarm.accuse')) return this.sessions.serveAccusation(asked, from)
    if (isCall('swarm.probe')) return this.#downloadLimit.bytesPerSec === Infinity
    // The call may be the receipt that ends a delivery, whose count of sent bytes is then written down.
    this.sessions.reportSent()
    return this.#owner.call('serve', method, params, from)
  }

  /** Other members supply the addresses, so `MemberPlaces` checks each one first. */
  async #dial(address: string, name?: string): Promise<Link> {
    await this.#places.known(address)
    return this.#links.dial(address, name)
  }

  #tick(): void {
    this.fetching.tick()
    this.publishing.stopUnwanted((id) => this.sessions.isWanted(id))
    this.sessions.tick()
    this.#waits.tick()
  }

  #storeEvent(event: StoreEvent): void {
    const { type, ...fields } = event
    if (type === 'evicted') this.#evictedContents++
    if (event.type === 'damaged') this.#damagedChunks += event.badChunks
    const logCode = STORE_WARNINGS[event.type === 'output' ? event.what : event.type]
    if (logCode === undefined) this.#log('info', `store: ${type}`, fields)
    else this.#log('warn', `store: ${type}`, { logCode, ...fields })
  }

  readonly #log: DataNodeOwner['log'] = (...entry) => this.#owner.tell('log', ...entry)

  get #store(): Store {
    if (this.#openStore === undefined) throw fail('shutting-down', {})
    return this.#openStore
  }

  /** The address at which others reach this node; empty while it has none. */
  #address(): string {
    return this.#advertise === '' ? '' : formatAddress(this.#advertise, this.#swarmPort)
  }
}
