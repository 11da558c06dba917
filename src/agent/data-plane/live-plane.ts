/**
 * The parts of chains as the main thread sees them. A part is a growing content whose author cuts the chunks itself, and whose receivers
 * may begin in the middle (docs/specs/16-chains.md §3). The data plane knows nothing of what is in the chunks.
 */
import type { WorkerThread } from '../worker-thread.ts'
import type { Ticket } from './data-plane.ts'
import type { DataPlaneEvent, WorkerMethods } from './worker-protocol.ts'

/** A part that comes to this node by its swarm. */
export interface FollowedPart {
  /** Resolves after `stop`; rejects with the reason where no more can come. */
  readonly ended: Promise<void>
  /** Chunks before this one are not wanted any more. */
  skipTo(chunk: number): void
  stop(): void
}

type Thread = Pick<WorkerThread<WorkerMethods, { readonly swarmPort: number }, DataPlaneEvent>, 'call'>
type ChunkListener = (chunk: number, bytes: Uint8Array) => void

export class LivePlane {
  readonly #thread: Thread
  readonly #withPass: (ticket: Ticket) => Ticket
  readonly #listeners: Map<number, ChunkListener> = new Map()
  #nextId = 1

  constructor(thread: Thread, withPass: (ticket: Ticket) => Ticket) {
    this.#thread = thread
    this.#withPass = withPass
  }

  /** Begins a part, pinned in the store, and gives its id. Errors: no-space, quota-exceeded. */
  open(name: string): Promise<string> {
    return this.#thread.call('openPart', { name })
  }

  /**
   * Signs and writes chunks. No other node gets them before they would survive a kill. After an error the part can only be closed.
   * Each chunk has a buffer of its own, which is empty afterwards.
   */
  append(id: string, chunks: readonly Uint8Array[]): Promise<void> {
    const buffers = chunks.map(({ buffer }) => buffer as ArrayBuffer)
    return this.#thread.call('appendPart', { id, chunks }, buffers)
  }

  /** Ends a part. It is sealed and synced, unless an append has failed. */
  close(id: string): Promise<void> {
    return this.#thread.call('closePart', { id })
  }

  /** Begins the swarm of a part that is open or sealed here; undefined for any other. */
  async share(id: string): Promise<Ticket | undefined> {
    const ticket = await this.#thread.call('sharePart', { id })
    return ticket && this.#withPass(ticket)
  }

  /** Joins the swarm of a part. Each chunk from `fromChunk` on is told once it is verified, in any order. */
  follow(ticket: Ticket, fromChunk: number, onChunk: ChunkListener): FollowedPart {
    const followId = this.#nextId++
    this.#listeners.set(followId, onChunk)
    // Where the worker has ended, `ended` says so.
    const move = (to: number): void => void this.#thread.call('moveFollow', { followId, fromChunk: to }).catch(() => undefined)
    return {
      ended: this.#thread.call('followPart', { followId, ticket, fromChunk }).finally(() => this.#listeners.delete(followId)),
      skipTo: move,
      stop: () => move(Infinity),
    }
  }

  /** Verified chunks from the disk: the first one, and those that follow it within `maxBytes`. None where the first one is not there. */
  read(id: string, firstChunk: number, maxBytes: number): Promise<Uint8Array[]> {
    return this.#thread.call('readPart', { id, firstChunk, maxBytes })
  }

  /** How much of a part is here, from its first chunk on and without a gap; undefined where the store does not know it. */
  measure(id: string): Promise<{ chunks: number; bytes: number } | undefined> {
    return this.#thread.call('measurePart', { id })
  }

  /** Removes a part, if it is there. */
  remove(id: string): Promise<void> {
    return this.#thread.call('removePart', { id })
  }

  /** Removes all parts but these: the others are left from an earlier run. */
  keepOnly(ids: readonly string[]): Promise<void> {
    return this.#thread.call('keepParts', { ids })
  }

  /** The worker has a chunk for a follower. */
  arrived({ followId, chunk, bytes }: Extract<DataPlaneEvent, { type: 'chunk' }>): void {
    this.#listeners.get(followId)?.(chunk, bytes)
  }
}
