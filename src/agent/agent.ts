/**
 * Puts one node together: data plane, membership, deliveries and HTTP API. This file decides the order in which they start, and applies a
 * new configuration. The files beside it make the parts.
 *
 * The data plane starts first, because it locks the data directory. The membership starts last, so that no member hears of a node that does
 * not answer yet. At a stop, running deliveries are not cancelled: they resume at the next start.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { followTimetables, RATE_OPTIONS } from './operations/config/timed-rates.ts'
import { formatAddress, isUnspecified } from '../system/network/addresses.ts'
import { systemClock, awakeClock } from '../system/time/clock.ts'
import type { AgentConfig } from './operations/config/options.ts'
import { startDataPlane } from './transfer/data-plane/data-plane-client.ts'
import type { AgentDataPlane } from './transfer/data-plane/data-plane-client.ts'
import { serveDoctor } from './operations/doctor/doctor-service.ts'
import { writeProbe } from './operations/doctor/write-probe.ts'
import type { DoctorTrust } from './operations/doctor/introductions.ts'
import { fail, serialiseError } from '../system/errors.ts'
import { damagedLogs } from '../system/files/record-log.ts'
import type { GossipClient } from './cluster/gossip/gossip-client.ts'
import type { EventHandlers } from './cluster/gossip/handlers/handlers.ts'
import type { AgentInfo, Readiness } from './api/http/schemas/schemas.ts'
import { logFunctionOf, roomLogger } from './monitoring/log.ts'
import { ThreadTroubles } from './monitoring/thread-troubles.ts'
import { onThreadReport } from '../system/threads/thread-reports.ts'
import { isSeedBy } from './cluster/membership/member.ts'
import { LazyMetrics } from './monitoring/lazy-metrics.ts'
import { PROTOCOL } from './cluster/membership/protocol.ts'
import type { SerfRpcServer } from './cluster/serf-rpc/rpc-server.ts'
import { migrate } from './operations/migrations/migrate.ts'
import { OwnDirectory } from './operations/startup/own-directory.ts'
import { markStopping, untilLastAgentStopped } from './operations/startup/stopping-agent.ts'
import type { OwnTags } from './operations/startup/own-tags.ts'
import { ShellHooks } from './deliveries/releases/hooks.ts'
import { checkDirectory } from './operations/startup/directory-checks.ts'
import { tellOpenSecrets } from './operations/startup/secret-files.ts'
import { fixedTags, hasSeedRole, ownLimits } from './credentials/certificates/peer-check.ts'
import { prepareTrust } from './credentials/certificates/prepare-trust.ts'
import { readMaterial } from './credentials/certificates/read-material.ts'
import { serveSeedChanges } from './security/trust/serve-seed-changes.ts'
import { dataPlaneSettings } from './operations/config/worker-settings.ts'
import type { MemberLimits } from './credentials/rights/member-limits.ts'
import { onAbort, pause } from '../system/waiting.ts'
import type { AgentContext, AgentOptions, StopOptions, StoppedPart } from './agent-context.ts'
import { STOP_ORDER } from './agent-context.ts'
import { createGossip, createReachRelay, joinCluster, serveSerfRpc, handlerSettings, startHandlers } from './agent-gossip.ts'
import { renderMetrics } from './agent-metrics.ts'
import { AgentServers, type ServedParts } from './agent-servers.ts'
import { openAgentServices, openReceiverServices } from './agent-services.ts'
import type { AgentServices, ReceiverServices, ServiceParts } from './agent-services.ts'
import { AgentTrust, openAccess, prepareApiToken } from './agent-trust.ts'
import { connectStandingLinks, outboundSettings, watchReach } from './agent-outbound.ts'
import type { ReachWatch } from './operations/setup/reach-watch.ts'
import { SiteShare } from './deliveries/contents/site-share.ts'
import { ratesAt, type RatePair } from './operations/config/timetable.ts'
import { createRoot } from './deliveries/orders/receiving/disk-waits.ts'

/** A running node. */
export interface Agent {
  readonly info: AgentInfo
  readonly services: ReceiverServices
  /**
   * Applies a new configuration, which may differ only in the options marked as live. Errors: dest-not-writable, config-invalid;
   * nothing has changed then.
   */
  reload(config: AgentConfig): Promise<void>
  /** Counts the deliveries and gets that a stop would interrupt. */
  countTransfers(): number
  /**
   * Leaves the cluster and closes everything, within the option shutdown-timeout. Without `isForGood`, the machine is still expected, and
   * its next start rejoins the cluster.
   */
  stop(options?: Partial<StopOptions>): Promise<void>
  /** Whether `stop` has given up on a part, whose threads may hang. */
  readonly isStopUnfinished: boolean
}

