import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Capacity } from './capacity.ts'

/** Returns the estimate and its peak after a round of one second at each rate. */
function after(rates: readonly number[], isHeld = false): number[] {
  const capacity = new Capacity()
  for (const [second, rate] of rates.entries()) capacity.measured(rate, 1000 * second, { isHeld })
  return [capacity.bytesPerSec, capacity.peakBytesPerSec]
}

test('a burst of one or two rounds does not raise the capacity, even at the start', () => {
  assert.deepEqual(after([9, 5, 5, 9, 9, 5]), [5, 5])
})

test('when the rate stays lower for ten seconds, the capacity follows unless it is held, and the peak remains', () => {
  const rates = [9, 9, 9, ...Array.from({ length: 10 }, () => 5)]
  assert.deepEqual(after(rates.slice(0, -1)), [9, 9])
  assert.deepEqual(after(rates), [5, 9])
  assert.deepEqual(after(rates, true), [9, 9])
})
