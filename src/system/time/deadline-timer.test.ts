import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { DeadlineTimer } from './deadline-timer.ts'

/** A timer on a clock of its own. `pass` moves the clock and Node's timers, `sleep` only the clock. */
function open(
  t: TestContext,
  isLazy: boolean,
): { timer: DeadlineTimer; wakes: number[]; pass: (ms: number) => void; sleep: (ms: number) => void } {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let now = 0
  const wakes: number[] = []
  const timer = new DeadlineTimer(() => wakes.push(now), { clock: { now: () => now }, isLazy })
  const pass = (ms: number): void => {
    for (const end = now + ms; now < end; t.mock.timers.tick(1)) now++
  }
  return { timer, wakes, pass, sleep: (ms) => (now += ms) }
}

test('a timer follows its deadline both ways, and stays off after the stop', (t) => {
  const { timer, wakes, pass } = open(t, false)
  for (const deadline of [10, 50, 30]) timer.arm(deadline)
  pass(100)
  timer.arm(110)
  timer.arm(Infinity)
  pass(100)
  timer.arm(210)
  timer.stop()
  timer.arm(205)
  pass(100)
  assert.deepEqual(wakes, [31])
})

test('a lazy timer keeps the earliest deadline until it has woken', (t) => {
  const { timer, wakes, pass } = open(t, true)
  for (const deadline of [30, 10, 50]) timer.arm(deadline)
  pass(20)
  timer.arm(50)
  pass(100)
  assert.deepEqual(wakes, [10, 50])
})

test('a deadline that has passed while the host slept is due at once', (t) => {
  const { timer, wakes, pass, sleep } = open(t, false)
  timer.arm(1000)
  sleep(5000)
  timer.arm(1000)
  pass(1)
  assert.deepEqual(wakes, [5001])
})

test('a stream of inputs does not put off a deadline that has passed', (t) => {
  const { timer, wakes, pass, sleep } = open(t, false)
  timer.arm(10)
  sleep(20)
  timer.arm(10)
  const setTimer = t.mock.method(globalThis, 'setTimeout')
  for (const deadline of [10, 10, 15, 20]) timer.arm(deadline)
  // Each new timer would begin its millisecond again.
  assert.equal(setTimer.mock.callCount(), 0)
  setTimer.mock.restore()
  pass(1)
  timer.arm(10)
  pass(1)
  assert.deepEqual(wakes, [21, 22])
})
