/**
 * The part of the dashboard that every agent runs: some counters, and the answers to two calls of other nodes' boards.
 *
 * The board itself is loaded when a viewer asks for it, and dropped when nobody has asked for a while. An agent that nobody looks at has
 * no timer and no data for it.
 */
import { remember } from '../../../core/lib/remember.ts'
import type { Asker } from '../../deliveries/orders/sight/viewers.ts'
import type { BoardFocus, BoardUpdate } from './board-data.ts'
import type { BoardParts } from './board-sources.ts'
import type { ClusterBoard } from './cluster-board.ts'
import type { RegistryBytes } from './board-calls.ts'

/** The board is dropped when no viewer has asked for so long. */
const UNWATCHED_MS = 60_000
/** Beyond this many boards, the one that was asked for least recently is dropped. */
const MAX_BOARDS = 8

export class BoardService {
  readonly #parts: BoardParts
  readonly #counted = { engineBytes: 0, cacheBytes: 0, cacheSavedBytes: 0 }
  /** By the serial number of their viewers' token. The operator's board has the empty key. */
  readonly #boards = new Map<string, Promise<ClusterBoard>>()
  #cancelDrop: () => void = () => undefined

  constructor(parts: BoardParts) {
    this.#parts = parts
    const { dataPlane, calls, deliveries } = parts
    calls.handleOnceLoaded(['board.registry', 'board.swarm'], async () => {
      const { BOARD_REGISTRY, BOARD_SWARM } = await import('./board-calls.ts')
      calls.handle(BOARD_REGISTRY, () => this.#registryBytes())
      calls.handle(BOARD_SWARM, async (params, from) => {
        const swarmId = deliveries.swarmOf(params.delivery, deliveries.viewers.ofCall(from, params))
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

  /** As `ClusterBoard.update`. At a member that is no seed, a token sees more than the operator does, and so has a board of its own. */
  async update(focus: BoardFocus, cursor: string | undefined, token?: Asker['signer']): Promise<BoardUpdate> {
    const { viewers } = this.#parts.deliveries
    const signer = viewers.seesAll(undefined) && viewers.seesAll(token) ? undefined : token
    const key = signer?.identity.serial ?? ''
    this.#cancelDrop()
    this.#cancelDrop = this.#parts.clock.schedule(UNWATCHED_MS, () => this.#boards.clear())
    const board = this.#boards.get(key) ?? this.#open(signer)
    remember(this.#boards, key, board, MAX_BOARDS)
    return (await board).update(focus, cursor)
  }

  async #open(signer: Asker['signer']): Promise<ClusterBoard> {
    const [{ ClusterBoard }, { agentSources }] = await Promise.all([import('./cluster-board.ts'), import('./board-sources.ts')])
    return new ClusterBoard(agentSources(this.#parts, signer))
  }

  async #registryBytes(): Promise<RegistryBytes> {
    const stats = await this.#parts.dataPlane.stats()
    return { ...this.#counted, registryBytes: stats['source.registryBytes'] ?? 0 }
  }
}
