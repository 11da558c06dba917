import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requireMemoryForChanges } from './directory-memory.ts'

test('under the least memory limit, an update may change about 50,000 files, and fewer if their paths are long', () => {
  const update = (files: number, entryBytes: number): void =>
    requireMemoryForChanges('site', { entries: files, changes: files, treeBytes: files * entryBytes }, 192 * 2 ** 20)
  update(49_000, 24)
  update(40_000, 110)
  assert.throws(() => update(51_000, 24), { code: 'too-little-memory' })
  assert.throws(() => update(49_000, 110), { code: 'too-little-memory' })
})