/** Limits that commands change. */
const LIMITS = Object.values(RATE_OPTIONS)
/** How long orders wait after a start for the first member that answers. Without members they would reach nobody. */
const MEETING_MS = 3_000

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
  readonly #options: AgentOptions
  readonly #context: AgentContext
  /** The configuration as it was last loaded. */
  #configured: AgentConfig
  /** All parts share this array, so a reload changes it in place. */
  readonly #destRoots: string[]
  isStopUnfinished = false
  readonly #startedAt: number = Date.now()
  readonly #closing = new AbortController()
  readonly #stops: Map<StoppedPart, Parameters<AgentContext['onStop']>[1]> = new Map()
  readonly #servers: AgentServers
  #dataPlane: AgentDataPlane | undefined
  #directory: OwnDirectory | undefined
  #ownTags: OwnTags | undefined
  /** Set on a limited member. */
  #limits: MemberLimits | undefined
  #gossip: GossipClient | undefined
  /** A host of a temporary cluster has only the services of a receiver. */
  #services: (ReceiverServices & Partial<AgentServices>) | undefined
  /** Set only in a secured cluster. */
  #trust: AgentTrust | undefined
  /** Set only on a member of a secured cluster that others dial. */
  #reachWatch: ReachWatch | undefined
  #siteShare: SiteShare | undefined
  #handlers: EventHandlers | undefined
  #serfRpc: SerfRpcServer | undefined
  #readiness: Readiness = { status: 'not-ready', reason: 'it is starting' }
  #stopTimetables: (() => void) | undefined
  #stopping: Promise<void> | undefined
  #resolveJoined: (met?: Promise<void>) => void = () => undefined

  constructor(options: AgentOptions) {
    const log: AgentContext['log'] = (room) => roomLogger(options.log, room)
    const metrics = new LazyMetrics(options.version)
    const threads = new ThreadTroubles(log('data-plane'), (thread) => metrics.add('polycast_thread_restarts_total', 1, { thread }))
    const closing = this.#closing.signal
    const joined = new Promise<void>((resolve) => (this.#resolveJoined = resolve))
    this.#options = options
    this.#context = { ...options, log, metrics, threads, closing, joined, onStop: (part, stop) => this.#stops.set(part, stop) }
    this.#configured = options.config
    this.#destRoots = [...options.config.destRoots]
    this.#servers = new AgentServers(this.#context)
    // Gossip's thread is already running, so it must be terminated even if the start fails before it reaches gossip.
    this.#context.onStop('thread of gossip', () => options.gossipThread.terminate())
    onAbort(
      closing,
      onThreadReport((report) => threads.note(report)),
    )
    const warnOf = (path: string): void => log('agent').warn({ logCode: 'state-damaged', path }, 'some records of this file are lost')
    onAbort(closing, damagedLogs.add(warnOf))
  }

  get info(): AgentInfo {
    const { version, config } = this.#context
    const { images, cache } = this.#services ?? {}
    const { apiPort, play } = this.#servers
    const address = this.#gossip?.self.address ?? config.bind
    const tags = this.#gossip?.self.tags ?? config.tags
    const [outbound, linkProblem] = [this.#gossip?.self.outbound, this.#gossip?.linkProblem]
    return {
      name: config.name,
      version,
      nodeVersion: process.version,
      pid: process.pid,
      startedAt: this.#startedAt,
      isSeed: isSeedBy(tags),
      isRetired: this.#gossip?.isRetired || undefined,
      outbound,
      linkProblem,
      tags: { ...tags },
      addresses: {
        gossip: formatAddress(address, this.#gossip?.self.gossipPort ?? config.gossipPort),
        swarm: formatAddress(address, this.#dataPlane?.swarmPort ?? config.swarmPort),
        http: formatAddress(config.httpBind, apiPort),
        mirror: images?.address,
        cache: cache && cache.address,
        play: play && formatAddress(isUnspecified(play.host) ? address : play.host, play.port),
      },
      cache: cache && cache.upstreams,
      dataDirectory: config.dataDirectory,
      destRoots: [...this.#destRoots],
      protocol: PROTOCOL,
    }
  }

  get services(): ReceiverServices {
    return this.#services!
  }

  async start(): Promise<void> {
    const context = this.#context
    const { config, log, temporary } = context
    checkDirectory(config, log('agent'))
    if (temporary === undefined) await untilLastAgentStopped(config.dataDirectory, config.shutdownTimeoutMs)
    await tellOpenSecrets(config, log('agent'))
    const seeds = await prepareTrust(config.dataDirectory, config.encryptKeyFile)
    const material = temporary?.material ?? (await readMaterial(config.dataDirectory))
    const limits = (this.#limits = material && ownLimits(material))
    const limitedAs = limits && config.name
    const certified = material && { hasSeedRole: hasSeedRole(material), fixed: fixedTags(material), limitedAs }
    const directory = (this.#directory = await OwnDirectory.look(config, log('agent'), certified))
    const ownTags = (this.#ownTags = directory.tags)
    const advertise = context.isAddressGiven || !isUnspecified(config.bind) ? config.advertise : undefined
    const outbound = await outboundSettings(context, material)
    const starting = startDataPlane({
      worker: { ...dataPlaneSettings(config, { advertise, tags: ownTags.all, trust: material }), outbound },
      semiSpaceBytes: config.workerSemiSpaceBytes,
      log: logFunctionOf(log('data-plane')),
      onCrash: (error) => {
        // The data plane's calls are about to fail. A coordinator would end its delivery for that, though a standby can finish it.
        void this.#services?.deliveries.sent.close()
        context.onFatal(error)
      },
      isTemporary: temporary !== undefined,
      isInMainThread: temporary?.isSingleThreaded === true,
    })
    // This module is slow to load, so it loads while the data plane's thread starts.
    void import('./deliveries/orders/node-services.ts')
    const dataPlane = (this.#dataPlane = await starting)
    context.onStop('data plane', () => dataPlane.close())
    // A timetable may have reached its next entry while the data plane started.
    if (LIMITS.some((name) => typeof config[name] !== 'number')) await this.#setLimits(config)
    onAbort(context.closing, () => this.#stopTimetables?.())
    // The data plane has locked the directory. A temporary agent finds no state there, and leaves no orders or tags.
    if (temporary === undefined) {
      await migrate(config.dataDirectory)
      await directory.take()
    }
    await prepareApiToken(context)
    const access = material && (await openAccess(context, material))
    const applyTags = (): Promise<void> => this.#setLimits(context.config)
    const retirement = await directory.retirement(access !== undefined)
    const onReturn = (): Promise<void> => directory.setRetired(false)
    const isOutbound = outbound !== undefined
    const gossipParts = {
      dataPlane,
      ownTags,
      advertise,
      access,
      applyTags,
      retirement,
      onReturn,
      isOutbound,
      isLimited: limits !== undefined,
    }
    const gossip = (this.#gossip = createGossip(context, gossipParts))
    connectStandingLinks(context, dataPlane, gossip, () => this.#trust)
    const relay = createReachRelay(context, dataPlane, gossip)
    const parts = this.#serviceParts({ dataPlane, gossip, multicast: relay, access })
    this.#services = temporary?.host === undefined ? await this.#serve(parts) : await openReceiverServices(context, parts)
    const services = this.#services
    // The handlers start before gossip, so that they miss no event.
    if (temporary === undefined) this.#handlers = startHandlers(context, gossip, this.#commandEnvironment)
    gossip.inventory = services.deliveries.inventory
    gossip.carryPayloads(services.deliveries.payloads, config.eventPayloadLimitBytes)
    gossip.onMoved((address) => {
      // If the worker has ended, `onFatal` reports that.
      dataPlane.setAddress(address).catch(() => undefined)
      this.#trust?.renewer.renewSoon()
    })
    const starts = gossip.start()
    const [{ hasBefore, given }] = await Promise.all([starts, this.#trust?.startTokens(starts)])
    if (!isUnspecified(gossip.self.address)) await dataPlane.setAddress(gossip.self.address)
    if (config.multicast) relay.start()
    const siteRate = (): RatePair | undefined =>
      context.config.siteRateBytesPerSec === 0 ? undefined : ratesAt(context.config.siteRateBytesPerSec, new Date())
    this.#siteShare = new SiteShare(services.node, siteRate, () => void applyTags().catch(() => undefined))
    this.#siteShare.follow()
    await services.start()
    await services.live?.start()
    this.#trimStore()
    if (material !== undefined) await this.#trust?.start(material)
    this.#serfRpc = await serveSerfRpc(context, gossip, access !== undefined)
    this.#readiness = { status: 'ready' }
    const join = retirement === undefined && !isOutbound ? [...new Set([...config.join, ...seeds, ...given])] : []
    const isExpectingMembers = hasBefore || join.length > 0 || isOutbound
    this.#resolveJoined(isExpectingMembers ? gossip.met(delay(MEETING_MS, undefined, { ref: false })) : undefined)
    await joinCluster(context, gossip, join)
    if (this.#trust !== undefined && !isOutbound) this.#reachWatch = await watchReach(context, gossip)
  }

  #trimStore(): void {
    // A thread that cannot answer is reported by its watch.
    this.#dataPlane!.trimStore(this.services.deliveries.neededContents()).catch(() => undefined)
  }

  #serviceParts(given: Pick<ServiceParts, 'dataPlane' | 'gossip' | 'multicast' | 'access'>): ServiceParts {
    const context = this.#context
    const hooks = new ShellHooks(() => ({
      hooks: context.config.hooks,
      timeoutMs: context.config.hookTimeoutMs,
      environment: this.#commandEnvironment,
      areSendersOwn: context.temporary !== undefined,
    }))
    context.onStop('hooks', () => hooks.close())
    return { ...given, hooks, destRoots: this.#destRoots, httpPort: () => this.#servers.apiPort }
  }

  /** Opens all services, and the HTTP servers for them. */
  async #serve(parts: ServiceParts): Promise<AgentServices> {
    const context = this.#context
    const { dataPlane, gossip, access } = parts
    const { dataDirectory } = context.config
    const doctorTrust = async (): Promise<DoctorTrust> => (await import('./operations/doctor/own-trust.ts')).ownTrust(dataDirectory)
    const machine = {
      blockages: () => context.threads.blockages,
      directories: () => [dataDirectory, ...this.#destRoots],
      diskFault: writeProbe(dataDirectory),
      logCodes: () => context.logTally.codes(),
      reachProblem: () => this.#reachWatch?.problem,
      inventory: async () => (await this.#services?.deliveries.inventory.machines()) ?? [],
    }
    const doctor = serveDoctor(gossip, dataPlane, machine, access && doctorTrust)
    const services = (this.#services = await openAgentServices(context, parts))
    const { node, deliveries } = services
    const announce = (isSeed: boolean): Promise<void> => this.#announceSeed(isSeed)
    // If gossip's worker has ended, `onFatal` reports that.
    const onGivenTags = (tags: OwnTags['all']): void => void gossip.replaceTags(async () => this.#ownTags!.fix(tags)).catch(() => undefined)
    if (access !== undefined && context.temporary === undefined)
      this.#trust = await AgentTrust.open(context, {
        access,
        dataPlane,
        gossip,
        node,
        onSeedRole: announce,
        onGivenTags,
      })
    const trust = this.#trust
    const { calls, records } = node
    const ordersOfSeed = (): string[] => deliveries.sent.needingSeedRole()
    const isHandedTo = (seed: string): Promise<boolean> => deliveries.cluster.leadership.isHandedTo(seed)
    const own: ServedParts['own'] = {
      agent: () => this.info,
      limits: this.#limits,
      status: async () => {
        const fullDisk = await (await import('./operations/doctor/full-disks.ts')).fullDiskAmong(machine.directories())
        const diskFault = await machine.diskFault()
        const problem = machine.reachProblem()
        return {
          transfers: this.countTransfers(),
          switching: this.#services?.deliveries.inbounds.switching ?? [],
          fullDisk,
          diskFault: diskFault || undefined,
          reachProblem: problem && serialiseError(problem),
          logCodes: context.logTally.codes(),
        }
      },
      tryPort: (address, name, timeoutMs) => dataPlane.tryPort(address, name, timeoutMs),
      readiness: () => {
        const failure = dataPlane.failure ?? context.threads.blockages[0]
        return failure === undefined ? this.#readiness : { status: 'not-ready', reason: `${failure.code}: ${failure.message}` }
      },
      trust: () => trust?.office() ?? Promise.reject(fail('not-secured', {})),
      seeds: serveSeedChanges(calls, { calls, records, renewer: trust?.renewer, announce, ordersOfSeed, isHandedTo }, systemClock),
      siteShare: () => this.#siteShare?.share ?? { upload: 0, download: 0 },
      setRates: (rates) => this.#setLimits({ ...context.config, ...rates }),
      metrics: (hasNames) =>
        renderMetrics(context, { dataPlane, gossip, deliveries, live: services.live, serfRpc: this.#serfRpc, access }, hasNames),
    }
    await this.#servers.start({ gossip, services, access, doctor, own })
    return services
  }

  async #announceSeed(isSeed: boolean): Promise<void> {
    const ownTags = this.#ownTags!
    await this.#gossip!.replaceTags(async () => {
      await ownTags.setSeed(isSeed)
      return ownTags.all
    })
  }

  /** The environment of handlers and hooks. It makes `polycast` in their commands talk to this node. */
  get #commandEnvironment(): Record<string, string | undefined> {
    if (this.#context.temporary !== undefined) return process.env
    return { ...process.env, POLYCAST_API: `http://${this.info.addresses.http}` }
  }

  async reload(config: AgentConfig): Promise<void> {
    const before = this.#configured
    this.#ownTags?.check(config.tags)
    const applyRegistries = await this.#services?.images.reread(config.registriesFile)
    const [firstRoot] = config.destRoots
    if (firstRoot !== undefined && firstRoot !== before.destRoots[0]) await createRoot(firstRoot)
    applyRegistries?.()
    this.#configured = config
    this.#destRoots.splice(0, Infinity, ...config.destRoots)
    const gossip = this.#gossip
    const ownTags = this.#ownTags
    if (this.#stopping !== undefined || gossip === undefined || ownTags === undefined) return
    // A limit that a command has set at run time survives the reload, unless its value in the configuration has changed too.
    const kept = LIMITS.filter((name) => isDeepStrictEqual(config[name], before[name])).map((name) => [name, this.#context.config[name]])
    await this.#setLimits({ ...config, ...(Object.fromEntries(kept) as Pick<AgentConfig, (typeof LIMITS)[number]>) })
    this.#handlers?.configure(handlerSettings(config))
    if (!isDeepStrictEqual(before.apiAliases, config.apiAliases)) this.#trust?.renewer.renewSoon()
    gossip.forgetAddresses(before.join.filter((address) => !config.join.includes(address)))
    const added = config.join.filter((address) => !before.join.includes(address))
    // Addresses that do not answer are logged and retried in the background, so only a fatal error needs handling here.
    if (added.length > 0) joinCluster(this.#context, gossip, added).catch(this.#options.onFatal)
    if (isDeepStrictEqual(before.tags, config.tags)) return
    await gossip.replaceTags(async () => {
      ownTags.configure(config.tags)
      await ownTags.keep()
      await this.#setLimits(this.#context.config)
      return ownTags.all
    })
  }

  async #setLimits(config: AgentConfig): Promise<void> {
    this.#context.config = config
    this.#stopTimetables?.()
    // A thread that has failed is reported elsewhere, and its successor starts with the new limits.
    this.#stopTimetables = followTimetables(config, systemClock, () => void this.#setLimits(this.#context.config).catch(() => undefined))
    this.#siteShare?.follow()
    const found = { advertise: undefined, tags: this.#ownTags?.all ?? config.tags, siteShare: this.#siteShare?.share }
    await this.#dataPlane?.setLimits(dataPlaneSettings(config, found))
  }

  countTransfers(): number {
    return this.#services?.deliveries.countTransfers() ?? 0
  }

  stop({ isForGood = false, isBrief = false }: Partial<StopOptions> = {}): Promise<void> {
    this.#stopping ??= this.#stop({ isForGood, isBrief })
    return this.#stopping
  }

  /**
   * Whether this node is a seed that expects no other member. If so, leaving does not mark it as retired, because there is no cluster left
   * to stay away from.
   */
  get #isWholeCluster(): boolean {
    const expected = this.#gossip?.members().filter(({ status, isStopped }) => status !== 'left' || isStopped) ?? []
    return this.info.isSeed && expected.every(({ name }) => name === this.#configured.name)
  }

  async #stop({ isForGood, isBrief }: StopOptions): Promise<void> {
    const { log } = this.#options
    const { config } = this.#context
    const wasReady = this.#readiness.status === 'ready'
    this.#readiness = { status: 'not-ready', reason: 'it is shutting down' }
    // The orders are about to release their contents, and need them again after the next start.
    if (wasReady) this.#trimStore()
    if (wasReady && this.#context.temporary === undefined) void markStopping(config.dataDirectory)
    this.#closing.abort()
    if (isForGood && !this.#isWholeCluster) await this.#directory?.setRetired(true)
    const stopped = new AbortController()
    const late = pause(awakeClock, config.shutdownTimeoutMs, stopped.signal).then(() => 'late')
    for (const part of STOP_ORDER) {
      try {
        if ((await Promise.race([this.#stops.get(part)?.({ isForGood, isBrief }), late])) === 'late') {
          log.warn(
            { logCode: 'shutdown-timed-out', part },
            'stopping takes longer than shutdown-timeout; exiting without stopping the remaining parts',
          )
          this.isStopUnfinished = true
          break
        }
      } catch (error) {
        log.error({ logCode: 'shutdown-failed', part, err: error }, 'a part of the agent failed to stop cleanly')
      }
    }
    stopped.abort()
  }
}
