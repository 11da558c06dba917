/** The settings of the data plane's thread, and the calls that it may make to the main thread. Its own calls are those of `DataNode`. */
import type { RateMode } from '../../core/multicast/packets/session-types.ts'
import type { ErrorBody } from '../base/errors.ts'
import type { ProxySettings } from '../sources/proxy.ts'
import type { StoreLimits } from '../store/room.ts'
import type { TrustMaterial } from '../certificates/material.ts'
import type { Caller } from './data-plane.ts'

/** What the worker has to know from the start. */
export interface WorkerOptions {
  readonly dataDirectory: string
  readonly name: string
  readonly bind: string
  /** The host part of the address that others reach this node at; empty as long as there is none. */
  readonly advertise: string
  readonly swarmPort: number
  readonly zone: string
  readonly storeLimits: StoreLimits
  readonly partialKeepMs: number
  readonly stripes: number
  readonly maxNeighbours: number
  readonly uploadWindowBytes: number
  readonly requestTimeoutMs: number
  readonly stallTimeoutMs: number
  readonly uploadRateBytesPerSec: number
  readonly downloadRateBytesPerSec: number
  readonly dialTimeoutMs: number
  readonly multicast: MulticastSettings
  /** Of a node in a secured cluster: its links are encrypted, and it has none with others. */
  readonly trust: TrustMaterial | undefined
  readonly source: {
    readonly connectTimeoutMs: number
    readonly idleTimeoutMs: number
    readonly retries: number
    readonly retryPauseMs: number
    readonly maxRedirects: number
    readonly caFile: string
    readonly proxies: ProxySettings
  }
}

/** What can change while the worker runs. */
export type WorkerLimits = Pick<WorkerOptions, 'zone' | 'storeLimits' | 'uploadRateBytesPerSec' | 'downloadRateBytesPerSec' | 'multicast'>

/** How contents are sent by multicast. */
export interface MulticastSettings {
  readonly isOn: boolean
  /** Whether invitations are followed: a session's rate is its sender's, which a limit of this node cannot hold. */
  readonly isReceiving: boolean
  /** A session begins with so many receivers that multicast reaches and that lack much. */
  readonly minReceivers: number
  /** Contents of less go by the swarm alone. */
  readonly minBytes: number
  readonly mode: RateMode
  /** The rate of mode `fixed`, else the greatest one; 0 for none given. */
  readonly rateBytesPerSec: number
  /** Datagrams are no longer than this, whatever gets through; 0 for no such limit. */
  readonly datagramBytes: number
  /** The port of the groups. */
  readonly port: number
  readonly ttl: number
}

/** The object that the main thread serves to the data plane's thread. */
export interface DataNodeOwner {
  /** Answers a call of another node. */
  serve(method: string, params: unknown, from: Caller): Promise<unknown>
  log(level: 'info' | 'warn' | 'error', message: string, fields: Record<string, unknown>): void
  /** The data plane cannot go on. */
  failed(error: ErrorBody): void
}
