import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'
import { collectAtRest, OWN_HEAP } from './rest-collector.ts'

/** A clock whose one timer fires by hand. `look` resolves when the next one is set. Short timers fire by themselves. */
function handClock(): { schedule(delayMs: number, callback: () => void): () => void; look(): Promise<void> } {
  const timers: (() => void)[] = []
  return {
    schedule(delayMs, callback) {
      if (delayMs < 5000) setImmediate(callback)
      else timers.push(callback)
      return () => undefined
    },
    async look() {
      timers.pop()!()
      while (timers.length === 0) await turn()
    },
  }
}

test('a heap is collected at the first rest, and at a later one only if it has grown', async () => {
  const clock = handClock()
  const heap = { busyMs: 0, bytes: 30, collections: 0 }
  const collect = async (): Promise<void> => void Object.assign(heap, { bytes: 10, collections: heap.collections + 1 })
  collectAtRest({ busyMs: () => heap.busyMs, processMs: () => 0, bytes: () => heap.bytes, collect }, clock)
  const after = async (workMs: number, grownBytes: number): Promise<number> => {
    heap.busyMs += workMs
    heap.bytes += grownBytes
    await clock.look()
    return heap.collections
  }
  const counts = [await after(2000, 0), await after(10, 0), await after(10, 1), await after(2000, 50), await after(10, 0)]
  assert.deepEqual(counts, [0, 1, 1, 1, 2])
})

test('while other threads are busy, a collection is postponed, but not for ever', async () => {
  for (const workMs of [5000, Infinity]) {
    const clock = handClock()
    let [usedMs, collectedAt] = [0, 0]
    const processMs = (): number => (usedMs = Math.min(usedMs + 200, workMs))
    collectAtRest({ busyMs: () => 0, processMs, bytes: () => 1, collect: async () => void (collectedAt = usedMs) }, clock)
    await clock.look()
    assert.ok(collectedAt >= 5000)
  }
})

test('a real heap gives the memory of its garbage back', async () => {
  const kept = Array.from({ length: 1_000_000 }, (_, index) => ({ index }))
  const before = getHeapStatistics().total_physical_size
  kept.length = 0
  const clock = handClock()
  collectAtRest({ ...OWN_HEAP, busyMs: () => 0, processMs: () => 0 }, clock)
  await clock.look()
  assert.ok(before - getHeapStatistics().total_physical_size > 16e6)
})
