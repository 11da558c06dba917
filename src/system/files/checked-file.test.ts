import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { flipBit, withEachFlip } from '../testing/rot.ts'
import { noteChecksum, readChecked } from './checked-file.ts'

test('a file fails its checksum only if it has changed without a write', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'polycast-checked-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'file')
  writeFileSync(path, 'n4')
  assert.equal(String(readChecked(path)), 'n4', 'it has no checksum yet')
  await noteChecksum(path)
  const sum = readFileSync(`${path}.sum`)
  for (const [damaged, at] of withEachFlip(sum)) {
    for (const bytes of [damaged, sum.subarray(0, at)]) {
      writeFileSync(`${path}.sum`, bytes)
      assert.equal(String(readChecked(path)), 'n4', 'a damaged checksum accuses nothing')
    }
  }
  writeFileSync(`${path}.sum`, sum)
  flipBit(path, 1)
  assert.throws(() => readChecked(path), { code: 'EBADMSG' })
  utimesSync(path, 1, 1)
  assert.equal(String(readChecked(path)), 'n5')
})
