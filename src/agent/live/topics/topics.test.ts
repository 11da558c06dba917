import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { Listeners } from '../../../system/listeners.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { Chains } from '../chains/chains.ts'
import { memoryTables } from './testing/job-cluster.ts'
import { Topics } from './topics.ts'
import type { Writers } from './writers.ts'

function openTopics(t: TestContext, tables = memoryTables()): Topics {
  const clock = new ManualClock()
  const directory = { heads: new Listeners(), nodes: new Listeners(), find: () => [], listen: () => () => undefined }
  const host = { clock, time: clock, directory, gossip: { follow: () => undefined }, calls: {}, records: { values: new Map() } }
  const topics = new Topics({ host, removals: new Listeners() } as unknown as Chains, tables, 1000, {} as Writers)
  t.after(() => topics.close())
  return topics
}

test('a new name is synced before its subscriber is answered, so that a power cut cannot lose it', async (t) => {
  const tables = memoryTables()
  const writes = [t.mock.method(tables.subscriptions, 'set'), t.mock.method(tables.workers, 'set')]
  await openTopics(t, tables).subscribe({ patterns: ['jobs'], slow: 'wait', as: 'worker' })
  for (const { mock } of writes)
    assert.deepEqual(
      mock.calls.map(({ arguments: [name, , isDurable] }) => [name, isDurable]),
      [['worker', true]],
    )
})

test('a subscriber with a name waits an hour for a publisher that is down, unless it chooses another time', async (t) => {
  const topics = openTopics(t)
  const orders = [{}, { as: 'patient' }, { as: 'hasty', patienceMs: 5000 }]
  const subscriptions = await Promise.all(orders.map((order) => topics.subscribe({ patterns: ['jobs'], slow: 'wait', ...order })))
  assert.deepEqual(
    subscriptions.map(({ patienceMs }) => patienceMs),
    [undefined, 3_600_000, 5000],
  )
})
