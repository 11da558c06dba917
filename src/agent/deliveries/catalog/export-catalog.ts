/** Gathers the catalog of the whole cluster, as the lines of a file. */
import { fail } from '../../../system/errors.ts'
import type { VersionedRecord } from '../../cluster/records/record.ts'
import type { ExportEnd } from './catalog-api.ts'
import { listWhole, mustBeSeed } from './catalog-parts.ts'
import type { CatalogParts } from './catalog-parts.ts'
import { endLine, excessOf, EXPORTED_KINDS, headLine, recordLine } from './export-file.ts'
import type { ExportedKind, FileRecord } from './export-file.ts'
import { NAME_SUBJECTS } from './name-record.ts'
import { Names } from './moved-names.ts'

/** Records as the cluster has them, by subject. */
export type Listed = Map<string, (FileRecord & Pick<VersionedRecord, 'isPinned'>)[]>

/** Everything that can fail does so before the first line. Errors: seed-needed, overloaded, as `listKind`. */
export async function exportCatalog(parts: CatalogParts): Promise<Iterable<string>> {
  mustBeSeed(parts, 'export the catalog')
  const lost = parts.node.records.replicas.lost()
  if (lost.length > 0) {
    const reason = `${lost.join(', ')} are down, and may have the only copies of some records. Start one, or run polycast forget NAME`
    throw fail('keepers-unreachable', { reason })
  }
  const end: ExportEnd = { records: 0, exported: { name: 0, source: 0, delivery: 0 }, running: 0 }
  const listed: Listed[] = []
  for (const kind of EXPORTED_KINDS) {
    const subjects = await listKind(parts, kind)
    if (kind === 'delivery') end.running = dropRunning(subjects)
    end.exported[kind] = [...subjects.values()].filter((records) => records.some(({ value }) => value !== '')).length
    listed.push(subjects)
  }
  const head = headLine(parts.clock.now(), parts.node.calls.selfName)
  let characters = head.length
  for (const line of linesOf(listed)) {
    characters += line.length
    end.records++
  }
  const excess = excessOf(characters + endLine(end).length, end.records)
  if (excess !== undefined) throw fail('overloaded', { reason: excess })
  function* file(): Generator<string> {
    yield head
    yield* linesOf(listed)
    yield endLine(end)
  }
  return file()
}

/** Errors: keepers-unreachable, those of `Decisions`. */
export async function listKind(parts: CatalogParts, kind: ExportedKind): Promise<Listed> {
  if (kind === 'name') {
    const names = [...(await new Names(parts).records())]
    return new Map(names.map(([name, record]) => [NAME_SUBJECTS + name, [{ ...record, writtenAt: record.stamp }]]))
  }
  const listed: Listed = new Map()
  for (const [subject, records] of await listWhole(parts, kind)) {
    const dated = [...records.values()].map(({ at, ...record }) => ({
      ...record,
      writtenAt: Math.max(0, Math.round(parts.node.time.clockAt(at))),
    }))
    listed.set(subject, dated)
  }
  return listed
}

/** Leaves out the deliveries that still run: another cluster must not take them up. Gives how many. */
function dropRunning(deliveries: Listed): number {
  const before = deliveries.size
  for (const [subject, records] of deliveries) if (records.some(({ isPinned }) => isPinned === true)) deliveries.delete(subject)
  return before - deliveries.size
}

function* linesOf(listed: Iterable<Listed>): Generator<string> {
  for (const subjects of listed)
    for (const subject of [...subjects.keys()].toSorted()) for (const record of subjects.get(subject)!) yield recordLine(subject, record)
}
