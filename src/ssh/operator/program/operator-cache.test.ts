import assert from 'node:assert/strict'
import { appendFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { OperatorCache } from './operator-cache.ts'
import { layFiles } from '../../shared/testing/laid-files.ts'

const keep = async (cache: OperatorCache, text: string, key = 'key') => String(await cache.keep(key, async () => Buffer.from(text)))

test('a result is kept until it is damaged, and the number of files is limited', async (t) => {
  const cache = new OperatorCache(layFiles(t))
  assert.deepEqual([await keep(cache, 'one'), await keep(cache, 'two')], ['one', 'one'])
  const folder = await cache.scratch()
  appendFileSync(join(folder, readdirSync(folder)[0]!), '!')
  assert.equal(await keep(cache, 'three'), 'three')
  for (let key = 0; key < 20; key++) await keep(cache, 'more', String(key))
  assert.equal(readdirSync(folder).length, 16)
})

test('when the cache folder cannot be created, the result is computed again each time', async (t) => {
  const cache = new OperatorCache(join(layFiles(t, { file: '' }), 'file'))
  assert.deepEqual([await keep(cache, 'one'), await keep(cache, 'two')], ['one', 'two'])
})
