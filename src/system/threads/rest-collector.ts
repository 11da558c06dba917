/**
 * Collects a thread's garbage when the thread rests, and shrinks its heap. Otherwise a heap keeps the size of its start or of its last
 * burst of work. V8's own memory reducer takes up to two minutes to begin, collects three times, and never follows a small burst.
 */
import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'
import { systemClock, type Clock } from '../time/clock.ts'
import { pause } from '../waiting.ts'
import { returnFreeMemory } from './free-memory.ts'

export interface ThreadHeap {
  /** The time that the thread has not spent waiting, ms. */
  busyMs(): number
  /** The CPU time of all threads of the process, ms. */
  processMs(): number
  /** The memory that the heap takes. */
  bytes(): number
  collect(): Promise<void>
}

const LOOK_MS = 10_000
/** A thread counts as resting if it was busy for less than this between two checks. */
const MAX_BUSY_MS = 500
/**
 * A collection takes about 100 ms of CPU, which a transfer in another thread would miss. So it waits for a calm moment, up to a minute.
 * The moment is long enough to show a transfer on a slow link, which takes a few percent of a core.
 */
const CALM_MS = 2000
const MAX_CALM_CPU_MS = 40
const MAX_CALM_LOOKS = 30
/** A heap is collected again when it has grown by this factor. */
const GROWTH = 1.2

/** The heap of this thread. */
export const OWN_HEAP: ThreadHeap = {
  busyMs: () => performance.eventLoopUtilization().active,
  processMs: () => {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1000
  },
  bytes: () => getHeapStatistics().total_physical_size,
  collect: collectAndShrink,
}

/** Starts to watch this thread. The watch does not keep the thread alive. */
export function collectAtRest(heap: ThreadHeap = OWN_HEAP, clock: Pick<Clock, 'schedule'> = systemClock): void {
  let keptBytes = 0
  const wait = (): void => {
    const busyBefore = heap.busyMs()
    clock.schedule(LOOK_MS, () => {
      if (heap.busyMs() - busyBefore >= MAX_BUSY_MS || heap.bytes() < GROWTH * keptBytes) return wait()
      void untilCalm(heap, clock)
        .then(() => heap.collect())
        .then(() => {
          keptBytes = heap.bytes()
          wait()
        })
    })
  }
  wait()
}

async function untilCalm(heap: ThreadHeap, clock: Pick<Clock, 'schedule'>): Promise<void> {
  for (let look = 0; look < MAX_CALM_LOOKS; look++) {
    const before = heap.processMs()
    await pause(clock, CALM_MS)
    if (heap.processMs() - before < MAX_CALM_CPU_MS) return
  }
}

/** Only the inspector offers a collection that gives pages back. A session within the thread opens no port. */
async function collectAndShrink(): Promise<void> {
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)()
    session.connect()
    // The session must outlive its own callback.
    await new Promise((resolve) => session.post('HeapProfiler.collectGarbage', () => setImmediate(resolve)))
    session.disconnect()
  } catch {
    // This Node was built without the inspector. The heap then shrinks at its next ordinary collection.
  }
  // The main thread returns free memory for the whole process, so that the other threads need not load the C library's binding.
  if (isMainThread) returnFreeMemory()
}
