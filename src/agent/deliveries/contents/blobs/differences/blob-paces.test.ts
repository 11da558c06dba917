import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlobPaces } from './blob-paces.ts'

const MB = 1_000_000

test('a blob is rebuilt unless its last rebuild was slower than plain transfers', () => {
  const paces = new BlobPaces()
  assert.ok(paces.isRebuildingQuicker('text 1', ['text 0']), 'nothing is known')
  paces.noteRebuilt('text 1', 64 * MB, 860)
  assert.ok(paces.isRebuildingQuicker('text 2', ['text 1']), 'no blob came as it is')
  paces.notePlain(64 * MB, 540)
  paces.noteRebuilt('jars 1', 107 * MB, 300)
  assert.ok(!paces.isRebuildingQuicker('text 2', ['text 1']))
  assert.ok(paces.isRebuildingQuicker('jars 2', ['jars 1']), 'another layer has its own pace')
  assert.ok(paces.isRebuildingQuicker('new', ['unknown']))

  // A build that came plain still passes a pace to the next one, and a slower link changes the answer.
  assert.ok(!paces.isRebuildingQuicker('text 3', ['text 2', 'text 1']))
  for (let i = 0; i < 3; i++) paces.notePlain(64 * MB, 5_400)
  assert.ok(paces.isRebuildingQuicker('text 4', ['text 3']))
})

test('short blobs are not measured', () => {
  const paces = new BlobPaces()
  paces.notePlain(100_000, 1)
  paces.noteRebuilt('a', 10 * MB, 1_000)
  assert.ok(paces.isRebuildingQuicker('b', ['a']))
  paces.notePlain(50 * MB, 0)
  assert.ok(!paces.isRebuildingQuicker('b', ['a']))
})
