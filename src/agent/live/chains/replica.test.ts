import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { EMPTY_TIP } from '../../../core/live/batch.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { pass, passUntil } from '../../../system/testing/test-time.ts'
import type { ChainHost } from './chain.ts'
import type { Head } from './chain-messages.ts'
import { Replica } from './replica.ts'
import { WindowBudget } from './window.ts'

/** A replica that has batch 1 and lacks batch 0, whose publisher is down. */
function replicaWithGap(t: TestContext, clock: ManualClock, goneForMs: () => number): Replica {
  const calls = { selfName: 'b', goneForMs }
  const directory = { isUp: () => false, replicas: () => [], witnesses: () => [] }
  const host = { clock, time: clock, calls, directory, budget: new WindowBudget(), received: { push: 0 } } as unknown as ChainHost
  const replica = new Replica(host, 'a', { kind: 'topic', name: 'T', tip: EMPTY_TIP, parts: [] } as unknown as Head)
  t.after(() => replica.close())
  replica.watch(() => undefined)
  replica.take([{ isStart: true, number: 1, firstSeq: 2, count: 1, time: 0, at: 0, ttlMs: 0, body: new Uint8Array(1) }], 'push')
  return replica
}

test('a missing batch of a publisher that this node does not know yet is waited for, and then counts as gone', async (t) => {
  const clock = new ManualClock()
  const replica = replicaWithGap(t, clock, () => Infinity)
  let found: number | undefined
  void replica.load(0).then(({ number }) => (found = number))
  await pass(clock, 20_000)
  assert.equal(found, undefined)
  await passUntil(clock, () => found !== undefined)
  assert.equal(found, 1)
})

test('each reader waits for a publisher that is down for as long as it has chosen', async (t) => {
  const clock = new ManualClock()
  const replica = replicaWithGap(t, clock, () => clock.now() - 1_000_000)
  const gaveUp: number[] = []
  for (const patienceMs of [3_600_000, 30_000]) void replica.load(0, patienceMs).then(() => gaveUp.push(patienceMs))
  await pass(clock, 600_000)
  assert.deepEqual(gaveUp, [30_000])
  await pass(clock, 3_600_000)
  assert.deepEqual(gaveUp, [30_000, 3_600_000])
})
