/** Adds up the bytes of all live nodes' mirrors and caches. It asks a few in each round, so that a large cluster gets no burst of calls. */
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { Board } from './board-data.ts'
import type { BoardSources } from './board-sources.ts'
import type { RegistryBytes } from './board-calls.ts'

const MAX_ASKED_IN_A_ROUND = 16
/** A node is asked again after so long, or after so long for each node of the cluster if that is more. */
const AGAIN_MS = 5000
const AGAIN_MS_PER_NODE = 300

export class RegistryTally {
  readonly #sources: BoardSources
  readonly #asked: Map<string, { at: number; bytes: RegistryBytes | undefined }> = new Map()

  constructor(sources: BoardSources) {
    this.#sources = sources
  }

  /** Asks the nodes that were asked longest ago, and gives the sum of all last answers. Never rejects. */
  async round(): Promise<Board['registry']> {
    const sources = this.#sources
    const now = sources.clock.now()
    const names = new Set(sources.members().flatMap((member) => (isLive(member) && sources.versionOf(member.name) ? [member.name] : [])))
    for (const name of this.#asked.keys()) if (!names.has(name)) this.#asked.delete(name)
    const ageOf = (name: string): number => Math.abs(now - (this.#asked.get(name)?.at ?? 0))
    const due = [...names].filter((name) => !this.#asked.has(name) || ageOf(name) >= Math.max(AGAIN_MS, AGAIN_MS_PER_NODE * names.size))
    const asked = due.toSorted((a, b) => ageOf(b) - ageOf(a)).slice(0, MAX_ASKED_IN_A_ROUND)
    await Promise.all(asked.map((name) => this.#ask(name, now)))
    const sum = { engineBytes: 0, registryBytes: 0, cacheBytes: 0, cacheSavedBytes: 0, askedNodes: names.size, answeredNodes: 0 }
    for (const { bytes } of this.#asked.values()) {
      if (bytes === undefined) continue
      sum.engineBytes += bytes.engineBytes
      sum.registryBytes += bytes.registryBytes
      sum.cacheBytes += bytes.cacheBytes ?? 0
      sum.cacheSavedBytes += bytes.cacheSavedBytes ?? 0
      sum.answeredNodes++
    }
    return sum
  }

  async #ask(name: string, at: number): Promise<void> {
    // A node that does not answer keeps its last figures. The board says how many nodes have given any.
    const bytes = await this.#sources.registryBytes(name).catch(() => this.#asked.get(name)?.bytes)
    this.#asked.set(name, { at, bytes })
  }
}
