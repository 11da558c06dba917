import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ALWAYS_LANES_BYTES, MIN_LANE_CONTENT_BYTES } from './content-lanes.ts'
import { SessionLanes } from './session-lanes.ts'

function wouldPay(expectedBytes: number, treeBytes: number): boolean {
  const owner = { stored: { isInSmallFiles: false, manifest: { expectedBytes, treeBytes } } }
  return new SessionLanes({} as never, owner as never).wouldPay
}

test('a directory of small files gets no lanes, unless it is so large that every content gets them', () => {
  const answers = [MIN_LANE_CONTENT_BYTES, ALWAYS_LANES_BYTES].map((bytes) => wouldPay(bytes, bytes / 256))
  assert.deepEqual(answers, [false, true])
})
