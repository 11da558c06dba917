/** Refuses a directory whose lists would not fit into this process's memory, before the kernel ends the process for them. */
import { formatBytes } from '../../core/lib/quantities.ts'
import { fail, type PolycastError } from './errors.ts'
import { memoryBytes, spareMemoryBytes } from './process-limits.ts'

/** The memory for each entry at either end of a delivery. See docs/performance.md#directories. */
const ENTRY_BYTES = 500

/** The most files, links and directories together that one directory may have here. */
export function maxEntriesInMemory(): number {
  return Math.floor(spareMemoryBytes() / ENTRY_BYTES)
}

/** Throws `too-little-memory` if a directory with so many entries does not fit. */
export function requireMemoryFor(path: string, entries: number): void {
  if (entries > maxEntriesInMemory()) throw tooLittleMemory(path, entries)
}

/** `count` may be words, where the counting has stopped early. */
export function tooLittleMemory(path: string, count: number | string): PolycastError {
  return fail('too-little-memory', { path, count, memory: formatBytes(memoryBytes()), limit: maxEntriesInMemory() })
}
