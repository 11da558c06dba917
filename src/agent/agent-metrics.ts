/** Feeds an agent's metrics, both from the events of its parts and from figures that are read when the metrics are requested. */
import type { AgentAccess } from './security/access/agent-access.ts'
import type { BoardService } from './operations/board/board-service.ts'
import type { DataPlane } from './transfer/data-plane/data-plane.ts'
import type { GossipClient } from './cluster/gossip/gossip-client.ts'
import type { HttpServerOptions } from './api/http/api-server.ts'
import type { startImages } from './images/distribution/start-images.ts'
import type { LazyMetrics } from './monitoring/lazy-metrics.ts'
import { processBudget } from '../system/memory/memory-budget.ts'
import type { SerfRpcServer } from './cluster/serf-rpc/rpc-server.ts'
import type { AgentContext } from './agent-context.ts'
import type { LiveService } from './live/loading/live-service.ts'
import type { CacheObserver } from './deliveries/cache/cache.ts'
import type { Deliveries, DeliveriesOptions } from './deliveries/orders/deliveries.ts'
import type { Metrics } from './monitoring/metrics.ts'
import { systemClock } from '../system/time/clock.ts'
import { within } from '../system/waiting.ts'
import type { CachedRead } from './operations/board/cached-read.ts'
import type { FleetFigures } from './operations/board/fleet-figures.ts'

export function deliveryObserver(metrics: LazyMetrics): NonNullable<DeliveriesOptions['observer']> {
  return {
    receipt: ({ status, error }) => {
      metrics.add('polycast_receipts_total', 1, { result: status === 'done' ? 'done' : (error?.code ?? status) })
      const isCalledOff = error?.code === 'cancelled' || error?.code === 'delivery-superseded'
      if (status !== 'done' && status !== 'left' && !isCalledOff) metrics.add('polycast_failed_receipts_total', 1)
    },
    ended: ({ state, createdAt, endedAt = createdAt }) => {
      metrics.add('polycast_deliveries_total', 1, { result: state })
      metrics.add('polycast_delivery_duration_seconds', (endedAt - createdAt) / 1000)
    },
  }
}

