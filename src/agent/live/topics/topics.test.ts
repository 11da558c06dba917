import assert from 'node:assert/strict'
import test from 'node:test'
import { Listeners } from '../../base/listeners.ts'
import { ManualClock } from '../../base/testing/manual-clock.ts'
import type { Chains } from '../chains/chains.ts'
import { memoryTables } from './testing/job-cluster.ts'
import { Topics } from './topics.ts'
import type { Writers } from './writers.ts'

test('a subscriber with a name waits an hour for a publisher that is down, unless it chooses another time', async (t) => {
  const clock = new ManualClock()
  const directory = { heads: new Listeners(), nodes: new Listeners(), find: () => [], listen: () => () => undefined }
  const host = { clock, time: clock, directory, gossip: { follow: () => undefined }, calls: {}, records: { values: new Map() } }
  const topics = new Topics({ host, removals: new Listeners() } as unknown as Chains, memoryTables(), 1000, {} as Writers)
  t.after(() => topics.close())
  const orders = [{}, { as: 'patient' }, { as: 'hasty', patienceMs: 5000 }]
  const subscriptions = await Promise.all(orders.map((order) => topics.subscribe({ patterns: ['jobs'], slow: 'wait', ...order })))
  assert.deepEqual(
    subscriptions.map(({ patienceMs }) => patienceMs),
    [undefined, 3_600_000, 5000],
  )
})
