import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextLoop } from 'node:timers/promises'
import { inTurn } from './turns.ts'

test('jobs begin in order, two or three at a time, and one that fails makes room too', async () => {
  const jobs = [0, 1, 2, 3, 4, 5, 6, 7]
  const begun: number[] = []
  let [running, most] = [0, 0]
  const run = async (job: number): Promise<void> => {
    begun.push(job)
    most = Math.max(most, ++running)
    await nextLoop()
    running--
    if (job < 4) throw new Error('no')
  }
  const results = await Promise.allSettled(jobs.map((job) => inTurn(() => run(job))))
  assert.deepEqual(begun, jobs)
  assert.ok(most === 2 || most === 3, `${most} at once`)
  assert.equal(results.filter(({ status }) => status === 'rejected').length, 4)
})
