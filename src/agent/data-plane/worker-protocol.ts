/**
 * What the main thread and the data plane's worker say to each other: calls by method name with an id, their results, and
 * events. Plain values only, for they are copied from thread to thread.
 */
import type { RateMode } from '../../core/multicast/session-types.ts'
import type { ErrorBody } from '../errors.ts'
import type { ProxySettings } from '../sources/proxy.ts'
import type { StoreLimits } from '../store/room.ts'
import type { TrustMaterial } from '../trust/material.ts'
import type { FromAnyWorker, WorkerCall } from '../worker-thread.ts'
import type {
  Caller,
  ContentInfo,
  LinkRate,
  PortAnswer,
  PublishInput,
  PublishOptions,
  ReachedNode,
  SwarmDetail,
  SwarmPeerProgress,
  SwarmUnderWay,
  Ticket,
  TransferProgress,
} from './data-plane.ts'
import type { MemberPlace } from './member-places.ts'
import type { OutputRequest, OutputResult } from './placing.ts'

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

export interface CompletedTransfer {
  readonly contentId: string
  readonly totalBytes: number
  readonly receivedBytes: number
  readonly multicastBytes: number
  readonly reusedBytes: number
}

/** A content whose bytes come by the calls `feed` and `endFeed`. */
export interface FedInput {
  readonly feedId: number
}

/** Method → parameters and result. */
export interface WorkerMethods {
  publish: {
    params: { input: PublishInput | FedInput; publishId: number; held?: string } & PublishOptions
    /** Undefined where the source still has the version that is held. */
    result: { ticket: Ticket; warnings: readonly string[]; version?: string } | undefined
  }
  /** The next bytes of a content that the main thread makes. Answered when they were used; false when nobody wants more. */
  feed: { params: { feedId: number; bytes: Uint8Array }; result: boolean }
  endFeed: { params: { feedId: number; error?: ErrorBody }; result: void }
  fetch: { params: { ticket: Ticket; transferId: number; isForImages?: boolean }; result: CompletedTransfer }
  /** The main thread makes bytes of a content that is being fetched. */
  beginSupply: { params: { supplyId: number; swarmId: string }; result: void }
  /** Answered when more can be taken; false when nothing more is needed. */
  supply: { params: { supplyId: number; offset: number; bytes: Uint8Array }; result: boolean }
  endSupply: { params: { supplyId: number }; result: void }
  /** The parts of chains: see `LivePlane`. */
  openPart: { params: { name: string }; result: string }
  appendPart: { params: { id: string; chunks: readonly Uint8Array[] }; result: void }
  closePart: { params: { id: string }; result: void }
  sharePart: { params: { id: string }; result: Ticket | undefined }
  followPart: { params: { followId: number; ticket: Ticket; fromChunk: number }; result: void }
  /** Infinity ends the following. */
  moveFollow: { params: { followId: number; fromChunk: number }; result: void }
  readPart: { params: { id: string; firstChunk: number; maxBytes: number }; result: Uint8Array[] }
  measurePart: { params: { id: string }; result: { chunks: number; bytes: number } | undefined }
  removePart: { params: { id: string }; result: void }
  keepParts: { params: { ids: readonly string[] }; result: void }
  cancelFetch: { params: { transferId: number }; result: void }
  watchSwarm: { params: { swarmId: string; watchId: number }; result: void }
  unwatchSwarm: { params: { watchId: number }; result: void }
  beginRate: { params: { rateId: number; swarmId: string; bytesPerSec: number }; result: void }
  endRate: { params: { rateId: number }; result: void }
  checkRoom: { params: { ticket: Ticket; dest: string }; result: void }
  output: { params: { contentId: string; dest: string; request: OutputRequest }; result: OutputResult }
  /** With a `callId`, which `cancelCall` takes, it waits for bytes that are on their way here. */
  read: { params: { contentId: string; offset: number; length: number; callId?: number; isEager?: boolean }; result: Uint8Array }
  contents: { params: null; result: ContentInfo[] }
  underWay: { params: null; result: SwarmUnderWay[] }
  swarmDetail: { params: { swarmId: string }; result: SwarmDetail | undefined }
  content: { params: { id: string }; result: ContentInfo | undefined }
  pin: { params: { id: string }; result: void }
  unpin: { params: { id: string }; result: void }
  setImageBase: { params: { id: string; isBase: boolean }; result: void }
  remove: { params: { id: string; force: boolean }; result: void }
  gc: { params: { needed: readonly string[] }; result: { removed: number; bytes: number } }
  verify: { params: { id: string }; result: { chunks: number; bad: number[] } }
  call: {
    params: {
      address: string
      member?: string
      needsSeedRole?: boolean
      method: string
      params: unknown
      timeoutMs: number
      callId: number
    }
    result: unknown
  }
  /** Others reach this node at another address from now on. */
  setAddress: { params: { address: string }; result: void }
  setLimits: { params: WorkerLimits; result: void }
  /** Links of those who are not trusted any more end at once. */
  setTrust: { params: { trust: TrustMaterial }; result: void }
  /** Members whose address is new. */
  noteMembers: { params: { members: readonly MemberPlace[] }; result: void }
  tryPort: { params: { address: string; name: string; timeoutMs: number }; result: PortAnswer }
  linkRates: { params: null; result: LinkRate[] }
  cancelCall: { params: { callId: number }; result: void }
  /** Whom multicast reaches from here, and the keys of the group, the primary one first; none where gossip is not encrypted. */
  setMulticast: { params: { reached: readonly ReachedNode[]; keys: readonly Uint8Array[] }; result: void }
  stats: { params: null; result: Record<string, number> }
  close: { params: null; result: void }
}

export type WorkerMethod = keyof WorkerMethods

export type ToWorker =
  | WorkerCall<WorkerMethod>
  /** The main thread's answer to an event `incoming-call`. */
  | { readonly type: 'answer'; readonly id: number; readonly result: unknown; readonly error?: ErrorBody }

export type FromWorker = FromAnyWorker<{ readonly swarmPort: number }> | DataPlaneEvent

export type DataPlaneEvent =
  | {
      readonly type: 'sealed'
      readonly publishId: number
      readonly contentId: string
      readonly totalBytes: number
      readonly version?: string
    }
  | { readonly type: 'publish-failed'; readonly publishId: number; readonly error: ErrorBody }
  | { readonly type: 'progress'; readonly transferId: number; readonly progress: TransferProgress; readonly isWaitingForDisk: boolean }
  | { readonly type: 'chunk'; readonly followId: number; readonly chunk: number; readonly bytes: Uint8Array }
  | { readonly type: 'swarm'; readonly watchId: number; readonly sentBytes: number; readonly peers: SwarmPeerProgress[] }
  | { readonly type: 'incoming-call'; readonly id: number; readonly method: string; readonly params: unknown; readonly from: Caller }
  | { readonly type: 'log'; readonly level: 'info' | 'warn' | 'error'; readonly message: string; readonly fields: Record<string, unknown> }
