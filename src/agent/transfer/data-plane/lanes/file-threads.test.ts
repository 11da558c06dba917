import assert from 'node:assert/strict'
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { test } from 'node:test'
import { temporaryDirectory } from '../../store/testing/store-fixture.ts'
import { FileThreads } from './file-threads.ts'

test('batches on the store’s disk get a thread only after a time budget, and batches on another disk always get one', async (t) => {
  const directory = temporaryDirectory(t)
  let [now, stepMs] = [0, 0]
  const open = () => {
    const threads = new FileThreads({ stallTimeoutMs: 600_000, now: () => (now += stepMs), timeouts: new ManualClock() }, directory)
    t.after(() => threads.pool.close())
    return threads
  }
  const look = (threads: FileThreads, place: string) => threads.runBatch('look', { prefix: `${place}/`, shown: place }, 'a', '\0')

  const own = open()
  for (let batch = 0; batch < 10; batch++) await look(own, directory)
  assert.equal(own.pool.count, 0)
  stepMs = 400
  // Each kind of batch has a budget of its own.
  for (let batch = 0; batch < 3; batch++) {
    await look(own, directory)
    await own.runBatch('lookIn', { prefix: `${directory}/`, shown: directory }, [])
  }
  assert.equal(own.pool.count, 0)
  for (let batch = 0; batch < 10; batch++) await look(own, directory)
  assert.equal(own.pool.count, 1)

  stepMs = 0
  const other = open()
  await look(other, '/dev')
  assert.equal(other.pool.count, 1)
})

test('under the smallest memory limit, the jobs of one disk share one thread, and another disk still gets its own', (t) => {
  const options = { stallTimeoutMs: 600_000, now: () => 0, timeouts: new ManualClock() }
  const threads = new FileThreads(options, temporaryDirectory(t), spareMemoryBytes(192 * 2 ** 20))
  t.after(() => threads.pool.close())
  const counts = ['8:1', '8:1', '8:1', '8:2'].map((device) => {
    threads.pool.take(1, device)
    return threads.pool.count
  })
  assert.deepEqual(counts, [1, 1, 1, 2])
})
