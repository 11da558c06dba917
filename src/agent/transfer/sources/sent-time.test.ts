import assert from 'node:assert/strict'
import test from 'node:test'
import { sentTimeMs, sentTimeUs } from './sent-time.ts'

test('a time before 1970 is sent in whole seconds, from 1901 on, and only if the order asks for times', () => {
  assert.deepEqual([1_500_001, -1, -2_000_000, Date.parse('1601-01-01') * 1000].map(sentTimeUs), [1_500_001, -1e6, -2e6, -(2 ** 31) * 1e6])
  assert.deepEqual([sentTimeMs(1.5, true), sentTimeMs(-1500, true), sentTimeMs(-1500, false)], [1.5, -2000, 0])
})
