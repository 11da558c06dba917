/** One request to the cache with its response. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Reservation } from '../../base/memory/reservation.ts'
import type { RequestHeaders } from './cache-headers.ts'
import type { CacheTarget } from './cache-target.ts'

/** Where the bytes of an answer came from: passed on without the cluster, read for the cluster, other nodes, or this node's disk. */
export type CacheOrigin = 'passed' | 'upstream' | 'peers' | 'disk'

export interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly target: CacheTarget
  /** The client's headers, as they go to the upstream. */
  readonly headers: RequestHeaders
  /** Aborts when the client has left. */
  readonly left: AbortSignal
  /** Resolves when the earlier answers on the connection are over, or the client has left. apt sends requests without waiting for them. */
  readonly turn: Promise<void>
  /** For an index. If it refuses, the upstream is asked again once the memory is there. */
  readonly memory: Reservation
  /** Counts bytes of the body. */
  readonly gave: (from: CacheOrigin, bytes: number) => void
}