export function imageObserver(metrics: LazyMetrics, board: BoardService | undefined): Parameters<typeof startImages>[0]['observer'] {
  return {
    answered: (kind, status) => metrics.add('polycast_mirror_requests_total', 1, { kind, code: String(status) }),
    gave: (from, bytes) => {
      board?.countEngineBytes(bytes)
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
  }
}

export function cacheObserver(metrics: LazyMetrics, board: BoardService): CacheObserver {
  return {
    answered: (upstream, status) => metrics.add('polycast_cache_requests_total', 1, { upstream, code: String(status) }),
    gave: (upstream, from, bytes) => {
      board.countCacheBytes(bytes, from === 'peers' || from === 'disk')
      metrics.add('polycast_cache_bytes_total', bytes, { upstream, from })
    },
    wasStale: () => metrics.add('polycast_cache_stale_answers_total', 1),
  }
}

export function requestObserver(metrics: LazyMetrics): NonNullable<HttpServerOptions['onRequest']> {
  return ({ method, route, status, durationMs, error }) => {
    metrics.add('polycast_http_requests_total', 1, { method, route, status: String(status) })
    metrics.add('polycast_http_request_duration_seconds', durationMs / 1000, { method, route })
    if (error !== undefined) metrics.add('polycast_errors_total', 1, { code: error.code })
  }
}

/** The parts whose figures are read at each request. */
export interface MeasuredParts {
  readonly dataPlane: DataPlane
  readonly gossip: GossipClient
  readonly deliveries: Deliveries
  readonly live: LiveService
  readonly serfRpc: SerfRpcServer | undefined
  readonly access: AgentAccess | undefined
}

export async function renderMetrics(
  context: AgentContext,
  parts: MeasuredParts,
  hasNames: boolean,
): Promise<{ text: string; contentType: string }> {
  const { dataPlane, gossip, deliveries, live, serfRpc, access } = parts
  const metrics = await context.metrics.made()
  metrics.applyStats(await dataPlane.stats())
  metrics.set('polycast_threads_blocked', context.threads.blockages.length)
  metrics.set('polycast_memory_budget_bytes', processBudget.capacityBytes)
  metrics.set('polycast_memory_reserved_bytes', processBudget.reservedBytes)
  metrics.set('polycast_memory_waiting', processBudget.waiting)
  metrics.set('polycast_deliveries_running', deliveries.stats().sent)
  metrics.applyStats(await gossip.gossipStats())
  metrics.applyStats(await live.stats())
  const rpc = Object.entries(serfRpc?.counters ?? {})
  metrics.applyStats(Object.fromEntries(rpc.map(([name, value]) => [`rpc.${name}`, value])))
  const members = gossip.members()
  for (const status of ['alive', 'suspect', 'dead', 'left'] as const) {
    const some = members.filter((member) => member.status === status)
    metrics.set('polycast_members', some.length, { status })
    metrics.set('polycast_seeds', some.filter((member) => member.isSeed).length, { status })
  }
  for (const [reason, count] of Object.entries(deliveries.held())) metrics.set('polycast_deliveries_held', count, { reason })
  await setFleet(metrics, access !== undefined && gossip.self.isSeed ? deliveries : undefined)
  metrics.applyLogCodes(context.logTally.codes())
  metrics.set('polycast_certificate_expiry_timestamp_seconds', (access?.expiresAt ?? 0) / 1000)
  const { diskSpace } = await import('./transfer/store/space/free-space.ts')
  // If the disk space cannot be read, the other metrics must still be served. The store logs its own failures.
  const disk = await diskSpace(context.config.dataDirectory).catch(() => undefined)
  const isKnown = disk !== undefined && Number.isFinite(disk.totalBytes)
  metrics.set('polycast_disk_free_bytes', isKnown ? disk.freeBytes : 0)
  metrics.set('polycast_disk_size_bytes', isKnown ? disk.totalBytes : 0)
  return metrics.render(hasNames)
}

/** The figures of the inventory are read at most this often, and a request waits for them this long. */
const FLEET_AGE_MS = 10_000
const FLEET_PATIENCE_MS = 2000
const MAX_VERSIONS = 100
const fleets = new WeakMap<Deliveries, CachedRead<FleetFigures>>()

async function setFleet(metrics: Metrics, deliveries: Deliveries | undefined): Promise<void> {
  const [{ CachedRead }, { readFleet }] = await Promise.all([
    import('./operations/board/cached-read.ts'),
    import('./operations/board/fleet-figures.ts'),
  ])
  let fleet = deliveries && fleets.get(deliveries)
  if (deliveries !== undefined && fleet === undefined) {
    fleet = new CachedRead(
      systemClock,
      () => readFleet(deliveries),
      () => FLEET_AGE_MS,
    )
    fleets.set(deliveries, fleet)
  }
  if (fleet !== undefined) await within(systemClock, FLEET_PATIENCE_MS, fleet.refresh())
  metrics.clear('polycast_inventory_machines')
  metrics.clear('polycast_release_machines')
  metrics.clear('polycast_release_lacking_since_timestamp_seconds')
  const { machines = [], releases = {} } = fleet?.value ?? {}
  const counts = new Map<string, number>()
  for (const { status, version = 'unknown' } of machines) counts.set(`${status} ${version}`, (counts.get(`${status} ${version}`) ?? 0) + 1)
  for (const [key, count] of [...counts].slice(0, MAX_VERSIONS)) {
    const [status = '', version = ''] = key.split(' ')
    metrics.set('polycast_inventory_machines', count, { status, version })
  }
  for (const [dest, { desiredCount: desired, lackingCount: lacking, unknownCount: unknown, lacksSince }] of Object.entries(releases)) {
    for (const [state, count] of Object.entries({ desired, lacking, unknown }))
      metrics.set('polycast_release_machines', count, { dest, state })
    if (lacksSince !== undefined) metrics.set('polycast_release_lacking_since_timestamp_seconds', lacksSince / 1000, { dest })
  }
}
