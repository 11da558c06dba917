/** Merges the file of an export into the cluster. Of each record the newer one stays, so an import that was interrupted can be repeated. */
import { isNewer, sizeOf } from '../../cluster/records/record.ts'
import type { HeldRecord, VersionedRecord } from '../../cluster/records/record.ts'
import type { ImportResult } from './catalog-api.ts'
import { mustBeSeed } from './catalog-parts.ts'
import type { CatalogParts } from './catalog-parts.ts'
import { changeInEtcd } from './etcd-names.ts'
import { listKind } from './export-catalog.ts'
import { EXPORTED_KINDS, readExport } from './export-file.ts'
import type { ExportedKind, FileRecord } from './export-file.ts'
import { contentOf, NAME_SUBJECTS, nameRecord } from './name-record.ts'

/** Subjects that are written at the same time: they share one flush of the disk. */
const MAX_AT_ONCE = 512
/** Names that are swapped in etcd at the same time. */
const MAX_SWAPS_AT_ONCE = 16
/** After so much this node hands subjects to their replicas, or it would outgrow its own room. */
const HAND_OVER_BYTES = 8 * 1024 * 1024
/** So many of the longest records fit into one line of the log. */
const MAX_RECORDS_AT_ONCE = 16

type Change = readonly [subject: string, records: readonly FileRecord[]]

/** Nothing is changed before the file was read whole. Errors: seed-needed, catalog-file-invalid, as `listKind` and `Records.adopt`. */
export async function importCatalog(parts: CatalogParts, file: AsyncIterable<Uint8Array>): Promise<ImportResult> {
  mustBeSeed(parts, 'import a catalog')
  const subjects = await readExport(file)
  const result = { imported: { name: 0, source: 0, delivery: 0 }, unchanged: 0 }
  const changes = new Map<ExportedKind, Change[]>()
  for (const kind of EXPORTED_KINDS) {
    const live = await listKind(parts, kind)
    const ofKind: Change[] = []
    for (const [subject, records] of subjects) {
      if (!subject.startsWith(`${kind}/`)) continue
      const known = live.get(subject) ?? []
      const newer = newerRecords(kind, records, known)
      if (newer.length > 0) ofKind.push([subject, newer])
      // As in an export, a removal counts for nothing, unless it removes something here.
      if (newer.length > 0 && [...newer, ...known].some(({ value }) => value !== '')) result.imported[kind]++
      else if (records.values().some(({ value }) => value !== '')) result.unchanged++
    }
    changes.set(kind, ofKind)
  }
  for (const [kind, ofKind] of changes) await (kind === 'name' && parts.decisions !== undefined ? swapNames : adoptAll)(parts, ofKind)
  return result
}

function newerRecords(kind: ExportedKind, file: ReadonlyMap<string, FileRecord>, live: readonly VersionedRecord[]): FileRecord[] {
  // Users choose the ids of deliveries, so the cluster's may be another delivery, whose terms began anew. The two must not be mixed.
  const isAhead = ({ key, stamp, isPinned }: VersionedRecord): boolean => isPinned === true || stamp > (file.get(key)?.stamp ?? -1)
  if (kind === 'delivery' && live.some(isAhead)) return []
  const known = new Map(live.map((record) => [record.key, record]))
  return [...file.values()].filter((record) => !known.has(record.key) || isNewer(record, known.get(record.key)!))
}

async function swapNames({ decisions }: CatalogParts, changes: Change[]): Promise<void> {
  const swap = ([subject, [record]]: Change): Promise<unknown> =>
    changeInEtcd(decisions!, subject.slice(NAME_SUBJECTS.length), (before) =>
      before === undefined || isNewer(record!, before) ? record : undefined,
    )
  while (changes.length > 0) await Promise.all(changes.splice(-MAX_SWAPS_AT_ONCE).map(swap))
}

async function adoptAll({ clock, node: { records, time } }: CatalogParts, changes: readonly Change[]): Promise<void> {
  let writes: Promise<void>[] = []
  let bytes = 0
  for (const [index, [subject, found]] of changes.entries()) {
    const held = found.map(({ writtenAt, ...record }): HeldRecord => {
      const at = time.now() - Math.max(0, clock.now() - writtenAt)
      return { ...(subject.startsWith(NAME_SUBJECTS) ? nameRecord(contentOf(record), record.by, record.stamp) : record), at }
    })
    for (const record of held) bytes += sizeOf(record)
    while (held.length > 0) writes.push(records.adopt(subject, held.splice(0, MAX_RECORDS_AT_ONCE)))
    const isDue = bytes >= HAND_OVER_BYTES || index === changes.length - 1
    if (writes.length < MAX_AT_ONCE && !isDue) continue
    await Promise.all(writes)
    writes = []
    if (!isDue) continue
    await records.repair()
    bytes = 0
  }
}
