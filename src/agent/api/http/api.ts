/** The general types of the HTTP API, for the agent and for its clients. Plain data. */
import type { DestinationInfo } from '../../deliveries/orders/destinations/destination-info.ts'
import type { ContentInfo } from '../../transfer/store/content-info.ts'
import type { DeliveryInfo, GetInfo, TransferInfo } from '../../deliveries/orders/delivery-info.ts'
import type { ErrorBody } from '../../base/errors.ts'
import type { ListedMember } from './gossip-api.ts'

/** The body of every answer that is an error. */
export interface ErrorReply {
  error: ErrorBody
  /** With reply=end: the delivery or the get that ended with this error. */
  delivery?: DeliveryInfo
  get?: GetInfo
}

/** The answer of `GET /v1/agent`: facts about the node itself. */
export interface AgentInfo {
  name: string
  version: string
  nodeVersion: string
  pid: number
  /** Milliseconds since 1970. */
  startedAt: number
  isSeed: boolean
  tags: Record<string, string>
  /** `host:port` each. */
  addresses: {
    gossip: string
    swarm: string
    http: string
    /** The address of the image mirror, if there is one. */
    mirror?: string
    /** The address of the cache of models and packages, if it is on. */
    cache?: string
    /** The address for players and browsers, if there is one. */
    play?: string
  }
  /** The upstreams of the cache by their names, if it is on. */
  cache?: Record<string, string>
  dataDirectory: string
  /** Directories below which deliveries may be written here. */
  destRoots: string[]
}

/** How a request wants its answer: as a stream of events, as the final result alone, or as soon as the order has begun. */
export type ReplyMode = 'stream' | 'end' | 'start'

export interface MemberList {
  members: ListedMember[]
}

export interface ContentList {
  contents: ContentInfo[]
}

export interface DeliveryList {
  deliveries: DeliveryInfo[]
  transfers: TransferInfo[]
}

export interface GetList {
  gets: GetInfo[]
}

/** The result of a garbage collection. */
export interface GcResult {
  /** Contents removed. */
  removed: number
  bytes: number
}

/** The result of a verification. */
export interface VerifyResult {
  chunks: number
  /** Indexes of chunks whose bytes don't have their hash; they were dropped, and a get fetches them again. */
  bad: number[]
}

/** The answer of a route that changes something and has no result. */
export interface Done {
  isDone: true
}

export interface Health {
  status: 'ok'
}

/** How much the node may send to and take from peers and sources, bytes per second; 0 is no limit. */
export interface Rates {
  upload: number
  download: number
}

/** New rates, each written as for its option: `20mbit`, `10MB`, `0`. */
export interface RatesChange {
  upload?: string
  download?: string
}

/** The parts of `polycast support` that only the running agent has. Both are free of secrets. */
export interface SupportData {
  /** The effective configuration, as YAML. */
  config: string
  /** The last lines of the log, oldest first. */
  log: string[]
}

export interface Readiness {
  status: 'ready' | 'not-ready'
  /** Why the node is not ready. */
  reason?: string
}

/** `GET /v1/releases`. */
export interface DestinationList {
  destinations: DestinationInfo[]
}
