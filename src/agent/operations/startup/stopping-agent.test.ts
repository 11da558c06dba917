import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { lockDirectory } from '../../transfer/store/lock.ts'
import { temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { markStopping, untilLastAgentStopped } from './stopping-agent.ts'

test('a start waits for the holder of the lock only if that is stopping', async (t) => {
  const directory = temporaryDirectory(t)
  const lock = await lockDirectory(directory, () => undefined)
  await untilLastAgentStopped(directory, Infinity)
  await markStopping(directory)
  await untilLastAgentStopped(directory, 0)
  assert.deepEqual(readdirSync(directory).toSorted(), ['lock', 'lock.stopping', 'reserve'])
  const waiting = untilLastAgentStopped(directory, Infinity)
  setTimeout(() => lock.release(), 60)
  await waiting
  assert.deepEqual(readdirSync(directory), ['reserve'])
})
