import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../testing/manual-clock.ts'
import { SilenceTimer } from './silence-timer.ts'

test('steps may take longer than the limit together, but not one by one', () => {
  const clock = new ManualClock()
  const silence = new SilenceTimer(5000, clock)
  for (let step = 0; step < 3; step++) {
    clock.advance(4999)
    silence.hear()
  }
  assert.equal(silence.signal.aborted, false)
  clock.advance(5000)
  assert.equal(silence.signal.aborted, true)
})

test('a late sign of life does not start a stopped timer again', () => {
  const clock = new ManualClock()
  const silence = new SilenceTimer(5000, clock)
  silence.stop()
  silence.hear()
  assert.equal(clock.pending, 0)
})
