import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RecentRate } from './recent-rate.ts'

test('the rate follows a steady flow and fades after it, and its peak fades more slowly', () => {
  const rate = new RecentRate(100, 10_000)
  for (let now = 0; now <= 1000; now++) rate.add(5, now)
  assert.equal(Math.round(10 * rate.at(1000)), 50)
  assert.equal(Math.round(10 * rate.at(1100)), 18)
  rate.add(0, 11_000)
  assert.deepEqual([Math.round(10 * rate.at(11_000)), Math.round(10 * rate.peak)], [0, 18])
})
