import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareVersions } from './compare-versions.ts'
import { CHUNK_BYTES, lettered } from './testing/version-fixture.ts'

const chunks = (from: number, to: number): object => ({ from: from * CHUNK_BYTES, to: to * CHUNK_BYTES })

test('only the chunks that one version lacks are compared, and a repeated one counts once', async () => {
  assert.deepEqual(await compareVersions({ older: lettered('abcde'), newer: lettered('eaxxdy') }), {
    changedBytes: 2 * CHUNK_BYTES,
    older: { ranges: [chunks(1, 3)], archives: [] },
    newer: { ranges: [chunks(2, 4), chunks(5, 6)], archives: [] },
  })
})

test('a changed archive is compared from its start, with its unchanged chunks', async () => {
  const gzip = [0x1f, 0x8b, 8]
  const all = { ranges: [chunks(0, 3)], archives: [chunks(0, 3)] }
  assert.deepEqual(await compareVersions({ older: lettered('abc', gzip), newer: lettered('abx', gzip) }), {
    changedBytes: CHUNK_BYTES,
    older: all,
    newer: all,
  })
})
