/**
 * The data plane as the main thread sees it: publishing, fetching, storing and writing out contents, and calls from node
 * to node. It says nothing about who the receivers of a delivery are, nor about how bytes travel: the first is the
 * delivery service's matter, the second the swarm's, which runs behind this interface in a worker thread.
 */

import type { OutputRequest, OutputResult } from './output-request.ts'
import type { ListedPrefix } from './prefix-source.ts'
import type { ContentInfo } from '../store/content-info.ts'

/** All that a node needs in order to fetch a content. It holds no credential of the source. */
export interface Ticket {
  /** Hex. The growing id while the content was being published when the ticket was made, else the content id. */
  swarmId: string
  /** Swarm addresses (`host:port`) of the nodes that give out neighbours, the first one first. */
  trackers: string[]
  /** What the content is called for people: a file's or a directory's base name. */
  name: string
  /** Base64 of the growing header, or of the root, so that a receiver can start at once. */
  header?: string
  /** Bytes of disk that it takes, where that is known to be less than its length: it has holes. */
  diskBytes?: number
  /** An invitation to a multicast session is on its way: wait so long for it before asking others for chunks, ms. */
  multicastWaitMs?: number
  /** Hex. In a secured cluster peers serve only the members that have it. */
  pass?: string
}

/** A content that others may fetch already, while its source may still be being read. */
export interface PublishedContent {
  ticket: Ticket
  /** What of the source was left out, and why: a sentence each. */
  warnings?: readonly string[]
  /** The version that a URL's source has begun to give, as `publishIfChanged` takes it; none where the source names no version. */
  version?: string
  /** Settles once the whole source was read, with the version that it was by then; rejects with a PolycastError. */
  sealed: Promise<{ contentId: string; totalBytes: number; version?: string }>
}

/** How far one transfer into the store is. */
export interface TransferProgress {
  haveBytes: number
  /** Undefined as long as nobody knows it. */
  totalBytes: number | undefined
  /** Bytes of chunks that came over the network in this transfer. */
  receivedBytes: number
  /** Of these, bytes that came by multicast. */
  multicastBytes: number
  /** Bytes of chunks taken from other contents of this node's store. */
  reusedBytes: number
  peers: number
}

/** `isWaitingForDisk`: chunks have come that are not written or synced yet, so a pause is not the fault of other nodes. */
export type ProgressListener = (progress: TransferProgress, isWaitingForDisk: boolean) => void

/** The result of a transfer. The counts are those of `TransferProgress`. */
export interface CompletedTransfer {
  readonly contentId: string
  readonly totalBytes: number
  readonly receivedBytes: number
  readonly multicastBytes: number
  readonly reusedBytes: number
}

/** One content on its way into the store. */
export interface Transfer {
  /** Settles once every chunk is in the store, verified and synced; rejects with a PolycastError. */
  readonly done: Promise<CompletedTransfer>
  /** Calls back on every progress; the function returned ends it. */
  onProgress(listener: ProgressListener): () => void
  /** Gives the transfer up: `done` rejects with `cancelled`; what was received stays in the store. */
  cancel(): void
}

