/**
 * Joins the two records that can name the files of one directory. A directory that is sent alone is recorded under its own path, and one
 * among several sources under the destination that holds them. Each form has to remove the old files that the other has left.
 */
import { basename, dirname, join } from 'node:path/posix'
import type { Delivered, DeliveredEntry } from '../delivered.ts'
import { recordedId } from '../hazards/source-lineage.ts'
import { topOf } from '../job.ts'

/** The records of `relatedPaths`, by their paths. */
export type Related = ReadonlyMap<string, Delivered | undefined>

/** The paths whose records may name files below `dest`. For several sources, `directories` names those that are directories. */
export function relatedPaths(dest: string, directories: readonly string[] | undefined): string[] {
  return directories?.map((name) => join(dest, name)) ?? [dirname(dest)]
}

/**
 * Adds the entries of the `related` records to the record of `dest`. Undefined if they add nothing. A related record is
 * outdated once `own` has written a file into its directory.
 */
export function joinRecords(dest: string, own: Delivered | undefined, related: Related): Delivered | undefined {
  const found = [...related].flatMap(([path, record]) => (record === undefined ? [] : [{ path, record }]))
  const counting = found.filter(({ path, record }) => path !== dirname(dest) || record.hasSeveralSources === true)
  if (counting.length === 0) return undefined
  const entries = new Map(own?.entries)
  const writtenAt = lastWrites(own)
  const sourceIds = [...(own?.sourceIds ?? [])]
  let at = Infinity
  for (const { path, record } of counting) {
    const isAbove = path === dirname(dest)
    const name = basename(isAbove ? dest : path)
    if ((writtenAt.get(isAbove ? '' : name) ?? 0) > record.at) continue
    const id = recordedId(record.sourceIds, isAbove ? name : '')
    if (id !== undefined) sourceIds.push([isAbove ? '' : name, id])
    for (const [inner, known] of record.entries) {
      if (isAbove && topOf(inner) !== name) continue
      const moved = isAbove ? inner.slice(name.length + 1) : inner === '' ? name : `${name}/${inner}`
      const unmarked = known.map((entry): DeliveredEntry => ({ ...entry, mark: undefined }))
      entries.set(moved, [...unmarked, ...(entries.get(moved) ?? [])])
      at = Math.min(at, record.at, own?.at ?? Infinity)
    }
  }
  return at === Infinity
    ? undefined
    : {
        content: own?.content ?? '',
        isBegun: true,
        isPartial: own?.isPartial,
        at,
        entries,
        sourceIds: sourceIds.length > 0 ? sourceIds : undefined,
      }
}

/** When a file was last written below each name at the top, and under '' anywhere. */
function lastWrites(record: Delivered | undefined): Map<string, number> {
  const times = new Map<string, number>()
  for (const [path, known] of record?.entries ?? [])
    for (const { stamp } of known)
      for (const name of ['', topOf(path)]) times.set(name, Math.max(times.get(name) ?? 0, Math.floor(Number(stamp?.ctimeNs ?? 0) / 1e6)))
  return times
}
