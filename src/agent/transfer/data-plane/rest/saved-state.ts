/** The state that outlives the data plane's thread. The main thread answers from it during a rest, and gives it to the next thread. */
import type { DataPlaneStats } from '../../../monitoring/metrics.ts'
import type { ContentInfo } from '../../store/content-info.ts'
import type { LinkRate, SwarmDetail } from '../plane-types.ts'
import type { TransferFacts } from '../meters/transfer-facts.ts'
import type { KeptFindings } from '../multicast/network-findings.ts'

export interface SavedState {
  readonly stats: DataPlaneStats
  readonly contents: ContentInfo[]
  /** Whether the store has contents of images that it would evict if the disk got full. */
  readonly canEvictImages: boolean
  /** See `Store.setOtherBytes`. */
  readonly otherBytes: number
  readonly transfers: TransferFacts[]
  /** By swarm id, as are `passes`. */
  readonly details: ReadonlyMap<string, SwarmDetail>
  /** The passes of this node's tickets. Without them it could not serve its contents in a secured cluster. */
  readonly passes: ReadonlyMap<string, readonly string[]>
  readonly linkRates: LinkRate[]
  /** Whether multicast or the swarm was faster, and the rates that sessions have found. */
  readonly findings: KeptFindings
}

const NO_STATS: DataPlaneStats = {
  'swarm.connections': 0,
  'offsite.uploadSeconds': 0,
  'offsite.downloadSeconds': 0,
  'swarm.lanes': 0,
  'swarm.neighbours': 0,
  'swarm.active': 0,
  'store.contents': 0,
  'store.bytes': 0,
  'store.imageBytes': 0,
  'store.quotaBytes': 0,
  'swarm.sentBytes': 0,
  'swarm.receivedBytes': 0,
  'swarm.duplicateBytes': 0,
  'swarm.badBytes': 0,
  'swarm.droppedPeers': 0,
  'compression.inputBytes': 0,
  'compression.savedBytes': 0,
  'link.sentBytes': 0,
  'link.receivedBytes': 0,
  'multicast.sentSessions': 0,
  'multicast.sentBytes': 0,
  'multicast.sourcePackets': 0,
  'multicast.proactivePackets': 0,
  'multicast.repairPackets': 0,
  'multicast.receivedSessions': 0,
  'multicast.receivedBytes': 0,
  'multicast.receivedBlocks': 0,
  'multicast.givenUpBlocks': 0,
  'store.reusedBytes': 0,
  'store.damagedChunks': 0,
  'store.evictedContents': 0,
  'source.fetches': 0,
  'source.receivedBytes': 0,
  'source.registryBytes': 0,
  'source.retries': 0,
}

/** The state of a node whose thread has not run yet. */
export const INITIAL_STATE: SavedState = {
  stats: NO_STATS,
  contents: [],
  canEvictImages: false,
  otherBytes: 0,
  transfers: [],
  details: new Map(),
  passes: new Map(),
  linkRates: [],
  findings: [],
}
