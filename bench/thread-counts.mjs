/**
 * Loaded into each thread of a measured program (`--import`). Every quarter of a second it writes to a file the wake-ups of its event loop,
 * its I/O callbacks, and the bytes of objects that it allocated. counts.mjs reads them.
 */
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { getHeapStatistics, GCProfiler } from 'node:v8'
import { threadId } from 'node:worker_threads'

const EVERY_MS = 250
const path = join(process.env.THREAD_COUNTS, `${process.pid}-${threadId}`)
/** Written aside, so that nobody reads half of it. */
const aside = join(process.env.THREAD_COUNTS, `new-${process.pid}-${threadId}`)
let profiler = new GCProfiler()
let usedBytes = getHeapStatistics().used_heap_size
let allocated = 0

/** The heap grows by allocations, and shrinks at each collection. */
function countAllocated() {
  for (const { beforeGC, afterGC } of profiler.stop().statistics) {
    allocated += Math.max(0, beforeGC.heapStatistics.usedHeapSize - usedBytes)
    usedBytes = afterGC.heapStatistics.usedHeapSize
  }
  const now = getHeapStatistics().used_heap_size
  allocated += Math.max(0, now - usedBytes)
  usedBytes = now
  profiler = new GCProfiler()
  profiler.start()
}

function save() {
  countAllocated()
  const { loopCount, events } = performance.nodeTiming.uvMetricsInfo
  writeFileSync(aside, JSON.stringify({ wakes: loopCount, callbacks: events, allocated }))
  renameSync(aside, path)
}

profiler.start()
save()
setInterval(save, EVERY_MS).unref()
