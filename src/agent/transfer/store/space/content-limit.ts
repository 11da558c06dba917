/**
 * Fits the number of contents to the memory, because each content has its objects in memory for as long as the store is open.
 *
 * A store may have more contents than that at its start, since the memory limit may have shrunk. The least recently used ones are then left
 * on the disk as its surplus, and cost only their journal records. They cannot be removed at once, because the store opens before the
 * agent knows which contents its orders need.
 */
import { addTo, removeFrom } from '../../../../core/lib/multimaps.ts'
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import type { ContentRecord } from '../journal.ts'
import type { LastVersions } from './last-versions.ts'

/** The most contents with any memory. Each also costs time at the start. */
const MAX_CONTENTS = 25_000
/** A content takes about 8 KiB, and all together get a quarter of the spare memory. The budget of transfers has the rest. */
const SPARE_BYTES_PER_CONTENT = 4 * 8192
/** The share of the contents that may be last versions at paths. They are not evicted for their number, and must leave room for others. */
export const PATHS_SHARE = 0.4

/** The most contents that a store keeps under a memory limit, by default that of this process. */
export function maxContents(limitBytes?: number): number {
  return Math.min(MAX_CONTENTS, Math.floor(spareMemoryBytes(limitBytes) / SPARE_BYTES_PER_CONTENT))
}

/** The contents that were found at the start and not taken into the store's table. */
export class Surplus {
  /** By swarm id. A content that the journal does not know has no record. */
  readonly records: Map<string, ContentRecord | undefined> = new Map()
  readonly #byContentId: Map<string, Set<string>> = new Map()

  /** Takes the ids beyond `limit`, and returns the others. Pinned contents and last versions are never taken. */
  takeFrom(ids: string[], records: ReadonlyMap<string, ContentRecord>, versions: LastVersions, limit: number): string[] {
    if (ids.length <= limit) return ids
    const mayGo = (id: string): boolean => {
      const { isPinned = false, contentId = '' } = records.get(id) ?? {}
      return !isPinned && versions.of(contentId)?.laterVersions !== 0
    }
    const oldestFirst = ids.filter(mayGo).sort((a, b) => (records.get(a)?.usedAt ?? 0) - (records.get(b)?.usedAt ?? 0))
    for (const id of oldestFirst.slice(0, ids.length - limit)) {
      const record = records.get(id)
      this.records.set(id, record)
      if (record?.contentId !== undefined && record.contentId !== id) addTo(this.#byContentId, record.contentId, id)
    }
    return ids.filter((id) => !this.records.has(id))
  }

  /** The swarm ids of the contents with a swarm id or content id. */
  idsOf(eitherId: string): string[] {
    return [...(this.records.has(eitherId) ? [eitherId] : []), ...(this.#byContentId.get(eitherId) ?? [])]
  }

  delete(id: string): void {
    removeFrom(this.#byContentId, this.records.get(id)?.contentId ?? '', id)
    this.records.delete(id)
  }
}
