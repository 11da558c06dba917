/**
 * The agent's metrics for Prometheus: one table, and the registry made from it.
 *
 * `METRICS` has the name, labels and help of every metric, and docs/reference/metrics.md is generated from it. Label values come from
 * small fixed sets. A member's name, a URL or a content id would create an unbounded number of series.
 */

import { Counter, Gauge, Histogram, Registry } from 'prom-client'
import { ERRORS } from '../../system/error-table.ts'
import type { TalliedCode } from './log-tally.ts'

/** One row of the table. */
export interface MetricRow {
  readonly help: string
  readonly labels?: readonly string[]
  /**
   * The entry of `VALUES` for a counter's only label. Each value is served as 0 from the start, because `rate` misses an event that creates
   * its series.
   */
  readonly values?: keyof typeof VALUES
  /**
   * Set if the first label names a thing, such as a destination. Callers without a token get the series without that label, merged into
   * their sum or their minimum.
   */
  readonly unnamed?: 'sum' | 'min'
  /** Which of `BUCKETS` a histogram has. */
  readonly buckets?: keyof typeof BUCKETS
  /**
   * The key of `DataPlane.stats()`, `Gossip.gossipStats()`, `LiveService.stats()` or, after `rpc.`, the counters of Serf's RPC that
   * `applyStats` takes the value from.
   */
  readonly stat?: string
}

