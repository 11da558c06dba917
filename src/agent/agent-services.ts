/** Opens the services of an agent: deliveries, uploads, images, the cache, topics and streams, and the views of them. */
import type { AgentAccess } from './security/access/agent-access.ts'
import { isLoopback } from '../system/network/addresses.ts'
import { BoardService } from './operations/board/board-service.ts'
import { processBudget } from '../system/memory/memory-budget.ts'
import { systemClock } from '../system/time/clock.ts'
import { systemUptime } from '../system/time/steady-time.ts'
import type { AgentDataPlane } from './transfer/data-plane/data-plane-client.ts'
import { hadUploads } from './deliveries/orders/uploading/unfinished-uploads.ts'
import type { Uploads } from './deliveries/orders/uploading/uploads.ts'
import type { NodeServices } from './deliveries/orders/node-services.ts'
import type { MulticastReach } from './deliveries/orders/sending/sent-delivery.ts'
import type { Decisions } from './cluster/etcd/decisions.ts'
import { decisionsOf } from './cluster/etcd/lazy-decisions.ts'
import type { GossipClient } from './cluster/gossip/gossip-client.ts'
import { startImages } from './images/distribution/start-images.ts'
import type { TrustParts } from './deliveries/cache/outages/answer-trust.ts'
import { startReplicas } from './deliveries/cache/outages/start-replicas.ts'
import type { CacheService } from './deliveries/cache/start-cache.ts'
import type { ImageService } from './images/distribution/start-images.ts'
import { LiveService } from './live/loading/live-service.ts'
import type { ShellHooks } from './deliveries/releases/hooks.ts'
import type { WhyParts } from './operations/why/why-parts.ts'
import { WhyService } from './operations/why/why-service.ts'
import { memberSources, s3Settings, sourceSettings } from './operations/config/worker-settings.ts'
import type { Node } from './cluster/node/node.ts'
import type { AgentContext } from './agent-context.ts'
import { cacheObserver, deliveryObserver, imageObserver } from './agent-metrics.ts'
import { orApiToken } from './agent-trust.ts'
import type { DeliveriesOptions } from './deliveries/orders/deliveries.ts'
import { pausedWaysAt } from './operations/config/timed-rates.ts'

export interface ServiceParts {
  readonly dataPlane: AgentDataPlane
  readonly gossip: GossipClient
  readonly multicast: MulticastReach
  readonly access: AgentAccess | undefined
  readonly hooks: ShellHooks
  /** A reload changes this array in place. */
  readonly destRoots: string[]
  readonly httpPort: () => number
}

/** The services that a member needs to take deliveries. Some deliveries are of images. */
export interface ReceiverServices extends NodeServices {
  readonly images: ImageService
}

export interface AgentServices extends ReceiverServices {
  readonly decisions: Decisions | undefined
  /** Returns the upload service, which is opened on the first call. */
  readonly uploads: () => Promise<Uploads>
  readonly cache: CacheService | undefined
  readonly live: LiveService
  readonly board: BoardService
  readonly why: WhyService
}

/** Opens the services. They do not answer other members until `start` is called. */
export async function openAgentServices(context: AgentContext, parts: ServiceParts): Promise<AgentServices> {
  const { config, version } = context
  const { dataPlane, access, destRoots } = parts
  const decisions = decisionsOf(config, context.closing)
  const services = await openDeliveries(context, parts, decisions, async () => (await images.images()).kind)
  const { node, contents, deliveries } = services
  let opening: Promise<Uploads> | undefined
  const uploads = (): Promise<Uploads> =>
    (opening ??= import('./deliveries/orders/uploading/uploads.ts').then(
      ({ Uploads }) => new Uploads({ ...node, intake: dataPlane.intake, contents, deliveries, destRoots, settings: () => context.config }),
    ))
  const observed: WhyParts = { version, ...node, contents, deliveries, images: () => images.images(), live: () => live.open() }
  const board = new BoardService(observed)
  if (hadUploads(config.dataDirectory)) await uploads()
  const images = await startMirror(context, services, access, board)
  const cache = await startHttpCache(context, services, access, board)
  context.onStop('cache', () => cache?.close(config.shutdownTimeoutMs / 4))
  const live = createLive(context, parts, node)
  context.onStop('topics and streams', () => live.close())
  return { ...services, decisions, uploads, images, cache, live, board, why: new WhyService(observed) }
}

/** As `openAgentServices`, for a host of a temporary cluster. */
export async function openReceiverServices(context: AgentContext, parts: ServiceParts): Promise<ReceiverServices> {
  const services = await openDeliveries(context, parts, undefined, async () => (await images.images()).kind)
  const images = await startMirror(context, services, parts.access, undefined)
  return { ...services, images }
}

