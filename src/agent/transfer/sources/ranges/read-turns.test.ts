import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { inOwnTurn } from './read-turns.ts'

test('waiting connections resume in order, one in each turn, and one that has ended is left out', async () => {
  const resumed: string[] = []
  const [, ended] = ['a', 'b', 'c'].map((name) => inOwnTurn(() => resumed.push(name)))
  ended![Symbol.dispose]()
  await turn()
  assert.deepEqual(resumed, ['a'])
  await turn()
  assert.deepEqual(resumed, ['a', 'c'])
})
