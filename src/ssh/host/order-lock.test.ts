import assert from 'node:assert/strict'
import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../outputs/testing/sample-source.ts'
import { OrderLock } from './order-lock.ts'

test('a lock that was taken before its destination existed keeps other commands out, but no host of the same command', async (t) => {
  const top = temporaryDirectory(t)
  const dest = join(top, 'srv/app')
  const [first, sibling, second] = ['one', 'one', 'two'].map((command) => new OrderLock(dest, command)) as [OrderLock, OrderLock, OrderLock]
  assert.deepEqual([await first.tryTake(), await sibling.tryTake(), await second.tryTake()], [undefined, undefined, 'one'])
  mkdirSync(dest, { recursive: true })
  assert.equal(await second.tryTake(), 'one')
  await second.release()
  await first.release()
  assert.deepEqual([await second.tryTake(), await first.tryTake()], [undefined, 'two'])
  for (const lock of [first, sibling, second]) await lock.close()
  assert.deepEqual(readdirSync(top, { recursive: true }), ['srv', 'srv/app'])
})
