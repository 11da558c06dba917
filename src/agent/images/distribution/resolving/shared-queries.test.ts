import assert from 'node:assert/strict'
import test from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { gate, turns } from '../../../../system/testing/test-time.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { SharedQueries } from './shared-queries.ts'

test('a node that stops does not share the failure of its query', async () => {
  const self = { name: 'n1', status: 'alive' }
  const calls = { selfName: 'n1', self, seeds: () => [self], onChange: () => () => undefined } as unknown as Calls
  const remembered: number[] = []
  const queries = new SharedQueries(
    { calls, clock: new ManualClock(), isSecured: false },
    { recall: () => undefined, remember: (_key, response) => (remembered.push(response.status), response), askerOf: async () => undefined },
  )
  await queries.ask('tag', () => Promise.resolve({ status: 503 }))
  const [closed, close] = gate()
  const asked = queries.ask('tag', () => closed.then(() => ({ status: 0, reason: 'the fetch has ended' })))
  await turns()
  queries.close()
  close()
  await asked
  assert.deepEqual(remembered, [503])
})
