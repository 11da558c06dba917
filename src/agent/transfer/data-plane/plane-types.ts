/** The values that the main thread and the data plane's thread exchange. Other folders import the types from `data-plane.ts`. */
import type { Allowing } from '../../../core/lib/hazards/hazard-table.ts'
import type { Priority, Yielding } from '../../../core/lib/priority.ts'
import type { SourceTls } from '../sources/source-tls.ts'
import type { MemberLimits } from '../../credentials/rights/member-limits.ts'
import type { SourceChoice } from '../../../outputs/source-choice.ts'
import type { Listing, SignObjects } from '../sources/kinds/listed-source.ts'

/** All that a node needs in order to fetch a content. It holds no credential of the source. */
export interface Ticket {
  /** In hex. It is the growing id if the ticket was made while the content was being published, and the content id otherwise. */
  swarmId: string
  /** Swarm addresses (`host:port`) of the trackers, in the order in which they are tried. */
  trackers: readonly string[]
  /** The content's name for people: the base name of a file or directory. */
  name: string
  /** Base64 of the growing header, or of the root, so that a receiver can start at once. */
  header?: string
  /** The disk space that a sparse content takes, if that is known to be less than its length. */
  diskBytes?: number
  /** How long to wait for an announced invitation to a multicast session before asking peers for chunks. */
  multicastWaitMs?: number
  /** Hex. In a secured cluster peers serve only the members that have it. */
  pass?: string
}

/** A content that others may fetch already, while its source may still be being read. */
export interface PublishedContent {
  ticket: Ticket
  /** One sentence for each part of the source that was left out, with the reason. */
  warnings?: readonly string[]
  /** The version that a URL's source had when the reading began, as `publishIfChanged` takes it. Absent if the source names none. */
  version?: string
  /** Resolves if the reading goes on under another version than `version`, as at a mirror. Otherwise it never settles. */
  otherVersion?: Promise<void>
  /** Resolves once the whole source has been read, with the version that the source had by then. Rejects with a PolycastError. */
  sealed: Promise<{ contentId: string; totalBytes: number; version?: string }>
}

/** How far one transfer into the store is. */
export interface TransferProgress {
  haveBytes: number
  /** Undefined as long as nobody knows it. */
  totalBytes: number | undefined
  /** Bytes of chunks that came over the network in this transfer. */
  receivedBytes: number
  /** The part of `receivedBytes` that compression has kept off the links. */
  savedBytes: number
  /** The part of `receivedBytes` that came by multicast. */
  multicastBytes: number
  /** Bytes of chunks taken from other contents of this node's store. */
  reusedBytes: number
  peers: number
}

/** The progress of a transfer that has not begun. */
export const NO_PROGRESS: TransferProgress = {
  haveBytes: 0,
  totalBytes: undefined,
  receivedBytes: 0,
  savedBytes: 0,
  multicastBytes: 0,
  reusedBytes: 0,
  peers: 0,
}

/** `isHeldUpHere`: the transfer waits for this node's disk or memory, so a pause is not the fault of other nodes. */
export type ProgressListener = (progress: TransferProgress, isHeldUpHere: boolean) => void

/** The result of a transfer. */
export interface CompletedTransfer extends Readonly<
  Pick<TransferProgress, 'receivedBytes' | 'savedBytes' | 'multicastBytes' | 'reusedBytes'>
> {
  readonly contentId: string
  readonly totalBytes: number
}

/** One content on its way into the store. */
export interface Transfer {
  /** Settles once every chunk is in the store, verified and synced; rejects with a PolycastError. */
  readonly done: Promise<CompletedTransfer>
  /** Calls back on every progress. The returned function unsubscribes. */
  onProgress(listener: ProgressListener): () => void
  /** Cancels the transfer, and `done` rejects with `cancelled`. Received chunks stay in the store. */
  cancel(): void
}

/** Bytes of a content that this node makes itself while it fetches it. */
export interface ContentSupply {
  /**
   * Adds the next bytes and takes over their buffer. They are verified like those of peers, and gaps are allowed. Resolves when more can be
   * taken, with false if no more are needed.
   */
  add(offset: number, bytes: Uint8Array): Promise<boolean>
  /** Ends the supply. The rest of the content comes from other nodes. */
  end(): void
}

/** How far one peer of a swarm is, as its tracker was told. */
export interface SwarmPeerProgress {
  /** The node's name. */
  name: string
  /** The swarm address, `host:port`. */
  address: string
  haveBytes: number
  isComplete: boolean
}

/**
 * Gets the bytes that this node has sent since the watch began, and the progress of each peer. A new count is also reported before a call
 * of another node is served. Such a report may name no peers.
 */
export type SwarmListener = (progress: { sentBytes: number; peers: SwarmPeerProgress[] }) => void

/** A node that hears this one by multicast. */
export interface ReachedNode {
  readonly name: string
  /** The interface of this node that reaches it. `family` is that of the addresses there. */
  readonly interface: string
  readonly family: 4 | 6
  /** The longest UDP payload that reaches it. */
  readonly datagramBytes: number
}

/**
 * The source of a content. With `isKept` the bytes are copied into the store, because the client may delete the source once it was read.
 * With `hasTimes` the tree of a directory records each entry's modification time. With `isFresh` all its files are read, also those
 * that seem unchanged. `orderedAt` is set when a path is read again for an earlier order, and is that order's time in ms since 1970.
 * If the path has changed since and may be half-written, the publication fails with `path-changed` (sources/finished-source.ts).
 */
