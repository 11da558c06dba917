import assert from 'node:assert/strict'
import test from 'node:test'
import { PACK_AFTER_MS, Packed } from './packed.ts'

const AS_LIST = { toJson: (set: Set<string>) => [...set], fromJson: (list: string[]) => new Set(list) }

test('a value is packed while it is idle, and keeps its changes', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const packed = new Packed(new Set(['größe', '\ud800']), AS_LIST)
  t.mock.timers.tick(PACK_AFTER_MS)
  assert.deepEqual([...packed.peek()], ['größe', '\ud800'])
  assert.equal(packed.isPacked, true)
  packed.edit().add('more')
  t.mock.timers.tick(PACK_AFTER_MS)
  assert.equal(packed.isPacked, false)
  t.mock.timers.tick(PACK_AFTER_MS)
  assert.equal(packed.isPacked, true)
  assert.deepEqual([...packed.read()], ['größe', '\ud800', 'more'])
})