async function openDeliveries(
  context: AgentContext,
  { dataPlane, gossip, multicast, access, hooks, destRoots, httpPort }: ServiceParts,
  decisions: Decisions | undefined,
  images: NonNullable<DeliveriesOptions['images']>,
): Promise<NodeServices> {
  const { config, temporary } = context
  const membership = temporary?.membership?.(gossip) ?? gossip
  const { openServices } = await import('./deliveries/orders/node-services.ts')
  const machine = { dataDirectory: config.dataDirectory, clock: systemClock, uptime: systemUptime, isTemporary: temporary !== undefined }
  const defaultPriority = () => context.config.priority
  const node = { ...machine, dataPlane, membership, defaultPriority, log: context.log('deliveries'), joined: context.joined }
  const services = await openServices(node, {
    destRoots,
    hooks,
    images,
    apiPlace: () => ({
      host: isLoopback(config.httpBind) ? config.httpBind : 'member',
      port: httpPort(),
      isTls: access !== undefined && !isLoopback(config.httpBind),
    }),
    timeoutMs: config.deliveryTimeoutMs,
    isUncompressed: !config.compress,
    callTimeoutMs: config.callTimeoutMs,
    multicast,
    guard: access?.orders,
    decisions,
    program: context.program,
    pausedWays: temporary === undefined ? () => pausedWaysAt(context.config, Date.now()) : undefined,
    login: temporary?.login,
    earlierReleases: temporary?.earlierReleases,
    s3: s3Settings(config),
    memberSources: () => memberSources(context.config),
    updates: {
      versions: dataPlane.versions,
      mode: () => context.config.differences,
      isOverSsh: context.temporary?.host !== undefined,
    },
    differences: () => context.config.differences,
    observer: deliveryObserver(context.metrics),
  })
  context.onStop('deliveries', () => services.close())
  return services
}

async function startMirror(
  context: AgentContext,
  { node: { dataPlane, calls }, contents, deliveries }: NodeServices,
  access: AgentAccess | undefined,
  board: BoardService | undefined,
): Promise<ImageService> {
  const { config } = context
  // Registries can order deliveries through the preheat port, so by default it needs the same token as the API.
  const preheatKeyFile = orApiToken(context, access, config.preheatKeyFile)
  const images = await startImages({
    address: config.mirror,
    config: { ...config, preheatKeyFile },
    guard: access?.orders,
    memberSources: () => memberSources(context.config),
    dataPlane,
    supply: contents.blobs,
    publisher: contents.publisher,
    calls,
    deliveries,
    clock: systemClock,
    log: context.log('images'),
    observer: imageObserver(context.metrics, board),
  })
  context.onStop('mirror of images', () => images.close(config.shutdownTimeoutMs / 2))
  return images
}

/** Starts the cache. If no upstream is configured, returns undefined, and the node only stores last answers for other members. */
async function startHttpCache(
  context: AgentContext,
  { node, contents }: NodeServices,
  access: AgentAccess | undefined,
  board: BoardService,
): Promise<CacheService | undefined> {
  const { config } = context
  const { dataDirectory, staleTagsMs: staleMs } = config
  const freeBytes = async (): Promise<number> => (await import('./transfer/store/space/free-space.ts')).freeBytes(dataDirectory)
  const shared = { calls: node.calls, clock: systemClock, log: context.log('cache'), staleMs, freeBytes }
  // A seed without a cache of its own has no upstream to read.
  let readAgain: TrustParts['readAgain'] = () => Promise.resolve()
  const trust: TrustParts | undefined = access && {
    sign: (text) => access.events.sign(text),
    isSignedBySeed: (text, proof) => access.events.isSignedBySeed(text, proof),
    readAgain: (...asked) => readAgain(...asked),
  }
  const replicas = startReplicas({ ...shared, dataDirectory, trust })
  if (config.cache.length === 0) return undefined
  const { startCache } = await import('./deliveries/cache/start-cache.ts')
  const { isOwnRequest } = await import('../system/serving/peer-user.ts')
  const cache = await startCache({
    ...shared,
    replicas,
    address: config.cacheBind,
    upstreams: config.cache,
    viaSeeds: config.cacheViaSeeds,
    credentialsTo: config.cacheCredentials,
    isOwnUser: isOwnRequest,
    isSecured: node.isSecured,
    provesDigests: !node.isSecured && !config.isInsecure,
    source: sourceSettings(config),
    supply: contents.blobs,
    dataPlane: node.dataPlane,
    budget: processBudget,
    observer: cacheObserver(context.metrics, board),
  })
  readAgain = cache.readAgain
  return cache
}

function createLive(context: AgentContext, { dataPlane, gossip, access }: ServiceParts, { calls, time }: Node): LiveService {
  const { dataDirectory, topicKeepMs, liveQuotaBytes: keepBytes } = context.config
  const node = { live: dataPlane.live, gossip: gossip.chains, calls, time, clock: systemClock, log: context.log('live') }
  return new LiveService({ ...node, dataDirectory, topicKeepMs, keepBytes, boot: systemUptime.boot, signer: access })
}
