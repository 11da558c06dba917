/** Picks the settings that each worker needs at its start from the agent's configuration. */
import { isSeedBy } from '../../cluster/membership/member.ts'
import { join } from 'node:path'
import { isLoopback } from '../../../system/network/addresses.ts'
import { isNamed, parseUpstream } from '../../deliveries/cache/upstream.ts'
import { portOf } from '../../transfer/sources/location.ts'
import type { AgentConfig } from './options.ts'
import { limitsAt } from './timed-rates.ts'
import type { S3Settings } from '../../deliveries/contents/s3/s3-settings.ts'
import type { WorkerOptions } from '../../transfer/data-plane/data-plane-protocol.ts'
import type { GossipWorkerOptions } from '../../cluster/gossip/gossip-protocol.ts'
import type { DiscoverySettings } from '../../transfer/multicast/discovery/discovery.ts'
import { proxySettings } from '../../transfer/sources/proxies/proxy.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { ratesAt, type RatePair } from './timetable.ts'

/** The values that a worker needs beside the configuration. */
interface Found {
  /** The address to advertise to other nodes, regardless of the machine's own addresses. If undefined, it is detected. */
  readonly advertise: string | undefined
  readonly tags: Readonly<Record<string, string>>
}

export function dataPlaneSettings(
  config: AgentConfig,
  { advertise, tags, trust, siteShare }: Found & { readonly trust?: TrustMaterial; readonly siteShare?: RatePair },
): WorkerOptions {
  const limits = limitsAt(config, Date.now())
  const share = siteShare ?? ratesAt(config.siteRateBytesPerSec, new Date())
  const offsite = (direction: keyof RatePair): number =>
    Math.min(limits.offsite[direction] || share[direction], share[direction] || limits.offsite[direction])
  return {
    trust,
    isForOwnUser: !config.isInsecure,
    dataDirectory: config.dataDirectory,
    name: config.name,
    bind: config.bind,
    advertise: advertise ?? '',
    swarmPort: config.swarmPort,
    zone: tags['zone'] ?? '',
    storeLimits: { quota: config.quotaBytes, keepFree: config.keepFreeBytes, images: config.imageQuotaBytes },
    partialKeepMs: config.partialKeepMs,
    threads: config.threads,
    maxDirectoryFiles: config.maxDirectoryFiles,
    stripes: config.swarmStripes,
    maxNeighbours: config.swarmMaxNeighbours,
    uploadWindowBytes: config.swarmUploadWindowBytes,
    requestTimeoutMs: config.swarmRequestTimeoutMs,
    stallTimeoutMs: config.swarmStallTimeoutMs,
    uploadRateBytesPerSec: limits.upload,
    downloadRateBytesPerSec: limits.download,
    offsiteBytesPerSec: { upload: offsite('upload'), download: offsite('download') },
    priority: config.priority,
    isCompressing: config.compress,
    dialTimeoutMs: config.dialTimeoutMs,
    restMs: config.restAfterMs,
    multicast: {
      isOn: config.multicast,
      use: config.multicastUse,
      isReceiving: limits.download === 0,
      minReceivers: config.multicastMinReceivers,
      minBytes: config.multicastMinBytes,
      mode: config.multicastMode,
      rateBytesPerSec: config.multicastRateBytesPerSec,
      datagramBytes: config.multicastDatagramBytes,
      port: config.multicastPort,
      ttl: config.multicastTtl,
    },
    source: sourceSettings(config),
  }
}

/** How sources and registries are reached. */
export function sourceSettings(config: AgentConfig): WorkerOptions['source'] {
  return {
    maxConnections: config.sourceConnections,
    connectTimeoutMs: config.sourceConnectTimeoutMs,
    idleTimeoutMs: config.sourceIdleTimeoutMs,
    retries: config.sourceRetries,
    retryPauseMs: config.sourceRetryPauseMs,
    maxRedirects: config.sourceMaxRedirects,
    caFile: config.caFile,
    proxies: proxySettings(config, process.env),
  }
}

export function s3Settings(config: AgentConfig): S3Settings {
  const { s3Endpoint: endpoint, s3Region: region, s3PathStyle: style, s3Profile: profile } = config
  const chosen = {
    endpoint: endpoint === '' ? undefined : endpoint,
    region: region === '' ? undefined : region,
    pathStyle: style === 'auto' ? undefined : style === 'on',
    profile: profile === '' ? undefined : profile,
  }
  return {
    chosen,
    environment: process.env,
    mayAskInstanceMetadata: config.s3InstanceMetadata,
    dataDirectory: config.dataDirectory,
    lifetimeMs: config.s3SignatureLifetimeMs,
    http: sourceSettings(config),
  }
}

/** The internal hosts that a seed reads for members: those of `member-sources`, and the servers that it is set up to read for them. */
export function memberSources({ memberSources: listed, s3Endpoint, cache, cacheViaSeeds }: AgentConfig): string {
  const { AWS_ENDPOINT_URL_S3: ofS3, AWS_ENDPOINT_URL: ofAws, HF_ENDPOINT: hub = '' } = process.env
  const upstreams = cache.map(parseUpstream).filter((upstream) => typeof upstream !== 'string')
  const viaSeeds = upstreams.filter((upstream) => isNamed(upstream, cacheViaSeeds))
  const servers = [s3Endpoint || ofS3 || ofAws || '', hub, ...viaSeeds.map(({ url }) => url.href)]
  const urls = servers.flatMap((server) => URL.parse(server.includes('://') ? server : `https://${server}`) ?? [])
  return [listed, ...urls.map((url) => `${url.hostname}:${portOf(url)}`)].join(',')
}

export function gossipSettings(
  config: AgentConfig,
  { advertise, tags, swarmPort, isSecured }: Found & { readonly swarmPort: number; readonly isSecured: boolean },
): GossipWorkerOptions {
  const file = (name: string): string => join(config.dataDirectory, 'gossip', name)
  return {
    name: config.name,
    bind: config.bind,
    advertise,
    join: config.join,
    port: config.gossipPort,
    swarmPort,
    tags,
    profile: config.gossipProfile,
    label: config.gossipLabel,
    isCompressing: config.gossipCompression,
    keyFile: config.encryptKeyFile === '' ? undefined : config.encryptKeyFile,
    isSecured,
    isForOwnUser: !config.isInsecure && (!isSecured || config.gossipEncryption !== 'required'),
    encryption: config.gossipEncryption,
    snapshotFile: config.snapshot ? file('snapshot') : undefined,
    generationFile: file('generation'),
    reconnectTimeoutMs: config.reconnectTimeoutMs,
    tombstoneTimeoutMs: config.tombstoneTimeoutMs,
    multicast: config.multicast ? { port: config.multicastPort, ttl: config.multicastTtl } : undefined,
    cluster: config.cluster,
    maxStandingLinks: config.maxOutboundMembers,
    discovery: discoveryOf(config, isSecured && isSeedBy(tags) ? swarmPort : undefined),
  }
}

/** Returns the settings of discovery, or undefined if it is off. It is always off on loopback, where there are no other nodes to find. */
function discoveryOf(config: AgentConfig, joinPort: number | undefined): DiscoverySettings | undefined {
  const { isDiscovering: isOn, discoveryPort: beaconPort, serfDiscover } = config
  if (isLoopback(config.bind) || (!isOn && serfDiscover === '')) return undefined
  return { isOn, beaconPort, joinPort, serfName: serfDiscover === '' ? undefined : serfDiscover }
}
