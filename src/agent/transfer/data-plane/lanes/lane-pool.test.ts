import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LifeSigns } from '../../../../system/threads/life-signs.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { LanePool } from './lane-pool.ts'

test('a lane ends some time after its last content, and a call of the disk is slow once it has lasted', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let now = 0
  const pass = (ms: number): void => {
    for (const end = now + ms; now < end; t.mock.timers.tick(1000)) now += 1000
  }
  const pool = new LanePool({ threads: 2, stallTimeoutMs: 600_000, now: () => now, timeouts: { ...systemClock, now: () => now } })
  t.after(() => pool.close())
  const [kept, left] = [pool.take(1), pool.take(1)]
  await Promise.all([...kept.lanes, ...left.lanes].map(({ ready }) => ready))
  assert.equal(pool.times().size, 2)
  left.release()
  pass(60_000)
  assert.deepEqual([pool.count, kept.lanes[0]!.isRunning, left.lanes[0]!.isRunning], [1, true, false])

  const running = t.mock.getter(LifeSigns.prototype, 'running', () => 7)
  assert.equal(pool.slowCall(kept.lanes), undefined)
  pass(3000)
  assert.deepEqual([pool.slowCall(kept.lanes)?.ms, pool.slowCall(left.lanes)], [3000, undefined])
  running.mock.restore()
  assert.equal(pool.slowCall(kept.lanes), undefined)

  kept.release()
  pass(60_000)
  assert.deepEqual([pool.count, pool.times().size], [0, 0])
})
