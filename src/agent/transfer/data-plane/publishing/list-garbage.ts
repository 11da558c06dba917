import { returnFreeMemory } from '../../../../system/threads/free-memory.ts'
import { OWN_HEAP } from '../../../../system/threads/rest-collector.ts'

/** The lists of so many files take several megabytes. */
const MIN_FILES = 50_000

/**
 * Frees this thread's garbage between the phases of a large directory. Its lists are outside of the heap, where the collector lets those of
 * several versions pile up.
 */
export async function collectLists(files: number): Promise<void> {
  if (files < MIN_FILES) return
  await OWN_HEAP.collect()
  returnFreeMemory()
}