/** Bytes of a content that this node makes itself while it fetches it. */
export interface ContentSupply {
  /** The next bytes, verified like those of other nodes; any may be left out. Their buffer is taken over. Resolves when more can be taken, with false when nothing more is needed. */
  add(offset: number, bytes: Uint8Array): Promise<boolean>
  /** The rest comes from other nodes. */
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

/** Gets the bytes that this node has sent since the watch began, and the progress of each peer. */
export type SwarmListener = (progress: { sentBytes: number; peers: SwarmPeerProgress[] }) => void

/** A node that hears this one by multicast. */
export interface ReachedNode {
  readonly name: string
  /** The interface of this node that it is reached by, and the family of the addresses there. */
  readonly interface: string
  readonly family: 4 | 6
  /** The longest datagram that gets there, UDP payload, bytes. */
  readonly datagramBytes: number
}

/**
 * Where a content is to be published from. `isKept`: its bytes come into the store, for whoever ordered it may delete the source once it was read.
 * `hasTimes`: the tree of a directory tells when each entry was last changed.
 */
export type PublishInput = { path: string; isKept?: boolean; hasTimes?: boolean } | UrlInput

/** A URL that is to be published. */
export interface UrlInput {
  readonly url: string
  readonly headers?: Readonly<Record<string, string>>
  /** `sha256:…`, `sha512:…` or `blake3:…` that the whole must have; without it nobody gets the last bytes as a whole content. */
  readonly digest?: string
  /** How long it is, where whoever knows the digest knows that too. */
  readonly bytes?: number
  /** With a digest: contents of this node, by id, that have some of its bytes at the same places; these are not read from the source again. */
  readonly parts?: readonly string[]
  /** The URL is a prefix of S3, and these are its objects. */
  readonly prefix?: ListedPrefix
}

export interface PublishOptions {
  readonly name?: string
  /** How many nodes are to have it, about. */
  readonly receivers?: number
  /** For container images, and no delivery: see `fetch`. */
  readonly isForImages?: boolean
}

/** The node that a call came from. */
export interface Caller {
  name: string
  /** The swarm address, `host:port`. */
  address: string
  /** Its certificate has the role seed. A tag proves nothing: any member may set one. */
  hasSeedRole?: boolean
}

/**
 * What came of a new connection to a node's port for deliveries. `refused`: the host answers, and nothing listens; `unreachable`: there is no
 * way to the host; `silent`: no connection came about in time; `closed`: one did, and whoever is there is not that node, or did not say so.
 */
export interface PortAnswer {
  readonly result: 'answered' | 'refused' | 'unreachable' | 'silent' | 'closed'
  /** In words, where it is not answered. */
  readonly reason: string
}

/** A content that goes to or from other nodes at the moment, or that somebody waits for. */
export interface SwarmUnderWay {
  readonly swarmId: string
  readonly name: string
  /** Of it, here. */
  readonly haveBytes: number
  readonly totalBytes?: number
  /** Over the last seconds. */
  readonly sentBytesPerSec: number
  readonly receivedBytesPerSec: number
  /** Until all is here; where this node hands it out, until the slowest receiver has it. */
  readonly leftMs?: number
}

/** How fast a link of this node carried what it sent last to a member. */
export interface LinkRate {
  readonly member: string
  readonly bytesPerSec: number
  readonly bytes: number
  /** When the last of it arrived, ms since 1970. */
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
  /** The name of the member that is meant: another one that answers at the address is not called. */
  readonly member?: string
  /** The call is made only if the member's certificate has the role seed; else it fails with `not-a-seed`. */
  readonly needsSeedRole?: boolean
}

/**
 * Operations on the contents of this node's store. A new one needs three edits: here, in `StoreOperations`, and in the fake of the
 * tests. The client forwards each of them to the data plane's thread by its name.
 */
export interface ContentOperations {
  /** Rejects with `no-space` where a content will not fit on the disk of a destination that is not the store's. */
  checkRoom(ticket: Ticket, dest: string): Promise<void>
  /** Writes a complete content to a path outside of the store: aside, then renamed. */
  output(contentId: string, dest: string, request: OutputRequest): Promise<OutputResult>
  /**
   * Bytes of a content whose chunks are here, verified where they do not lie in the store. With `arriving`, which gives it up, those that are on their
   * way here are waited for, and wanted next; at the end of the content there are fewer, once that is known to be its end. What lies in the store from
   * before is verified then, too. Rejects with `content-incomplete`, or why no more comes. With `isEager` only the first byte is waited for, and as
   * many are given as are here: none at the end.
   */
  read(contentId: string, offset: number, length: number, arriving?: AbortSignal, isEager?: boolean): Promise<Uint8Array>
  contents(): Promise<ContentInfo[]>
  /** What goes to or from other nodes at the moment. */
  underWay(): Promise<SwarmUnderWay[]>
  /** This node's part in a swarm that runs, or in one of the last that have ended. */
  swarmDetail(swarmId: string): Promise<SwarmDetail | undefined>
  /** Finds by content id, growing id, or a unique prefix of at least 8 hex digits. */
  content(id: string): Promise<ContentInfo | undefined>
  pin(id: string): Promise<void>
  unpin(id: string): Promise<void>
  /** Whether layers of images are made from this one, so that it is to stay longer than others. */
  setImageBase(id: string, isBase: boolean): Promise<void>
  remove(id: string, options?: { force?: boolean }): Promise<void>
  gc(needed: readonly string[]): Promise<{ removed: number; bytes: number }>
  verify(id: string): Promise<{ chunks: number; bad: number[] }>
}

/** Contents and transfers of this node, and calls to others. */
export interface DataPlane extends ContentOperations {
  /** The TCP port that peers connect to. */
  readonly swarmPort: number
  /**
   * Reads a path or URL into the store while others may fetch it. Every call reads its source. Orders for one URL share a reading
   * one level up, in `UrlReadings`, which knows how fresh each order needs the content to be.
   */
  publish(input: PublishInput, options: PublishOptions): Promise<PublishedContent>
  /** The same for a URL or a directory, unless that still has the version that is held: then undefined. It is asked once either way. */
  publishIfChanged(input: PublishInput, held: string, options?: PublishOptions): Promise<PublishedContent | undefined>
  /** Publishes what this node makes, while it is being made; an error of the maker ends the content. */
  publishMade(pieces: AsyncIterable<Uint8Array>, options: PublishOptions): Promise<PublishedContent>
  /** A ticket of this node as others need it: with a pass, in a secured cluster. Tickets of `publish` have theirs. */
  withPass(ticket: Ticket): Ticket
  /** Relays a content through the swarm into the store. With `isForImages` it goes when the disk gets full, unless it was here before. */
  fetch(ticket: Ticket, options?: { readonly isForImages?: boolean }): Transfer
  /** Begins to give bytes of a content that is being fetched. Until that ends, other nodes are asked only for what was left out or is wrong. */
  supply(swarmId: string): ContentSupply
  /** Follows a swarm of which this node is the tracker; the function returned ends it. */
  watchSwarm(swarmId: string, listener: SwarmListener): () => void
  /**
   * A delivery of a content is under way here until the function returned is called: the store keeps the content, and what this node sends of it
   * is held to the delivery's rate, 0 for none. Of several deliveries the highest rate counts.
   */
  beginDelivery(swarmId: string, bytesPerSec: number): () => void
  /** Calls a method of the node at a swarm address; rejects with `member-unreachable`, or with the PolycastError that the other side raised. */
  call(address: string, method: string, params: unknown, options: CallOptions): Promise<unknown>
  /** Declares a method that other nodes may call; what the handler raises goes back to the caller. */
  onCall(method: string, handler: (params: unknown, from: Caller) => Promise<unknown>): void
  /** Counters and gauges by name, for the metrics. */
  stats(): Promise<Record<string, number>>
  close(): Promise<void>
}
