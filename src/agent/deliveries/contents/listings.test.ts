import assert from 'node:assert/strict'
import { test } from 'node:test'
import { treeOf } from '../../transfer/sources/s3/prefix-tree.ts'
import { refuseIncomplete } from './listings.ts'

test('a prefix with a key that cannot be a file is refused, unless a rule excludes that key', async () => {
  const objects = ['p/a', 'p/odd//b'].map((key) => ({ key, bytes: 1, etag: '"1"', modifiedAt: 0 }))
  const options = { bucket: 'b', prefix: 'p/', hasTimes: false }
  const { warnings } = await treeOf(objects, options)
  assert.throws(() => refuseIncomplete(warnings, false), { code: 'source-incomplete', message: /s3:\/\/b\/p\/odd\/\/b/ })
  refuseIncomplete((await treeOf(objects, { ...options, choice: { rules: ['/odd/'] } })).warnings, true)
})

test('a choice from a hub that would keep members from removing dropped files is refused for a send, and not for a get', () => {
  const warnings = ['3000 files are left out, too many to name them to the members. So a delivery removes no file.']
  assert.throws(() => refuseIncomplete(warnings, true), { code: 'source-incomplete', advice: /Name a folder/ })
  refuseIncomplete(warnings, false)
})
