import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Directory } from '../../system/files/directory.ts'
import { runNow } from '../../system/mounts/call-series.ts'
import { temporaryDirectory } from '../testing/sample-source.ts'
import { HomeCursor } from './home-cursor.ts'

test('a cursor reaches each directory from any other, follows no link, and leaves nothing open', async (context) => {
  const root = fs.realpathSync(temporaryDirectory(context))
  const deep = 'a/'.repeat(20)
  const homes = [`${deep}b`, `${deep}bc`, 'a/a/x', '', 'a', 'ab', 'ab/a', `${'a/'.repeat(14)}x`]
  for (const home of homes) fs.mkdirSync(join(root, home), { recursive: true })
  fs.symlinkSync('a', join(root, 'a/link'))
  await using directory = await Directory.open(root)
  const openCount = (): number => (fs.existsSync('/proc/self/fd') ? fs.readdirSync('/proc/self/fd').length : 0)
  const before = openCount()
  const cursor = new HomeCursor(directory.base.prefix)
  for (const home of homes.flatMap((from) => homes.flatMap((to) => [from, to]))) {
    assert.equal(fs.realpathSync.native(runNow(cursor.prefixOf(home))), join(root, home))
    assert.ok(openCount() - before <= 8)
  }
  assert.throws(() => runNow(cursor.prefixOf('a/link/x')), { code: 'ENOTDIR' })
  cursor.close()
  assert.equal(openCount(), before)
})
