import assert from 'node:assert/strict'
import { test } from 'node:test'
import { remember } from './remember.ts'

test('a full map evicts the entry that was set longest ago, and tells of it', () => {
  const map = new Map<string, number>()
  const evicted: unknown[] = []
  for (const [value, key] of ['a', 'b', 'a', 'c'].entries()) remember(map, key, value, 2, (...entry) => evicted.push(entry))
  assert.deepEqual(Object.fromEntries(map), { a: 2, c: 3 })
  assert.deepEqual(evicted, [[1, 'b']])
})
