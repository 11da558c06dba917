/**
 * The part of the dashboard that every agent runs: some counters, and the answers to two calls of other nodes' boards.
 *
 * The board itself is loaded when a viewer asks for it, and dropped when nobody has asked for a while. An agent that nobody looks at has
 * no timer and no data for it.
 */
import type { BoardFocus, BoardUpdate } from './board-data.ts'
import type { BoardParts } from './board-sources.ts'
import type { ClusterBoard } from './cluster-board.ts'
import type { RegistryBytes } from './board-calls.ts'

/** The board is dropped when no viewer has asked for so long. */
const UNWATCHED_MS = 60_000

export class BoardService {
  readonly #parts: BoardParts
  readonly #counted = { engineBytes: 0, cacheBytes: 0, cacheSavedBytes: 0 }
  #board: Promise<ClusterBoard> | undefined
  #cancelDrop: () => void = () => undefined

  constructor(parts: BoardParts) {
    this.#parts = parts
    const { dataPlane, calls, deliveries } = parts
    calls.handleOnceLoaded(['board.registry', 'board.swarm'], async () => {
      const { BOARD_REGISTRY, BOARD_SWARM } = await import('./board-calls.ts')
      calls.handle(BOARD_REGISTRY, () => this.#registryBytes())
      calls.handle(BOARD_SWARM, async ({ delivery }) => {
        const swarmId = deliveries.swarmOf(delivery)
        const swarm = swarmId === undefined ? undefined : await dataPlane.swarmDetail(swarmId)
        return swarm === undefined ? {} : { swarm }
      })
    })
  }

  /** Counts bytes that the mirror has given to a container engine. */
  countEngineBytes(bytes: number): void {
    this.#counted.engineBytes += bytes
  }

  /** Counts bytes that the cache has given to a client. `isSaved`: the upstream has not sent them for this request. */
  countCacheBytes(bytes: number, isSaved: boolean): void {
    this.#counted.cacheBytes += bytes
    if (isSaved) this.#counted.cacheSavedBytes += bytes
  }

  /** As `ClusterBoard.update`. */
  async update(focus: BoardFocus, cursor: string | undefined): Promise<BoardUpdate> {
    this.#cancelDrop()
    this.#cancelDrop = this.#parts.clock.schedule(UNWATCHED_MS, () => (this.#board = undefined))
    this.#board ??= this.#open()
    return (await this.#board).update(focus, cursor)
  }

  async #open(): Promise<ClusterBoard> {
    const [{ ClusterBoard }, { agentSources }] = await Promise.all([import('./cluster-board.ts'), import('./board-sources.ts')])
    return new ClusterBoard(agentSources(this.#parts))
  }

  async #registryBytes(): Promise<RegistryBytes> {
    const stats = await this.#parts.dataPlane.stats()
    return { ...this.#counted, registryBytes: stats['source.registryBytes'] ?? 0 }
  }
}
