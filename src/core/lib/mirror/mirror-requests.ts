/** The mirror's recent requests, as the agent gives them to `polycast image check` (docs/specs/12-images.md §8). */

export interface NotedRequest {
  /** The mirror's port at which the request arrived. */
  readonly port: number
  readonly method: string
  /** The path with its query. */
  readonly target: string
  /** The header User-Agent. */
  readonly client: string
  /** The header `polycast-engine`. */
  readonly engine?: string
  /** The HTTP status. It is missing while the response is under way, and if the response was cut short. */
  readonly status?: number
}

export interface NotedRequests {
  /** The number that the next request gets. */
  readonly next: number
  /** False if the mirror has already forgotten some of the requests that were asked for. */
  readonly isComplete: boolean
  readonly requests: readonly NotedRequest[]
}