export type PublishInput =
  | ({
      path: string
      isKept?: boolean
      isFresh?: boolean
      hasTimes?: boolean
      choice?: SourceChoice
      orderedAt?: number
    } & Allowing)
  | UrlInput

export interface FetchOptions {
  /** The content is fetched for container images. If it is new to the store, it may be evicted when the disk gets full. */
  readonly isForImages?: boolean
  /** The real path that the content will be written to. The files that are there may hold most of it. */
  readonly dest?: string
  /** The id of the order that wants the content, for `lookAhead`. */
  readonly orderId?: string
  /** The ticket must lead to the content's head, even if the content is whole here. Its id alone proves no access. */
  readonly needsPass?: boolean
}

/** All bytes of a short content, which have the digest that was announced. */
export interface VerifiedContent {
  readonly contentId: string
  readonly bytes: Uint8Array
}

/** A URL that is to be published. */
export interface UrlInput {
  readonly url: string
  readonly headers?: Readonly<Record<string, string>>
  readonly tls?: SourceTls
  /** See `UrlSource`. */
  readonly memberSources?: string
  /** The `sha256:…`, `sha512:…` or `blake3:…` that the bytes must have. On a mismatch the content is never sealed. */
  readonly digest?: string
  /** The version that the source must have, from its first byte to its last. Otherwise the reading fails with `source-changed`. */
  readonly version?: string
  /** Whether the URL is a file for the cache of models and packages, rather than a blob of a registry. */
  readonly isForCache?: boolean
  /** The URL works more than once, if the source has been read before. */
  readonly isReusable?: boolean
  /** The expected length, if it is known together with the digest. */
  readonly bytes?: number
  /**
   * Ids of local contents that hold some of the bytes at the same offsets. Those bytes are not read from the source. It needs `digest`, or
   * `partsVersion`.
   */
  readonly parts?: readonly string[]
  /** The version that the parts were read from. They are used only if the source still has it. */
  readonly partsVersion?: string
  /** Called for a source with `digest` that is short enough to be read whole, before the store has it. Storing it may still fail. */
  readonly onVerified?: (content: VerifiedContent) => void
  /** The objects of a URL whose kind is listed. */
  readonly listing?: Listing
  /** Signs objects of the listing whose signatures the store has refused. */
  readonly signAgain?: SignObjects
}

export interface PublishOptions {
  /** See `NewContent`. */
  readonly sentFrom?: string
  readonly name?: string
  /** Decides the publication's place in the queue for memory. */
  readonly priority?: Priority
  /** The approximate number of receivers. */
  readonly receivers?: number
  /** The content is published for container images rather than for a delivery. See `FetchOptions`. */
  readonly isForImages?: boolean
}

/** The node that a call came from. */
export interface Caller {
  name: string
  /** The swarm address, `host:port`. */
  address: string
  /** Whether the caller's certificate has the role seed. A tag would prove nothing, because any member may set one. */
  hasSeedRole?: boolean
  /** The tags in the caller's certificate. They take precedence over the tags that it announces. */
  fixedTags?: Readonly<Record<string, string>>
  /** Set if the caller's certificate is that of a limited member. */
  limits?: MemberLimits
}

/**
 * The result of a new connection to a node's port for deliveries. `refused`: the host answers, but nothing listens. `unreachable`: there is
 * no route to the host. `silent`: connecting timed out. `closed`: it connected, but the other end did not identify itself as that node.
 */
export interface PortAnswer {
  readonly result: 'answered' | 'refused' | 'unreachable' | 'silent' | 'closed'
  /** The reason in words, unless the result is `answered`. */
  readonly reason: string
}

/** A content that goes to or from other nodes at the moment, or that somebody waits for. */
export interface SwarmUnderWay {
  readonly swarmId: string
  readonly name: string
  /** The bytes of the content that this node has. */
  readonly haveBytes: number
  readonly totalBytes?: number
  /** Both rates are averages over the last seconds. */
  readonly sentBytesPerSec: number
  readonly receivedBytesPerSec: number
  /** The estimated time until the content is here, or on the tracker until the slowest receiver has it. */
  readonly leftMs?: number
  /** Topics and live streams have no priority. */
  readonly priority?: Priority
  /** Set while this node holds the transfer back. */
  readonly yielding?: Yielding
  readonly isForImages?: true
}

/** The rate of this node's last transfer to a member. */
export interface LinkRate {
  readonly member: string
  readonly bytesPerSec: number
  readonly bytes: number
  /** When the transfer's last bytes arrived, ms since 1970. */
  readonly at: number
}

/** Bytes of chunks that this node has got from a peer, and given to it. */
export interface PeerExchange {
  readonly name: string
  readonly receivedBytes: number
  readonly sentBytes: number
}

/** This node's part in the swarm of one content. */
export interface SwarmDetail {
  /** The chunks that the manifest has so far. */
  readonly chunkCount: number
  readonly haveChunks: number
  /** The chunks in equal parts, a digit each: 0 if none of the part is here, 9 if all of it is. */
  readonly parts: string
  readonly multicastBytes: number
  readonly reusedBytes: number
  /** The peers with the most bytes. */
  readonly peers: readonly PeerExchange[]
  readonly unlistedPeers: number
}

export interface CallOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal
  /** The name of the member to call. If a different member answers at the address, the call is not made. */
  readonly member?: string
  /** If set, the call fails with `not-a-seed` unless the member's certificate has the role seed. */
  readonly needsSeedRole?: boolean
  /** The values that each tag in the member's certificate may have. Any other value fails the call with `tag-not-certified`. */
  readonly allowedTags?: Readonly<Record<string, readonly string[]>>
}