/** Upper bounds of histogram buckets in seconds: `short` for requests, `long` for operations that may take hours. */
export const BUCKETS = {
  short: [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
  long: [0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 900, 3600, 14_400],
} as const

/** The known values of labels. */
export const VALUES: Readonly<
  Record<'codes' | 'statuses' | 'calls' | 'deliveries' | 'receipts' | 'threads' | 'origins' | 'rebuilds' | 'answers', readonly string[]>
> = {
  codes: Object.keys(ERRORS),
  statuses: ['alive', 'suspect', 'dead', 'left'],
  calls: ['done', 'failed', 'timed-out', 'stopped', 'dropped', 'late'],
  deliveries: ['done', 'partial', 'failed', 'cancelled'],
  receipts: ['done', ...Object.keys(ERRORS)],
  // The usual statuses of registries. Any other status gets its series when it first occurs.
  answers: ['200', '206', '401', '403', '404', '429', '500', '502', '503', 'none'],
  origins: ['registry', 'peers', 'difference', 'disk'],
  rebuilds: ['done', 'slower', 'no-difference', 'overtaken', 'stalled', 'damaged', 'busy', 'failed'],
  threads: ['data', 'lane', 'multicast', 'layers'],
}

/** Every metric of the agent, by its name. */
export const METRICS = {
  polycast_build_info: { labels: ['version', 'node'], help: 'Always 1; the labels say which Polycast on which Node.' },
  process_cpu_seconds_total: { help: 'CPU time of the process, user and system, all threads.' },
  process_resident_memory_bytes: { help: 'Resident memory of the process.' },
  process_start_time_seconds: { help: 'When the process started, in seconds since 1970.' },
  polycast_errors_total: { labels: ['code'], values: 'codes', help: 'Operations that failed, by error code.' },
  polycast_log_lines_total: {
    labels: ['level', 'code'],
    help: 'Warnings and errors by their log code, even those that the option log-level hides. A code has no series before its first line.',
  },
  polycast_log_last_line_age_seconds: {
    labels: ['level', 'code'],
    help: 'Time since the last warning or error with a log code. Unlike a rate of the counter, it shows a first line too.',
  },
  polycast_thread_restarts_total: {
    labels: ['thread'],
    values: 'threads',
    help: 'Transfer threads that stopped answering and were replaced, by their kind.',
  },
  polycast_threads_blocked: { help: 'Transfer threads that stay in one system call, as on a dead disk.' },
  polycast_memory_budget_bytes: {
    help: "Memory that transfers and the cache's indexes may reserve together: the limit, less a fixed part.",
  },
  polycast_memory_reserved_bytes: { help: 'The part of that budget which is reserved.' },
  polycast_memory_waiting: { help: 'Readings, fetches, outputs and indexes that wait because that budget is spent.' },
  polycast_certificate_expiry_timestamp_seconds: {
    help: 'When the certificate of this node expires, in seconds since 1970; 0 in a cluster that is not secured.',
  },

  polycast_members: { labels: ['status'], help: 'Members that this node knows, itself included, by status.' },
  polycast_seeds: { labels: ['status'], help: 'Seeds that this node knows, by status; a part of polycast_members.' },
  polycast_standing_links: {
    stat: 'outbound.links',
    help: 'On a seed: its links with outbound members. On an outbound member: 1 while it has a link to a seed, else 0.',
  },
  polycast_member_changes_total: { labels: ['status'], values: 'statuses', help: 'Members that changed to a status, as this node saw it.' },
  polycast_event_handler_calls_total: {
    labels: ['result'],
    values: 'calls',
    help: 'Calls of event handlers, by result: done, failed, timed-out, stopped; dropped and late are calls that were skipped because the handler was slow.',
  },

  polycast_lost_events_total: { help: 'Events that this node was told of without their payload, which could not be fetched.' },
  polycast_gossip_packets_sent_total: { stat: 'traffic.packetsSent', help: 'Packets of gossip sent.' },
  polycast_gossip_packets_received_total: { stat: 'traffic.packetsReceived', help: 'Packets of gossip received.' },
  polycast_gossip_sent_bytes_total: { stat: 'traffic.packetBytesSent', help: 'Payload of the packets of gossip sent.' },
  polycast_gossip_received_bytes_total: { stat: 'traffic.packetBytesReceived', help: 'Payload of the packets of gossip received.' },
  polycast_gossip_stream_sent_bytes_total: {
    stat: 'traffic.streamBytesSent',
    help: 'Bytes of gossip sent over TCP: whole tables, large messages, probes where packets fail.',
  },
  polycast_gossip_unreadable_packets_total: {
    stat: 'traffic.unreadablePackets',
    help: 'Packets of gossip that could not be read: another key, another label, or broken.',
  },
  polycast_gossip_health_score: {
    stat: 'serf.healthScore',
    help: 'How much this node doubts its own health, 0 to 7. It rises with failed probes, and when this node or its peers are late.',
  },
  polycast_serf_rpc_connections_total: { stat: 'rpc.accepted', help: "Connections accepted from Serf's tools." },
  polycast_serf_rpc_refused_connections_total: {
    stat: 'rpc.refused',
    help: "Connections of Serf's tools refused because there were too many.",
  },
  polycast_serf_rpc_requests_total: { stat: 'rpc.requests', help: "Commands of Serf's tools carried out." },
  polycast_serf_rpc_malformed_connections_total: {
    stat: 'rpc.malformed',
    help: "Connections of Serf's tools ended because their input was not Serf's protocol.",
  },
  polycast_serf_rpc_late_connections_total: {
    stat: 'rpc.late',
    help: "Connections of Serf's tools ended because the client did not authenticate in time.",
  },
  polycast_serf_rpc_slow_connections_total: {
    stat: 'rpc.closedForQueue',
    help: "Connections of Serf's tools ended because the client did not read.",
  },
  polycast_serf_rpc_refused_streams_total: {
    stat: 'rpc.refusedStreams',
    help: "Streams, monitors and queries of Serf's tools refused because there were too many.",
  },
  polycast_serf_rpc_forgotten_queries_total: {
    stat: 'rpc.forgottenQueries',
    help: "Queries passed to Serf's tools that were forgotten before they were answered, because there were too many.",
  },
  polycast_multicast_events_sent_total: {
    stat: 'tree.multicastsSent',
    help: 'Events and queries of this node that went to many members in one datagram.',
  },
  polycast_multicast_events_received_total: {
    stat: 'tree.multicastsReceived',
    help: 'Events and queries of other members that came by multicast.',
  },
  polycast_event_payloads_sent_total: {
    stat: 'tree.payloadsSent',
    help: 'Events and queries sent to single members: passed on along the tree, or sent again.',
  },

  polycast_swarm_sent_bytes_total: { stat: 'swarm.sentBytes', help: 'Bytes of chunks sent to peers, before compression.' },
  polycast_swarm_received_bytes_total: { stat: 'swarm.receivedBytes', help: 'Bytes of chunks received from peers, after decompression.' },
  polycast_swarm_duplicate_bytes_total: { stat: 'swarm.duplicateBytes', help: 'Bytes of chunks received that were here already.' },
  polycast_swarm_bad_bytes_total: {
    stat: 'swarm.badBytes',
    help: 'Bytes of chunks that did not have their hash; their senders were dropped. Wrong chunks of a rebuilt layer count too.',
  },
  polycast_compression_input_bytes_total: {
    stat: 'compression.inputBytes',
    help: 'Bytes that this node has compressed. Runs that it passes on as they came do not count.',
  },
  polycast_compression_saved_bytes_total: {
    stat: 'compression.savedBytes',
    help: 'Bytes that compression has saved of those that this node sent, to peers and by multicast.',
  },
  polycast_swarm_dropped_peers_total: { stat: 'swarm.droppedPeers', help: 'Peers dropped because they sent wrong data or none.' },
  polycast_swarm_connections: { stat: 'swarm.connections', help: 'Open connections with peers.' },
  polycast_lanes: { stat: 'swarm.lanes', help: 'Threads that carry the bytes of large contents now. The option threads is their limit.' },
  polycast_swarm_neighbours: { stat: 'swarm.neighbours', help: 'Peers that contents are exchanged with, counted once for each content.' },
  polycast_link_sent_bytes_total: {
    stat: 'link.sentBytes',
    help: 'Bytes written to connections with peers: chunks, their frames and all messages.',
  },
  polycast_link_received_bytes_total: {
    stat: 'link.receivedBytes',
    help: 'Bytes read from connections with peers: chunks, their frames and all messages.',
  },
  polycast_swarms: { stat: 'swarm.active', help: 'Contents that are being sent or received.' },

  polycast_multicast_sent_sessions_total: { stat: 'multicast.sentSessions', help: 'Multicast sessions that this node sent.' },
  polycast_multicast_sent_bytes_total: {
    stat: 'multicast.sentBytes',
    help: 'Bytes of datagrams sent by multicast, parity and repeats included; they are part of polycast_swarm_sent_bytes_total.',
  },
  polycast_multicast_source_packets_total: {
    stat: 'multicast.sourcePackets',
    help: 'Datagrams of contents sent by multicast for the first time.',
  },
  polycast_multicast_proactive_packets_total: {
    stat: 'multicast.proactivePackets',
    help: 'Datagrams of parity sent by multicast unasked, according to the measured loss.',
  },
  polycast_multicast_repair_packets_total: {
    stat: 'multicast.repairPackets',
    help: 'Datagrams sent by multicast because a receiver lacked some.',
  },
  polycast_multicast_received_sessions_total: {
    stat: 'multicast.receivedSessions',
    help: 'Multicast sessions that this node was invited to and joined.',
  },
  polycast_multicast_received_bytes_total: {
    stat: 'multicast.receivedBytes',
    help: 'Bytes of missing chunks that came by multicast; they are part of polycast_swarm_received_bytes_total.',
  },
  polycast_multicast_received_blocks_total: {
    stat: 'multicast.receivedBlocks',
    help: 'Blocks of multicast sessions received, restored where packets were lost.',
  },
  polycast_multicast_given_up_blocks_total: {
    stat: 'multicast.givenUpBlocks',
    help: 'Blocks of multicast sessions that did not come. Their chunks come by the swarm.',
  },
  polycast_multicast_reached_members: { stat: 'reach.members', help: 'Members that say that multicast of this node reaches them.' },
  polycast_multicast_beacons_refused_total: {
    stat: 'reach.refusedBeacons',
    help: 'Beacons refused: not sealed by a key of this cluster, malformed, repeated, or for an interface that is gone.',
  },
  polycast_multicast_forgotten_nodes_total: {
    stat: 'reach.forgottenNodes',
    help: 'Nodes of a network that were forgotten because there were more than are kept.',
  },
  polycast_multicast_beacons_sent_total: {
    stat: 'reach.sentPackets',
    help: 'Beacons and events sent by multicast, by broadcast, and as answers to beacons.',
  },
  polycast_multicast_beacon_sent_bytes_total: {
    stat: 'reach.sentBytes',
    help: 'Bytes of beacons and events sent by multicast, by broadcast, and as answers to beacons.',
  },
  polycast_store_contents: { stat: 'store.contents', help: 'Contents in the store, complete and partial.' },
  polycast_store_bytes: { stat: 'store.bytes', help: 'Bytes of disk that contents and retained values of topics take, or will need.' },
  polycast_store_image_bytes: {
    stat: 'store.imageBytes',
    help: 'Bytes of disk that contents of container images take in the store, or will need; a part of polycast_store_bytes.',
  },
  polycast_store_quota_bytes: {
    stat: 'store.quotaBytes',
    help: 'The option quota in bytes, even if it is a share of the disk; 0 is no limit.',
  },
  polycast_disk_free_bytes: { help: 'Bytes that the agent may still write to the disk of its data directory.' },
  polycast_disk_size_bytes: {
    help: 'Size of the disk of the data directory, without the room that is reserved for root; 0 if it is not known.',
  },
  polycast_store_reused_bytes_total: {
    stat: 'store.reusedBytes',
    help: 'Bytes that new contents took from others in the store instead of the network.',
  },
  polycast_store_damaged_chunks_total: {
    stat: 'store.damagedChunks',
    help: 'Chunks that were found damaged in the store. They are fetched again when they are needed; a count that grows points at the disk.',
  },
  polycast_store_evicted_contents_total: { stat: 'store.evictedContents', help: 'Contents evicted to make room.' },

  polycast_source_fetches_total: { stat: 'source.fetches', help: 'Fetches from sources that were started.' },
  polycast_source_received_bytes_total: { stat: 'source.receivedBytes', help: 'Bytes received from sources.' },
  polycast_registry_received_bytes_total: {
    stat: 'source.registryBytes',
    help: 'Bytes of blobs received from registries. They count as received from sources, too.',
  },
  polycast_source_retries_total: { stat: 'source.retries', help: 'Attempts after the first, over all fetches.' },

  polycast_deliveries_total: {
    labels: ['result'],
    values: 'deliveries',
    help: 'Deliveries ordered at this node that ended, by result: done, partial, failed or cancelled.',
  },
  polycast_deliveries_running: { help: 'Deliveries ordered at this node that are running.' },
  polycast_deliveries_held: {
    labels: ['reason'],
    help: 'Deliveries that are held up, by reason: paused for failures or by an operator, a step is unconfirmed, no-driver, or a standing order has lapsed. Each standby counts a delivery that has no coordinator.',
  },
  polycast_offsite_upload_seconds_total: {
    stat: 'offsite.uploadSeconds',
    help: 'Time that the uploads to other sites need at the limit of offsite-rate or site-rate. A rate of 1 means that the limit is used up.',
  },
  polycast_offsite_download_seconds_total: { stat: 'offsite.downloadSeconds', help: 'The same for the downloads from other sites.' },
  polycast_inventory_machines: {
    labels: ['status', 'version'],
    help: 'On a seed of a secured cluster: the machines of the inventory, by status (alive, stopped, dead, absent) and by the version of their agents.',
  },
  polycast_release_machines: {
    labels: ['dest', 'state'],
    unnamed: 'sum',
    help: 'On such a seed: the machines that are to run a release at a destination, by state: desired, lacking or unknown. At most 100 destinations are served.',
  },
  polycast_release_lacking_since_timestamp_seconds: {
    labels: ['dest'],
    unnamed: 'min',
    help: 'On such a seed: when the oldest release was ordered that some machine still lacks, in seconds since 1970. It is missing if none lacks one.',
  },
  polycast_delivery_duration_seconds: { buckets: 'long', help: 'Time from the order of a delivery to its last receipt.' },
  polycast_receipts_total: {
    labels: ['result'],
    values: 'receipts',
    help: 'Receipts of members for deliveries ordered at this node, by result: done or the error code.',
  },
  polycast_failed_receipts_total: {
    help: 'Receipts that report a failure, as one series. Those of cancelled or superseded deliveries, and of members that have left, do not count.',
  },

  polycast_mirror_bytes_total: {
    labels: ['from'],
    values: 'origins',
    help: "Bytes of blobs given to container engines, by where they came from: their registry, other nodes, an older layer and a difference, or this node's disk.",
  },
  polycast_mirror_rebuilds_total: {
    labels: ['outcome'],
    values: 'rebuilds',
    help: 'Attempts to rebuild a layer from an older build. With every outcome but done, the layer or its rest came whole. overtaken means that the layer was complete, or no longer needed, before the rebuild ended.',
  },
  polycast_mirror_first_byte_seconds: {
    buckets: 'long',
    help: 'Time from the request of a container engine for a blob to its first byte.',
  },
  polycast_mirror_last_byte_seconds: {
    buckets: 'long',
    help: 'Time from the request of a container engine for a blob to its last byte. It includes the time that engines take to unpack.',
  },
  polycast_mirror_requests_total: {
    labels: ['kind', 'code'],
    help: 'Requests to the mirror of images, by kind (ping, manifest, blob, tags, referrers, other) and HTTP status; 499 is a client that left.',
  },
  polycast_cache_requests_total: {
    labels: ['upstream', 'code'],
    unnamed: 'sum',
    help: 'Requests to the cache of models and packages, by upstream (none for a refused one) and HTTP status; 499 is a client that left.',
  },
  polycast_cache_bytes_total: {
    labels: ['upstream', 'from'],
    unnamed: 'sum',
    help: "Bytes given to clients of the cache, by where they came from: passed on without the cluster, read from the upstream for the cluster, from other nodes (peers), or from this node's disk. The last two are the bytes saved.",
  },
  polycast_cache_stale_answers_total: {
    help: 'Requests to the cache that got the last answer of their upstream, because it was silent, busy or broken.',
  },
  polycast_registry_requests_total: {
    labels: ['code'],
    values: 'answers',
    help: 'Requests of this agent to registries for manifests, rights and tokens, by HTTP status; none is one without an answer. Blobs count as fetches from sources.',
  },
  polycast_mirror_stale_tags_total: { help: 'Tags resolved by the last answer of their registry, because it was silent.' },
  polycast_mirror_refused_total: { help: 'Requests to the mirror of images whose credential the registry did not take.' },

  polycast_topic_published_messages_total: { stat: 'live.published', help: 'Messages that this node has published.' },
  polycast_topic_delivered_messages_total: { stat: 'live.delivered', help: 'Messages that were handed to subscribers of this node.' },
  polycast_topic_missed_messages_total: { stat: 'live.missed', help: 'Messages that this node told its subscribers they have missed.' },
  polycast_topic_subscribers: { stat: 'live.subscribers', help: 'Subscribers that are connected to this node.' },
  polycast_stream_viewers: {
    stat: 'live.viewers',
    help: 'Players that are connected to this node; all players of one HLS list count as one.',
  },
  polycast_stream_skips_total: { stat: 'live.skips', help: 'Times that a player fell behind and skipped to a key frame.' },
  polycast_live_delay_seconds: {
    stat: 'live.delaySeconds',
    help: 'Age of the last batch on arrival here, for the topic or stream where that is greatest.',
  },
  polycast_live_swarm_bytes_total: {
    stat: 'live.swarmBytes',
    help: 'Bytes of topics and streams that came by swarms and their multicast sessions.',
  },
  polycast_live_broadcast_bytes_total: { stat: 'live.broadcastBytes', help: 'Bytes of topics that came by the broadcast trees.' },
  polycast_live_pushed_bytes_total: { stat: 'live.pushedBytes', help: 'Bytes of topics that their publishers sent directly.' },
  polycast_live_requested_bytes_total: {
    stat: 'live.requestedBytes',
    help: 'Bytes of topics and streams that this node asked for: history and repairs.',
  },

  polycast_http_requests_total: { labels: ['method', 'route', 'status'], help: 'Requests to the HTTP API.' },
  polycast_http_request_duration_seconds: {
    labels: ['method', 'route'],
    buckets: 'short',
    help: "Time from a request's head to the end of its answer.",
  },
} as const

export type MetricName = keyof typeof METRICS

export const METRIC_NAMES = Object.keys(METRICS) as readonly MetricName[]

/** The data plane's counters, by the keys that the rows name in `stat`. */
export type DataPlaneStats = Record<
  Exclude<
    StatKey,
    `serf.${string}` | `outbound.${string}` | `traffic.${string}` | `rpc.${string}` | `tree.${string}` | `reach.${string}` | keyof LiveStats
  >,
  number
>

/** The counters of topics and streams. */
export type LiveStats = Record<Extract<StatKey, `live.${string}`>, number>

type StatKey = Extract<(typeof METRICS)[MetricName], { readonly stat: string }>['stat']

/** The labels of one metric, with their values. */
export type Labels<Name extends MetricName> = (typeof METRICS)[Name] extends { readonly labels: readonly (infer Label extends string)[] }
  ? Record<Label, string>
  : Record<string, never>

/** The row of one metric, with its type. As is the custom of Prometheus, the name of a counter ends in `_total`. */
export function metricRow(name: MetricName): MetricRow & { readonly type: 'counter' | 'gauge' | 'histogram' } {
  const row: MetricRow = METRICS[name]
  return { ...row, type: name.endsWith('_total') ? 'counter' : row.buckets === undefined ? 'gauge' : 'histogram' }
}

/** The metrics of one agent, in a registry of their own. */
export class Metrics {
  readonly #registry = new Registry()

  constructor(version: string) {
    for (const name of METRIC_NAMES) this.#register(name)
    this.set('polycast_build_info', 1, { version, node: process.version })
    this.set('process_start_time_seconds', Math.round(Date.now() / 1000 - process.uptime()))
  }

  /** Removes all series of a gauge whose labels come and go. */
  clear(name: MetricName): void {
    this.#registry.getSingleMetric(name)!.reset()
  }

  /** Adds to a counter, or records one observation of a histogram. */
  add<Name extends MetricName>(name: Name, value: number, labels?: Labels<Name>): void {
    const metric = this.#registry.getSingleMetric(name) as Counter | Histogram
    if (metric instanceof Histogram) metric.observe(labels ?? {}, value)
    else metric.inc(labels ?? {}, value)
  }

  /** Sets a gauge, or a counter without labels whose total is kept elsewhere. */
  set<Name extends MetricName>(name: Name, value: number, labels?: Labels<Name>): void {
    const metric = this.#registry.getSingleMetric(name) as Counter | Gauge
    if (metric instanceof Gauge) return metric.set(labels ?? {}, value)
    metric.reset()
    metric.inc(Math.max(0, value))
  }

  /** Copies values from a part's statistics. Keys without a metric are ignored. */
  applyStats(stats: Readonly<Record<string, number>> = {}): void {
    for (const name of METRIC_NAMES) {
      const { stat } = metricRow(name)
      const value = stat === undefined ? undefined : stats[stat]
      if (value !== undefined && Number.isFinite(value)) this.set(name, value)
    }
  }

  /** Copies the counts of the log's codes. */
  applyLogCodes(codes: readonly TalliedCode[]): void {
    this.#registry.getSingleMetric('polycast_log_lines_total')!.reset()
    for (const { level, code, lines, ageMs } of codes) {
      this.add('polycast_log_lines_total', lines, { level, code })
      this.set('polycast_log_last_line_age_seconds', Math.floor(ageMs / 1000), { level, code })
    }
  }

  /** The answer of /metrics. Without `hasNames` it has no label that names a thing. */
  async render(hasNames: boolean = true): Promise<{ text: string; contentType: string }> {
    const cpu = process.cpuUsage()
    this.set('process_cpu_seconds_total', (cpu.user + cpu.system) / 1e6)
    this.set('process_resident_memory_bytes', process.memoryUsage.rss())
    const registry = hasNames ? this.#registry : await this.#withoutNames()
    return { text: await registry.metrics(), contentType: registry.contentType }
  }

  async #withoutNames(): Promise<Registry> {
    const registry = new Registry()
    for (const name of METRIC_NAMES) {
      const metric = this.#registry.getSingleMetric(name)!
      const { type, help, labels = [], unnamed } = metricRow(name)
      if (unnamed === undefined) {
        registry.registerMetric(metric)
        continue
      }
      const labelNames = labels.slice(1)
      const merged = new (type === 'gauge' ? Gauge : Counter)({ name, help, labelNames, registers: [] })
      const groups = Map.groupBy((await metric.get()).values, (series) => JSON.stringify(labelNames.map((label) => series.labels[label])))
      for (const group of groups.values()) {
        const values = group.map(({ value }) => value)
        const kept = Object.fromEntries(labelNames.map((label) => [label, group[0]!.labels[label]!]))
        merged.inc(kept, unnamed === 'min' ? Math.min(...values) : values.reduce((sum, value) => sum + value))
      }
      // A metric without labels would be served as 0 although it has no value.
      if (groups.size > 0) registry.registerMetric(merged)
    }
    return registry
  }

  #register(name: MetricName): Counter | Gauge | Histogram {
    const { type, help, labels = [], values, buckets } = metricRow(name)
    const common = { name, help, labelNames: labels, registers: [this.#registry] }
    if (buckets !== undefined) return new Histogram({ ...common, buckets: [...BUCKETS[buckets]] })
    if (type === 'gauge') return new Gauge(common)
    const counter = new Counter(common)
    for (const value of values === undefined ? [] : VALUES[values]) counter.inc({ [labels[0]!]: value }, 0)
    return counter
  }
}
