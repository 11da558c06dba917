/**
 * Finds the chunks of an upload that its client has brought before. The plan for a limited token holds only these, because any other held
 * chunk would confirm a guess at somebody else's content (docs/specs/19-uploads.md §5).
 */
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import type { Store, StoredContent } from '../../store/contract.ts'
import type { OwnBytes } from './upload-plan.ts'

/** The client's contents that are searched: those of the upload's name first, and then those that were used last. */
const MAX_SEARCHED = 8

export function ownChunksOf(store: Store, upload: StoredContent, { contentIds, runs }: OwnBytes): Bitfield {
  const { manifest } = upload
  const { id, name } = upload.info()
  const own = new Bitfield(manifest.knownChunks)
  const ids = new Set(contentIds)
  for (const [first, count] of ids.has(id) ? [[0, manifest.knownChunks] as const] : runs)
    if (first + count <= manifest.knownChunks) own.setRange(first, count)
  const sought = new Map<string, number>()
  // Of equal chunks the first one stays in the map, because the plan asks only for that one.
  for (let chunk = manifest.knownChunks - 1; chunk >= 0; chunk--)
    if (upload.have.has(chunk) && !own.has(chunk)) sought.set(keyOf(manifest, chunk), chunk)
  const earlier = store.contents().filter((info) => ids.has(info.id))
  earlier.sort((a, b) => Number(b.name === name) - Number(a.name === name) || b.usedAt - a.usedAt)
  for (const info of earlier.slice(0, MAX_SEARCHED)) {
    const other = sought.size === 0 ? undefined : store.find(info.id)
    for (let chunk = 0; other !== undefined && chunk < other.manifest.knownChunks; chunk++) {
      const key = keyOf(other.manifest, chunk)
      if (!other.have.has(chunk) || !sought.has(key)) continue
      own.set(sought.get(key)!)
      sought.delete(key)
    }
  }
  return own
}

/** Equal for chunks with the same bytes. */
export function keyOf(manifest: StoredContent['manifest'], chunk: number): string {
  return `${manifest.chunkBytes(chunk)} ${Buffer.from(manifest.chunkHash(chunk)).toString('latin1')}`
}
