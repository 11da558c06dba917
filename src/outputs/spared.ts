/** Spared paths: an output leaves them untouched, with everything in them. Newer deliveries wrote them, or they are excluded. */
import { allows } from '../core/lib/hazards/hazard-table.ts'
import type { Delivered, DeliveredEntry } from './delivered.ts'
import type { Job } from './job.ts'
import type { Entries } from './phases/planned-entries.ts'
import type { Placing } from './placing.ts'
import { Selection } from './selection.ts'
import { isWithin } from '../system/files/directory.ts'

const selections = new WeakMap<readonly string[], Selection>()

/** Whether the order's rules exclude a path below the destination. */
export function isExcluded({ spare }: Placing, path: string, isDirectory: boolean): boolean {
  if (spare === undefined) return false
  const selection = selections.get(spare) ?? new Selection(spare)
  selections.set(spare, selection)
  return selection.excludes(path, isDirectory)
}

/** Whether a path below the destination is one of those that are spared, or below one. */
export function isSpared(spared: readonly string[], path: string): boolean {
  return spared.some((one) => isWithin(one, path))
}

/** Sets the spared entries aside, and also files that would replace a directory on the way to a spared path. */
export function spareEntries(entries: Entries, spared: readonly string[]): void {
  for (const path of spared) {
    const names = path.split('/')
    for (let depth = 1; depth <= names.length; depth++) {
      const index = entries.find(names.slice(0, depth).join('/'))
      if (index !== undefined && (depth === names.length || entries.kindAt(index) !== 'directory')) entries.spare(index)
    }
  }
}

/** The record of earlier deliveries without the spared paths, so that these are never removed. */
export function deliveredButSpared(before: Delivered | undefined, spared: readonly string[]): Delivered | undefined {
  if (before === undefined || spared.length === 0) return before
  return { ...before, entries: new Map([...before.entries].filter(([path]) => !isSpared(spared, path))) }
}

/** The recorded entries that the content does not name: those that stay, being excluded or of another source, and the others. */
export type Unnamed = Record<'dropped' | 'excluded', Delivered['entries']>

export function findUnnamed({
  before,
  entries: named,
  placing,
}: Pick<Job, 'before' | 'placing'> & { readonly entries: Pick<Entries, 'find'> }): Unnamed {
  const dropped = new Map([...(before?.entries ?? [])].filter(([path]) => named.find(path) === undefined))
  const excluded = new Map<string, readonly DeliveredEntry[]>()
  const keepsForeign = placing.delete !== true && placing.replace !== true && !allows(placing, 'other-source')
  for (const [path, entries] of dropped) {
    const stays = ({ kind, isForeign = false }: DeliveredEntry): boolean =>
      (isForeign && keepsForeign) || isExcluded(placing, path, kind === 'directory' || kind === 'entered')
    if (!entries.some(stays)) continue
    excluded.set(path, entries)
    dropped.delete(path)
  }
  return { dropped, excluded }
}
