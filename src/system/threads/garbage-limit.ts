/**
 * Limits a thread's unused buffers under a memory limit. V8 lets 64 MiB of them pile up in each thread before it collects, whatever the
 * limit is. Their work has given its reservation back by then, so the budget of memory does not see them.
 */
import { constants, PerformanceObserver, type PerformanceEntry } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { spareMemoryBytes } from '../memory/process-limits.ts'
import { systemClock, type Clock } from '../time/clock.ts'
import { returnFreeMemory } from './free-memory.ts'
import { OWN_HEAP } from './rest-collector.ts'

export interface ThreadBuffers {
  /** The memory of the buffers, used or not. */
  bytes(): number
  collect(): Promise<void>
  /** Calls back often while the thread works, and never while it rests. */
  whileBusy(look: () => void): void
}

const ENGINE_LIMIT_BYTES = 64 * 1024 * 1024
/** The share of the spare memory by which each thread's buffers may grow between two collections. */
const SHARE = 1 / 8
/**
 * When work ends, its buffers become garbage, but there is no growth to trigger a collection. A thread with many buffers therefore collects
 * again this long after its work.
 */
const LATER_MS = 1000
const HEAP_LOOK_MS = 50

const OWN_BUFFERS: ThreadBuffers = {
  bytes: () => getHeapStatistics().external_memory,
  collect: () => OWN_HEAP.collect().then(returnFreeMemory),
  // Work of any kind causes collections of the young generation.
  whileBusy: (look) => new PerformanceObserver((list) => list.getEntries().some(isMinor) && look()).observe({ type: 'gc' }),
}

const OWN_OBJECTS = { bytes: () => getHeapStatistics().used_heap_size, collect: () => OWN_BUFFERS.collect() }

/** Starts to watch this thread. With ample memory it does nothing. */
export function limitGarbage(
  buffers: ThreadBuffers = OWN_BUFFERS,
  maxBytes: number = SHARE * spareMemoryBytes(),
  clock: Pick<Clock, 'schedule'> = systemClock,
): void {
  if (maxBytes >= ENGINE_LIMIT_BYTES) return
  const ownBytes = buffers.bytes()
  let leastBytes = ownBytes
  let isCollecting = false
  let cancelLater: (() => void) | undefined
  const collect = async (): Promise<void> => {
    isCollecting = true
    await buffers.collect()
    isCollecting = false
    leastBytes = buffers.bytes()
  }
  buffers.whileBusy(() => {
    if (isCollecting) return
    const bytes = buffers.bytes()
    leastBytes = Math.min(leastBytes, bytes)
    cancelLater?.()
    if (bytes - leastBytes >= maxBytes) void collect()
    else if (bytes - ownBytes >= maxBytes) cancelLater = clock.schedule(LATER_MS, () => void collect())
  })
}

/**
 * Runs work that fills most of the memory with objects. V8 lets a heap double between two collections, which would get the process killed.
 * So this thread's heap is collected whenever it has grown by `maxBytes`.
 */
export async function withLittleGarbage<T>(
  work: () => Promise<T>,
  heap: Pick<ThreadBuffers, 'bytes' | 'collect'> = OWN_OBJECTS,
  maxBytes: number = SHARE * spareMemoryBytes(),
  clock: Pick<Clock, 'schedule'> = systemClock,
): Promise<T> {
  let [leastBytes, isOver] = [heap.bytes(), false]
  const look = async (): Promise<void> => {
    if (heap.bytes() - leastBytes >= maxBytes) {
      await heap.collect()
      leastBytes = Infinity
    }
    leastBytes = Math.min(leastBytes, heap.bytes())
    if (!isOver) cancel = clock.schedule(HEAP_LOOK_MS, () => void look())
  }
  let cancel = clock.schedule(HEAP_LOOK_MS, () => void look())
  try {
    return await work()
  } finally {
    isOver = true
    cancel()
  }
}

function isMinor(entry: PerformanceEntry): boolean {
  return (entry as { detail?: { kind?: number } }).detail?.kind === constants.NODE_PERFORMANCE_GC_MINOR
}
