/**
 * Puts one node together: log, metrics, data plane, membership, deliveries and HTTP API. This file decides only the order in which they
 * start and stop.
 *
 * The data plane starts first, because it locks the data directory. The membership starts last, so that no member hears of a node that does
 * not answer yet. At a stop, running deliveries are not cancelled: they resume at the next start.
 */
import { mkdir } from 'node:fs/promises'
import type { Worker } from 'node:worker_threads'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { AgentAccess } from './security/access/agent-access.ts'
import { apiTokenFile, makeApiToken } from './security/access/api-token.ts'
import { BroughtContents } from './security/access/brought-contents.ts'
import { formatAddress, isLoopback, isUnspecified, parseListenAddress } from './base/addresses.ts'
import { BoardService } from './operations/board/board-service.ts'
import { systemClock, awakeClock } from './base/time/clock.ts'
import type { AgentConfig } from './operations/config/options.ts'
import { systemUptime } from './base/time/steady-time.ts'
import { keepMemoryFromCoreFiles } from './operations/startup/core-files.ts'
import { startDataPlane } from './transfer/data-plane/data-plane-client.ts'
import type { AgentDataPlane } from './transfer/data-plane/data-plane-client.ts'
import type { DataPlane } from './transfer/data-plane/data-plane.ts'
import type { MemberPlace } from './transfer/data-plane/links/member-places.ts'
import { hadUploads } from './deliveries/orders/uploading/unfinished-uploads.ts'
import type { Uploads } from './deliveries/orders/uploading/uploads.ts'
import type { NodeServices } from './deliveries/orders/node-services.ts'
import type { MulticastReach } from './deliveries/orders/sending/outbound.ts'
import type { Doctor } from './operations/doctor/doctor.ts'
import { serveDoctor } from './operations/doctor/doctor-service.ts'
import type { DoctorTrust } from './operations/doctor/introductions.ts'
import { seedFindings } from './operations/doctor/seed-findings.ts'
import { asPolycastError, fail } from './base/errors.ts'
import { fromErrno } from './base/errno.ts'
import type { PolycastError } from './base/errors.ts'
import type { Decisions } from './cluster/etcd/decisions.ts'
import { decisionsOf } from './cluster/etcd/lazy-decisions.ts'
import { GossipClient } from './cluster/gossip/gossip-client.ts'
import { parseHandler } from './cluster/gossip/handlers/handler-spec.ts'
import { asMember } from './cluster/gossip/gossip-member.ts'
import { EventHandlers } from './cluster/gossip/handlers/handlers.ts'
import { runScript } from './base/script.ts'
import type { AgentInfo } from './api/http/api.ts'
import type { Readiness, SupportData } from './api/http/schemas/schemas.ts'
import { startHttpServer } from './api/http/api-server.ts'
import type { HttpServer, HttpServerOptions } from './api/http/api-server.ts'
import { startImages } from './images/distribution/start-images.ts'
import type { CacheService } from './deliveries/cache/start-cache.ts'
import type { ImageService } from './images/distribution/start-images.ts'
import { LiveService } from './live/loading/live-service.ts'
import { logFunctionOf, roomLogger } from './base/monitoring/log.ts'
import type { Logger } from './base/monitoring/log.ts'
import type { LogTally } from './base/monitoring/log-tally.ts'
import { ThreadTroubles } from './base/monitoring/thread-troubles.ts'
import { onThreadReport } from './base/threads/thread-reports.ts'
import { isSeedBy } from './cluster/membership/member.ts'
import type { Member } from './cluster/membership/member.ts'
import { LazyMetrics } from './base/monitoring/lazy-metrics.ts'
import type { LogRing } from './cluster/serf-rpc/log-tap.ts'
import type { SerfRpcServer } from './cluster/serf-rpc/rpc-server.ts'
import { OwnDirectory } from './operations/startup/own-directory.ts'
import type { OwnTags } from './operations/startup/own-tags.ts'
import { ReachRelay } from './transfer/data-plane/multicast/reach-relay.ts'
import { ShellHooks } from './deliveries/releases/hooks.ts'
import { refuseUnfinishedRestore } from './operations/startup/restore-mark.ts'
import { tellOpenSecrets } from './operations/startup/secret-files.ts'
import type { TrustMaterial } from './base/certificates/material.ts'
import { fixedTags, hasSeedRole } from './base/certificates/peer-check.ts'
import { prepareTrust } from './base/certificates/prepare-trust.ts'
import { readMaterial } from './base/certificates/read-material.ts'
import type { SeedChanges } from './security/trust/seed-changes.ts'
import { serveSeedChanges } from './security/trust/serve-seed-changes.ts'
import type { Tokens } from './security/trust/tokens.ts'
import type { CertificateRenewer } from './security/trust/certificate-renewer.ts'
import type { TrustOffice } from './security/trust/trust-office.ts'
import { WhyService, type WhyParts } from './operations/why/why-service.ts'
import { dataPlaneSettings, gossipSettings, s3Settings, sourceSettings } from './operations/config/worker-settings.ts'
import type { Node } from './cluster/node/node.ts'
import { onAbort, pause, within } from './base/waiting.ts'

