import assert from 'node:assert/strict'
import test from 'node:test'
import { OrderClock, rankAfter } from './order-clock.ts'
import type { OrderTime } from './order-clock.ts'

test('the clock starts with the first time that it is told, runs on, and only jumps forward', () => {
  const clock = new OrderClock(undefined, 0, () => undefined)
  assert.equal(clock.timeAt(10), undefined)
  clock.observe(500, 10)
  clock.observe(520, 110)
  assert.equal(clock.timeAt(110), 600)
  clock.observe(900, 120)
  assert.equal(clock.timeAt(130), 910)
})

test('the clock continues after a restart, and stays above all ranks if the steady time has gone back', () => {
  let saved: OrderTime | undefined
  const clock = new OrderClock(undefined, 0, (last) => (saved = last))
  clock.observe(500, 1_000)
  clock.observe(550, 1_100)
  assert.equal(new OrderClock(saved, 1_300, () => undefined).timeAt(1_300), 800)
  assert.equal(new OrderClock(saved, 200, () => undefined).timeAt(210), 610)
})

test('a rank is above all known times, and the wall clock counts only if there is none', () => {
  assert.deepEqual([rankAfter([3, undefined, 7.5], 900), rankAfter([undefined], 900)], [8, 901])
})
