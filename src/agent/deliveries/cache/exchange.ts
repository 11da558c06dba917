/** One request to the cache with its response. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Budget } from '../../../system/memory/memory-budget.ts'
import { Reservation } from '../../../system/memory/reservation.ts'
import type { RequestHeaders } from './cache-headers.ts'
import type { CacheTarget } from './cache-target.ts'

/** Where the bytes of an answer came from: passed on without the cluster, read for the cluster, other nodes, or this node's disk. */
export type CacheOrigin = 'passed' | 'upstream' | 'peers' | 'disk'

/** A request that is to go to an upstream, for a client of this node or of another member. */
export interface Asking {
  readonly target: CacheTarget
  /** The client's headers, as they go to the upstream. */
  readonly headers: RequestHeaders
  /** Aborts when the client has left. */
  readonly left: AbortSignal
}

export interface WithMemory {
  /** The memory reserved for holding an index. If the reservation is refused, the upstream is asked again once memory is available. */
  readonly memory: Reservation
}

/** A request whose answer is read from the upstream. It may have no client, if the answer is only to be kept. */
export interface Reading extends Asking, WithMemory {
  readonly request: Pick<IncomingMessage, 'method'>
  /** The answer is kept only if it has this version. */
  readonly onlyVersion?: string
}

export interface Exchange extends Reading {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Counts bytes of the body. */
  readonly gave: (from: CacheOrigin, bytes: number) => void
}

/** Runs `attempt` with a reservation from the budget, and again after each wait for memory. */
export async function withMemory<T extends Asking>(
  budget: Budget,
  asking: T,
  attempt: (held: T & WithMemory) => Promise<void>,
): Promise<void> {
  const memory = new Reservation(budget)
  await memory.run(() => attempt({ ...asking, memory }), asking.left).finally(() => memory.release())
}
