/**
 * The data plane as the main thread sees it: publishing, fetching, storing and writing out contents, and calls between nodes. The delivery
 * service chooses the receivers of a delivery. The swarm moves the bytes, and runs behind this interface in a worker thread.
 */

import type { Methods } from '../../base/threads/forwarder.ts'
import type { MemberPlace } from './links/member-places.ts'
import type {
  Caller,
  CallOptions,
  ContentSupply,
  FetchOptions,
  PublishedContent,
  PublishInput,
  PublishOptions,
  SwarmListener,
  Ticket,
  Transfer,
} from './plane-types.ts'
import type { StoreOperations } from './store-operations.ts'

export type * from './plane-types.ts'

/** Contents and transfers of this node, and calls to others. */
export interface DataPlane extends Methods<StoreOperations> {
  /** The TCP port that peers connect to. */
  readonly swarmPort: number
  /**
   * Reads a path or URL into the store while others may fetch it. Every call reads its source. Orders for one URL share a reading
   * one level up, in `UrlResolver`, which knows how fresh each order needs the content to be.
   */
  publish(input: PublishInput, options: PublishOptions): Promise<PublishedContent>
  /** Like `publish` for a URL or a directory, but returns undefined if that still has the version `held`. The source is asked only once. */
  publishIfChanged(input: PublishInput, held: string, options?: PublishOptions): Promise<PublishedContent | undefined>
  /** Publishes bytes while this node produces them. An error of the producer ends the content. */
  publishMade(pieces: AsyncIterable<Uint8Array>, options: PublishOptions): Promise<PublishedContent>
  /** A ticket of this node as others need it: with a pass, in a secured cluster. Tickets of `publish` have theirs. */
  withPass(ticket: Ticket): Ticket
  /** Fetches a content through the swarm into the store. */
  fetch(ticket: Ticket, options?: FetchOptions): Transfer
  /** Begins to supply bytes of a content that is being fetched. Until that ends, peers are asked only for skipped or wrong chunks. */
  supply(swarmId: string): ContentSupply
  /** Follows a swarm of which this node is the tracker. The store keeps its content until the returned function is called. */
  watchSwarm(swarmId: string, listener: SwarmListener): () => void
  /**
   * Marks a delivery of a content as running until the returned function is called. The store keeps the content, and this node sends it at
   * no more than the delivery's rate (0 for no limit). With several deliveries the highest rate counts.
   */
  beginDelivery(swarmId: string, bytesPerSec: number): () => void
  /**
   * Calls a method of the node at a swarm address; rejects with `member-unreachable`, or with the PolycastError that the other side raised.
   */
  call(address: string, method: string, params: unknown, options: CallOptions): Promise<unknown>
  /** A hint that these members will be called soon. If this node's thread has to start for that, theirs start at the same time. */
  expectCalls(members: readonly MemberPlace[]): void
  /** Resolves once the thread runs. A caller that notes the time of its next call awaits this first. */
  awake(): Promise<void>
  /** Declares a method that other nodes may call. An error of the handler goes back to the caller. */
  onCall(method: string, handler: (params: unknown, from: Caller) => Promise<unknown>): void
  /** Counters and gauges by name, for the metrics. */
  stats(): Promise<Record<string, number>>
  close(): Promise<void>
}
