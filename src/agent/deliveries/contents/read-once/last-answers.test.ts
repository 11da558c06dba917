/** How long a node waits for the coordinators' last answers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { turns } from '../../../../system/testing/test-time.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import { lastAnswersOf } from './last-answers.ts'

/** Each coordinator answers after as many seconds as its name says. Resolves with the names of those that are heard. */
async function heard(names: string[], hasOwn: boolean): Promise<string[]> {
  const clock = new ManualClock()
  const ask = (name: string): Promise<{ name: string; ageMs: number }> =>
    new Promise((resolve) => clock.schedule(1000 * Number(name), () => resolve({ name, ageMs: 0 })))
  const coordinators = names.map((name) => ({ name }) as Member)
  const found = lastAnswersOf(clock, coordinators, ask, hasOwn)
  for (let step = 0; step < 40; step++) {
    await turns()
    clock.advance(250)
  }
  return (await found).map(({ name }) => name)
}

test('a node without an answer waits for the first one however slow, and then a second for newer ones', async () => {
  assert.deepEqual(await heard(['5', '5.5', '9'], false), ['5', '5.5'])
})

test('a node with an answer of its own waits only a second', async () => {
  assert.deepEqual(await heard(['0.5', '5'], true), ['0.5'])
  assert.deepEqual(await heard(['5'], true), [])
})
