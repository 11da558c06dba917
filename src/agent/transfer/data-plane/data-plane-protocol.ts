/** The settings of the data plane's thread, and the calls that it may make to the main thread. Its own calls are those of `DataNode`. */
import type { Priority } from '../../../core/lib/priority.ts'
import type { LogFunction } from '../../monitoring/coded-log.ts'
import type { ThreadClaims } from '../../../system/memory/thread-claims.ts'
import type { RateMode } from '../../../core/multicast/packets/session-types.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import type { StoreLimits } from '../store/contract.ts'
import type { RangeSettings } from '../sources/ranges/range-reader.ts'
import type { Caller } from './plane-types.ts'
import type { SavedState } from './rest/saved-state.ts'
import type { StandingEvent } from '../../credentials/rights/member-limits.ts'
import type { ProxySettings } from '../sources/proxies/proxy.ts'
import { outboundAddress } from '../../../core/lib/outbound-address.ts'
import { formatAddress } from '../../../system/network/addresses.ts'

/** The settings that the worker starts with. */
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
  readonly threads: number
  readonly maxDirectoryFiles: number
  readonly stripes: number
  readonly maxNeighbours: number
  readonly uploadWindowBytes: number
  readonly requestTimeoutMs: number
  readonly stallTimeoutMs: number
  readonly uploadRateBytesPerSec: number
  readonly downloadRateBytesPerSec: number
  /** The limits on the traffic with other sites; 0 for none. */
  readonly offsiteBytesPerSec: { readonly upload: number; readonly download: number }
  /** The priority of contents whose users name none. */
  readonly priority: Priority
  readonly isCompressing: boolean
  readonly dialTimeoutMs: number
  /** The time without use after which the thread ends; 0 for never. */
  readonly restMs: number
  readonly multicast: MulticastSettings
  /** Set in a secured cluster. All links are then encrypted, and go only to nodes of that cluster. */
  readonly trust: TrustMaterial | undefined
  /** Without `trust`, links go only to programs of this user and of root. */
  readonly isForOwnUser?: boolean
  /** Set on a member that only connects outwards. */
  readonly outbound?: OutboundSettings
  readonly source: RangeSettings & { readonly maxConnections: number; readonly retries: number; readonly retryPauseMs: number }
}

/** The swarm address of the node with these settings; empty while it has none. */
export function ownSwarmAddress({ name, outbound, advertise, swarmPort }: WorkerOptions): string {
  if (outbound !== undefined) return outboundAddress(name)
  return advertise === '' ? '' : formatAddress(advertise, swarmPort)
}

export interface OutboundSettings {
  readonly proxies: ProxySettings
  /** The name of the member's site; empty if the site should be detected. */
  readonly site: string
  /** If set, the member reaches its seed only through this address, such as the near end of an ssh session. */
  readonly entrance?: {
    readonly host: string
    readonly port: number
    /** A Unix socket, which takes the place of the port. */
    readonly path?: string
  }
}

/** Everything that a thread of the data plane is given at its start. */
export interface NodeSettings extends WorkerOptions {
  /** The main thread holds the data directory's lock. */
  readonly isClaimed?: boolean
  /** The agent is starting. See `StoreOptions`. */
  readonly awaitsTrim?: boolean
  /** The main thread holds the port, so this thread may end for a rest. */
  readonly isHosted?: boolean
  /** The state that the previous thread saved. Undefined if the store has not been opened since the agent started. */
  readonly saved?: SavedState
}

/** The settings that can change while the worker runs. */
export type WorkerLimits = Pick<
  WorkerOptions,
  'zone' | 'storeLimits' | 'uploadRateBytesPerSec' | 'downloadRateBytesPerSec' | 'offsiteBytesPerSec' | 'priority' | 'multicast'
>

/** How contents are sent by multicast. */
export interface MulticastSettings {
  readonly isOn: boolean
  /** With `auto`, multicast is used only where it is measured to be faster than the swarm. */
  readonly use: 'auto' | 'always'
  /** Whether invitations are accepted. The sender sets a session's rate, so this node's download limit cannot apply to it. */
  readonly isReceiving: boolean
  /** A session begins when multicast reaches this many receivers that lack much of the content. */
  readonly minReceivers: number
  /** Contents smaller than this are sent by the swarm alone. */
  readonly minBytes: number
  readonly mode: RateMode
  /** The rate in mode `fixed`, and the highest rate in other modes; 0 if none is given. */
  readonly rateBytesPerSec: number
  /** The longest datagram, even if longer ones get through; 0 for no limit. */
  readonly datagramBytes: number
  /** The port of the groups. */
  readonly port: number
  readonly ttl: number
}

/** The object that the main thread serves to the data plane's thread. */
export interface DataNodeOwner {
  /** Answers a call of another node. */
  serve(method: string, params: unknown, from: Caller): Promise<unknown>
  /** Passes news of a standing link to gossip. */
  tellGossip(input: StandingEvent): void
  /** The store has dropped damaged chunks of a content. */
  damaged(id: string): void
  readonly log: LogFunction
  readonly holdMemory: ThreadClaims['hold']
  readonly releaseMemory: ThreadClaims['release']
}
