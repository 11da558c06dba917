import assert from 'node:assert/strict'
import test from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { pass } from '../../../system/testing/test-time.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { firstNews } from './first-news.ts'

test('a node that has just started waits for the state of its members, but not for long', async () => {
  for (const isAnswered of [true, false]) {
    const clock = new ManualClock()
    const versions = new Map<string, string>()
    const calls = { live: () => [{ name: 'b' }], agentVersion: (name: string) => versions.get(name) } as unknown as Calls
    let isOver = false
    void firstNews({ calls, clock, time: clock }, clock.now()).then(() => (isOver = true))
    await pass(clock, 1000)
    assert.equal(isOver, false)
    if (isAnswered) versions.set('b', '1')
    await pass(clock, isAnswered ? 100 : 2000)
    assert.equal(isOver, true)
  }
})
