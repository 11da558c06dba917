import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as messages from './blob-messages.ts'
import { BLOB_CALL_NAMES } from './blob-service.ts'

test('every call about blobs makes a node load their parts', () => {
  const names = Object.values(messages).flatMap((value) => (typeof value === 'object' && 'params' in value ? [value.name] : []))
  assert.deepEqual(new Set(BLOB_CALL_NAMES), new Set(names))
})