/** The inputs of `startAgent`. */
export interface AgentOptions {
  readonly config: AgentConfig
  /** Whether the advertised address is configured. If not, the agent chooses one and follows its changes. */
  readonly isAddressGiven: boolean
  /** The worker from `startGossipThread`. It is started early, so that both threads load their modules at the same time. */
  readonly gossipThread: Worker
  /** The package's version. */
  readonly version: string
  readonly log: Logger
  /** The last lines of the log, for Serf's monitor. */
  readonly logRing: LogRing
  /** The counts of the log's codes, for the metrics. */
  readonly logTally: LogTally
  /** Gives the configuration and the last lines of the log, without secrets. */
  readonly support: () => Promise<SupportData>
  /** Called when the node cannot go on. The owner must then stop it. */
  readonly onFatal: (error: PolycastError) => void
  /** Called when a client tells the node to leave. The owner must then stop it. */
  readonly onLeave: () => void
}

/** A running node. */
export interface Agent {
  readonly info: AgentInfo
  /**
   * Applies a new configuration, which may differ only in the options marked as live. Errors: dest-not-writable, config-invalid;
   * nothing has changed then.
   */
  reload(config: AgentConfig): Promise<void>
  /** Counts the deliveries and gets that a stop would interrupt. */
  countTransfers(): number
  /**
   * Leaves the cluster and closes everything, within the option shutdown-timeout. Without `isForGood`, the next start rejoins the cluster
   * by itself.
   */
  stop(options?: { readonly isForGood?: boolean }): Promise<void>
}

/** Limits that commands change. */
const LIMITS = ['uploadRateBytesPerSec', 'downloadRateBytesPerSec'] as const
/** How long the start waits for the join, so that a ready node usually knows the members. Joining continues afterwards. */
const JOIN_WAIT_MS = 200
/** How long orders wait after a start for the first member that answers. Without members they would reach nobody. */
const MEETING_MS = 3_000
/** The first pause after a failed attempt to join, ms. */
const JOIN_RETRY_MS = 500

/**
 * Starts a node. Errors: data-dir-locked, data-dir-unusable, restore-unfinished, address-in-use, address-unusable, dest-not-writable,
 * name-conflict.
 */
export async function startAgent(options: AgentOptions): Promise<Agent> {
  const agent = new RunningAgent(options)
  try {
    await agent.start()
    return agent
  } catch (error) {
    await agent.stop()
    throw error
  }
}

