import assert from 'node:assert/strict'
import { test } from 'node:test'
import { umaskFor } from '../phases/planned-entries.ts'
import { ownUmask } from './own-umask.ts'

test('the umask is read without being changed for a moment', (t) => {
  const before = process.umask(0o027)
  const changing = t.mock.method(process, 'umask')
  const found = [ownUmask(), umaskFor({ hasNoModes: true }, undefined, false)]
  assert.equal(changing.mock.callCount(), 0)
  process.umask(before)
  assert.deepEqual(found, [0o027, 0o027])
})
