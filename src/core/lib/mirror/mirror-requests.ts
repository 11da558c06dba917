/** The mirror's recent requests, as the agent gives them to `polycast image check` (docs/specs/12-images.md §8). */

export interface NotedRequest {
  /** The mirror's port at which it arrived. */
  readonly port: number
  readonly method: string
  /** The path with its query. */
  readonly target: string
  /** The header User-Agent. */
  readonly client: string
  /** The header `polycast-engine`. */
  readonly engine?: string
  /** Missing while the answer is under way, and if it was cut short. */
  readonly status?: number
}

export interface NotedRequests {
  /** The number that the next request gets. */
  readonly next: number
  /** False if some of the wanted requests are forgotten. */
  readonly isComplete: boolean
  readonly requests: readonly NotedRequest[]
}