class RunningAgent implements Agent {
  readonly #options: Omit<AgentOptions, 'config'>
  /** The effective configuration, including limits that commands have set. */
  #config: AgentConfig
  /** The configuration as it was last loaded. */
  #configured: AgentConfig
  /** All parts share this array, so a reload changes it in place. */
  readonly #destRoots: string[]
  readonly #metrics: LazyMetrics
  readonly #threads: ThreadTroubles
  readonly #startedAt: number = Date.now()
  readonly #closing = new AbortController()
  readonly #hooks: ShellHooks = new ShellHooks(() => ({
    hooks: this.#config.hooks,
    timeoutMs: this.#config.hookTimeoutMs,
    environment: this.#commandEnvironment,
  }))
  readonly #decisions: Decisions | undefined
  /** Set only in a secured cluster. */
  #access: AgentAccess | undefined
  #dataPlane: AgentDataPlane | undefined
  /** Set only in a secured cluster. */
  #trust: CertificateRenewer | undefined
  #tokens: Promise<Tokens> | undefined
  #seeds: (() => Promise<SeedChanges>) | undefined
  #gossip: GossipClient | undefined
  #services: NodeServices | undefined
  #uploads: Promise<Uploads> | undefined
  #doctor: (() => Promise<Doctor>) | undefined
  #handlers: EventHandlers | undefined
  #ownTags: OwnTags | undefined
  #serfRpc: SerfRpcServer | undefined
  #images: ImageService | undefined
  #cache: CacheService | undefined
  #http: HttpServer | undefined
  #monitoring: HttpServer | undefined
  #live: LiveService | undefined
  #board: BoardService | undefined
  #why: WhyService | undefined
  #play: { readonly host: string; readonly server: HttpServer } | undefined
  #reachRelay: ReachRelay | undefined
  #readiness: Readiness = { status: 'not-ready', reason: 'it is starting' }
  #stopping: Promise<void> | undefined
  #resolveJoined: (met?: Promise<void>) => void = () => undefined
  readonly #joined: Promise<void> = new Promise((resolve) => {
    this.#resolveJoined = resolve
  })

  constructor({ config, ...options }: AgentOptions) {
    this.#options = options
    this.#config = config
    this.#configured = config
    this.#decisions = decisionsOf(config, this.#closing.signal)
    this.#destRoots = [...config.destRoots]
    this.#metrics = new LazyMetrics(options.version)
    this.#threads = new ThreadTroubles(this.#log('data-plane'), (thread) =>
      this.#metrics.add('polycast_thread_restarts_total', 1, { thread }),
    )
    onAbort(
      this.#closing.signal,
      onThreadReport((report) => this.#threads.note(report)),
    )
  }

  get info(): AgentInfo {
    const { version } = this.#options
    const config = this.#config
    const address = this.#gossip?.self.address ?? config.bind
    const tags = this.#gossip?.self.tags ?? config.tags
    return {
      name: config.name,
      version,
      nodeVersion: process.version,
      pid: process.pid,
      startedAt: this.#startedAt,
      isSeed: isSeedBy(tags),
      tags: { ...tags },
      addresses: {
        gossip: formatAddress(address, this.#gossip?.self.gossipPort ?? config.gossipPort),
        swarm: formatAddress(address, this.#dataPlane?.swarmPort ?? config.swarmPort),
        http: formatAddress(config.httpBind, this.#http?.port ?? config.httpPort),
        ...(this.#images?.address === undefined ? {} : { mirror: this.#images.address }),
        ...(this.#cache && { cache: this.#cache.address }),
        ...(this.#play && { play: formatAddress(isUnspecified(this.#play.host) ? address : this.#play.host, this.#play.server.port) }),
      },
      ...(this.#cache && { cache: this.#cache.upstreams }),
      dataDirectory: config.dataDirectory,
      destRoots: [...this.#destRoots],
    }
  }

  async start(): Promise<void> {
    const config = this.#config
    refuseUnfinishedRestore(config.dataDirectory)
    await tellOpenSecrets(config, this.#log('agent'))
    const seeds = await prepareTrust(config.dataDirectory)
    const trust = await readMaterial(config.dataDirectory)
    const directory = await OwnDirectory.look(
      config,
      this.#log('agent'),
      trust && { hasSeedRole: hasSeedRole(trust), fixed: fixedTags(trust) },
    )
    this.#ownTags = directory.tags
    const starting = this.#startDataPlane(directory.tags.all, trust)
    // This module is slow to load, so it loads while the data plane's thread starts.
    void import('./deliveries/orders/node-services.ts')
    const dataPlane = await starting
    await directory.take()
    if (trust !== undefined) await this.#secure(trust)
    const gossip = this.#createGossip(dataPlane, directory.tags, trust !== undefined)
    if (trust !== undefined && config.gossipEncryption !== 'required')
      this.#log('gossip').warn(
        { logCode: 'gossip-still-open', option: 'gossip-encryption' },
        'deliveries are encrypted, and gossip is not yet: others can read and forge it',
      )
    if (trust !== undefined) tellPlaces(dataPlane, gossip)
    const doctorTrust = async (): Promise<DoctorTrust> => (await import('./operations/doctor/own-trust.ts')).ownTrust(config.dataDirectory)
    this.#doctor = serveDoctor(gossip, dataPlane, () => this.#threads.blockages, trust && doctorTrust)
    const relay = this.#createReachRelay(dataPlane, gossip)
    const services = await this.#openServices(dataPlane, gossip, relay)
    if (trust !== undefined) this.#trust = await this.#createCertificateRenewer(dataPlane, gossip, services.node)
    const { calls, records } = services.node
    const announce = (isSeed: boolean): Promise<void> => this.#announceSeed(isSeed)
    const ordersOfSeed = (): string[] => services.deliveries.outbounds.needingSeedRole()
    this.#seeds = serveSeedChanges(calls, { calls, records, renewer: this.#trust, announce, ordersOfSeed }, systemClock)
    if (hadUploads(config.dataDirectory)) this.#uploads = this.#openUploads(dataPlane, services)
    await this.#uploads
    this.#images = await this.#startImages(services)
    if (config.cache.length > 0) this.#cache = await this.#startCache(services)
    this.#live = this.#createLive(dataPlane, gossip, services.node)
    this.#board = new BoardService(this.#observedParts(services))
    this.#why = new WhyService(this.#observedParts(services))
    this.#http = await this.#startHttp(gossip, services, { host: config.httpBind, port: config.httpPort })
    await this.#startMonitoring(gossip, services)
    await this.#startPlay(gossip, services)
    // The handlers start before gossip, so that they miss no event.
    this.#startHandlers(gossip)
    gossip.carryPayloads(services.deliveries.payloads, config.eventPayloadLimitBytes)
    gossip.onMoved((address) => {
      // If the worker has ended, `onFatal` reports that.
      dataPlane.setAddress(address).catch(() => undefined)
      this.#trust?.renewSoon()
    })
    const starts = gossip.start()
    if (this.#trust !== undefined) this.#tokens = this.#startTokens(this.#trust, { gossip, dataPlane }, services.node, starts)
    const [{ hasBefore }] = await Promise.all([starts, this.#tokens])
    if (!isUnspecified(gossip.self.address)) await dataPlane.setAddress(gossip.self.address)
    if (this.#config.multicast) relay.start()
    await services.start()
    await this.#live.start()
    this.#trust?.serve()
    if (trust !== undefined) await this.#trust?.start(trust)
    this.#publishCertificate()
    await this.#startSerfRpc(gossip)
    this.#readiness = { status: 'ready' }
    const join = [...new Set([...config.join, ...seeds])]
    const isExpectingMembers = hasBefore || join.length > 0
    this.#resolveJoined(isExpectingMembers ? gossip.met(delay(MEETING_MS, undefined, { ref: false })) : undefined)
    await this.#join(gossip, join)
  }

  async #createCertificateRenewer(dataPlane: AgentDataPlane, gossip: GossipClient, { calls }: Node): Promise<CertificateRenewer> {
    const [{ CertificateRenewer }, { serveReachTrials }] = await Promise.all([
      import('./security/trust/certificate-renewer.ts'),
      import('./security/trust/reach-trial.ts'),
    ])
    serveReachTrials(calls, gossip, dataPlane)
    const { dataDirectory } = this.#config
    return new CertificateRenewer({
      ...{ dataDirectory, dataPlane, calls, gossip, clock: systemClock, log: this.#log('agent') },
      onMaterial: (material) => {
        this.#access?.use(material)
        this.#publishCertificate()
      },
      onSeedRole: (isSeed) => this.#announceSeed(isSeed),
      api: () => {
        const { httpBind, apiAliases } = this.#configured
        return { bind: isUnspecified(httpBind) || isLoopback(httpBind) ? undefined : httpBind, names: apiAliases }
      },
    })
  }

  #publishCertificate(): void {
    // If the worker has ended, `onFatal` reports that.
    if (this.#access !== undefined) this.#gossip?.publishCertificate(this.#access.expiresAt).catch(() => undefined)
  }

  async #announceSeed(isSeed: boolean): Promise<void> {
    const ownTags = this.#ownTags!
    await this.#gossip!.replaceTags(async () => {
      await ownTags.setSeed(isSeed)
      return ownTags.all
    })
  }

  async #startTokens(
    renewer: CertificateRenewer,
    parts: { gossip: GossipClient; dataPlane: AgentDataPlane },
    node: Node,
    gossipStart: Promise<{ hasBefore: boolean }>,
  ): Promise<Tokens> {
    const [{ Tokens }, { LiveFleet }, { hasBefore }] = await Promise.all([
      import('./security/trust/tokens.ts'),
      import('./security/trust/live-fleet.ts'),
      gossipStart,
    ])
    const { calls, records } = node
    const { TokenUses } = await import('./security/trust/token-uses.ts')
    const uses = new TokenUses(node)
    this.#access?.api.onUse((serial) => void uses.note(serial))
    const { tombstoneTimeoutMs } = this.#config
    const fleet = new LiveFleet({ ...parts, renewer, calls, clock: systemClock, log: this.#log('agent'), tombstoneTimeoutMs })
    const tokens = new Tokens(records, renewer.issuer, fleet)
    await tokens.start(this.#joined, hasBefore)
    tokens.serve(calls)
    fleet.serve(tokens.names)
    return tokens
  }

  async #trustOffice(gossip: GossipClient, swarmPort: number): Promise<TrustOffice> {
    if (this.#trust === undefined) throw fail('not-secured', {})
    if (this.#tokens === undefined) throw fail('overloaded', { reason: 'it is starting' })
    const { TrustOffice } = await import('./security/trust/trust-office.ts')
    return new TrustOffice(this.#trust, await this.#tokens, gossip, swarmPort)
  }

  /** Sets up a node with a certificate: it asks API clients for tokens, and checks the signatures of incoming orders. */
  async #secure(material: TrustMaterial): Promise<void> {
    const { dataDirectory } = this.#config
    if (!(await keepMemoryFromCoreFiles()))
      this.#log('agent').warn({ logCode: 'core-files-allowed' }, 'a core file of this agent would hold its keys; ulimit -c 0 prevents one')
    await makeApiToken(dataDirectory)
    if (this.#config.isSeed !== hasSeedRole(material))
      this.#log('agent').warn(
        { logCode: 'seed-option-ignored', isSeed: hasSeedRole(material) },
        'in a secured cluster no option or tag decides whether a machine is a seed; use polycast seed add or remove',
      )
    const takesFromMembers = (): boolean => this.#config.ordersFrom === 'members'
    this.#access = new AgentAccess(dataDirectory, material, { now: Date.now, takesFromMembers })
  }

  async reload(config: AgentConfig): Promise<void> {
    const before = this.#configured
    const applyRegistries = await this.#images?.reread(config.registriesFile)
    const [firstRoot] = config.destRoots
    if (firstRoot !== undefined && firstRoot !== before.destRoots[0]) {
      await mkdir(firstRoot, { recursive: true }).catch((error: unknown) => {
        throw fromErrno(error, { doing: 'write-dest', path: firstRoot })
      })
    }
    applyRegistries?.()
    this.#configured = config
    this.#destRoots.splice(0, Infinity, ...config.destRoots)
    const gossip = this.#gossip
    const ownTags = this.#ownTags
    if (this.#stopping !== undefined || gossip === undefined || ownTags === undefined) return
    // A limit that a command has set since stays, unless the configuration has changed it as well.
    const kept = LIMITS.filter((name) => config[name] === before[name]).map((name) => [name, this.#config[name]])
    await this.#setLimits({ ...config, ...(Object.fromEntries(kept) as Pick<AgentConfig, (typeof LIMITS)[number]>) })
    this.#startHandlers(gossip)
    if (!isDeepStrictEqual(before.apiAliases, config.apiAliases)) this.#trust?.renewSoon()
    gossip.forgetAddresses(before.join.filter((address) => !config.join.includes(address)))
    const added = config.join.filter((address) => !before.join.includes(address))
    // The log has said already that addresses without an answer are tried again.
    if (added.length > 0) this.#join(gossip, added).catch(this.#options.onFatal)
    if (isDeepStrictEqual(before.tags, config.tags)) return
    await gossip.replaceTags(async () => {
      ownTags.configure(config.tags)
      await ownTags.keep()
      await this.#setLimits(this.#config)
      return ownTags.all
    })
  }

  async #setLimits(config: AgentConfig): Promise<void> {
    this.#config = config
    await this.#dataPlane?.setLimits(dataPlaneSettings(config, { advertise: undefined, tags: this.#ownTags?.all ?? config.tags }))
  }

  countTransfers(): number {
    return this.#services?.deliveries.countTransfers() ?? 0
  }

  stop({ isForGood = false }: { readonly isForGood?: boolean } = {}): Promise<void> {
    this.#stopping ??= this.#stop(isForGood)
    return this.#stopping
  }

  async #stop(isForGood: boolean): Promise<void> {
    const { log } = this.#options
    const config = this.#config
    this.#readiness = { status: 'not-ready', reason: 'it is shutting down' }
    this.#closing.abort()
    const stopped = new AbortController()
    const late = pause(awakeClock, config.shutdownTimeoutMs, stopped.signal).then(() => 'late')
    const steps: [what: string, step: () => unknown][] = [
      ['hooks', () => this.#hooks.close()],
      ['mirror of images', () => this.#images?.close(config.shutdownTimeoutMs / 2)],
      ['cache', () => this.#cache?.close(config.shutdownTimeoutMs / 4)],
      ['event handlers', () => this.#handlers?.close()],
      ['Serf RPC', () => this.#serfRpc?.close()],
      ['topics and streams', () => this.#live?.close()],
      ['deliveries', () => this.#services?.close()],
      ['HTTP API', () => this.#http?.close()],
      ['monitoring', () => this.#monitoring?.close()],
      ['address for players', () => this.#play?.server.close()],
      ['multicast', () => this.#reachRelay?.close()],
      ['trust', () => this.#trust?.close()],
      ['gossip', () => this.#gossip?.leave({ isForGood })],
      ['data plane', () => this.#dataPlane?.close()],
      // This is needed if the start failed before it reached gossip.
      ['thread of gossip', () => this.#options.gossipThread.terminate()],
    ]
    for (const [what, step] of steps) {
      try {
        if ((await Promise.race([step(), late])) === 'late') {
          log.warn(
            { logCode: 'shutdown-timed-out', part: what },
            'stopping takes longer than shutdown-timeout; exiting without stopping the remaining parts',
          )
          break
        }
      } catch (error) {
        log.error({ logCode: 'shutdown-failed', part: what, err: error }, 'a part of the agent failed to stop cleanly')
      }
    }
    stopped.abort()
  }

  /** The fixed address to advertise; undefined if the agent listens on all addresses and none is configured. */
  get #givenAddress(): string | undefined {
    const { isAddressGiven } = this.#options
    const config = this.#config
    return isAddressGiven || !isUnspecified(config.bind) ? config.advertise : undefined
  }

  async #startDataPlane(tags: Readonly<Record<string, string>>, trust: TrustMaterial | undefined): Promise<AgentDataPlane> {
    const { onFatal } = this.#options
    const config = this.#config
    const log = this.#log('data-plane')
    this.#dataPlane = await startDataPlane({
      worker: dataPlaneSettings(config, { advertise: this.#givenAddress, tags, trust }),
      semiSpaceBytes: config.workerSemiSpaceBytes,
      log: logFunctionOf(log),
      onCrash: onFatal,
    })
    return this.#dataPlane
  }

  /** Passes gossip's knowledge of multicast reach on to the data plane and the deliveries. */
  #createReachRelay(dataPlane: AgentDataPlane, gossip: GossipClient): ReachRelay {
    const config = this.#config
    const log = this.#log('data-plane')
    this.#reachRelay = new ReachRelay({
      minReceivers: config.multicastMinReceivers,
      isAlwaysUsed: config.multicastUse === 'always',
      gossip,
      isEncrypted: config.encryptKeyFile !== '',
      tell: (reached, keys) => dataPlane.setMulticast(reached, keys),
      log: logFunctionOf(log),
    })
    return this.#reachRelay
  }

  #createGossip(dataPlane: DataPlane, ownTags: OwnTags, isSecured: boolean): GossipClient {
    const { onFatal } = this.#options
    const config = this.#config
    const log = this.#log('gossip')
    const gossip = new GossipClient({
      wasRevoked: (name) => this.#access?.orders.revokedForMs(name) !== undefined,
      thread: this.#options.gossipThread,
      version: this.#options.version,
      worker: gossipSettings(config, { advertise: this.#givenAddress, tags: ownTags.all, swarmPort: dataPlane.swarmPort, isSecured }),
      keepTags: async (tags) => {
        await ownTags.change(tags)
        // The tags include the zone, which the swarm uses to find near peers.
        await this.#setLimits(this.#config)
        return ownTags.all
      },
      retryMinMs: JOIN_RETRY_MS,
      retryMaxMs: config.joinRetryMaxMs,
      log: logFunctionOf(log),
      onCrash: onFatal,
    })
    gossip.onMemberEvent(({ change, member, verdict }) => {
      this.#metrics.add('polycast_member_changes_total', 1, { status: asMember(member).status })
      const fields = { member: member.name, address: member.address, change, by: verdict?.from, source: verdict?.source }
      if (change === 'failed') log.warn({ logCode: 'member-dead', ...fields }, `a member: ${change}`)
      else log[change === 'left' ? 'info' : 'debug'](fields, `a member: ${change}`)
    })
    gossip.onLostEvent(() => this.#metrics.add('polycast_lost_events_total', 1))
    gossip.onConflict(onFatal)
    this.#gossip = gossip
    return gossip
  }

  async #openServices(dataPlane: DataPlane, membership: GossipClient, multicast: MulticastReach): Promise<NodeServices> {
    const config = this.#config
    const { openServices } = await import('./deliveries/orders/node-services.ts')
    const machine = { dataDirectory: config.dataDirectory, clock: systemClock, uptime: systemUptime }
    const node = { ...machine, dataPlane, membership, log: this.#log('deliveries'), joined: this.#joined }
    this.#services = await openServices(node, {
      destRoots: this.#destRoots,
      hooks: this.#hooks,
      images: async () => (await this.#images!.images()).kind,
      apiPlace: () => ({
        host: isLoopback(config.httpBind) ? config.httpBind : 'member',
        port: this.#http?.port ?? config.httpPort,
        isTls: this.#access !== undefined && !isLoopback(config.httpBind),
      }),
      timeoutMs: config.deliveryTimeoutMs,
      callTimeoutMs: config.callTimeoutMs,
      multicast,
      guard: this.#access?.orders,
      decisions: this.#decisions,
      s3: s3Settings(config),
      observer: {
        receipt: ({ status, error }) => {
          this.#metrics.add('polycast_receipts_total', 1, { result: status === 'done' ? 'done' : (error?.code ?? status) })
          const isCalledOff = error?.code === 'cancelled' || error?.code === 'delivery-superseded'
          if (status !== 'done' && status !== 'left' && !isCalledOff) this.#metrics.add('polycast_failed_receipts_total', 1)
        },
        ended: ({ state, createdAt, endedAt = createdAt }) => {
          this.#metrics.add('polycast_deliveries_total', 1, { result: state })
          this.#metrics.add('polycast_delivery_duration_seconds', (endedAt - createdAt) / 1000)
        },
      },
    })
    return this.#services
  }

  async #openUploads({ intake }: AgentDataPlane, { node, contents, deliveries }: NodeServices): Promise<Uploads> {
    const { Uploads } = await import('./deliveries/orders/uploading/uploads.ts')
    return new Uploads({ ...node, intake, contents, deliveries, destRoots: this.#destRoots, settings: () => this.#config })
  }

  /** The environment of handlers and hooks. It makes `polycast` in their commands talk to this node. */
  get #commandEnvironment(): Record<string, string | undefined> {
    return { ...process.env, POLYCAST_API: `http://${this.info.addresses.http}` }
  }

  #startHandlers(gossip: GossipClient): void {
    const config = this.#config
    // The table of options has validated the handlers, so the filter only narrows the type.
    const handlers = config.eventHandlers.map(parseHandler).filter((handler) => typeof handler !== 'string')
    const settings = { handlers, timeoutMs: config.handlerTimeoutMs }
    if (this.#handlers !== undefined) return this.#handlers.configure(settings)
    // This is needed even without handlers, to tell a sender that this node has none.
    this.#handlers = new EventHandlers({
      ...settings,
      gossip,
      clock: systemClock,
      environment: this.#commandEnvironment,
      run: runScript,
      log: this.#log('gossip'),
      onCall: (result) => this.#metrics.add('polycast_event_handler_calls_total', 1, { result }),
    })
  }

  /** Serves metrics and health checks to other machines, if an address is configured for that. */
  async #startMonitoring(gossip: GossipClient, services: NodeServices): Promise<void> {
    const address = parseListenAddress(this.#config.metricsBind)
    if (address === undefined) return
    this.#monitoring = await this.#startHttp(gossip, services, { ...address, isForMonitoring: true })
    this.#log('http').info({ address: formatAddress(address.host, this.#monitoring.port) }, 'listening for monitoring')
  }

  #createLive(dataPlane: AgentDataPlane, gossip: GossipClient, { calls, time }: Node): LiveService {
    const { dataDirectory, topicKeepMs, liveQuotaBytes: keepBytes } = this.#config
    const node = { live: dataPlane.live, gossip: gossip.chains, calls, time, clock: systemClock, log: this.#log('live') }
    return new LiveService({ ...node, dataDirectory, topicKeepMs, keepBytes, boot: systemUptime.boot })
  }

  /** The parts that the board and `polycast why` read. */
  #observedParts({ node, contents, deliveries }: NodeServices): WhyParts {
    const lazyParts = { images: () => this.#images!.images(), live: () => this.#live!.open() }
    return { version: this.#options.version, ...node, contents, deliveries, ...lazyParts }
  }

  async #startPlay(gossip: GossipClient, services: NodeServices): Promise<void> {
    const { playBind, playTopics: topics, playStreams: streams, playOrigins: origins } = this.#config
    const address = parseListenAddress(playBind)
    if (address === undefined) return
    const server = await this.#startHttp(gossip, services, { ...address, play: { topics, streams, origins } })
    this.#play = { host: address.host, server }
    this.#log('http').info({ address: formatAddress(address.host, server.port) }, 'listening for players and browsers')
  }

  #startHttp(
    gossip: GossipClient,
    { node, contents, deliveries }: NodeServices,
    at: Pick<HttpServerOptions, 'host' | 'port' | 'isForMonitoring' | 'play'>,
  ): Promise<HttpServer> {
    const { version } = this.#options
    const { dataPlane } = node
    const access = at.isForMonitoring === true || at.play !== undefined ? undefined : this.#access
    return startHttpServer({
      ...at,
      ...(access === undefined ? {} : { access: access.api }),
      ...(access === undefined || isLoopback(at.host) ? {} : { context: access.context }),
      parts: {
        dataPlane,
        gossip,
        deliveries,
        s3: contents.s3,
        catalog: {
          node: { ...node, pins: contents.pins },
          clock: systemClock,
          decisions: this.#decisions,
          lacksSeedRole: () => this.#access !== undefined && !gossip.self.isSeed,
        },
        brought: new BroughtContents(this.#config.dataDirectory),
        uploads: () => (this.#uploads ??= this.#openUploads(this.#dataPlane!, this.#services!)),
        board: this.#board!,
        why: this.#why!,
        images: () => this.#images!.images(),
        mirrorRequests: (from, containing) => this.#images!.requests.since(from, containing),
        live: () => this.#live!.open(),
        trust: () => this.#trustOffice(gossip, dataPlane.swarmPort),
        seeds: () => this.#seeds!(),
        leave: this.#options.onLeave,
        agent: () => this.info,
        readiness: () => {
          const failure = this.#dataPlane?.failure ?? this.#threads.blockages[0]
          return failure === undefined ? this.#readiness : { status: 'not-ready', reason: `${failure.code}: ${failure.message}` }
        },
        support: this.#options.support,
        joined: () => this.#joined,
        decided: (selector) => gossip.decided(selector),
        isStopping: () => this.#closing.signal.aborted,
        doctor: async (target) => ({
          ...(await (await this.#doctor!()).examine(target)),
          ...(target === undefined && this.#access !== undefined ? { cluster: seedFindings(gossip.members()) } : {}),
        }),
        rates: () => ({ upload: this.#config.uploadRateBytesPerSec, download: this.#config.downloadRateBytesPerSec }),
        setRates: ({ upload, download }) =>
          this.#setLimits({ ...this.#config, uploadRateBytesPerSec: upload, downloadRateBytesPerSec: download }),
        metrics: () => this.#renderMetrics(dataPlane, deliveries),
        openapi: async () => {
          const { openapiDocument } = await import('./api/http/openapi.ts')
          return JSON.stringify(openapiDocument(version))
        },
      },
      log: this.#log('http'),
      onRequest: ({ method, route, status, durationMs, error }) => {
        this.#metrics.add('polycast_http_requests_total', 1, { method, route, status: String(status) })
        this.#metrics.add('polycast_http_request_duration_seconds', durationMs / 1000, { method, route })
        if (error !== undefined) this.#metrics.add('polycast_errors_total', 1, { code: error.code })
      },
    })
  }

  #startImages({ node: { dataPlane, calls }, contents, deliveries }: NodeServices): Promise<ImageService> {
    const metrics = this.#metrics
    const config = this.#config
    // Registries can order deliveries through the preheat port, so by default it needs the same token as the API.
    const preheatKeyFile = this.#orApiToken(config.preheatKeyFile)
    return startImages({
      address: config.mirror,
      config: { ...config, preheatKeyFile },
      guard: this.#access?.orders,
      dataPlane,
      supply: contents.blobs,
      calls,
      deliveries,
      clock: systemClock,
      log: this.#log('images'),
      observer: {
        answered: (kind, status) => metrics.add('polycast_mirror_requests_total', 1, { kind, code: String(status) }),
        gave: (from, bytes) => {
          this.#board?.countEngineBytes(bytes)
          metrics.add('polycast_mirror_bytes_total', bytes, { from })
        },
        gaveBlob: (firstMs, lastMs) => {
          metrics.add('polycast_mirror_first_byte_seconds', firstMs / 1000)
          metrics.add('polycast_mirror_last_byte_seconds', lastMs / 1000)
        },
        rebuilt: (outcome) => metrics.add('polycast_mirror_rebuilds_total', 1, { outcome }),
        wasStale: () => metrics.add('polycast_mirror_stale_tags_total', 1),
        refused: () => metrics.add('polycast_mirror_refused_total', 1),
        askedRegistry: (code) => metrics.add('polycast_registry_requests_total', 1, { code }),
      },
    })
  }

  async #startCache({ contents }: NodeServices): Promise<CacheService> {
    const { startCache } = await import('./deliveries/cache/start-cache.ts')
    const { freeBytes } = await import('./transfer/store/space/free-space.ts')
    const config = this.#config
    return startCache({
      address: config.cacheBind,
      upstreams: config.cache,
      source: sourceSettings(config),
      supply: contents.blobs,
      freeBytes: () => freeBytes(config.dataDirectory),
      clock: systemClock,
      log: this.#log('cache'),
      observer: {
        answered: (upstream, status) => this.#metrics.add('polycast_cache_requests_total', 1, { upstream, code: String(status) }),
        gave: (upstream, from, bytes) => {
          this.#board?.countCacheBytes(bytes, from === 'peers' || from === 'disk')
          this.#metrics.add('polycast_cache_bytes_total', bytes, { upstream, from })
        },
      },
    })
  }

  async #startSerfRpc(gossip: GossipClient): Promise<void> {
    const { onLeave } = this.#options
    const config = this.#config
    const address = parseListenAddress(config.serfRpc)
    if (address === undefined) return
    // Few nodes serve Serf's RPC, so the modules are loaded only here.
    const [{ readAuthKey }, { startSerfRpc }] = await Promise.all([
      import('./base/keys/auth-key.ts'),
      import('./cluster/serf-rpc/rpc-server.ts'),
    ])
    const log = this.#log('serf-rpc')
    // Serf's RPC is as powerful as the API, so by default it needs the same token.
    const keyFile = this.#orApiToken(config.serfRpcAuthKeyFile)
    this.#serfRpc = await startSerfRpc({
      ...address,
      isInsecure: config.isInsecure,
      gossip,
      log,
      logTap: this.#options.logRing,
      isEncrypted: config.encryptKeyFile !== '',
      onLeft: onLeave,
      ...(keyFile === '' ? {} : { authKey: await readAuthKey(keyFile, 'serf-rpc-auth-key-file') }),
    })
    log.info({ address: formatAddress(address.host, this.#serfRpc.port) }, 'listening for tools of Serf')
  }

  async #renderMetrics(dataPlane: DataPlane, deliveries: NodeServices['deliveries']): Promise<{ text: string; contentType: string }> {
    const metrics = await this.#metrics.made()
    metrics.applyStats(await dataPlane.stats())
    metrics.set('polycast_threads_blocked', this.#threads.blockages.length)
    metrics.set('polycast_deliveries_running', deliveries.stats().outbound)
    metrics.applyStats(await this.#gossip?.gossipStats())
    metrics.applyStats(await this.#live?.stats())
    const rpc = Object.entries(this.#serfRpc?.counters ?? {})
    metrics.applyStats(Object.fromEntries(rpc.map(([name, value]) => [`rpc.${name}`, value])))
    const members = this.#gossip?.members() ?? []
    for (const status of ['alive', 'suspect', 'dead', 'left'] as const) {
      const some = members.filter((member) => member.status === status)
      metrics.set('polycast_members', some.length, { status })
      metrics.set('polycast_seeds', some.filter((member) => member.isSeed).length, { status })
    }
    for (const [reason, count] of Object.entries(deliveries.held())) metrics.set('polycast_deliveries_held', count, { reason })
    metrics.applyLogCodes(this.#options.logTally.codes())
    metrics.set('polycast_certificate_expiry_timestamp_seconds', (this.#access?.expiresAt ?? 0) / 1000)
    const { diskSpace } = await import('./transfer/store/space/free-space.ts')
    // A disk that cannot be asked must not take the other metrics with it. The store logs its own failures.
    const disk = await diskSpace(this.#config.dataDirectory).catch(() => undefined)
    const isKnown = disk !== undefined && Number.isFinite(disk.totalBytes)
    metrics.set('polycast_disk_free_bytes', isKnown ? disk.freeBytes : 0)
    metrics.set('polycast_disk_size_bytes', isKnown ? disk.totalBytes : 0)
    return metrics.render()
  }

  /** Joins the cluster. Addresses that do not answer are retried in the background. Only a name conflict is fatal. */
  async #join(gossip: GossipClient, addresses: readonly string[]): Promise<void> {
    if (addresses.length === 0) return
    const { onFatal } = this.#options
    const log = this.#log('gossip')
    let isWaiting = true
    const joined = gossip.join(addresses).then(
      (count) => {
        if (count > 0) log.info({ answered: count }, 'joined the cluster')
        else log.info({ addresses }, 'all addresses to join are those of this node: it waits for others')
      },
      (raw: unknown) => {
        const error = asPolycastError(raw)
        if (error.code !== 'name-conflict')
          log.warn({ logCode: 'join-unanswered', code: error.code, reason: error.message }, 'no address to join answers yet; retrying')
        else if (isWaiting) throw error
        else onFatal(error)
      },
    )
    await within(awakeClock, JOIN_WAIT_MS, joined)
    isWaiting = false
  }

  /** A configured key file. Without one, a secured node uses the file of its API token. */
  #orApiToken(keyFile: string): string {
    return keyFile === '' && this.#access !== undefined ? apiTokenFile(this.#config.dataDirectory) : keyFile
  }

  #log(room: Parameters<typeof roomLogger>[1]): Logger {
    return roomLogger(this.#options.log, room)
  }
}

/** Passes the members' swarm addresses from gossip to the data plane. */
function tellPlaces(dataPlane: AgentDataPlane, gossip: GossipClient): void {
  const placeOf = ({ name, address, swarmPort }: Member): MemberPlace => ({ name, address: formatAddress(address, swarmPort) })
  gossip.onChange((member) => dataPlane.noteMembers([placeOf(member)]))
  dataPlane.noteMembers(gossip.members().map(placeOf))
}
