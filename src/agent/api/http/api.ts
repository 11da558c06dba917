/** The general types of the HTTP API, for the agent and for its clients. Plain data. */

/** The answer of `GET /v1/agent`: facts about the node itself. */
export interface AgentInfo {
  name: string
  version: string
  nodeVersion: string
  pid: number
  /** Milliseconds since 1970. */
  startedAt: number
  isSeed: boolean
  tags: Record<string, string>
  /** `host:port` each. */
  addresses: {
    gossip: string
    swarm: string
    http: string
    /** The address of the image mirror, if there is one. */
    mirror?: string
    /** The address of the cache of models and packages, if it is on. */
    cache?: string
    /** The address for players and browsers, if there is one. */
    play?: string
  }
  /** The upstreams of the cache by their names, if it is on. */
  cache?: Record<string, string>
  dataDirectory: string
  /** Directories below which deliveries may be written here. */
  destRoots: string[]
}

/** How a request wants its answer: as a stream of events, as the final result alone, or as soon as the order has begun. */
export type ReplyMode = 'stream' | 'end' | 'start'
