/** Refuses a directory whose lists would not fit into this process's memory, before the kernel ends the process for them. */
import { formatBytes } from '../../core/lib/quantities.ts'
import { fail, type PolycastError } from '../errors.ts'
import { memoryBytes, spareMemoryBytes } from './process-limits.ts'

/** The memory for each entry at either end of a delivery. See docs/performance.md#directories. */
const ENTRY_BYTES = 500
/** The minimum and the maximum of extra memory for an entry that is changed or removed in place. */
const MIN_CHANGE_BYTES = 1400
const CHANGE_BYTES = 3500
/** An update holds about this many copies of each changed path, beside that minimum. */
const PATH_COPIES = 5
/**
 * While an output holds nearly the whole budget, no large transfer runs, and the shared buffers stay empty. So its changes may also take
 * this much of the agent's fixed part, but no more than a share of the spare memory.
 */
const IDLE_BYTES = 32 * 2 ** 20
const MAX_IDLE_SHARE = 1 / 2
/** The lists rarely take all their memory, so this share of the spare memory is always left for changes. */
const MIN_CHANGES_SHARE = 1 / 3

/** Estimates the memory for a directory's lists. `changes` is the number of entries that are changed or removed in place. */
export function listBytes(entries: number, changes: number = 0): number {
  return entries * ENTRY_BYTES + changes * CHANGE_BYTES
}

/** The most files, links and directories together that one directory may have here. */
export function maxEntriesInMemory(): number {
  return Math.floor(spareMemoryBytes() / ENTRY_BYTES)
}

/** The most entries whose lists stay in memory after their deliveries. They take a tenth of the spare memory, without a reservation. */
export function maxKeptEntries(): number {
  return Math.floor(maxEntriesInMemory() / 3)
}

/** Throws `too-little-memory` if a directory with this many entries does not fit. */
export function requireMemoryFor(path: string, entries: number): void {
  if (entries > maxEntriesInMemory()) throw tooLittleMemory(path, entries)
}

/** Throws `too-little-memory` if this many changes in place cannot fit. `treeBytes` is the length of the directory's encoded tree. */
export function requireMemoryForChanges(
  path: string,
  { entries, changes, treeBytes }: { readonly entries: number; readonly changes: number; readonly treeBytes: number },
  limitBytes: number = memoryBytes(),
): void {
  const spareBytes = spareMemoryBytes(limitBytes)
  const leftBytes = spareBytes + Math.min(IDLE_BYTES, MAX_IDLE_SHARE * spareBytes) - listBytes(entries)
  const changeBytes = MIN_CHANGE_BYTES + (PATH_COPIES * treeBytes) / Math.max(1, entries)
  const limit = Math.floor(Math.max(MIN_CHANGES_SHARE * spareBytes, leftBytes) / changeBytes)
  if (changes > limit) throw fail('too-little-memory', { variant: 'changes', path, count: changes, memory: formatBytes(limitBytes), limit })
}

/** Creates the error for a directory that is too large. If counting stopped early, `count` may be a phrase instead of a number. */
export function tooLittleMemory(path: string, count: number | string): PolycastError {
  return fail('too-little-memory', { path, count, memory: formatBytes(memoryBytes()), limit: maxEntriesInMemory() })
}
