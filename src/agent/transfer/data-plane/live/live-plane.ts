/**
 * The parts of chains as the main thread sees them. A part is a growing content whose author cuts the chunks itself, and whose receivers
 * may begin in the middle (docs/specs/16-chains.md §3). The data plane does not look into the chunks.
 */
import { handOver, type Remote } from '../../../../system/threads/thread-port.ts'
import type { Ticket } from '../plane-types.ts'
import type { LiveParts } from './live-parts.ts'
import { Forwarder } from '../../../../system/threads/forwarder.ts'

/** A part that comes to this node by its swarm. */
export interface FollowedPart {
  /** Resolves after `stop`; rejects with the reason where no more can come. */
  readonly ended: Promise<void>
  /** Chunks before this one are not wanted any more. */
  skipTo(chunk: number): void
  stop(): void
}

type ChunkListener = (chunk: number, bytes: Uint8Array) => void

export class LivePlane extends Forwarder<Omit<LiveParts, 'append' | 'follow' | 'move'>> {
  readonly #parts: Pick<Remote<LiveParts>, 'call'>
  #nextId = 1

  constructor(parts: Pick<Remote<LiveParts>, 'call'>) {
    super((method, ...args) => parts.call(method, ...args))
    this.#parts = parts
  }

  /**
   * Signs and writes chunks. No other node gets them before they would survive a kill. After an error the part can only be closed.
   * Each chunk has a buffer of its own, which is empty afterwards.
   */
  append(id: string, chunks: readonly Uint8Array[]): Promise<void> {
    const buffers = chunks.map(({ buffer }) => buffer)
    return this.#parts.call('append', id, handOver(chunks, buffers))
  }

  /** Joins the swarm of a part. Each chunk from `fromChunk` on is told once it is verified, in any order. */
  follow(ticket: Ticket, fromChunk: number, onChunk: ChunkListener): FollowedPart {
    const followId = this.#nextId++
    // Where the worker has ended, `ended` says so.
    const move = (to: number): void => void this.#parts.call('move', followId, to).catch(() => undefined)
    return {
      ended: this.#parts.call('follow', followId, ticket, fromChunk, onChunk),
      skipTo: move,
      stop: () => move(Infinity),
    }
  }
}
