import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { closeFile, openFile, readFully, writeFully } from './files.ts'
import { Pace } from './disk-pace.ts'
import { temporaryDirectory } from '../testing/store-fixture.ts'

/** A pace whose clock and turns the test moves. */
function makePace(): { pace: Pace; clock: { now: number; cpuWaitMs: number }; turn: () => void } {
  const clock = { now: 0, cpuWaitMs: 0 }
  let waiting: (() => void)[] = []
  const pace = new Pace(
    () => clock.now,
    (work) => waiting.push(work),
    () => clock.cpuWaitMs,
  )
  const turn = (): void => {
    for (const work of waiting) work()
    waiting = []
  }
  return { pace, clock, turn }
}

test('after a slow call others block again in a moment, after several in a row only in seconds', () => {
  const { pace, clock, turn } = makePace()
  const pauseAfterSlow = () => {
    pace.call(() => (clock.now += 50))
    turn()
    const ended = clock.now
    while (!pace.isQuick()) clock.now++
    return clock.now - ended
  }
  assert.equal(pace.isQuick(), true)
  assert.equal(
    pace.call(() => 7),
    7,
  )
  assert.equal(pace.isQuick(), true)
  assert.deepEqual(
    Array.from({ length: 9 }, () => pauseAfterSlow()),
    [50, 100, 200, 400, 800, 1600, 3200, 6400, 6400],
  )
  clock.now += 10_000
  assert.equal(pauseAfterSlow(), 50)
})

test('a call that has only waited for a processor is not slow, unless it takes very long', () => {
  const { pace, clock, turn } = makePace()
  const isQuickAfter = (ms: number, cpuWaitMs: number): boolean => {
    clock.now += 10_000
    turn()
    pace.call(() => Object.assign(clock, { now: clock.now + ms, cpuWaitMs: clock.cpuWaitMs + cpuWaitMs }))
    return pace.isQuick()
  }
  assert.deepEqual([isQuickAfter(50, 48), isQuickAfter(50, 20), isQuickAfter(500, 500)], [true, false, false])
})

test('a slow call that fails counts as slow', () => {
  const { pace, clock, turn } = makePace()
  assert.throws(() =>
    pace.call(() => {
      clock.now += 50
      throw new Error('EIO')
    }),
  )
  turn()
  assert.equal(pace.isQuick(), false)
})

test('blocking work in one turn of the event loop is bounded', () => {
  const { pace, clock, turn } = makePace()
  for (let i = 0; i < 10; i++) {
    assert.equal(pace.isQuick(), true)
    pace.call(() => (clock.now += 0.5))
  }
  assert.equal(pace.isQuick(), false)
  turn()
  assert.equal(pace.isQuick(), true)
})

test('a loop that awaits nothing but reads and writes lets others have their turn', async (context) => {
  const fd = await openFile(join(temporaryDirectory(context), 'file'), 'w+')
  let turns = 0
  const count = (): void => {
    turns++
    counting = setImmediate(count)
  }
  let counting = setImmediate(count)
  const buffer = Buffer.alloc(1024 * 1024, 1)
  for (let round = 0; round < 200; round++) {
    await writeFully(fd, [buffer], 0)
    assert.equal(await readFully(fd, buffer, 0), buffer.length)
  }
  clearImmediate(counting)
  await closeFile(fd)
  assert.ok(turns > 0, 'no machine copies 400 MiB in the time that one turn may take')
})
