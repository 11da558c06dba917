/** How long a node waits for a difference before it asks for the blob itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../manual-clock.ts'
import { pass } from '../test-time.ts'
import type { DifferenceParams } from './blob-messages.ts'
import { Rebuilding, type RebuildingParts } from './rebuilding.ts'

/** Asks a giver that says that it makes the difference, and never begins. */
function askSlowGiver(isWhole: boolean): { clock: ManualClock; isWaiting: () => boolean } {
  const clock = new ManualClock()
  const parts = {
    clock,
    held: () => Promise.resolve({ contentId: 'aa', totalBytes: 2 ** 21 }),
    blobCalls: {
      difference: (_giver: string, { mayWait }: DifferenceParams) =>
        mayWait === true ? new Promise(() => undefined) : Promise.resolve({ state: 'making' }),
    },
  } as unknown as RebuildingParts
  const blob = { digest: 'new', totalBytes: 2 ** 21, older: ['old'], giver: 'n1', isWhole }
  let isWaiting = true
  void new Rebuilding(parts, blob, new AbortController().signal).begun.then(() => (isWaiting = false))
  return { clock, isWaiting: () => isWaiting }
}

test('a busy giver that still reads the blob is waited for, but not for ever', async () => {
  const { clock, isWaiting } = askSlowGiver(false)
  await pass(clock, 15_000)
  assert.equal(isWaiting(), true)
  await pass(clock, 5000)
  assert.equal(isWaiting(), false)
})

test('a blob that its giver has whole is asked for while the difference is being made', async () => {
  const { clock, isWaiting } = askSlowGiver(true)
  await pass(clock, 0)
  assert.equal(isWaiting(), false)
})
